//! Members that find each other by multicast DNS: on the loopback, and with Serf's agents on a network that is made for
//! it.

use super::host::{VETH, isolated};
use super::like_serf;
use crate::support::{PROGRAM, needs};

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

#[test]
fn agents_find_each_other_without_seed_addresses() {
    // Others may test on this host, too.
    let cluster = format!("-discover=test-{}", std::process::id());
    let agents = ["alpha", "beta"].map(|name| like_serf(name).arg(&cluster).spawn());
    for agent in &agents {
        agent.wait_for("EventMemberJoin: alpha", 1);
        agent.wait_for("EventMemberJoin: beta", 1);
    }
}

#[test]
fn an_agent_finds_others_though_another_program_has_the_port() {
    needs!(IP, VETH);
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
    let dir = tempfile::tempdir().unwrap();
    isolated(SCRIPT).arg(PROGRAM).dir(dir.path()).spawn().wait_for("EventMemberJoin: alpha 10.1.0.1", 1);
}

#[test]
fn agents_of_serf_are_found_and_find_ours() {
    needs!(SERF, IP, VETH);
    for programs in [["serf", PROGRAM], [PROGRAM, "serf"]] {
        let dir = tempfile::tempdir().unwrap();
        let beta = isolated(TWO_AGENTS).args(programs).dir(dir.path()).spawn();
        beta.wait_for("EventMemberJoin: alpha 10.1.0.1", 1);
        // The port appears only after a query was answered.
        beta.wait_for("10.1.0.1:7946", 1);
    }
}
