//! Agents of both kinds as processes, each at an address of its own, and their views of the cluster.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddr};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tidings_test_support::loopback::own_port;
use tidings_test_support::server::{Host, Server};
use tidings_test_support::skip::is_here;
use tidings_test_support::wait::poll_within;

pub(crate) use tidings_test_support::loopback::own_ip as unused_ip;

/// The longest anything is awaited, on however busy a machine.
const TIMEOUT: Duration = Duration::from_secs(90);

/// A program that is agent and command line at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Program {
    Tidings,
    Serf,
}
pub(crate) use Program::{Serf, Tidings};

pub(crate) const BOTH: [Program; 2] = [Tidings, Serf];

/// What a command left behind.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) status: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Outcome {
    /// Its output, if it succeeded.
    #[track_caller]
    pub(crate) fn expect_success(self) -> String {
        assert_eq!(self.status, Some(0), "{self:?}");
        self.stdout
    }
}

impl Program {
    pub(crate) fn path(self) -> &'static str {
        match self {
            Tidings => env!("CARGO_BIN_EXE_tidings"),
            Serf => "serf",
        }
    }

    /// Runs a command to its end, or kills it after 90 seconds.
    pub(crate) fn run(self, words: &[&str]) -> Outcome {
        let mut command = Command::new(self.path());
        command
            .args(words)
            .env("TZ", "UTC")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let child = command.spawn().unwrap();
        let (id, (_running, ended)) = (Pid::from_raw(child.id().cast_signed()), mpsc::channel::<()>());
        std::thread::spawn(move || {
            if ended.recv_timeout(Duration::from_secs(90)) == Err(mpsc::RecvTimeoutError::Timeout) {
                let _ = kill(id, Signal::SIGKILL);
            }
        });
        let output = child.wait_with_output().unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        Outcome { status: output.status.code(), stdout: text(&output.stdout), stderr: text(&output.stderr) }
    }
}

/// Whether Serf is installed. Reports the skip if not.
pub(crate) fn serf_is_here() -> bool {
    is_here("serf", "version", "serf")
}

/// Waits until something holds, and fails with what was seen last.
#[track_caller]
pub(crate) fn wait_until<T>(what: &str, mut look: impl FnMut() -> Result<T, String>) -> T {
    poll_within(TIMEOUT, || look().map_err(|seen| format!("{what}: still {seen}")))
}

/// An agent's process. It ends with this.
pub(crate) struct Peer {
    pub(crate) program: Program,
    pub(crate) name: String,
    pub(crate) gossip: SocketAddr,
    pub(crate) rpc: SocketAddr,
    server: Server,
}

impl Peer {
    /// Starts an agent at an address of its own, fast as the local profile is.
    pub(crate) fn start(program: Program, name: &str, flags: &[&str]) -> Peer {
        let host = Host::own();
        Peer::start_at(program, name, host.addr(7946), host.addr(7373), flags)
    }

    /// Starts an agent at the IPv6 loopback.
    pub(crate) fn start_v6(program: Program, name: &str, flags: &[&str]) -> Peer {
        let at = || own_port(Ipv6Addr::LOCALHOST);
        Peer::start_at(program, name, at(), at(), flags)
    }

    pub(crate) fn start_at(
        program: Program,
        name: &str,
        gossip: SocketAddr,
        rpc: SocketAddr,
        flags: &[&str],
    ) -> Peer {
        let mut words = vec![
            "agent".to_owned(),
            format!("-node={name}"),
            format!("-bind={gossip}"),
            format!("-rpc-addr={rpc}"),
        ];
        if !flags.iter().any(|flag| flag.starts_with("-profile")) {
            words.push("-profile=local".to_owned());
        }
        words.extend(flags.iter().map(|flag| (*flag).to_owned()));
        let server = Server::new(Host::local(), Path::new("."), program.path(), words);
        let mut agent = Peer { program, name: name.to_owned(), gossip, rpc, server };
        agent.restart();
        agent
    }

    /// Starts the agent (again), as it was started first, and waits until it answers.
    pub(crate) fn restart(&mut self) {
        assert!(!self.server.is_started(), "{} still runs", self.name);
        self.server.start();
        self.wait_for("Log data will now stream", 1);
    }

    /// Its output so far.
    pub(crate) fn printed(&self) -> String {
        self.server.process().printed()
    }

