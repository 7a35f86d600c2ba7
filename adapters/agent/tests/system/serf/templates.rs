//! Agents whose addresses come from templates, on hosts whose addresses change.

use std::fs;
use std::thread::sleep;
use std::time::Duration;

use crate::serf::addresses::JOIN;
use crate::serf::network::{NETWORKS, Network};
use crate::support::{Agent, needs};

/// Longer than an agent takes to notice a loss, and to give up on the interface.
const DECISION_TIME: Duration = Duration::from_secs(12);
const MOVED: &str = "now advertising";

pub(super) fn register(network: &Network, host: &str, ip: &str) {
    let service = r#"{"Name": "web", "Port": 80}"#;
    network
        .shell(host, &format!("curl -X PUT -d '{service}' {ip}:8500/v1/agent/service/register"))
        .succeeds();
}

pub(super) fn wait_until_offered_at(network: &Network, ip: &str) {
    network.wait_for_output("a", "dig @127.0.0.1 web.service.consul", &format!("{ip}\n"));
}

#[track_caller]
fn assert_moves(agent: &Agent, count: usize) {
    assert_eq!(agent.printed().matches(MOVED).count(), count, "{}", agent.printed());
}

#[test]
fn gossip_and_all_listeners_move_once_after_a_time_without_an_address() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("template");
    let _a = network.agent("a").flags("-dns-addr=127.0.0.1").start();
    let b = network
        .agent("b")
        .args([
            JOIN,
            "-bind={{ GetPrivateIP }}",
            "-http-addr=127.0.0.1 {{ GetPrivateIP }}",
            "-dns-addr={{ GetPrivateIP }}",
            "-rpc-addr={{ GetPrivateIP }}:7373",
            "-rest-addr={{ GetPrivateIP }}",
            "-http-open",
        ])
        .start();
    register(&network, "b", "127.0.0.1");
    wait_until_offered_at(&network, "10.77.0.2");

    // While the lease is gone, the template selects a bridge of containers, or else the IPv6 address.
    network.ip_addr("b", "add fd77::2/64 nodad");
    network.add_interface("b", "port", "169.254.0.1/16");
    network.shell("b", "ip link add docker0 up type bridge; ip link set port master docker0").succeeds();
    network.shell("b", "ip addr add 172.17.0.1/16 dev docker0").succeeds();
    network.ip_addr("b", "del 10.77.0.2/24");
    b.wait_for("no longer has the address 10.77.0.2", 1);
    sleep(DECISION_TIME);
    assert!(!b.printed().contains("now served"), "{}", b.printed());

    network.ip_addr("b", "add 10.77.0.22/24");
    wait_until_offered_at(&network, "10.77.0.22");
    for (script, expected) in [
        ("curl 10.77.0.22:8500/v1/catalog/node/b", r#""lan":"10.77.0.22""#),
        ("curl --no-fail -i 10.77.0.22:8341/", "HTTP/1.1"),
        ("dig @10.77.0.22 b.node.consul", "10.77.0.22"),
        ("dig @127.0.0.1 consul NS", "b.node."),
        ("tidings members -rpc-addr=10.77.0.22:7373", "10.77.0.22:7946"),
    ] {
        network.wait_for_output("a", script, expected);
    }
    network.shell("b", "ip link del docker0; tidings reload -rpc-addr=10.77.0.22:7373").succeeds();

    // The template now prefers an address in a larger subnet, but the present one still works.
    network.ip_addr("b", "add 10.78.0.2/16");
    sleep(DECISION_TIME / 2);
    assert_moves(&b, 1);
    assert_eq!(b.printed().matches("now served").count(), 4, "{}", b.printed());
    network.shell("b", "curl 127.0.0.1:8500/v1/agent/service/web").succeeds();
}

