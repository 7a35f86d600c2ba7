//! Agents whose addresses come from templates, on hosts whose addresses change.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use tidings_test_support::process::Process;
use tidings_test_support::skip::is_here;

use crate::serf::addresses::{
    JOIN, add_interface, ip_addr, run, start, wait_for_output, wait_until_alive_at,
};
use crate::serf::network::Network;

/// Longer than an agent takes to notice a loss, and to give up on the interface.
const DECISION_TIME: Duration = Duration::from_secs(12);
const MOVED: &str = "now advertising";
pub(super) const CURL: &str = "curl -sSf --noproxy '*' -m 2";
pub(super) const DIG: &str = "dig +short +time=1 +tries=1 -p 8600";

pub(super) fn build(test: &str) -> Option<Network> {
    (is_here("curl", "--version", "curl") && is_here("dig", "-v", "dnsutils"))
        .then(|| Network::build(test))?
}

pub(super) fn register(network: &Network, host: &str, ip: &str) {
    let service = r#"{"Name": "web", "Port": 80}"#;
    run(network, host, &format!("{CURL} -X PUT -d '{service}' {ip}:8500/v1/agent/service/register"));
}

pub(super) fn wait_until_offered_at(network: &Network, ip: &str) {
    wait_for_output(network, "a", &format!("{DIG} @127.0.0.1 web.service.consul"), &format!("{ip}\n"));
}

#[track_caller]
fn assert_moves(agent: &Process, count: usize) {
    assert_eq!(agent.printed().matches(MOVED).count(), count, "{}", agent.printed());
}

