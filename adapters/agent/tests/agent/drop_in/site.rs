//! A host on which the program has taken Consul's place.

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::support::{Agent, AgentBuilder, Command, Output, PROGRAM, shell};

pub(super) const KEY: &str = "AAECAwQFBgcICQoLDA0ODw==";
pub(super) const OTHER_KEY: &str = "EBESExQVFhcYGRobHB0eHw==";

/// A directory in which the program is named `consul`.
pub(crate) struct Site(TempDir);

impl Site {
    pub(crate) fn new() -> Site {
        let site = Site(tempfile::tempdir().unwrap());
        site.link("consul", PROGRAM);
        site
    }

    pub(crate) fn dir(&self) -> &Path {
        self.0.path()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub(crate) fn link(&self, name: &str, target: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::os::unix::fs::symlink(target, path).unwrap();
    }

    /// A script that runs in this directory, which is also its whole `PATH`.
    pub(crate) fn shell(&self, script: &str) -> Command {
        shell(script).env("PATH", self.dir()).dir(self.dir())
    }

    /// Translates a Consul configuration with an overlay. The result is the JSON on stdout.
    pub(super) fn translate(&self, consul: &str, overlay: &str) -> Output {
        self.write("consul.hcl", consul);
        self.write("overlay.hcl", overlay);
        self.translation("", "-data-dir=data -config-file=consul.hcl -consul-overlay=overlay.hcl")
    }

    /// The translation of these flags, with shell variables before them.
    pub(super) fn translation(&self, variables: &str, flags: &str) -> Output {
        self.shell(&format!("{variables} consul migrate config {flags}")).run()
    }

    /// `consul agent` with Consul's ports at this address, and a data directory that is named after the address.
    pub(super) fn agent(&self, ip: Ipv4Addr) -> AgentBuilder {
        Agent::named(&format!("n{}", ip.to_bits()))
            .program(self.path("consul"))
            .env("PATH", self.dir())
            .dir(self.dir())
            .without("-profile -rpc-addr -http-addr")
            .flags(&format!("-data-dir={ip} -bind={ip} -client={ip}"))
    }

    /// Starts an [agent](Self::agent), and checks that it serves HTTP on Consul's port.
    #[track_caller]
    pub(crate) fn start(&self, ip: Ipv4Addr, flags: &str) -> Agent {
        let agent = self.agent(ip).flags(flags).start();
        assert_eq!(agent.http(), (ip, 8500).into());
        agent
    }
}
