//! `init` and `setup -dir`. `.ci/long production` tests them with the package and systemd.

mod converging;
mod damaged;
mod init;
mod lifetimes;
mod running;
mod sequences;
mod setup;

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use serde_json::Value;
use tidings_agent_access::sha256;
use tidings_agent_runtime::util::text::hex;

use crate::drop_in::site::Site;
use crate::support::{Command, PROGRAM, Process, needs, own_ip};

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

    /// Checks that a command fails with this message, and changes no file. Returns the whole error.
    #[track_caller]
    fn rejects(&self, words: &str, message: &str) -> String {
        let before = self.files("");
        let output = self.0.shell(&format!("tidings {words}")).fails_with(1).stderr_has(message);
        assert!(self.files("") == before, "{words} has changed a file");
        output.stderr
    }

    /// Installs a bundle, and runs the command that `setup` prints. `dir` is quoted for the shell.
    fn start(&self, dir: &str, bundle: &str) -> Process {
        let printed = self.script(&format!("tidings setup -dir={dir} {bundle}")).succeeds().stdout;
        let agent = self.0.shell(&format!("exec {}", printed.lines().last().unwrap())).spawn();
        agent.wait_for("Log data will now stream", 1);
        agent
    }

    /// Writes a changed copy of a bundle or a cluster file to `edited`, with a correct checksum.
    fn edit(&self, name: &str, old: &str, new: &str) {
        let compact: String =
            self.read(name).lines().map(|line| line.trim().replacen("\": ", "\":", 1)).collect();
        let (envelope, content) = compact.strip_suffix('}').unwrap().split_once("\"content\":").unwrap();
        let (kind_and_format, content) =
            (envelope.split_once("\"sha256\"").unwrap().0, content.replace(old, new));
        let sum = hex(sha256(&[content.as_bytes()]));
        self.0.write("edited", &format!(r#"{kind_and_format}"sha256":"{sum}","content":{content}}}"#));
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
fn stored_files_are_read_and_give_the_same_bundles_and_acls() {
    needs!(MANY_IPS);
    ["bundles", "0.6.0/bundles", "bundles/format-2"].into_iter().for_each(check_stored_files);
}

#[test]
fn a_host_from_0_6_0_recognizes_a_fork_that_has_a_history() {
    needs!(MANY_IPS);
    let desk = Desk::new();
    desk.0.link("stored", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/0.6.0/bundles"));
    // Another copy's generation 2, with another token than the host has.
    let cluster = desk.content("stored/cluster.json");
    desk.edit("stored/cluster.json", cluster["operator_token"].as_str().unwrap(), "other");
    desk.script("mkdir -p c h/data; mv edited c/cluster.json; cp stored/installed.json h/data").succeeds();
    desk.script("tidings init -offline -renew c; tidings init -offline -renew c").succeeds();
    desk.rejects("setup -dir=h c/client.bundle", "does not follow from the installed generation 2");
    desk.0.write("keyring", &format!("[{}]", cluster["gossip_key"]));
    desk.script("tidings init -offline -recover-from=h/data/installed.json -keyring-file=keyring c")
        .succeeds();
    desk.script("tidings setup -dir=h c/client.bundle").succeeds().stdout_has("Installed generation 5");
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
