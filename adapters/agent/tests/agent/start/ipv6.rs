//! Hosts that have no IPv4 address, or get it late.

use super::host::{self, VETH};
use crate::support::{assert_contains, needs};

const IPV6_ONLY: &str = "
ip link add v0 type veth peer name v1 && ip link set v0 up && ip link set v1 up
ip addr add fd00::1/64 dev v0 nodad
";

#[test]
fn agents_and_gateways_on_an_ipv6_only_host_bind_to_ipv6() {
    needs!(IP, VETH);
    let script = r#"
tidings agent -node=a -retry-join=fd00::1 -datacenter=x -dns-addr=0.0.0.0 \
    -wan-bind=0.0.0.0 -wan-encrypt="$(tidings keygen)" > a.log &
await 'Log data' a.log
tidings agent -node=b -bind=:7947 -rpc-addr=off -join='[fd00::1]:7946' > b.log &
await 'EventMemberJoin: b' a.log
tidings members; tidings members -wan; cat a.log
"#;
    let output = host::run(&format!("{IPV6_ONLY}{script}"));
    assert_contains(
        &output,
        &["[fd00::1]:7946", "[fd00::1]:7947", "[fd00::1]:8302", "set 'dns_addr' to [::]:8600"],
    );
    assert!(!output.contains("Waiting"), "{output}");
}

#[test]
fn ipv6_is_used_after_a_short_wait_if_the_seeds_show_no_ip_version() {
    needs!(IP, VETH, FULL_RUN);
    let script = "tidings agent -retry-join=seed.invalid > a.log & await 'Log data' a.log; cat a.log";
    let output = host::run(&format!("{IPV6_ONLY}{script}"));
    assert_contains(&output, &["Waiting briefly for an IPv4 address", "Bind addr: '[::]:7946'"]);
}

#[test]
fn a_dual_stack_host_waits_for_the_ip_version_of_its_cluster() {
    needs!(IP, VETH);
    let script = r#"
echo 'alive: old 10.0.0.2:7946' > snapshot
tidings agent -node=a -retry-join=10.0.0.2 > a.log &
tidings agent -node=b -bind=:7947 -rpc-addr=off -snapshot=snapshot > b.log &
await 'because its cluster uses IPv4' a.log; await 'because its cluster uses IPv4' b.log
ip addr add 10.0.0.1/24 dev v0
await EventMemberJoin a.log; await EventMemberJoin b.log; cat a.log b.log
"#;
    let output = host::run(&format!("{IPV6_ONLY}{script}"));
    assert_contains(&output, &["EventMemberJoin: a 10.0.0.1", "EventMemberJoin: b 10.0.0.1"]);
}

#[test]
fn an_agent_that_advertises_ipv6_listens_on_it() {
    needs!(IP, VETH);
    let script = "ip addr add 10.0.0.1/24 dev v0
tidings agent -advertise=fd00::1 > a.log & await 'Log data' a.log; cat a.log";
    let output = host::run(&format!("{IPV6_ONLY}{script}"));
    assert_contains(&output, &["Bind addr: '[::]:7946'"]);
}