#[test]
fn gossip_and_all_listeners_move_once_after_a_time_without_an_address() {
    let Some(network) = build("template") else { return };
    let _a = start(&network, "a", &["-dns-addr=127.0.0.1"]);
    let b = start(
        &network,
        "b",
        &[
            JOIN,
            "-bind={{ GetPrivateIP }}",
            "-http-addr=127.0.0.1 {{ GetPrivateIP }}",
            "-dns-addr={{ GetPrivateIP }}",
            "-rpc-addr={{ GetPrivateIP }}:7373",
            "-rest-addr={{ GetPrivateIP }}",
            "-http-open",
        ],
    );
    register(&network, "b", "127.0.0.1");
    wait_until_offered_at(&network, "10.77.0.2");

    // While the lease is gone, the template selects a bridge of containers, or else the IPv6 address.
    ip_addr(&network, "b", "add fd77::2/64 nodad");
    add_interface(&network, "b", "port", "169.254.0.1/16");
    run(&network, "b", "ip link add docker0 up type bridge; ip link set port master docker0");
    run(&network, "b", "ip addr add 172.17.0.1/16 dev docker0");
    ip_addr(&network, "b", "del 10.77.0.2/24");
    b.wait_for("no longer has the address 10.77.0.2", 1);
    sleep(DECISION_TIME);
    assert!(!b.printed().contains("now served"), "{}", b.printed());

    ip_addr(&network, "b", "add 10.77.0.22/24");
    wait_until_offered_at(&network, "10.77.0.22");
    for (script, expected) in [
        (format!("{CURL} 10.77.0.22:8500/v1/catalog/node/b"), r#""lan":"10.77.0.22""#),
        (format!("{CURL} --no-fail -i 10.77.0.22:8341/"), "HTTP/1.1"),
        (format!("{DIG} @10.77.0.22 b.node.consul"), "10.77.0.22"),
        (format!("{DIG} @127.0.0.1 consul NS"), "b.node."),
        ("tidings members -rpc-addr=10.77.0.22:7373".to_owned(), "10.77.0.22:7946"),
    ] {
        wait_for_output(&network, "a", &script, expected);
    }
    run(&network, "b", "ip link del docker0; tidings reload -rpc-addr=10.77.0.22:7373");

    // The template now prefers an address in a larger subnet, but the present one still works.
    ip_addr(&network, "b", "add 10.78.0.2/16");
    sleep(DECISION_TIME / 2);
    assert_moves(&b, 1);
    assert_eq!(b.printed().matches("now served").count(), 4, "{}", b.printed());
    run(&network, "b", &format!("{CURL} 127.0.0.1:8500/v1/agent/service/web"));
}

#[test]
fn consuls_templates_are_followed_and_a_reload_still_works() {
    let Some(network) = build("consul") else { return };
    let dir = tempfile::tempdir().unwrap();
    let config = r#"
        bind_addr   = "{{ GetInterfaceIP `ens5` }} {{ GetInterfaceIP `eth0` }}"
        client_addr = "127.0.0.1 {{ GetPrivateIPs }}"
    "#;
    fs::write(dir.path().join("consul.hcl"), config).unwrap();
    let start = |host: &str, flag| {
        let data = format!("-data-dir={}/{host}", dir.path().display());
        start(&network, host, &["-consul", &format!("-config-dir={}", dir.path().display()), &data, flag])
    };
    add_interface(&network, "b", "eth1", "10.88.0.2/24");
    let (_a, b) = (start("a", "-server"), start("b", JOIN));
    register(&network, "b", "127.0.0.1");
    for (old, new) in [("10.77.0.2", "10.77.0.22"), ("10.77.0.22", "10.77.0.2")] {
        wait_until_offered_at(&network, old);
        ip_addr(&network, "b", &format!("del {old}/24"));
        ip_addr(&network, "b", &format!("add {new}/24"));
        wait_until_offered_at(&network, new);
        for ip in [new, "10.88.0.2", "127.0.0.1"] {
            wait_for_output(&network, "b", &format!("{CURL} {ip}:8500/v1/agent/services"), "web");
            wait_for_output(&network, "b", &format!("{DIG} @{ip} b.node.consul"), new);
        }
        run(&network, "b", &format!("{CURL} -X PUT 127.0.0.1:8500/v1/agent/reload"));
    }
    assert!(!b.printed().contains("restart"), "{}", b.printed());
}

#[test]
fn another_interface_is_used_only_until_the_first_has_an_address_again() {
    for (test, flags) in [("detected", &[JOIN][..]), ("fallback", &[JOIN, "-advertise={{ GetPrivateIP }}"])] {
        let Some(network) = build(test) else { return };
        let _a = start(&network, "a", &[]);
        let b = start(&network, "b", flags);
        add_interface(&network, "b", "eth1", "10.88.0.2/16");
        ip_addr(&network, "b", "del 10.77.0.2/24");
        b.wait_for("no longer has the address 10.77.0.2", 1);
        b.wait_for("now advertising 10.88.0.2:7946", 1);
        ip_addr(&network, "b", "add 10.77.0.22/24");
        wait_until_alive_at(&network, "10.77.0.22:7946");
        assert_moves(&b, 2);
    }
}

#[test]
fn a_floating_address_is_used_only_until_the_lease_is_back() {
    for (test, flag) in [("floating", "-bind={{ GetInterfaceIP `eth0` }}"), ("iface", "-iface=eth0")] {
        let Some(network) = build(test) else { return };
        let _a = start(&network, "a", &[]);
        let b = start(&network, "b", &[JOIN, flag]);
        ip_addr(&network, "b", "add 10.77.0.102/32");
        sleep(DECISION_TIME / 2);
        ip_addr(&network, "b", "del 10.77.0.2/24");
        b.wait_for("no longer has the address 10.77.0.2", 1);
        b.wait_for("now advertising 10.77.0.102:7946", 1);
        ip_addr(&network, "b", "add 10.77.0.2/24");
        b.wait_for("now advertising 10.77.0.2:7946", 1);
        assert_moves(&b, 2);
    }
}

#[test]
fn an_agent_returns_from_a_floating_address_that_looked_like_a_new_lease() {
    for (test, flags) in [("default", &[][..]), ("sudden", &["-bind={{ GetInterfaceIP `eth0` }}"])] {
        let Some(network) = build(test) else { return };
        let b = start(&network, "b", flags);
        ip_addr(&network, "b", "add 10.77.0.102/32");
        ip_addr(&network, "b", "del 10.77.0.2/24");
        b.wait_for("now advertising 10.77.0.102:7946", 1);
        ip_addr(&network, "b", "add 10.77.0.2/24");
        b.wait_for("now advertising 10.77.0.2:7946", 1);
    }
}

#[test]
fn a_gateway_moves_in_both_pools() {
    let Some(network) = build("gateway") else { return };
    let key = format!("-wan-encrypt={}", run(&network, "a", "tidings keygen").trim());
    let _a = start(&network, "a", &["-datacenter=one", "-wan-bind=10.77.0.1", &key]);
    let templates =
        ["bind", "wan-bind", "wan-advertise"].map(|flag| format!("-{flag}={{{{ GetPrivateIP }}}}"));
    let flags = ["-datacenter=two", "-wan-join=10.77.0.1", "-http-addr=127.0.0.1", &key];
    let _b = start(&network, "b", &[&flags[..], &templates.each_ref().map(String::as_str)].concat());
    wait_for_output(&network, "a", "tidings members -wan -status=alive", "10.77.0.2:8302");
    ip_addr(&network, "b", "del 10.77.0.2/24");
    ip_addr(&network, "b", "add 10.77.0.22/24");
    wait_for_output(&network, "a", "tidings members -wan -status=alive", "10.77.0.22:8302");
    wait_for_output(
        &network,
        "b",
        &format!("{CURL} 127.0.0.1:8500/v1/catalog/node/b"),
        r#""wan":"10.77.0.22""#,
    );
}
