//! Helpers of the `drop_in::site` tests that both programs use.

use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::Process;

/// A directory in which the program is named `consul`.
pub(crate) struct Site(pub(crate) TempDir);

impl Site {
    pub(crate) fn new() -> Site {
        let dir = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_tidings"), dir.path().join("consul")).unwrap();
        Site(dir)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub(crate) fn link(&self, name: &str, target: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(target, path).unwrap();
    }

    pub(crate) fn shell(&self, line: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", line]).env_clear().env("PATH", self.0.path()).current_dir(self.0.path());
        command
    }

    /// Returns stdout, or everything that a failed command printed.
    pub(crate) fn run(&self, line: &str) -> Result<String, String> {
        let output = self.shell(line).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        if output.status.success() { Ok(stdout) } else { Err(stdout + &stderr) }
    }

    pub(crate) fn translate(&self, consul: &str, overlay: &str) -> Result<Value, String> {
        self.write("consul.hcl", consul);
        self.write("overlay.hcl", overlay);
        let text = self.run(
            "consul migrate config -data-dir=data -config-file=consul.hcl -consul-overlay=overlay.hcl",
        )?;
        Ok(serde_json::from_str(&text).unwrap())
    }

    /// The translation of these flags, with shell variables before them.
    pub(crate) fn translation(&self, variables: &str, flags: &str) -> Result<Value, String> {
        Ok(serde_json::from_str(&self.run(&format!("{variables} consul migrate config {flags}"))?).unwrap())
    }

    pub(crate) fn start(&self, ip: Ipv4Addr, flags: &str) -> Process {
        let name = ip.to_bits();
        let line = format!("exec consul agent -node=n{name} -data-dir={ip} -bind={ip} -client={ip} {flags}");
        let agent = Process::spawn(&mut self.shell(&line));
        agent.wait_for("Log data will now stream", 1);
        agent
    }
}
