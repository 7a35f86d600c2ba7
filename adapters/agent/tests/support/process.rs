//! The real program as a process.

use std::fmt::Debug;
use std::io::{Read, Write as _};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// The longest anything is awaited.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A running program and its output so far.
pub(crate) struct Process {
    child: Child,
    printed: Arc<Mutex<String>>,
    readers: Vec<JoinHandle<()>>,
}

impl Process {
    /// Starts the program in a directory.
    pub(crate) fn start(dir: &Path, words: &[String]) -> Process {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        Process::spawn(command.args(words).current_dir(dir).env("TZ", "UTC").stderr(Stdio::null()))
    }

    /// Starts the agent `alpha` on free ports, with these flags besides.
    pub(crate) fn alpha(dir: &Path, flags: &[&str]) -> Process {
        let fixed = ["agent", "-node=alpha", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local"];
        let words: Vec<String> = fixed.iter().chain(flags).map(|word| (*word).to_owned()).collect();
        Process::start(dir, &words)
    }

    /// Starts any program.
    pub(crate) fn spawn(command: &mut Command) -> Process {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let printed = Arc::new(Mutex::new(String::new()));
        let outputs: [Option<Box<dyn Read + Send>>; 2] = [
            child.stdout.take().map(|stdout| Box::new(stdout) as _),
            child.stderr.take().map(|stderr| Box::new(stderr) as _),
        ];
        let readers =
            outputs.into_iter().flatten().map(|output| read_all(output, Arc::clone(&printed))).collect();
        Process { child, printed, readers }
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its stdout so far.
    pub(crate) fn printed(&self) -> String {
        self.printed.lock().unwrap().clone()
    }

    /// Waits until it has printed this so many times.
    pub(crate) fn wait_for(&self, text: &str, times: usize) {
        let start = Instant::now();
        while self.printed().matches(text).count() < times {
            assert!(start.elapsed() < TIMEOUT, "no {text:?} in:\n{}", self.printed());
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// What an agent prints after a label when it starts, such as `HTTP addr`.
    pub(crate) fn shown<T: FromStr<Err: Debug>>(&self, label: &str) -> T {
        self.wait_for("Log data will now stream", 1);
        let printed = self.printed();
        let (_, rest) =
            printed.split_once(&format!(" {label}: '")).unwrap_or_else(|| panic!("no {label} in {printed}"));
        rest.split_once('\'').unwrap().0.parse().unwrap()
    }

    /// Sends it a signal, named as `kill` names it.
    pub(crate) fn signal(&self, name: &str) {
        let id = Pid::from_raw(self.child.id().try_into().unwrap());
        kill(id, Signal::from_str(&format!("SIG{name}")).unwrap()).unwrap();
    }

    pub(crate) fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Waits for its exit; returns its status and stdout.
    pub(crate) fn end(mut self) -> (Option<i32>, String) {
        let start = Instant::now();
        let status = loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                break status.code();
            }
            assert!(start.elapsed() < TIMEOUT, "it does not end:\n{}", self.printed());
            std::thread::sleep(Duration::from_millis(5));
        };
        for reader in self.readers.drain(..) {
            reader.join().unwrap();
        }
        (status, self.printed())
    }
}

/// Collects an output of a process until it is closed.
fn read_all(mut output: Box<dyn Read + Send>, printed: Arc<Mutex<String>>) -> JoinHandle<()> {
    std::thread::spawn(move || {
        let mut chunk = [0; 4096];
        while let Ok(n @ 1..) = output.read(&mut chunk) {
            printed.lock().unwrap().push_str(&String::from_utf8_lossy(&chunk[..n]));
        }
    })
}

impl Drop for Process {
    fn drop(&mut self) {
        // It has ended already unless the test failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls a condition until it holds.
#[track_caller]
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < TIMEOUT, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Whether an external program is installed; the arguments make it exit at once. If not, the test is [`skipped`].
pub(crate) fn is_here(program: &str, words: &str, package: &str) -> bool {
    let mut command = Command::new(program);
    let is_here = command.arg(words).stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok();
    if !is_here {
        skipped(package, &format!("`{program}` is not installed"));
    }
    is_here
}

/// Reports that the calling test is skipped because the machine lacks a capability, such as `namespaces` or the name of a
/// package. In CI the test fails, unless the comma-separated list `TIDINGS_MISSING` names the capability.
pub(crate) fn skipped(capability: &str, why: &str) {
    let is_listed =
        std::env::var("TIDINGS_MISSING").is_ok_and(|list| list.split(',').any(|it| it == capability));
    assert!(
        is_listed || std::env::var_os("CI").is_none(),
        "{why}. If this machine cannot provide it, add `{capability}` to TIDINGS_MISSING"
    );
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    // Not `eprintln!`, whose output the harness hides when a test passes.
    std::io::stderr().write_all(format!("\nSKIPPED {test}: needs {capability}: {why}\n").as_bytes()).unwrap();
}
