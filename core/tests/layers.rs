//! A crate's modules form layers: a module imports only from its own layer and those below.
//!
//! An import is a path that starts at the crate's root, by `crate::` or by enough `super::`. Comments and unit tests
//! do not count.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

struct Rules {
    /// The top-level modules, highest layer first. Modules in one string may import each other.
    layers: &'static [&'static str],
    /// Upward imports that are allowed: the start of the file's path, the start of the import, and the reason.
    exceptions: &'static [(&'static str, &'static str, &'static str)],
}

const CORE: Rules = Rules {
    layers: &[
        "actor embedding testing diagnosis discovery federation store",
        "node datagram exchange",
        "requests deferred state_cache",
        "registry",
        "serf",
        "swim",
        "context",
        "timers trouble_log",
        "command event input output trace view evidence",
        // Released functions of `wire` take a `Config`, which is validated against the limits of `wire`.
        "wire config",
        "btree error hash holdings lamport log metrics rng time trie",
    ],
    exceptions: &[
        ("command.rs", "registry::command", DATA),
        ("command.rs", "requests::Request", DATA),
        ("config", "swim::table::tags::Tags", DATA),
        ("config/registry.rs", "registry::node::NodeInfo", DATA),
        ("config/registry.rs", "registry::service::Text", DATA),
        ("event.rs", "registry::check::Health", DATA),
        ("event.rs", "swim::table::member::Member", DATA),
        ("input.rs", "registry::check::Health", DATA),
        ("output.rs", "registry::check::CheckSpec", DATA),
        ("output.rs", "requests::Request", DATA),
        ("trace.rs", "registry::record", DATA),
        ("view.rs", "swim::table", DATA),
        ("config.rs", "serf::events::delivered", "the released field `Events::told` has this type"),
        ("config", "testing", FAULTS),
        ("context.rs", "testing::rare", FAULTS),
        ("swim/packets.rs", "testing::garble", FAULTS),
    ],
};
const DATA: &str = "the types of the node's interface carry plain data of all layers";
const FAULTS: &str = "fault injection, compiled only with the feature `testing`";

/// The agent's crates that have several layers. The compiler enforces the layers between crates.
const AGENT: [(&str, &[&str]); 4] = [
    ("daemon", &["start", "agent", "joining"]),
    ("api", &["consul rpc", "member_requests", "blued control_api ui"]),
    ("member", &["lookup", "federation", "event_hub", "handlers", "checks", "control dns_status persist"]),
    ("runtime", &["counters env log simulation task threads util version", "os"]),
];

const SIM: Rules = Rules {
    layers: &[
        "cli",
        "explain federation measure shrink",
        "paper report trace",
        "run",
        "script",
        "actor history lasting replies",
        "check harness",
        "world",
        "traffic",
        "rider",
        "timeline watch",
        "registry workload",
        "events selector",
        "faults",
        "machine",
        "net",
        "build decode",
        "digest marks rng span streams util",
    ],
    exceptions: &[
        ("faults/plan.rs", "harness::action_log::ScriptClock", RECORDING),
        ("world/mod.rs", "harness::action_log::ScriptClock", RECORDING),
        ("harness/recorded.rs", "script", RECORDING),
        ("harness/seeds.rs", "paper::pool", "seeds run on the thread pool of the experiments"),
        ("net/stream.rs", "rider::RiderStream", "a rider can own a stream"),
        ("registry/", "harness::cluster::Cluster", REGISTRY),
        ("registry/", "rider::Rider", REGISTRY),
        ("registry/inspect.rs", "world", REGISTRY),
    ],
};
const RECORDING: &str = "a test's actions are recorded as a script";
const REGISTRY: &str = "the released module `registry` has both plain data and helpers for whole clusters";

const REPLICA: Rules = Rules {
    layers: &[
        "fuzz recover",
        // The life cycle of a replica, whose parts share its state.
        "replica member leader membership server compaction repair audit",
        "files network spare",
        "permissions log_store machine",
        "journal message",
        "snapshot",
        "evidence",
        "codec",
        "types",
        "runtime",
        "host lineage",
        "links space status",
    ],
    exceptions: &[],
};

/// Source texts by their path below `src`.
type Sources = BTreeMap<String, String>;

