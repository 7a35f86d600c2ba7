//! Helpers of the `doctor` tests that both programs use.

pub(crate) mod settings;

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tidings_test_support::wait::poll;

use crate::support::Process;
use crate::support::web::request;

/// An agent's addresses, which a test knows before the agent starts.
#[derive(Clone, Copy)]
pub(crate) struct Host {
    pub(crate) gossip: SocketAddr,
    pub(crate) rpc: SocketAddr,
    pub(crate) http: SocketAddr,
}

impl Host {
    pub(crate) fn new() -> Host {
        let host = crate::support::Host::own();
        Host { gossip: host.addr(7946), rpc: host.addr(7373), http: host.addr(8500) }
    }

    /// Starts an agent, and waits until its servers are listening. It may still be joining.
    pub(crate) fn start(self, dir: &Path, name: &str, flags: &[&str]) -> Process {
        self.start_with(Command::new(env!("CARGO_BIN_EXE_tidings")), dir, name, flags)
    }

    pub(crate) fn start_with(self, mut command: Command, dir: &Path, name: &str, flags: &[&str]) -> Process {
        let Host { gossip, rpc, http } = self;
        let own =
            format!("agent -node={name} -bind={gossip} -rpc-addr={rpc} -http-addr={http} -profile=local");
        let process = Process::spawn_with_stderr(command.args(own.split(' ')).args(flags).current_dir(dir));
        process.wait_for("Serf agent running!", 1);
        process
    }

    /// Runs a command against the agent, and returns its exit status and stdout.
    pub(crate) fn run(self, words: &[&str]) -> (i32, String) {
        let (status, stdout, _) = self.run_with_stderr(words);
        (status, stdout)
    }

    pub(crate) fn run_with_stderr(self, words: &[&str]) -> (i32, String, String) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.args(words).env_clear().env("TIDINGS_RPC_ADDR", self.rpc.to_string());
        let output = command.output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8(output.stdout).unwrap(),
            String::from_utf8(output.stderr).unwrap(),
        )
    }

    /// Waits until `doctor` exits with status 1, and lists a finding with this text first. Returns that finding.
    #[track_caller]
    pub(crate) fn first_finding(self, text: &str) -> String {
        poll(|| {
            let (status, printed) = self.run(&["doctor"]);
            let first = printed.split("\n\n").next().unwrap();
            if status == 1 && first.contains(text) { Ok(first.to_owned()) } else { Err(printed) }
        })
    }

    #[track_caller]
    pub(crate) fn wait_until_healthy(self) {
        poll(|| match self.run(&["doctor"]) {
            (0, _) => Ok(()),
            (_, printed) => Err(printed),
        });
    }

    /// The status and the state that the readiness endpoint returns.
    pub(crate) fn readiness(self) -> (u16, Value) {
        let answer = request(self.http, "GET", "/v1/status/ready", "");
        (answer.status, answer.json()["State"].clone())
    }

    #[track_caller]
    pub(crate) fn wait_until_ready(self) {
        poll(|| match self.readiness() {
            (200, _) => Ok(()),
            other => Err(format!("{other:?}")),
        });
    }
}
