//! Helpers of the `commands` tests that both programs use.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::process::{Command, Output, Stdio};

use serde_json::Value;
use tempfile::TempDir;

use crate::support::web::request;
use crate::support::{Process, start_alpha};

/// An agent with a store.
pub(crate) struct Store {
    pub(crate) _agent: Process,
    pub(crate) addr: SocketAddr,
    pub(crate) dir: TempDir,
}

impl Store {
    pub(crate) fn start() -> Store {
        let dir = tempfile::tempdir().unwrap();
        let agent = start_alpha(dir.path(), &["-http-addr=127.0.0.1:0", "-data-dir=data", "-store"]);
        Store { addr: agent.shown("HTTP addr"), _agent: agent, dir }
    }

    /// Runs a command in this process: exit status, stdout and stderr.
    pub(crate) fn run(&self, words: &[&str]) -> (u8, String, String) {
        let words: Vec<OsString> = words.iter().map(OsString::from).collect();
        let addr = self.addr.to_string();
        let env = |name: &str| (name == "TIDINGS_HTTP_ADDR").then(|| addr.clone());
        let (mut stdout, mut stderr) = (Vec::new(), Vec::new());
        let exit = tidings::cli::run(&words, &env, &mut stdout, &mut stderr);
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        (exit, text(stdout), text(stderr))
    }

    /// What a command prints that succeeds.
    pub(crate) fn stdout_of(&self, words: &[&str]) -> String {
        let (exit, stdout, stderr) = self.run(words);
        assert_eq!((exit, stderr.as_str()), (0, ""), "{words:?}");
        stdout
    }

    /// The program as a process of its own.
    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
        command.args(words).current_dir(self.dir.path()).env("TIDINGS_HTTP_ADDR", self.addr.to_string());
        command.env("SHELL", "/bin/sh").stdin(Stdio::null());
        command
    }

    pub(crate) fn send(&self, method: &str, path: &str, body: &str) -> Value {
        let answer = request(self.addr, method, path, body);
        if answer.body.is_empty() { Value::Null } else { answer.json() }
    }

    /// All entries by key.
    pub(crate) fn entries(&self) -> BTreeMap<String, Value> {
        let all = self.send("GET", "/v1/kv/?recurse", "");
        let all = all.as_array().cloned().unwrap_or_default();
        all.into_iter().map(|entry| (entry["Key"].as_str().unwrap().to_owned(), entry)).collect()
    }

    pub(crate) fn file(&self, name: &str) -> String {
        fs::read_to_string(self.dir.path().join(name)).unwrap_or_default()
    }
}

pub(crate) fn run(mut command: Command) -> Output {
    command.output().unwrap()
}
