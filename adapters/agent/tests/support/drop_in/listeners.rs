//! Helpers of the `drop_in::listeners` tests that both programs use.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::tls::{make, make_client};
use crate::support::{Process, own_addr, start_alpha};

/// A command in `dir`, with arguments that are separated by spaces.
pub(crate) fn command(dir: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidings"));
    command.args(line.split(' ')).current_dir(dir);
    command
}

/// The output of a command, as an error if it has failed.
pub(crate) fn outcome(command: &mut Command) -> Result<String, String> {
    let (status, printed) = Process::spawn_with_stderr(command).end();
    if status == Some(0) { Ok(printed) } else { Err(printed) }
}

/// An agent with a store and a configuration file, which `reload` reaches over RPC.
pub(crate) struct Site {
    pub(crate) agent: Process,
    pub(crate) dir: TempDir,
}

impl Site {
    pub(crate) fn start(config: &Value) -> Site {
        let dir = tempfile::tempdir().unwrap();
        make(dir.path(), "server");
        make_client(dir.path(), "client");
        fs::write(dir.path().join("a.json"), config.to_string()).unwrap();
        let rpc = format!("-rpc-addr={}", own_addr());
        let agent = start_alpha(dir.path(), &["-config-file=a.json", "-store", "-data-dir=data", &rpc]);
        agent.wait_for("Log data will now stream", 1);
        Site { agent, dir }
    }

    pub(crate) fn run(&self, line: &str) -> Result<String, String> {
        outcome(&mut command(self.dir.path(), line))
    }

    pub(crate) fn write(&self, config: &Value) {
        fs::write(self.dir.path().join("a.json"), config.to_string()).unwrap();
    }

    pub(crate) fn reload(&self, config: &Value) -> Result<String, String> {
        self.write(config);
        self.run(&format!("reload -config-file=a.json -rpc-addr={}", self.agent.shown::<String>("RPC addr")))
    }
}

pub(crate) fn with_tls(mut config: Value) -> Value {
    config["http_cert_file"] = "server.crt".into();
    config["http_key_file"] = "server.key".into();
    config
}
