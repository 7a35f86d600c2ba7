//! Agents of both kinds as processes, each at an address of its own, and their views of the cluster.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::time::Duration;

use serde_json::Value;

use crate::support::wait::poll_within;
use crate::support::{Agent, AgentBuilder, Command, PROGRAM};

/// The time limit for waits and commands in this suite, which is longer than the kit's.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(90);

/// A program that is agent and command line at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Program {
    Tidings,
    Serf,
}
pub(crate) use Program::{Serf, Tidings};

pub(crate) const BOTH: [Program; 2] = [Tidings, Serf];

impl Program {
    pub(crate) fn path(self) -> &'static str {
        match self {
            Tidings => PROGRAM,
            Serf => "serf",
        }
    }

    /// An agent of this program at fixed addresses. It does not serve HTTP, which Serf cannot do.
    pub(crate) fn agent(self, name: &str) -> AgentBuilder {
        Agent::named(name).program(self.path()).fixed_addresses().without("-http-addr")
    }
}

/// An agent of either program. The test fails if a Tidings agent has panicked.
pub(crate) struct Peer(Agent);

impl Peer {
    /// Starts an agent that [`Program::agent`] describes, and waits until it serves clients.
    #[track_caller]
    pub(crate) fn start(agent: AgentBuilder) -> Peer {
        let mut peer = Peer(agent.build());
        peer.start_again();
        peer
    }

    /// Starts a stopped agent with the same flags, and waits until it serves clients.
    #[track_caller]
    pub(crate) fn start_again(&mut self) {
        assert!(!self.is_started(), "{} still runs", self.name);
        self.spawn();
        self.wait_for("Log data will now stream", 1);
    }

    pub(crate) fn program(&self) -> Program {
        if self.command.program == Serf.path() { Serf } else { Tidings }
    }

    /// Waits up to [`LONG_TIMEOUT`] until the current run has printed a text this many times.
    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str, times: usize) {
        poll_within(LONG_TIMEOUT, || match self.printed().matches(text).count() {
            count if count >= times => Ok(()),
            count => Err(format!("{} has printed {text:?} {count} of {times} times", self.name)),
        });
    }

    /// A `tidings` command that talks to this agent, even if the agent is Serf.
    pub(crate) fn command(&self, line: &str) -> Command {
        self.0.command(line).timeout(LONG_TIMEOUT)
    }

    /// A command of either program that talks to this agent.
    pub(crate) fn command_of(&self, program: Program, line: &str) -> Command {
        let mut command = self.command(line).env("SERF_RPC_ADDR", self.rpc().to_string());
        command.program = program.path().into();
        command
    }

    /// Joins another agent, by its own command line.
    #[track_caller]
    pub(crate) fn join(&self, other: &Peer) {
        let printed = self.command_of(self.program(), &format!("join {}", other.gossip())).succeeds().stdout;
        assert_eq!(printed, "Successfully joined cluster by contacting 1 nodes.\n");
    }

    /// The members it knows, as a command line lists them, in the order of their names.
    pub(crate) fn members(&self, program: Program) -> Result<Vec<Value>, String> {
        let outcome = self.command_of(program, "members -format=json").run();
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
            return tidings_test_support::process::ps_column(self.process().id(), "rss").parse().unwrap();
        }
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process().id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        line.trim().trim_end_matches(" kB").parse().unwrap()
    }
}

impl Deref for Peer {
    type Target = Agent;

    fn deref(&self) -> &Agent {
        &self.0
    }
}

impl DerefMut for Peer {
    fn deref_mut(&mut self) -> &mut Agent {
        &mut self.0
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        if self.program() == Tidings && !std::thread::panicking() {
            let log = self.log();
            assert!(!log.contains("panicked"), "{}: {log}", self.name);
        }
    }
}

/// Waits until all agents, queried by both programs, list the same members, and these with these statuses.
#[track_caller]
pub(crate) fn all_see(agents: &[&Peer], expected: &[(&str, &str)]) {
    let expected: BTreeMap<&str, &str> = expected.iter().copied().collect();
    let programs = if agents.iter().any(|agent| agent.program() == Serf) { &BOTH[..] } else { &[Tidings] };
    poll_within(LONG_TIMEOUT, || {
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
