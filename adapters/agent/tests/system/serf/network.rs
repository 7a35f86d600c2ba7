//! `doctor` on a network that is broken on purpose. Each host is a network namespace of its own, all on one bridge in
//! another; rules of nftables drop packets there.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::Value;

use crate::serf::harness::LONG_TIMEOUT;
use crate::support::needs::Need;
use crate::support::wait::poll_within;
use crate::support::{Agent, AgentBuilder, Command, Host, needs, shell, tidings};

const HOSTS: [&str; 4] = ["a", "b", "c", "d"];
/// The host that is queried. Firewall rules are set on the others.
const QUERIED: &str = "c";

/// What [`Network::build`] needs besides `ip` and `nft`.
pub(crate) const NETWORKS: Need =
    Need::Capability("namespaces", "network namespaces with nftables are not allowed", || {
        works_in_named_network(
            "ip link add name bridge type bridge && ip link add type veth && nft flush ruleset",
        )
    });

/// Defines the commands of a [script](Network::shell).
const PRELUDE: &str = r#"
    set -e
    tidings() { "$TIDINGS" "$@"; }
    curl() { command curl -sSf -m 2 "$@"; }
    dig() { command dig +short +time=1 +tries=1 -p 8600 "$@"; }
"#;

/// Whether a script succeeds in a temporary network namespace that `ip netns` has created.
pub(crate) fn works_in_named_network(script: &str) -> bool {
    let probe = r#"mount -t tmpfs none /run && ip netns add probe && ip netns exec probe sh -c "$1""#;
    shell(probe).arg(script).under(["unshare", "--mount"]).works()
}

/// Namespaces that are deleted when this is dropped.
pub(crate) struct Network {
    /// What their names begin with.
    prefix: String,
}

fn ip_of(host: &str) -> Ipv4Addr {
    let place = HOSTS.iter().position(|known| *known == host).expect("a host");
    Ipv4Addr::new(10, 77, 0, place as u8 + 1)
}

impl Network {
    pub(crate) fn build(test: &str) -> Network {
        static BUILT: AtomicUsize = AtomicUsize::new(0);
        let prefix = format!("{test}{}-{}", std::process::id(), BUILT.fetch_add(1, Ordering::Relaxed));
        let network = Network { prefix };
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
        for step in steps {
            Command::new("ip").line(&step).succeeds();
        }
        network
    }

    fn space(&self, host: &str) -> String {
        format!("{}-{host}", self.prefix)
    }

    fn host(&self, host: &str) -> Host {
        Host::new(ip_of(host), &["ip", "netns", "exec", &self.space(host)])
    }

    /// An agent that has the name of its host, and the program's own defaults for everything else.
    pub(crate) fn agent(&self, host: &str) -> AgentBuilder {
        Agent::named(host)
            .on(self.host(host))
            .without("-profile -bind -rpc-addr -http-addr")
            .separate_stderr()
    }

    /// A `tidings` command that talks to the default address on a host.
    pub(crate) fn command(&self, host: &str, line: &str) -> Command {
        tidings(line).on(&self.host(host)).timeout(LONG_TIMEOUT)
    }

    /// A shell script on a host, with stderr merged into stdout. `tidings` is the program under test.
    pub(crate) fn shell(&self, host: &str, script: &str) -> Command {
        shell(&format!("{PRELUDE}{script}")).merged().on(&self.host(host)).timeout(LONG_TIMEOUT)
    }

    /// Repeats a script until it succeeds, and prints `expected`.
    #[track_caller]
    pub(crate) fn wait_for_output(&self, host: &str, script: &str, expected: &str) {
        poll_within(LONG_TIMEOUT, || match self.shell(host, script).run() {
            output if output.is_success() && output.stdout.contains(expected) => Ok(()),
            output => Err(format!("no {expected:?} in:\n{output}")),
        });
    }

    /// Waits until host `a` lists a member at this address as alive.
    #[track_caller]
    pub(crate) fn wait_until_alive_at(&self, addr: &str) {
        self.wait_for_output("a", "tidings members -status=alive", addr);
    }

    /// Runs `ip addr CHANGE dev eth0`.
    #[track_caller]
    pub(crate) fn ip_addr(&self, host: &str, change: &str) {
        self.shell(host, &format!("ip addr {change} dev eth0")).succeeds();
    }

    /// Gives a host an interface that leads to no other host.
    #[track_caller]
    pub(crate) fn add_interface(&self, host: &str, name: &str, address: &str) {
        let add = format!("ip link add {name} up type veth peer name peer; ip link set peer up");
        self.shell(host, &format!("{add}; ip addr add {address} dev {name}")).succeeds();
        self.wait_for_output(host, &format!("ip link show {name}"), "state UP");
    }

    /// Adds a rule for what a host gets (`input`) or sends (`output`).
    fn rule(&self, host: &str, hook: &str, rule: &str) {
        let chain = format!("add chain inet broken {hook} {{ type filter hook {hook} priority 0; }}");
        let rule = format!("add rule inet broken {hook} {rule}");
        let ruleset = format!("add table inet broken; {chain}; {rule}");
        Command::new("nft").arg(ruleset).on(&self.host(host)).succeeds();
    }

    /// The findings by member, without those that a busy machine causes.
    pub(crate) fn findings(&self, queried: &str) -> Result<Vec<String>, String> {
        let output = self.command(queried, "doctor -format=json").run();
        let printed: Value =
            serde_json::from_str(&output.stdout).map_err(|error| format!("{error}: {output:?}"))?;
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
        poll_within(LONG_TIMEOUT, || match self.findings(queried) {
            Ok(found) if found == expected => Ok(()),
            seen => Err(format!("{why}: {seen:?}, not {expected:?}")),
        });
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for host in HOSTS.iter().chain(&["bridge"]) {
            Command::new("ip").line("netns delete").arg(self.space(host)).run();
        }
    }
}

/// Host, hook and rule.
type Rules<'a> = &'a [(&'a str, &'a str, &'a str)];

#[test]
fn the_doctor_names_the_host_at_which_packets_are_dropped() {
    needs!(IP, NFT, NETWORKS);
    let network = Network::build("doctor");
    let _agents = HOSTS.map(|host| network.agent(host).arg(format!("-bind={}:7946", ip_of(host))).start());
    network.command(QUERIED, "join").args(HOSTS.map(|host| ip_of(host).to_string())).succeeds();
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
            let reached = network.command(QUERIED, "reachability").fails_with(1);
            assert!(reached.stdout.ends_with("Successfully contacted all live nodes\n"), "{reached}");
            assert!(reached.stderr.starts_with("Warning: b: "), "{reached}");
        }
        for (host, ..) in rules {
            network.shell(host, "nft flush ruleset").succeeds();
        }
        network.wait_for_findings(QUERIED, "in peace again", &[]);
    }
}
