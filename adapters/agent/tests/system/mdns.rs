//! Members that find each other by multicast DNS: on the loopback, and with Serf's agents on a network that is made for
//! it.

use std::process::{Command, Stdio};

use crate::support::{Process, is_here, skipped, start_alpha, start_tidings};

/// Starts the agent `alpha` of one program, and once it runs `beta` of the other, on one interface of a host without
/// other networks. The output of the second is shown.
const TWO_AGENTS: &str = r#"
ip link set lo up && ip link add v0 type veth peer name v1
# Serf's agent finds nobody for a minute unless it can ask by IPv6, too: its address serves at once, on this end alone.
echo 1 > /proc/sys/net/ipv6/conf/v1/disable_ipv6
echo 0 > /proc/sys/net/ipv6/conf/v0/accept_dad
ip addr add 10.1.0.1/24 dev v0 && ip addr add 10.1.0.2/24 dev v0
ip link set v0 up && ip link set v1 up && ip route add default dev v0
agent() { exec "$1" agent -node="$2" -bind="$3" -rpc-addr="$3:7373" -profile=local -discover=demo; }
(agent "$1" alpha 10.1.0.1 > alpha.log) &
until grep -q "Log data will now stream" alpha.log; do sleep 0.1; done
(agent "$2" beta 10.1.0.2) &
wait
"#;

/// A command on a host without networks. All that it starts ends with it.
fn isolated(words: &[&str]) -> Command {
    let mut command = Command::new("unshare");
    command.args(["--net", "--pid", "--fork", "--kill-child"]).args(words).stderr(Stdio::null());
    command
}

fn can_isolate() -> bool {
    if !is_here("ip", "-V", "iproute2") {
        return false;
    }
    let link = ["ip", "link", "add", "v0", "type", "veth", "peer", "name", "v1"];
    let is_allowed = isolated(&link).status().is_ok_and(|status| status.success());
    if !is_allowed {
        skipped("namespaces", "`unshare --net` with veth links is not allowed");
    }
    is_allowed
}

#[test]
fn agents_find_each_other_without_seed_addresses() {
    let dir = tempfile::tempdir().unwrap();
    // Others may test on this host, too.
    let cluster = format!("-discover=test-{}", std::process::id());
    let alpha = start_alpha(dir.path(), &[&cluster]);
    let beta =
        ["agent", "-node=beta", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local", &cluster];
    let beta = start_tidings(dir.path(), &beta.map(str::to_owned));
    for agent in [&alpha, &beta] {
        agent.wait_for("EventMemberJoin: alpha", 1);
        agent.wait_for("EventMemberJoin: beta", 1);
    }
}

#[test]
fn an_agent_finds_others_though_another_program_has_the_port() {
    /// The interface of `alpha` is in a network namespace of its own. On `beta`'s host, an agent's DNS has the port.
    const SCRIPT: &str = r#"
ip link set lo up && ip link add v0 type veth peer name v1 && ip addr add 10.1.0.2/24 dev v0 && ip link set v0 up
unshare --net sh -c 'touch apart; until ip addr add 10.1.0.1/24 dev v1; do sleep 0.1; done; ip link set v1 up
    exec "$0" agent -node=alpha -bind=10.1.0.1 -rpc-addr=off -discover=demo' "$1" > alpha.log &
until [ -e apart ]; do sleep 0.1; done
ip link set v1 netns $!
"$1" agent -node=other -bind=127.0.0.1 -rpc-addr=off -dns-addr=0.0.0.0:5353 > other.log &
for log in alpha.log other.log; do until grep -q "Log data will now stream" $log; do sleep 0.1; done; done
exec "$1" agent -node=beta -bind=10.1.0.2 -rpc-addr=off -discover=demo
"#;
    if !can_isolate() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let mut command = isolated(&["sh", "-c", SCRIPT, "sh", env!("CARGO_BIN_EXE_tidings")]);
    Process::spawn(command.current_dir(dir.path())).wait_for("EventMemberJoin: alpha 10.1.0.1", 1);
}

#[test]
fn agents_of_serf_are_found_and_find_ours() {
    if !is_here("serf", "version", "serf") || !can_isolate() {
        return;
    }
    let ours = env!("CARGO_BIN_EXE_tidings");
    for programs in [["serf", ours], [ours, "serf"]] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = isolated(&["sh", "-c", TWO_AGENTS, "sh"]);
        let beta = Process::spawn(command.args(programs).current_dir(dir.path()));
        beta.wait_for("EventMemberJoin: alpha 10.1.0.1", 1);
        // The port appears only after a query was answered.
        beta.wait_for("10.1.0.1:7946", 1);
    }
}