    /// Waits until it has printed this so many times.
    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str, times: usize) {
        wait_until(&format!("{} to say {text:?}", self.name), || {
            let printed = self.printed();
            if printed.matches(text).count() >= times { Ok(()) } else { Err(printed) }
        });
    }

    pub(crate) fn signal(&self, name: &str) {
        self.server.process().signal(name);
    }

    /// Kills it as the system would.
    pub(crate) fn kill(&mut self) {
        self.check();
        drop(self.server.take_process());
    }

    /// Waits for its exit; returns its status and output.
    #[track_caller]
    pub(crate) fn end(&mut self) -> (Option<i32>, String) {
        self.check();
        self.server.take_process().end()
    }

    /// Runs a command against it.
    pub(crate) fn run_command(&self, program: Program, words: &[&str]) -> Outcome {
        let rpc = format!("-rpc-addr={}", self.rpc);
        let mut all = vec![words[0], rpc.as_str()];
        all.extend(&words[1..]);
        program.run(&all)
    }

    /// Runs a command against it that must succeed; gives its output.
    #[track_caller]
    pub(crate) fn stdout_of(&self, program: Program, words: &[&str]) -> String {
        self.run_command(program, words).expect_success()
    }

    /// Joins another agent, by its own command line.
    #[track_caller]
    pub(crate) fn join(&self, other: &Peer) {
        let printed = self.stdout_of(self.program, &["join", &other.gossip.to_string()]);
        assert_eq!(printed, "Successfully joined cluster by contacting 1 nodes.\n");
    }

    /// The members it knows, as a command line lists them, in the order of their names.
    pub(crate) fn members(&self, program: Program) -> Result<Vec<Value>, String> {
        let outcome = self.run_command(program, &["members", "-format=json"]);
        if outcome.status != Some(0) {
            return Err(format!("{outcome:?}"));
        }
        let json: Value = serde_json::from_str(&outcome.stdout).map_err(|error| error.to_string())?;
        let mut members = json["members"].as_array().cloned().unwrap_or_default();
        members.sort_by(|a, b| a["name"].as_str().cmp(&b["name"].as_str()));
        Ok(members)
    }

    /// Name and status of each member it knows.
    pub(crate) fn statuses(&self) -> BTreeMap<String, String> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let members = self.members(Tidings).unwrap_or_default();
        members.iter().map(|member| (text(&member["name"]), text(&member["status"]))).collect()
    }

    /// The most memory the process ever held, in KiB. Only Linux records that, so elsewhere it is the current amount.
    pub(crate) fn memory_peak(&self) -> u64 {
        if !cfg!(target_os = "linux") {
            return tidings_test_support::process::ps_column(self.server.process().id(), "rss")
                .parse()
                .unwrap();
        }
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.server.process().id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        line.trim().trim_end_matches(" kB").parse().unwrap()
    }

    /// Nothing of ours may ever panic, whatever a test looks for.
    fn check(&self) {
        if self.program == Tidings && self.server.is_started() {
            let printed = self.printed();
            assert!(!printed.contains("panicked"), "{}: {printed}", self.name);
        }
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.check();
        } else if self.server.is_started() {
            let printed = self.printed();
            let printed: Vec<&str> =
                printed.lines().filter(|line| !line.contains("Accepted client")).collect();
            println!("---- {} said:\n{}", self.name, printed.join("\n"));
        }
    }
}

/// Waits until all agents, queried by both programs, list the same members, and these with these statuses.
#[track_caller]
pub(crate) fn all_see(agents: &[&Peer], expected: &[(&str, &str)]) {
    let expected: BTreeMap<&str, &str> = expected.iter().copied().collect();
    let programs = if agents.iter().any(|agent| agent.program == Serf) { &BOTH[..] } else { &[Tidings] };
    wait_until("all to list the same", || {
        let mut first: Option<Vec<Value>> = None;
        for agent in agents {
            for program in programs {
                let members = agent.members(*program)?;
                let statuses: BTreeMap<&str, &str> = members
                    .iter()
                    .map(|member| (member["name"].as_str().unwrap(), member["status"].as_str().unwrap()))
                    .collect();
                if statuses != expected {
                    return Err(format!("at {}: {statuses:?}, not {expected:?}", agent.name));
                }
                match &first {
                    Some(first) if *first != members => {
                        return Err(format!(
                            "at {} by {program:?}: {members:#?}, not {first:#?}",
                            agent.name
                        ));
                    }
                    _ => first = Some(members),
                }
            }
        }
        Ok(())
    });
}

/// Waits until all of these agents are alive to each other.
#[track_caller]
pub(crate) fn all_alive(agents: &[&Peer]) {
    let expected: Vec<(&str, &str)> = agents.iter().map(|agent| (agent.name.as_str(), "alive")).collect();
    all_see(agents, &expected);
}
