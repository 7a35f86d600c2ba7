//! `init` and `setup -dir`. `.ci/long production` tests them with the package and systemd.

mod init;
mod running;
mod setup;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use serde_json::Value;

use crate::drop_in::site::Site;
use crate::support::{Command, PROGRAM, needs, own_ip};

/// A working directory. The cluster is in `c`.
struct Desk(Site);

impl Desk {
    fn new() -> Desk {
        let site = Site::new();
        site.link("tidings", PROGRAM);
        Desk(site)
    }

    /// A cluster with one server, whose current bundle is `server`. The test needs `MANY_IPS`.
    fn with_cluster() -> (Desk, Ipv4Addr) {
        let (desk, ip) = (Desk::new(), own_ip());
        desk.script(&format!("tidings init -servers={ip} c")).succeeds();
        desk.0.link("server", &format!("c/{ip}.bundle"));
        (desk, ip)
    }

    /// A script that may use the system's programs, and that stops at its first failure.
    fn script(&self, script: &str) -> Command {
        self.0.shell(&format!("PATH=$PATH:/usr/bin:/bin; set -e; {script}")).merged()
    }

    /// Checks that a command fails with this message, and changes no file.
    #[track_caller]
    fn rejects(&self, words: &str, message: &str) {
        let before = self.files("");
        self.0.shell(&format!("tidings {words}")).fails_with(1).stderr_has(message);
        assert!(self.files("") == before, "{words} has changed a file");
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect(name)
    }

    fn content(&self, name: &str) -> Value {
        serde_json::from_str::<Value>(&self.read(name)).unwrap()["content"].take()
    }

    /// The mode and contents of everything in a directory.
    fn files(&self, dir: &str) -> BTreeMap<PathBuf, (u32, Vec<u8>)> {
        let (mut found, mut pending) = (BTreeMap::new(), vec![self.path(dir)]);
        while let Some(path) = pending.pop() {
            if !path.is_symlink() {
                pending.extend(fs::read_dir(&path).into_iter().flatten().map(|it| it.unwrap().path()));
                found.insert(
                    path.clone(),
                    (path.metadata().unwrap().mode(), fs::read(path).unwrap_or_default()),
                );
            }
        }
        found
    }
}

#[test]
fn files_in_format_1_are_read_and_give_the_same_bundles_and_acls() {
    needs!(MANY_IPS);
    ["bundles", "0.6.0/bundles"].into_iter().for_each(check_stored_files);
}

#[test]
fn the_checksum_of_0_6_0_tells_whether_the_configuration_was_edited() {
    needs!(MANY_IPS);
    let (desk, _) = Desk::with_cluster();
    desk.0.link("stored", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/0.6.0/bundles"));
    desk.script("mkdir -p h/config h/data; cp stored/installed.json h/data").succeeds();
    desk.script("sed s/dc1/dc2/ stored/00-cluster.hcl >h/config/00-cluster.hcl").succeeds();
    desk.rejects("setup -dir=h stored/client.bundle", "was edited");
    desk.script("cp stored/00-cluster.hcl h/config; tidings setup -dir=h stored/client.bundle").succeeds();
}

fn check_stored_files(dir: &str) {
    let (desk, _) = Desk::with_cluster();
    desk.0.link("stored", &format!("{}/tests/stored/{dir}", env!("CARGO_MANIFEST_DIR")));
    desk.script("mkdir -p old h/data; cp stored/cluster.json old; cp stored/installed.json h/data; tidings init -update -offline old").succeeds();
    assert_eq!(desk.read("old/client.bundle"), desk.read("stored/client.bundle"));
    desk.rejects("setup -dir=h stored/first.bundle", "already has generation 2");
    let config = desk
        .script("tidings setup -dir=new server; grep -v ' hash ' new/config/00-cluster.hcl")
        .succeeds()
        .stdout;
    assert!(config.contains(&desk.read("stored/access.txt")), "{config}");
}
