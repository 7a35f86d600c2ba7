//! Commands that show a cluster as it changes: `members -watch`, and `top` in a terminal.

use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use crate::support::wait::poll;
use crate::support::{Agent, Command, PROGRAM, needs, shell, tidings};

/// The flag for an RPC socket named `rpc` in this directory.
fn rpc_flag(dir: &Path) -> String {
    format!("-rpc-addr=unix://{}", dir.join("rpc").display())
}

#[test]
fn each_change_of_a_member_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let rpc = rpc_flag(dir.path());
    let a = Agent::named("a").arg(&rpc).start();
    let a_addr = a.gossip();
    let watching = tidings("members -watch").arg(&rpc).spawn();
    watching.wait_for(&format!("+ a {a_addr} alive\n"), 1);
    let b = Agent::named("b").flags(&format!("-join={a_addr} -tag=role=web")).start();
    let b_addr = b.gossip();
    watching.wait_for(&format!("+ b {b_addr} alive role=web\n"), 1);
    drop(b);
    watching.wait_for(&format!("~ b {b_addr} failed role=web\n"), 1);
    watching.signal("INT");
    watching.end().succeeds();
}

#[test]
fn top_requests_all_distances_in_one_round_trip() {
    let dir = tempfile::tempdir().unwrap();
    let a = Agent::named("a").arg(rpc_flag(dir.path())).start();
    let _others = ["b", "c"].map(|name| Agent::named(name).arg(format!("-join={}", a.gossip())).start());
    a.wait_for("EventMemberJoin", 3);
    // A slow link, which counts the requests for coordinates that travel together.
    let link = TcpListener::bind("127.0.0.1:0").unwrap();
    let flag = format!("-rpc-addr={}", link.local_addr().unwrap());
    let (socket, (counter, counts)) = (dir.path().join("rpc"), std::sync::mpsc::channel());
    std::thread::spawn(move || {
        for mut client in link.incoming().flatten() {
            let (mut agent, counter) = (UnixStream::connect(&socket).unwrap(), counter.clone());
            let (mut from, mut to) = (agent.try_clone().unwrap(), client.try_clone().unwrap());
            std::thread::spawn(move || io::copy(&mut from, &mut to));
            std::thread::spawn(move || {
                let mut bytes = [0; 4096];
                while let Ok(1) = client.peek(&mut [0]) {
                    std::thread::sleep(Duration::from_millis(50));
                    let len = client.read(&mut bytes).unwrap_or(0);
                    let _ = counter
                        .send(String::from_utf8_lossy(&bytes[..len]).matches("get-coordinate").count());
                    let _ = agent.write_all(&bytes[..len]);
                }
            });
        }
    });
    let page = tidings("top -interval=100ms").arg(flag).succeeds().stdout;
    assert_eq!(counts.try_iter().max(), Some(3), "{page}");
}

/// A terminal of its own, in which a command runs.
struct Terminal(String);

impl Terminal {
    fn open(dir: &Path, command: &str) -> Terminal {
        let terminal = Terminal(dir.join("terminal").display().to_string());
        let command = format!("{command}; echo ended with $?; sleep 600");
        terminal.tmux("-f /dev/null new-session -d -x 120 -y 24").arg(command).succeeds();
        terminal
    }

    fn tmux(&self, line: &str) -> Command {
        Command::new("tmux").args(["-S", &self.0]).line(line).envs([("TERM", "xterm"), ("SHELL", "/bin/sh")])
    }

    /// Waits until the screen meets the condition.
    #[track_caller]
    fn shows(&self, is_match: impl Fn(&str) -> bool) {
        poll(|| {
            let screen = self.tmux("capture-pane -p").run().stdout;
            if is_match(&screen) { Ok(()) } else { Err(screen) }
        });
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.tmux("kill-server").run();
    }
}

#[test]
fn a_terminal_shows_the_cluster_as_it_lives() {
    needs!(TMUX, FULL_RUN);
    let dir = tempfile::tempdir().unwrap();
    let rpc = rpc_flag(dir.path());
    let a = Agent::named("a").arg(&rpc).start();
    let b = Agent::named("b").arg(format!("-join={}", a.gossip())).start();
    let terminal = Terminal::open(dir.path(), &format!("{PROGRAM} top -interval=100ms {rpc}"));
    terminal.shows(|screen| screen.starts_with("a  2 members: 2 alive, 0 failed"));
    tidings("event").arg(&rpc).line("deploy v1.2").succeeds();
    terminal.shows(|screen| screen.contains("ago  user deploy v1.2"));
    drop(b);
    terminal.shows(|screen| screen.contains("1 failed") && screen.contains("member-failed b"));
    terminal.tmux("send-keys s").run();
    terminal.shows(|screen| screen.contains("sort by change"));
    terminal.tmux("send-keys q").run();
    terminal.shows(|screen| screen.contains("ended with 0"));
}

#[test]
fn top_fills_a_terminal_without_a_size_and_restores_it_however_it_ends() {
    needs!(TMUX);
    for end in ["q", "-TERM", "-HUP", "-QUIT"] {
        let dir = tempfile::tempdir().unwrap();
        let (rpc, pid) = (rpc_flag(dir.path()), dir.path().join("pid"));
        let a = Agent::named("a").arg(&rpc).start();
        let top = format!("{PROGRAM} top -interval=100ms {rpc}");
        let top = format!("sh -c 'echo $$ > {}; exec {top}'", pid.display());
        let script =
            format!("stty rows 0 cols 0; echo before; modes=$(stty -g); {top}; test $modes = $(stty -g)");
        let terminal = Terminal::open(dir.path(), &script);
        terminal.shows(|screen| screen.contains("1 alive") && !screen.contains("before"));
        a.signal("STOP");
        // Nothing shows that a request hangs; after a few intervals one does.
        std::thread::sleep(Duration::from_millis(300));
        match end {
            "q" => terminal.tmux("send-keys q").succeeds(),
            _ => shell(&format!("kill {end} $(cat {})", pid.display())).succeeds(),
        };
        terminal.shows(|screen| screen.contains("before") && screen.contains("ended with 0"));
    }
}
