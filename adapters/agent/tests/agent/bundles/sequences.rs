//! Generated sequences of changes, repeated and skipped installs, rollbacks and old copies of the directory, on a running
//! cluster. A model of which generation descends from which decides what each host must accept.

use std::collections::{BTreeMap, BTreeSet};
use std::env;

use quickcheck::{Arbitrary as _, Gen};
use serde_json::Value;
use tidings_agent_access::sha256;
use tidings_agent_runtime::util::text::hex;

use super::running::Pair;
use crate::support::needs;

const STEPS: usize = 40;
/// The directories of the server and the client.
const HOSTS: [&str; 2] = ["s", "h"];
const COPIES: [&str; 3] = ["c", "copy1", "copy2"];

/// A state of a cluster's directory, which is saved as `vNUMBER`.
struct Version {
    /// Includes this version.
    ancestors: BTreeSet<usize>,
    /// The version that last changed the client bundle.
    of_client: usize,
}

#[derive(Default)]
struct Host {
    version: usize,
    secrets: BTreeSet<String>,
    retired: BTreeSet<String>,
}

struct Model {
    pair: Pair,
    random: Gen,
    server_bundle: String,
    versions: Vec<Version>,
    /// The version in each of [`COPIES`].
    copies: [usize; 3],
    hosts: [Host; 2],
    gossip_keys: Vec<String>,
    /// How often each outcome has occurred.
    outcomes: BTreeMap<&'static str, usize>,
}

impl Model {
    fn new(seed: u64) -> Model {
        let pair = Pair::start();
        pair.desk.script("cp -R c v0; cp -R c copy1; cp -R c copy2").succeeds();
        let server_bundle =
            pair.desk.path("server").read_link().unwrap().file_name().unwrap().display().to_string();
        let mut model = Model {
            pair,
            random: Gen::from_size_and_seed(100, seed),
            server_bundle,
            versions: vec![Version { ancestors: [0].into(), of_client: 0 }],
            copies: [0; 3],
            hosts: Default::default(),
            gossip_keys: Vec::new(),
            outcomes: BTreeMap::new(),
        };
        model.gossip_keys.push(model.primary_key());
        (0..2).for_each(|host| model.hosts[host].secrets = model.secrets(host));
        model
    }

    fn below(&mut self, count: usize) -> usize {
        u32::arbitrary(&mut self.random) as usize % count
    }

    fn count(&mut self, outcome: &'static str) {
        *self.outcomes.entry(outcome).or_default() += 1;
    }

    fn primary_key(&self) -> String {
        let keys: Value = serde_json::from_str(&self.pair.desk.read("s/data/keyring")).unwrap();
        keys[0].as_str().unwrap().to_owned()
    }

    /// The token hashes and CAs in a host's files.
    fn secrets(&self, host: usize) -> BTreeSet<String> {
        let read = |name: &str| self.pair.desk.read(&format!("{}/config/{name}", HOSTS[host]));
        let (config, cas) = (read("00-cluster.hcl"), read("setup/ca.pem"));
        let hashes = config.lines().filter(|line| line.trim_start().starts_with("hash"));
        hashes.chain(cas.split_inclusive("-----END CERTIFICATE-----\n")).map(str::to_owned).collect()
    }

    /// Runs `init` on a copy, and records the version that it may have written. Returns whether it succeeded.
    fn init(&mut self, copy: usize, flags: &str, also_after: Option<usize>) -> bool {
        let (desk, dir, old) = (&self.pair.desk, COPIES[copy], self.copies[copy]);
        let output = desk.script(&format!("tidings init {flags} {dir}")).run();
        println!("init {flags} {dir} (v{old}): {}", output.stdout);
        let has_changed =
            |name: &str| desk.read(&format!("{dir}/{name}")) != desk.read(&format!("v{old}/{name}"));
        if has_changed("cluster.json") {
            assert!(output.is_success(), "a failed command has changed the directory");
            let number = self.versions.len();
            let parents = [old].into_iter().chain(also_after);
            let ancestors =
                parents.flat_map(|it| self.versions[it].ancestors.clone()).chain([number]).collect();
            let of_client = if has_changed("client.bundle") { number } else { self.versions[old].of_client };
            desk.script(&format!("cp -R {dir} v{number}")).succeeds();
            self.versions.push(Version { ancestors, of_client });
            self.copies[copy] = number;
        }
        output.is_success()
    }

    fn change(&mut self, copy: usize) {
        let cluster = self.pair.desk.content(&format!("{}/cluster.json", COPIES[copy]));
        let stage = match cluster["replacement"]["stage"].as_str() {
            None => "-replace-ca=install",
            Some("install") => "-replace-ca=use",
            Some(_) => "-replace-ca=remove",
        };
        let flag = ["-renew", "-renew-https", "-replace-tokens", "-update", stage, stage][self.below(6)];
        // With -offline, the operator vouches for the previous stage of a CA's replacement.
        if !self.init(copy, flag, None) && flag != stage {
            assert!(self.init(copy, &format!("-offline {flag}"), None));
        }
    }