#[test]
fn consuls_templates_are_followed_and_a_reload_still_works() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("consul");
    let dir = tempfile::tempdir().unwrap();
    let config = r#"
        bind_addr   = "{{ GetInterfaceIP `ens5` }} {{ GetInterfaceIP `eth0` }}"
        client_addr = "127.0.0.1 {{ GetPrivateIPs }}"
    "#;
    fs::write(dir.path().join("consul.hcl"), config).unwrap();
    let start = |host: &str, flag| {
        let data = format!("-data-dir={}/{host}", dir.path().display());
        network
            .agent(host)
            .args(["-consul", &format!("-config-dir={}", dir.path().display()), &data, flag])
            .start()
    };
    network.add_interface("b", "eth1", "10.88.0.2/24");
    let (_a, b) = (start("a", "-server"), start("b", JOIN));
    register(&network, "b", "127.0.0.1");
    for (old, new) in [("10.77.0.2", "10.77.0.22"), ("10.77.0.22", "10.77.0.2")] {
        wait_until_offered_at(&network, old);
        network.ip_addr("b", &format!("del {old}/24"));
        network.ip_addr("b", &format!("add {new}/24"));
        wait_until_offered_at(&network, new);
        for ip in [new, "10.88.0.2", "127.0.0.1"] {
            network.wait_for_output("b", &format!("curl {ip}:8500/v1/agent/services"), "web");
            network.wait_for_output("b", &format!("dig @{ip} b.node.consul"), new);
        }
        network.shell("b", "curl -X PUT 127.0.0.1:8500/v1/agent/reload").succeeds();
    }
    assert!(!b.printed().contains("restart"), "{}", b.printed());
}

#[test]
fn another_interface_is_used_only_until_the_first_has_an_address_again() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    for (test, flags) in [("detected", &[JOIN][..]), ("fallback", &[JOIN, "-advertise={{ GetPrivateIP }}"])] {
        let network = Network::build(test);
        let _a = network.agent("a").start();
        let b = network.agent("b").args(flags).start();
        network.add_interface("b", "eth1", "10.88.0.2/16");
        network.ip_addr("b", "del 10.77.0.2/24");
        b.wait_for("no longer has the address 10.77.0.2", 1);
        b.wait_for("now advertising 10.88.0.2:7946", 1);
        network.ip_addr("b", "add 10.77.0.22/24");
        network.wait_until_alive_at("10.77.0.22:7946");
        assert_moves(&b, 2);
    }
}

#[test]
fn a_floating_address_is_used_only_until_the_lease_is_back() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    for (test, flag) in [("floating", "-bind={{ GetInterfaceIP `eth0` }}"), ("iface", "-iface=eth0")] {
        let network = Network::build(test);
        let _a = network.agent("a").start();
        let b = network.agent("b").args([JOIN, flag]).start();
        network.ip_addr("b", "add 10.77.0.102/32");
        sleep(DECISION_TIME / 2);
        network.ip_addr("b", "del 10.77.0.2/24");
        b.wait_for("no longer has the address 10.77.0.2", 1);
        b.wait_for("now advertising 10.77.0.102:7946", 1);
        network.ip_addr("b", "add 10.77.0.2/24");
        b.wait_for("now advertising 10.77.0.2:7946", 1);
        assert_moves(&b, 2);
    }
}

#[test]
fn an_agent_returns_from_a_floating_address_that_looked_like_a_new_lease() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    for (test, flags) in [("default", &[][..]), ("sudden", &["-bind={{ GetInterfaceIP `eth0` }}"])] {
        let network = Network::build(test);
        let b = network.agent("b").args(flags).start();
        network.ip_addr("b", "add 10.77.0.102/32");
        network.ip_addr("b", "del 10.77.0.2/24");
        b.wait_for("now advertising 10.77.0.102:7946", 1);
        network.ip_addr("b", "add 10.77.0.2/24");
        b.wait_for("now advertising 10.77.0.2:7946", 1);
    }
}

#[test]
fn a_gateway_moves_in_both_pools() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("gateway");
    let key = format!("-wan-encrypt={}", network.shell("a", "tidings keygen").succeeds().stdout.trim());
    let _a = network.agent("a").args(["-datacenter=one", "-wan-bind=10.77.0.1", &key]).start();
    let templates =
        ["bind", "wan-bind", "wan-advertise"].map(|flag| format!("-{flag}={{{{ GetPrivateIP }}}}"));
    let flags = ["-datacenter=two", "-wan-join=10.77.0.1", "-http-addr=127.0.0.1", &key];
    let _b = network.agent("b").args(flags).args(templates).start();
    network.wait_for_output("a", "tidings members -wan -status=alive", "10.77.0.2:8302");
    network.ip_addr("b", "del 10.77.0.2/24");
    network.ip_addr("b", "add 10.77.0.22/24");
    network.wait_for_output("a", "tidings members -wan -status=alive", "10.77.0.22:8302");
    network.wait_for_output("b", "curl 127.0.0.1:8500/v1/catalog/node/b", r#""wan":"10.77.0.22""#);
}
