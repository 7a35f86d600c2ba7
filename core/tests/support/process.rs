//! A child process whose output is collected, and which is killed when the test ends.

use std::fmt::Debug;
use std::io::Read;
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::wait::poll;

/// A running program and its output so far.
pub struct Process {
    child: Child,
    printed: Arc<Mutex<String>>,
    reader: Option<JoinHandle<()>>,
}

impl Process {
    /// Starts the command, and collects its stdout.
    pub fn spawn(command: &mut Command) -> Process {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
        let stdout = child.stdout.take().unwrap();
        let process = Process::collect(child, stdout);
        assert!(process.child.stderr.is_none(), "nothing would read stderr; use `spawn_with_stderr`");
        process
    }

    /// Starts the command, and collects its stdout and stderr. They share one pipe, which keeps their lines in order.
    pub fn spawn_with_stderr(command: &mut Command) -> Process {
        let (reader, writer) = std::io::pipe().unwrap();
        let child = command.stdin(Stdio::null()).stdout(writer.try_clone().unwrap()).stderr(writer).spawn();
        // The reader sees the end of the output only after `command` has dropped its copies of the writer.
        command.stdout(Stdio::null()).stderr(Stdio::null());
        Process::collect(child.unwrap(), reader)
    }

    fn collect(child: Child, mut output: impl Read + Send + 'static) -> Process {
        let printed = Arc::new(Mutex::new(String::new()));
        let text = Arc::clone(&printed);
        let reader = std::thread::spawn(move || {
            let mut chunk = [0; 4096];
            while let Ok(n @ 1..) = output.read(&mut chunk) {
                text.lock().unwrap().push_str(&String::from_utf8_lossy(&chunk[..n]));
            }
        });
        Process { child, printed, reader: Some(reader) }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Its output so far.
    pub fn printed(&self) -> String {
        self.printed.lock().unwrap().clone()
    }

    /// Waits until it has printed this so many times.
    pub fn wait_for(&self, text: &str, times: usize) {
        poll(|| {
            if self.printed().matches(text).count() >= times {
                Ok(())
            } else {
                Err(format!("no {text:?} in:\n{}", self.printed()))
            }
        });
    }

    /// What an agent prints after a label when it starts, such as `HTTP addr`.
    pub fn shown<T: FromStr<Err: Debug>>(&self, label: &str) -> T {
        self.wait_for("Log data will now stream", 1);
        let printed = self.printed();
        let (_, rest) =
            printed.split_once(&format!(" {label}: '")).unwrap_or_else(|| panic!("no {label} in {printed}"));
        rest.split_once('\'').unwrap().0.parse().unwrap()
    }

    /// Sends it a signal, named as `kill` names it.
    pub fn signal(&self, name: &str) {
        let id = Pid::from_raw(self.child.id().try_into().unwrap());
        kill(id, Signal::from_str(&format!("SIG{name}")).unwrap()).unwrap();
    }

    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Waits for its exit; returns its status and output.
    pub fn end(mut self) -> (Option<i32>, String) {
        let status = poll(|| {
            let status = self.child.try_wait().unwrap();
            status.map(|status| status.code()).ok_or_else(|| format!("it does not end:\n{}", self.printed()))
        });
        if let Some(reader) = self.reader.take() {
            reader.join().unwrap();
        }
        (status, self.printed())
    }
}

/// Runs the body of the calling test in a separate process, in which no other test runs.
pub fn without_other_tests(body: impl FnOnce()) {
    const IS_ALONE: &str = "TIDINGS_TEST_IS_ALONE";
    if std::env::var_os(IS_ALONE).is_some() {
        return body();
    }
    let test = std::thread::current().name().expect("the harness names a test's thread").to_owned();
    let mut command = Command::new(std::env::current_exe().unwrap());
    let (_, printed) = Process::spawn_with_stderr(command.args(["--exact", &test]).env(IS_ALONE, "1")).end();
    assert!(printed.contains("test result: ok. 1 passed"), "{printed}");
}

/// One column that `ps` shows for a process, such as `stat` or `rss`. It is empty if there is no such process.
pub fn ps_column(id: u32, column: &str) -> String {
    // A minimal Linux system has no `ps`.
    if cfg!(target_os = "linux") {
        let read = |file| std::fs::read_to_string(format!("/proc/{id}/{file}")).unwrap_or_default();
        let label = match column {
            "args" => return read("cmdline").replace('\0', " ").trim().to_owned(),
            "stat" => "State:",
            "rss" => "VmRSS:",
            other => panic!("the column {other} is not supported on Linux"),
        };
        return read("status")
            .split_whitespace()
            .skip_while(|word| *word != label)
            .nth(1)
            .unwrap_or_default()
            .to_owned();
    }
    let output =
        Command::new("ps").args(["-ww", "-o", &format!("{column}="), "-p", &id.to_string()]).output();
    String::from_utf8_lossy(&output.expect("`ps` is installed").stdout).trim().to_owned()
}

/// Waits until a process no longer exists, or is a zombie.
pub fn wait_for_exit(id: u32) {
    poll(|| match ps_column(id, "stat") {
        state if state.is_empty() || state.starts_with('Z') => Ok(()),
        state => Err(format!("process {id} is still in state {state}")),
    });
}

impl Drop for Process {
    fn drop(&mut self) {
        // It has ended already unless the test failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
