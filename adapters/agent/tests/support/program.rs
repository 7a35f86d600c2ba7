//! The `tidings` binary as a process.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use super::Process;
use super::web::{Response, request};

/// Starts the program in a directory.
pub(crate) fn start_tidings(dir: &Path, words: &[String]) -> Process {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    Process::spawn(command.args(words).current_dir(dir).env("TZ", "UTC").stderr(Stdio::null()))
}

/// Starts the agent `alpha` on free ports, with these additional flags.
pub(crate) fn start_alpha(dir: &Path, flags: &[&str]) -> Process {
    let fixed = ["agent", "-node=alpha", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local"];
    let words: Vec<String> = fixed.iter().chain(flags).map(|word| (*word).to_owned()).collect();
    start_tidings(dir, &words)
}

/// An agent process with an HTTP listener, in a temporary directory.
pub(crate) struct Agent {
    pub(crate) process: Process,
    pub(crate) http: SocketAddr,
    pub(crate) dir: TempDir,
}

impl Agent {
    /// Writes `config.json` in a new directory, and calls `start` with that directory.
    pub(crate) fn launch(config: &Value, start: impl FnOnce(&Path) -> Process) -> Agent {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("config.json"), config.to_string()).unwrap();
        let process = start(dir.path());
        Agent { http: process.shown("HTTP addr"), process, dir }
    }

    /// Starts the agent `alpha` with this configuration and these additional flags.
    pub(crate) fn start(config: &Value, flags: &[&str]) -> Agent {
        let flags = [&["-http-addr=127.0.0.1:0", "-config-file=config.json"], flags].concat();
        Agent::launch(config, |dir| start_alpha(dir, &flags))
    }

    pub(crate) fn rpc(&self) -> SocketAddr {
        self.process.shown("RPC addr")
    }

    pub(crate) fn get(&self, path: &str) -> Value {
        request(self.http, "GET", path, "").json()
    }

    pub(crate) fn put(&self, path: &str, body: &Value) -> Response {
        request(self.http, "PUT", path, &body.to_string())
    }
}