fn read_sources(dir: &Path, prefix: &str, sources: &mut Sources) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        if entry.path().is_dir() && name != "tests" {
            read_sources(&entry.path(), &format!("{prefix}{name}/"), sources);
        } else if name.ends_with(".rs") && name != "tests.rs" {
            sources.insert(format!("{prefix}{name}"), fs::read_to_string(entry.path()).unwrap());
        }
    }
}

/// The text without comment lines and without top-level items that only tests compile. Relies on rustfmt's layout.
fn product_code(text: &str) -> String {
    let (mut code, mut in_test) = (Vec::new(), false);
    for line in text.lines().filter(|line| !line.trim_start().starts_with("//")) {
        if in_test || line == "#[cfg(test)]" {
            in_test = line.starts_with(' ') || !line.ends_with(['}', ';']);
        } else {
            code.push(line);
        }
    }
    code.join("\n")
}

/// Expands the path at the start of `text`, so that `a::{b, c}` adds `a::b` and `a::c`. Returns the text after it.
fn expand<'a>(prefix: &str, text: &'a str, paths: &mut BTreeSet<String>) -> &'a str {
    let end = text.find(|c: char| !c.is_alphanumeric() && !"_:*".contains(c)).unwrap_or(text.len());
    let (path, mut rest) = (format!("{prefix}{}", &text[..end]), &text[end..]);
    if !rest.starts_with('{') {
        paths.extend((end > 0).then_some(path));
        return rest;
    }
    while !rest.starts_with('}') {
        rest = expand(&path, rest[1..].trim_start(), paths);
        rest = &rest[rest.find([',', '}']).unwrap()..];
    }
    &rest[1..]
}

fn paths_after(starts: &[&str], text: &str) -> BTreeSet<String> {
    let (code, mut paths) = (product_code(text), BTreeSet::new());
    for (at, start) in starts.iter().flat_map(|start| code.match_indices(start)) {
        expand("", &code[at + start.len()..], &mut paths);
    }
    paths
}

/// The top-level module of a file or of an import.
fn module_of(path: &str) -> &str {
    path.split([':', '/', '.']).next().unwrap()
}

fn violations(rules: &Rules, sources: &Sources) -> Vec<String> {
    let layer_of =
        |path: &str| rules.layers.iter().position(|layer| layer.split(' ').any(|m| m == module_of(path)));
    let reexports = paths_after(&["use "], &sources["lib.rs"].replace("crate::", ""));
    let (mut found, mut unused) = (Vec::new(), rules.exceptions.to_vec());
    for (file, text) in sources.iter().filter(|(file, _)| !["lib", "main"].contains(&module_of(file))) {
        let Some(layer) = layer_of(file) else {
            found.push(format!("{file}: its module is in no layer"));
            continue;
        };
        let to_root = "super::".repeat(file.trim_end_matches("/mod.rs").split('/').count());
        for path in paths_after(&["crate::", &to_root], text) {
            // A name that `lib.rs` re-exports counts as an import from the module that defines it.
            let origin = reexports.iter().find(|origin| origin.ends_with(&format!("::{}", module_of(&path))));
            let path = origin.filter(|_| layer_of(&path).is_none()).unwrap_or(&path);
            if layer_of(path).is_some_and(|imported| imported < layer) {
                let allows =
                    |(from, to, _): &(&str, &str, &str)| file.starts_with(from) && path.starts_with(to);
                unused.retain(|exception| !allows(exception));
                if !rules.exceptions.iter().any(allows) {
                    found.push(format!("{file}: imports {path} from a higher layer"));
                }
            }
        }
    }
    found.extend(
        unused.iter().map(|(from, to, _)| format!("{from}: the exception for {to} is no longer needed")),
    );
    let modules = rules.layers.iter().flat_map(|layer| layer.split(' '));
    let missing = modules.filter(|module| !sources.keys().any(|file| module_of(file) == *module));
    found.extend(missing.map(|module| format!("{module}: no such module")));
    found
}

/// `folder` is relative to the repository.
fn sources_in(folder: &str) -> Sources {
    let mut sources = Sources::new();
    read_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder), "", &mut sources);
    sources
}