    fn install(&mut self, host: usize, version: usize) {
        let (desk, dir) = (&self.pair.desk, HOSTS[host]);
        let (name, version) = match host {
            0 => (&*self.server_bundle, version),
            _ => ("client.bundle", self.versions[version].of_client),
        };
        let state =
            || (desk.files(&format!("{dir}/config")), desk.read(&format!("{dir}/data/installed.json")));
        let (before, keyring) = (state(), desk.read(&format!("{dir}/data/keyring")));
        let output = desk.script(&format!("tidings setup -dir={dir} v{version}/{name}")).run();
        let installed = self.hosts[host].version;
        println!("setup v{version} on {dir} (v{installed}): {}", output.stdout);
        assert_eq!(desk.read(&format!("{dir}/data/keyring")), keyring);
        let retired = desk.content(&format!("v{version}/{name}"))["retired_gossip_keys"].to_string();
        let outcome = if version == installed {
            assert!(output.is_success() && output.stdout.contains("Nothing has changed"));
            "repeated"
        } else if !self.versions[version].ancestors.contains(&installed) {
            assert!(!output.is_success());
            if self.versions[installed].ancestors.contains(&version) { "rolled back" } else { "forked" }
        } else if retired.contains(&hex(sha256(&[self.primary_key().as_bytes()]))) {
            assert!(!output.is_success() && output.stdout.contains("could cut it off"));
            "retires the key in use"
        } else {
            assert!(output.is_success());
            "installed"
        };
        assert_eq!(state() == before, outcome != "installed");
        if outcome == "installed" {
            let (secrets, host) = (self.secrets(host), &mut self.hosts[host]);
            assert!(secrets.is_disjoint(&host.retired), "a retired secret has returned");
            host.retired.extend(host.secrets.difference(&secrets).cloned());
            (host.version, host.secrets) = (version, secrets);
        }
        self.count(outcome);
    }

    fn rotate(&mut self, goes_back: bool) {
        let index = self.below(self.gossip_keys.len());
        let key = if goes_back { format!("-key={}", self.gossip_keys[index]) } else { String::new() };
        println!("keys -rotate {key}");
        self.pair.rpc("s", &format!("keys -rotate {key}")).succeeds();
        self.gossip_keys.push(self.primary_key());
    }

    /// Makes all hosts follow this copy, whatever they have now.
    fn recover(&mut self, copy: usize) {
        self.rotate(false);
        assert!(self.init(copy, "-offline -keyring-file=s/data/keyring", None));
        for (host, dir) in HOSTS.into_iter().enumerate() {
            let installed = self.hosts[host].version;
            let is_needed = !self.versions[self.copies[copy]].ancestors.contains(&installed);
            let flags =
                format!("-offline -recover-from={dir}/data/installed.json -keyring-file=s/data/keyring");
            assert_eq!(self.init(copy, &flags, Some(installed)), is_needed);
            self.count(if is_needed { "recovered" } else { "nothing to recover" });
        }
        (0..2).for_each(|host| self.install(host, self.copies[copy]));
        assert_eq!(self.hosts[0].version, self.copies[copy]);
        assert!(self.init(copy, "-update", None), "the recovered directory cannot manage the cluster");
    }

    fn step(&mut self) {
        // Most of the work happens in one directory.
        let (copy, host) = ([0, 0, 0, 1, 1, 2][self.below(6)], self.below(2));
        match self.below(20) {
            0..7 => self.change(copy),
            7..10 => (0..2).for_each(|host| self.install(host, self.copies[copy])),
            10..13 => self.install(host, self.copies[copy]),
            13..15 => {
                let version = self.below(self.versions.len());
                self.install(host, version);
            }
            15 | 16 => {
                // The directory is restored from an old backup.
                self.copies[copy] = self.below(self.versions.len());
                let (dir, version) = (COPIES[copy], self.copies[copy]);
                self.pair.desk.script(&format!("rm -r {dir}; cp -R v{version} {dir}")).succeeds();
            }
            number @ (17 | 18) => self.rotate(number == 18),
            _ => self.recover(copy),
        }
        HOSTS.into_iter().for_each(|host| self.pair.check_host(host));
    }
}

#[test]
fn no_sequence_revives_a_secret_or_cuts_off_a_host() {
    needs!(MANY_IPS);
    let number = |name| env::var(name).map_or(1, |text| text.parse::<u64>().expect(name));
    let (first, count) = (number("QUICKCHECK_SEED"), number("TIDINGS_BUNDLE_SEQUENCES"));
    let mut outcomes = BTreeSet::new();
    for seed in first..first + count {
        println!("QUICKCHECK_SEED={seed}");
        let mut model = Model::new(seed);
        (0..STEPS).for_each(|_| model.step());
        let copy = model.below(3);
        model.recover(copy);
        HOSTS.into_iter().for_each(|host| model.pair.check_host(host));
        println!("{:?}", model.outcomes);
        outcomes.extend(model.outcomes.into_keys());
    }
    // Another single sequence may lack one of these by chance.
    if first == 1 || count > 5 {
        let expected = ["installed", "repeated", "rolled back", "forked", "recovered"];
        assert!(expected.iter().all(|it| outcomes.contains(it)), "{outcomes:?}");
    }
}
