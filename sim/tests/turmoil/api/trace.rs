//! Records what tasks observe, and compares it between runs and processes.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::rc::Rc;
use std::{env, fs, thread};

use regex::Regex;
use tidings_sim::{Digest, each_seed};

/// Set in the second process.
const IS_CHILD: &str = "TIDINGS_TEST_SECOND_PROCESS";

/// One task's view of the trace that all tasks of a run share.
#[derive(Clone, Default)]
pub(super) struct Trace {
    pub(super) task: String,
    digest: Rc<RefCell<Digest>>,
    called: Rc<RefCell<BTreeSet<(&'static str, &'static str)>>>,
}

impl Trace {
    pub(super) fn child(&self, name: impl std::fmt::Display) -> Trace {
        Trace { task: format!("{}/{name}", self.task), ..self.clone() }
    }

    pub(super) fn on_call(&self, type_name: &'static str, method: &'static str) {
        self.called.borrow_mut().insert((type_name, method));
    }

    /// Adds the value, the task and the time to the trace.
    pub(super) fn see<T: Debug>(&self, what: &str, value: T) -> T {
        let line = format!("{:?} {} {what}: {value:?}", turmoil::elapsed(), self.task);
        self.digest.borrow_mut().bytes(line.as_bytes());
        if env::var_os("TIDINGS_TRACE").is_some() {
            println!("{line:.300}");
        }
        value
    }
}

/// The documented methods of these types, as `Type::method`. `dir` is below `adapters`.
pub(super) fn public_methods(dir: &str, types: &[&str]) -> BTreeSet<String> {
    let block = Regex::new(&format!(r"(?ms)^impl ({}) \{{$(.*?)^\}}", types.join("|"))).unwrap();
    let method =
        Regex::new(r"((?:    #\[.*\n)*)    pub (?:const |async )?fn (\w+)(?:<.*>)?\(\s*&?(?:mut )?self")
            .unwrap();
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("../../adapters").join(dir)];
    let mut methods = BTreeSet::new();
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        for block in block.captures_iter(&fs::read_to_string(path).unwrap()) {
            let documented = method.captures_iter(&block[2]).filter(|it| !it[1].contains("doc(hidden)"));
            methods.extend(documented.map(|it| format!("{}::{}", &block[1], &it[2])));
        }
    }
    methods
}

/// Runs each seed here and, in the opposite order, in a second process. The first seeds also run twice in this one.
pub(super) fn assert_replays(default_seeds: Range<u64>, run: fn(u64, &Trace), methods: &BTreeSet<String>) {
    let (mut seeds, called) = (Vec::new(), Rc::default());
    each_seed(default_seeds.clone(), |seed| seeds.push(seed));
    let hash = |seed: u64| {
        let trace = Trace { called: Rc::clone(&called), ..Trace::default() };
        run(seed, &trace);
        format!("seed {seed} has the hash {}", trace.digest.borrow())
    };
    if env::var_os(IS_CHILD).is_some() {
        return seeds.iter().rev().for_each(|seed| println!("\n{}", hash(*seed)));
    }
    let mut command = Command::new(env::current_exe().unwrap());
    command.args([thread::current().name().unwrap(), "--exact", "--nocapture"]).env(IS_CHILD, "1");
    let mut hashes = Vec::new();
    let output = thread::scope(|scope| {
        let child = scope.spawn(|| command.output().unwrap());
        each_seed(default_seeds.clone(), |seed| hashes.push(hash(seed)));
        child.join().unwrap()
    });
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout).unwrap();
    let differing: Vec<_> = hashes.iter().filter(|hash| !text.contains(*hash)).collect();
    assert!(differing.is_empty(), "another process has observed something else: {differing:#?}");
    for (seed, first) in seeds.iter().zip(&hashes).take(3) {
        assert_eq!(hash(*seed), *first, "a second run has observed something else");
    }
    // A single seed is someone's repeat of a failure.
    if seeds.len() >= default_seeds.count() {
        let name = |(path, method): (&str, &str)| format!("{}::{method}", path.rsplit("::").next().unwrap());
        let called: BTreeSet<String> = called.take().into_iter().map(name).collect();
        let missing: Vec<_> = methods.symmetric_difference(&called).collect();
        assert!(
            missing.is_empty(),
            "the generated programs must call exactly the public methods: {missing:?}"
        );
    }
}