/// The source folders of all of the agent's crates.
fn agent_folders() -> Vec<String> {
    let roots = sources_in("adapters/agent").into_keys();
    let folders: Vec<_> =
        roots.filter_map(|file| Some(format!("adapters/agent/{}", file.strip_suffix("/lib.rs")?))).collect();
    assert!(folders.len() > AGENT.len());
    folders
}

fn assert_layered(src: &str, rules: &Rules) {
    let sources = sources_in(src);
    let found = violations(rules, &sources);
    assert!(found.is_empty(), "{src} breaks the rules in {}:\n{}", file!(), found.join("\n"));
}

#[test]
fn the_core_imports_only_downwards() {
    assert_layered("core/src", &CORE);
}

#[test]
fn the_agent_imports_only_downwards() {
    for (name, layers) in AGENT {
        assert_layered(&format!("adapters/agent/crates/{name}/src"), &Rules { layers, exceptions: &[] });
    }
}

#[test]
fn the_simulator_imports_only_downwards() {
    assert_layered("sim/src", &SIM);
}

#[test]
fn the_replica_imports_only_downwards() {
    assert_layered("adapters/replica/src", &REPLICA);
}

/// Asserts that no product code in this folder of the agent contains any of these texts.
fn assert_never_mentions(folder: &str, texts: &[&str]) {
    for (file, text) in sources_in(&format!("adapters/agent/{folder}")) {
        let code =
            product_code(&text).split_whitespace().collect::<String>().replace("tokio::select!{biased;", "");
        texts.iter().for_each(|text| assert!(!code.contains(text), "{folder}/{file} uses {text}"));
    }
}

#[test]
fn the_http_api_never_asks_who_leads_the_store() {
    assert_never_mentions(
        "crates/api/src/consul",
        &["tracker::", "replicated::", "NotLeader", ".store().state", ".location()", ".replica()"],
    );
}

/// Any of these would keep a seed of the agent's simulation from replaying.
#[test]
fn the_store_gets_time_randomness_and_threads_from_its_environment() {
    let texts = [
        "Utc::now",
        "SystemTime",
        "std::time::Instant",
        "getrandom",
        "thread::",
        "task::spawn_blocking",
        "tokio::spawn",
        "tokio::select!",
    ];
    assert_never_mentions("crates/store/src", &texts);
}

/// Plain `cargo test` must skip nothing on a machine that has only Rust.
#[test]
fn only_system_tests_need_other_programs() {
    assert_never_mentions("tests/agent", &["is_here(", "skipped(\""]);
}

/// The files that each file imports from. A `mod` declaration is not an import, but a path through a submodule is.
fn import_graph(sources: &Sources) -> BTreeMap<&str, BTreeSet<&str>> {
    let module = |file: &str| file.trim_end_matches(".rs").trim_end_matches("/mod").replace('/', "::");
    let files: BTreeMap<String, &str> = sources.keys().map(|file| (module(file), &**file)).collect();
    let mut graph = BTreeMap::new();
    for (me, file) in &files {
        // Imports within an inline module start at another level.
        let lines = sources[*file].lines().filter(|line| !line.starts_with("    use super::"));
        let text = lines.collect::<Vec<_>>().join("\n").replace("pub(in crate::", "pub(in ");
        let parent = me.rsplit_once("::").map_or(String::new(), |(parent, _)| format!("{parent}::"));
        let mut paths: Vec<String> = paths_after(&["crate::"], &text).into_iter().collect();
        paths.extend(paths_after(&["self::"], &text).iter().map(|path| format!("{me}::{path}")));
        for path in paths_after(&[" super::", "(super::"], &text) {
            let grandparent = parent.trim_end_matches(':').rsplit_once("::").map_or("", |(above, _)| above);
            paths.push(match path.strip_prefix("super::") {
                Some(path) => format!("{grandparent}::{path}").trim_start_matches(':').to_owned(),
                None => format!("{parent}{path}"),
            });
        }
        let children =
            files.keys().filter_map(|other| Some((other, other.strip_prefix(me)?.strip_prefix("::")?)));
        let code = product_code(&text);
        paths.extend(
            children.filter(|(_, child)| code.contains(&format!(" {child}::"))).map(|it| it.0.clone()),
        );
        let file_of = |mut path: &str| loop {
            match files.get(path) {
                Some(file) => break Some(*file),
                None => path = path.rsplit_once("::")?.0,
            }
        };
        graph.insert(*file, paths.iter().filter_map(|path| file_of(path)).collect());
    }
    graph
}

