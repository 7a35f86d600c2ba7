//! A host on which the program has taken Consul's place.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::Process;
use crate::support::web::{Response, request};

pub(super) const KEY: &str = "AAECAwQFBgcICQoLDA0ODw==";
pub(super) const OTHER_KEY: &str = "EBESExQVFhcYGRobHB0eHw==";

/// A directory in which the program is named `consul`.
pub(super) struct Site(pub(super) TempDir);

impl Site {
    pub(super) fn new() -> Site {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_tidings"), dir.path().join("consul")).unwrap();
        Site(dir)
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub(super) fn link(&self, name: &str, target: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(target, path).unwrap();
    }

    pub(super) fn shell(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).env_clear().env("PATH", self.0.path()).current_dir(self.0.path());
        command
    }

    /// Returns stdout, or everything that a failed command printed.
    pub(super) fn run(&self, line: &str) -> Result<String, String> {
        let output = self.shell(line).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
    }

    pub(super) fn translate(&self, consul: &str, overlay: &str) -> Result<Value, String> {
        self.write("consul.hcl", consul);
        self.write("overlay.hcl", overlay);
        let text = self.run(
            "consul migrate config -data-dir=data -config-file=consul.hcl -consul-overlay=overlay.hcl",
        )?;
        Ok(serde_json::from_str(&text).unwrap())
    }

    /// The translation of these flags, with shell variables before them.
    pub(super) fn translation(&self, variables: &str, flags: &str) -> Result<Value, String> {
        Ok(serde_json::from_str(&self.run(&format!("{variables} consul migrate config {flags}"))?).unwrap())
    }

    pub(super) fn start(&self, ip: Ipv4Addr, flags: &str) -> Process {
        let name = ip.to_bits();
        let line = format!("exec consul agent -node=n{name} -data-dir={ip} -bind={ip} -client={ip} {flags}");
        let agent = Process::spawn(&mut self.shell(&line));
        agent.wait_for("Log data will now stream", 1);
        agent
    }
}

pub(super) fn call(ip: Ipv4Addr, method: &str, path: &str) -> Response {
    request(
        SocketAddr::from((ip, 8500)),
        method,
        &format!("/v1/{path}"),
        if method == "PUT" { "value" } else { "" },
    )
}
