//! `doctor` on a network that is broken on purpose. Each host is a network namespace of its own, all on one bridge in
//! another; rules of nftables drop packets there.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value;
use tidings_test_support::process::Process;
use tidings_test_support::skip::{is_here, skipped};

use crate::serf::harness::wait_until;

const HOSTS: [&str; 4] = ["a", "b", "c", "d"];
/// The host that is queried. Firewall rules are set on the others.
const QUERIED: &str = "c";

/// Namespaces that end with this, and all that runs in them.
pub(crate) struct Network {
    /// What their names begin with.
    prefix: String,
    agents: Vec<Process>,
}

fn ip_of(host: &str) -> String {
    let place = HOSTS.iter().position(|known| *known == host).expect("a host");
    format!("10.77.0.{}", place + 1)
}

/// Whether a command succeeds; its output is dropped.
pub(crate) fn succeeds(command: &mut Command) -> bool {
    let quiet = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    quiet.status().is_ok_and(|status| status.success())
}

impl Network {
    /// `None`: this machine does not allow it.
    pub(crate) fn build(test: &str) -> Option<Network> {
        if !is_here("ip", "-Version", "iproute2") || !is_here("nft", "--version", "nftables") {
            return None;
        }
        static BUILT: AtomicUsize = AtomicUsize::new(0);
        let prefix = format!("{test}{}-{}", std::process::id(), BUILT.fetch_add(1, Ordering::Relaxed));
        let network = Network { prefix, agents: Vec::new() };
        let bridge = network.space("bridge");
        let mut steps = vec![
            format!("netns add {bridge}"),
            format!("-n {bridge} link add name bridge type bridge"),
            format!("-n {bridge} link set dev bridge up"),
        ];
        for host in HOSTS {
            let (space, ip) = (network.space(host), ip_of(host));
            steps.extend([
                format!("netns add {space}"),
                format!("-n {bridge} link add name port-{host} type veth peer name eth0 netns {space}"),
                format!("-n {bridge} link set dev port-{host} master bridge up"),
                format!("-n {space} addr add {ip}/24 dev eth0"),
                format!("-n {space} link set dev eth0 up"),
                format!("-n {space} link set dev lo up"),
            ]);
        }
        let works = steps.iter().all(|step| succeeds(Command::new("ip").args(step.split(' '))));
        let works = works && HOSTS.iter().all(|host| network.forget_rules(host));
        if !works {
            skipped("namespaces", "network namespaces with nftables are not allowed");
        }
        works.then_some(network)
    }

    fn space(&self, host: &str) -> String {
        format!("{}-{host}", self.prefix)
    }

    /// A command as it runs on a host.
    pub(crate) fn on(&self, host: &str, program: &str) -> Command {
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.space(host), program]).env("TZ", "UTC");
        command
    }

    fn start_agents(&mut self) {
        for host in HOSTS {
            let (node, bind) = (format!("-node={host}"), format!("-bind={}:7946", ip_of(host)));
            let mut command = self.on(host, env!("CARGO_BIN_EXE_tidings"));
            let agent = Process::spawn(command.args(["agent", &node, &bind]).stderr(Stdio::null()));
            agent.wait_for("Log data will now stream", 1);
            self.agents.push(agent);
        }
        let others: Vec<String> = HOSTS.iter().map(|host| ip_of(host)).collect();
        let mut join = self.on(QUERIED, env!("CARGO_BIN_EXE_tidings"));
        assert!(succeeds(join.arg("join").args(others)));
    }

    /// Removes all rules of a host.
    fn forget_rules(&self, host: &str) -> bool {
        succeeds(self.on(host, "nft").args(["flush", "ruleset"]))
    }

    /// Adds a rule for what a host gets (`input`) or sends (`output`).
    fn rule(&self, host: &str, hook: &str, rule: &str) {
        let chain = format!("add chain inet broken {hook} {{ type filter hook {hook} priority 0; }}");
        let rule = format!("add rule inet broken {hook} {rule}");
        let ruleset = format!("add table inet broken; {chain}; {rule}");
        assert!(succeeds(self.on(host, "nft").arg(ruleset)), "nft refuses {rule:?}");
    }

    /// The findings by member, without those that a busy machine causes.
    fn findings(&self, queried: &str) -> Result<Vec<String>, String> {
        let mut command = self.on(queried, env!("CARGO_BIN_EXE_tidings"));
        let output = command.args(["doctor", "-format=json"]).output().unwrap();
        let printed: Value =
            serde_json::from_slice(&output.stdout).map_err(|error| format!("{error}: {output:?}"))?;
        let findings = printed["findings"].as_array().ok_or("no findings")?;
        let present = findings.iter().filter(|it| it["past"] == false && it["trouble"] != "slow");
        let reported = present.map(|it| {
            let members: Vec<&str> =
                it["members"].as_array().unwrap().iter().flat_map(Value::as_str).collect();
            format!("{} {}", it["trouble"].as_str().unwrap(), members.join(" "))
        });
        Ok(reported.collect())
    }

    #[track_caller]
    pub(crate) fn wait_for_findings(&self, queried: &str, why: &str, expected: &[&str]) {
        wait_until(&format!("{why}: {expected:?}"), || match self.findings(queried) {
            Ok(found) if found == expected => Ok(()),
            seen => Err(format!("{seen:?}")),
        });
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.agents.clear();
        for host in HOSTS.iter().chain(&["bridge"]) {
            succeeds(Command::new("ip").args(["netns", "delete", &self.space(host)]));
        }
    }
}

/// Host, hook and rule.
type Rules<'a> = &'a [(&'a str, &'a str, &'a str)];

#[test]
fn the_doctor_names_the_host_at_which_packets_are_dropped() {
    let Some(mut network) = Network::build("doctor") else { return };
    network.start_agents();
    network.wait_for_findings(QUERIED, "in peace", &[]);
    let (a, c, d) = (ip_of("a"), ip_of("c"), ip_of("d"));
    let other_side = format!("ip saddr {{ {c}, {d} }} drop");
    let rules: [(Rules<'_>, &str); 8] = [
        (&[("b", "input", "meta l4proto udp drop")], "udp b"),
        (&[("b", "output", "meta l4proto udp drop")], "udp b"),
        (&[("b", "input", "tcp dport 7946 drop")], "tcp b"),
        (&[("b", "input", "meta l4proto udp numgen random mod 100 < 50 drop")], "loss b"),
        (&[("b", "input", "udp length > 1000 drop")], "mtu b"),
        (&[("b", "input", "iif eth0 drop")], "unreachable b"),
        (&[("b", "input", &format!("ip saddr {a} drop"))], "one-way a b"),
        (&[("a", "input", &other_side), ("b", "input", &other_side)], "unreachable a b"),
    ];
    for (rules, found) in rules {
        for (host, hook, rule) in rules {
            network.rule(host, hook, rule);
        }
        network.wait_for_findings(QUERIED, &format!("{rules:?}"), &[found]);
        if found == "tcp b" {
            // A query goes by UDP, and reaches all.
            let reached =
                network.on(QUERIED, env!("CARGO_BIN_EXE_tidings")).arg("reachability").output().unwrap();
            let (printed, why) =
                (String::from_utf8_lossy(&reached.stdout), String::from_utf8_lossy(&reached.stderr));
            assert!(printed.ends_with("Successfully contacted all live nodes\n"), "{printed}");
            assert!(reached.status.code() == Some(1) && why.starts_with("Warning: b: "), "{reached:?}");
        }
        for (host, ..) in rules {
            assert!(network.forget_rules(host));
        }
        network.wait_for_findings(QUERIED, "in peace again", &[]);
    }
}
