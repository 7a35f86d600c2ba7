//! The `watching` tests that need other programs, root or long timers.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use tidings_test_support::wait::poll;

use crate::support::watching::{agent, rpc};
use crate::support::{is_here, start_tidings};

/// A terminal of its own, in which a command runs.
struct Terminal(String);

impl Terminal {
    fn open(dir: &Path, command: &str) -> Terminal {
        let terminal = Terminal(dir.join("terminal").display().to_string());
        let words = ["-f", "/dev/null", "new-session", "-d", "-x", "120", "-y", "24"];
        let command = format!("{command}; echo ended with $?; sleep 600");
        assert!(terminal.run(&words).arg(command).status().unwrap().success());
        terminal
    }

    fn run(&self, words: &[&str]) -> Command {
        let mut command = Command::new("tmux");
        command.args(["-S", &self.0]).args(words).stdin(Stdio::null()).env("TERM", "xterm");
        command
    }

    /// Waits until the screen meets the condition.
    #[track_caller]
    fn shows(&self, is_match: impl Fn(&str) -> bool) {
        poll(|| {
            let screen = self.run(&["capture-pane", "-p"]).output().unwrap().stdout;
            let screen = String::from_utf8_lossy(&screen);
            if is_match(&screen) {
                return Ok(());
            }
            Err(format!("{screen}"))
        });
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.run(&["kill-server"]).status();
    }
}

#[test]
fn a_terminal_shows_the_cluster_as_it_lives() {
    if !is_here("tmux", "-V", "tmux") {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let at = rpc(dir.path());
    let a = agent(dir.path(), "a", &[&format!("-rpc-addr={at}")]);
    let a_addr: String = a.shown("Bind addr");
    let b = agent(dir.path(), "b", &[&format!("-join={a_addr}")]);
    let program = env!("CARGO_BIN_EXE_tidings");
    let terminal = Terminal::open(dir.path(), &format!("{program} top -interval=100ms -rpc-addr={at}"));
    terminal.shows(|screen| screen.starts_with("a  2 members: 2 alive, 0 failed"));
    let words = ["event", &format!("-rpc-addr={at}"), "deploy", "v1.2"].map(str::to_owned);
    assert_eq!(start_tidings(dir.path(), &words).end().0, Some(0));
    terminal.shows(|screen| screen.contains("ago  user deploy v1.2"));
    drop(b);
    terminal.shows(|screen| screen.contains("1 failed") && screen.contains("member-failed b"));
    terminal.run(&["send-keys", "s"]).status().unwrap();
    terminal.shows(|screen| screen.contains("sort by change"));
    terminal.run(&["send-keys", "q"]).status().unwrap();
    terminal.shows(|screen| screen.contains("ended with 0"));
}

#[test]
fn top_fills_a_terminal_without_a_size_and_restores_it_however_it_ends() {
    if !is_here("tmux", "-V", "tmux") {
        return;
    }
    for end in ["q", "-TERM", "-HUP", "-QUIT"] {
        let dir = tempfile::tempdir().unwrap();
        let (at, pid) = (rpc(dir.path()), dir.path().join("pid"));
        let a = agent(dir.path(), "a", &[&format!("-rpc-addr={at}")]);
        let top = format!("{} top -interval=100ms -rpc-addr={at}", env!("CARGO_BIN_EXE_tidings"));
        let top = format!("sh -c 'echo $$ > {}; exec {top}'", pid.display());
        let script =
            format!("stty rows 0 cols 0; echo before; modes=$(stty -g); {top}; test $modes = $(stty -g)");
        let terminal = Terminal::open(dir.path(), &script);
        terminal.shows(|screen| screen.contains("1 alive") && !screen.contains("before"));
        a.signal("STOP");
        // Nothing shows that a request hangs; after a few intervals one does.
        std::thread::sleep(Duration::from_millis(300));
        let sent = match end {
            "q" => terminal.run(&["send-keys", end]).status(),
            _ => Command::new("sh").args(["-c", &format!("kill {end} $(cat {})", pid.display())]).status(),
        };
        assert!(sent.unwrap().success());
        terminal.shows(|screen| screen.contains("before") && screen.contains("ended with 0"));
    }
}