/// The files of the largest import cycle.
fn largest_cycle(sources: &Sources) -> Vec<&str> {
    let graph = import_graph(sources);
    let reachable = |from| {
        let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
        while let Some(file) = next.pop() {
            next.extend(graph[file].iter().filter(|to| seen.insert(**to)));
        }
        (from, seen)
    };
    let reach: BTreeMap<&str, BTreeSet<&str>> = graph.keys().copied().map(reachable).collect();
    let cycles =
        reach.iter().map(|(file, to)| to.iter().copied().filter(|it| reach[it].contains(file)).collect());
    cycles.max_by_key(Vec::len).unwrap_or_default()
}

#[test]
fn no_import_cycle_in_the_agent_has_more_than_four_files() {
    let example =
        [("a/mod.rs", "use self::b::B;"), ("a/b.rs", "use super::c::C;"), ("a/c.rs", "use crate::a::A;")];
    assert_eq!(largest_cycle(&example.map(|(file, text)| (file.into(), text.into())).into()).len(), 3);

    for folder in agent_folders() {
        // As a module, the crate's root can be part of a cycle too.
        let nest = |(file, text): (String, String)| {
            (format!("src/{file}").replace("/lib.rs", "/mod.rs"), text.replace("crate::", "crate::src::"))
        };
        let sources = sources_in(&folder).into_iter().map(nest).collect();
        let cycle = largest_cycle(&sources);
        assert!(cycle.len() <= 4, "these files of {folder} import each other: {cycle:?}");
    }
}

#[test]
fn no_folder_has_more_than_25_source_files() {
    let others = ["core", "sim", "adapters/client", "adapters/net", "adapters/replica", "adapters/tokio"];
    for package in agent_folders().into_iter().chain(others.map(|package| format!("{package}/src"))) {
        let sources = sources_in(&package);
        let mut folders = BTreeMap::<&str, usize>::new();
        for file in sources.keys() {
            *folders.entry(file.rsplit_once('/').map_or("", |(folder, _)| folder)).or_default() += 1;
        }
        folders.retain(|_, files| *files > 25);
        assert!(folders.is_empty(), "group these files of {package} by feature: {folders:?}");
    }
}

#[test]
fn only_one_module_of_the_agent_depends_on_the_operating_system() {
    let mut sources = sources_in("adapters/agent");
    let is_specific = |code: String| {
        ["target_os", "target_vendor", "\"/proc", "\"/sys"].iter().any(|text| code.contains(text))
    };
    sources.retain(|_, text| is_specific(product_code(text)));
    assert_eq!(
        Vec::from_iter(sources.into_keys()),
        ["datagrams", "linux", "mod", "posix"].map(|file| format!("crates/runtime/src/os/{file}.rs"))
    );
}

#[test]
fn each_kind_of_violation_is_reported() {
    let rules = Rules {
        layers: &["top removed", "low"],
        exceptions: &[("low/", "top::Allowed", ""), ("low/", "top::Unused", "")],
    };
    let sources = [
        ("lib.rs", "pub use top::Exported;"),
        ("top.rs", "use crate::low::A;"),
        ("low/braces.rs", "use crate::{\n    low::A,\n    top::{Allowed, B as C},\n};\nuse crate::Exported;"),
        (
            "low/inline.rs",
            "// crate::top::A\n#[cfg(test)]\nmod t {\n    use crate::top;\n}\nfn f() { crate::top::f() }",
        ),
        ("low/mod.rs", "use super::top::D;"),
        ("new.rs", ""),
    ];
    let expected = [
        "low/braces.rs: imports top::Exported from a higher layer",
        "low/braces.rs: imports top::B from a higher layer",
        "low/inline.rs: imports top::f from a higher layer",
        "low/mod.rs: imports top::D from a higher layer",
        "new.rs: its module is in no layer",
        "low/: the exception for top::Unused is no longer needed",
        "removed: no such module",
    ];
    assert_eq!(violations(&rules, &sources.map(|(file, text)| (file.into(), text.into())).into()), expected);
}
