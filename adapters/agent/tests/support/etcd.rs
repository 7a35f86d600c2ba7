//! Debian's etcd as processes, each at an address of its own.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use tempfile::TempDir;

use super::wait::{poll, until};
use super::{Command, Host, Server};

/// A member of an etcd cluster, with its data. A test that uses one needs `ETCD` and `ETCDCTL`.
pub(crate) struct Etcd {
    pub(crate) client: String,
    pub(crate) server: Server,
    dir: TempDir,
}

impl Etcd {
    /// One that is alone.
    pub(crate) fn alone(flags: &[&str]) -> Etcd {
        Etcd::cluster(vec![Host::own()], flags).remove(0)
    }

    /// One that is alone, at an address for which it may have a certificate.
    pub(crate) fn at(ip: Ipv4Addr, flags: &[&str]) -> Etcd {
        Etcd::cluster(vec![Host::new(ip, &[])], flags).remove(0)
    }

    /// So many that are one.
    pub(crate) fn members(count: usize) -> Vec<Etcd> {
        Etcd::cluster((0..count).map(|_| Host::own()).collect(), &[])
    }

    /// One member on each host.
    pub(crate) fn cluster(hosts: Vec<Host>, flags: &[&str]) -> Vec<Etcd> {
        let scheme = if flags.iter().any(|flag| flag.starts_with("--cert-file")) { "https" } else { "http" };
        let peer = |host: &Host| format!("http://{}", host.addr(2380));
        let all: Vec<String> =
            hosts.iter().enumerate().map(|(n, host)| format!("m{n}={}", peer(host))).collect();
        let mut members: Vec<Etcd> = hosts
            .into_iter()
            .enumerate()
            .map(|(n, host)| {
                let client = host.addr(2379).to_string();
                let mut words = vec![
                    format!("--name=m{n}"),
                    "--data-dir=data".to_owned(),
                    format!("--listen-client-urls={scheme}://{client}"),
                    format!("--advertise-client-urls={scheme}://{client}"),
                    format!("--listen-peer-urls={}", peer(&host)),
                    format!("--initial-advertise-peer-urls={}", peer(&host)),
                    format!("--initial-cluster={}", all.join(",")),
                ];
                words.extend(flags.iter().map(|flag| (*flag).to_owned()));
                let dir = tempfile::tempdir().unwrap();
                Etcd { client, server: Server::new(host, etcd(dir.path()).args(words)), dir }
            })
            .collect();
        members.iter_mut().for_each(Etcd::start);
        members.iter().for_each(Etcd::wait_until_ready);
        members
    }

    /// etcd's own gRPC proxy before this member, and its address.
    pub(crate) fn proxy(&self) -> (Server, String) {
        let host = Host::own();
        let addr = host.addr(2379).to_string();
        let words = [
            "grpc-proxy",
            "start",
            &format!("--endpoints={}", self.client),
            &format!("--listen-addr={addr}"),
        ];
        let mut proxy = Server::new(host, etcd(self.dir()).args(words));
        proxy.spawn();
        proxy.wait_for("started gRPC proxy", 1);
        (proxy, addr)
    }

    /// Deletes all its data while it is stopped.
    pub(crate) fn forget(&self) {
        fs::remove_dir_all(self.dir.path().join("data")).unwrap();
    }

    /// Starts it with the data it has.
    pub(crate) fn start(&mut self) {
        self.server.spawn();
    }

    pub(crate) fn wait_until_ready(&self) {
        self.server.wait_for("ready to serve client requests", 1);
    }

    pub(crate) fn kill(&mut self) {
        self.server.kill();
    }

    /// `STOP` and `CONT` make it slow.
    pub(crate) fn signal(&self, name: &str) {
        let process = self.server.process();
        process.signal(name);
        // A stop takes effect only once a thread runs, and on a busy machine others can serve a request before that.
        if let ("STOP", Ok(threads)) = (name, fs::read_dir(format!("/proc/{}/task", process.id()))) {
            for stat in threads.flatten().map(|thread| thread.path().join("stat")) {
                until("etcd stops", || fs::read_to_string(&stat).map_or(true, |stat| stat.contains(") T ")));
            }
        }
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The output of `etcdctl` with these arguments.
    pub(crate) fn ctl(&self, words: &[&str]) -> String {
        self.command(words).succeeds().stdout
    }

    /// The leases of the candidates for a lock or an election, oldest first. `None`: etcd does not respond.
    pub(crate) fn leases_of(&self, name: &str) -> Option<Vec<i64>> {
        let output = self.command(&["get", "", "--prefix", "--sort-by=CREATE", "-w=json"]).run();
        let found: Value = serde_json::from_str(&output.stdout).ok()?;
        let is_candidate = |kv: &&Value| {
            let [key, value] = ["key", "value"].map(|field| {
                let bytes = BASE64_STANDARD.decode(kv[field].as_str().unwrap_or_default()).unwrap();
                String::from_utf8_lossy(&bytes).into_owned()
            });
            match key.strip_prefix("tidings/v1/") {
                // The default session names of `lock` and `elect`.
                Some(key) => {
                    let names = [format!(" at '{name}'"), format!("Candidate for {name:?}")];
                    key.starts_with("s/") && names.iter().any(|name| value.contains(name))
                }
                None => key.contains(&format!("/{name}/")),
            }
        };
        let candidates = found["kvs"].as_array().into_iter().flatten().filter(is_candidate);
        Some(candidates.filter_map(|kv| kv["lease"].as_i64()).collect())
    }

    /// Revokes a lease behind its owner's back. Returns whether that succeeded.
    pub(crate) fn revoke(&self, lease: i64) -> bool {
        self.command(&["lease", "revoke", &format!("{lease:x}")]).run().is_success()
    }

    /// An `etcdctl` with these words.
    pub(crate) fn command(&self, words: &[&str]) -> Command {
        let endpoints = format!("--endpoints={}", self.client);
        Command::new("etcdctl").env("ETCDCTL_API", "3").arg(endpoints).args(words).dir(self.dir())
    }
}

fn etcd(dir: &Path) -> Command {
    // Debian builds etcd for architectures that etcd does not officially support.
    let architecture = std::env::consts::ARCH.replace("aarch64", "arm64");
    Command::new("etcd").env("ETCD_UNSUPPORTED_ARCH", architecture).dir(dir).merged()
}

/// The place of the member that leads, once one does.
pub(crate) fn leader(members: &[Etcd]) -> usize {
    let leads = |member: &Etcd| {
        let status: Value = serde_json::from_str(&member.ctl(&["endpoint", "status", "-w=json"])).unwrap();
        status[0]["Status"]["leader"] == status[0]["Status"]["header"]["member_id"]
    };
    poll(|| members.iter().position(leads).ok_or_else(|| "etcd has no leader".to_owned()))
}
