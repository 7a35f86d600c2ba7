//! Hosts whose addresses come late, change, or are wrong. Each is a network namespace; `a` begins at 10.77.0.1, and so on.

use serde_json::json;

use crate::serf::harness::LONG_TIMEOUT;
use crate::serf::network::{NETWORKS, Network};
use crate::support::needs;
use crate::support::wait::poll_within;

pub(super) const JOIN: &str = "-retry-join=10.77.0.1";

#[test]
fn an_address_that_comes_late_and_changes_is_followed() {
    needs!(IP, NFT, NETWORKS);
    let network = Network::build("follow");
    let a = network.agent("a").flags("-snapshot=snapshot").start();
    network.ip_addr("b", "del 10.77.0.2/24");
    let b = network.agent("b").arg(JOIN).spawn();
    b.wait_for("Waiting for this host to get a network address", 1);
    network.ip_addr("b", "add 10.77.0.2/24");
    b.wait_for("auto-detected advertise address: 10.77.0.2:7946", 1);
    let c = network.agent("c").args([JOIN, "-iface=eth0"]).start();
    for (host, agent, old, new) in
        [("b", &b, "10.77.0.2", "10.77.0.22"), ("c", &c, "10.77.0.3", "10.77.0.33")]
    {
        network.wait_until_alive_at(&format!("{old}:7946"));
        network.ip_addr(host, &format!("del {old}/24"));
        network.ip_addr(host, &format!("add {new}/24"));
        agent.wait_for(&format!("The address of this host has changed: now advertising {new}:7946"), 1);
        network.wait_until_alive_at(&format!("{new}:7946"));
        poll_within(LONG_TIMEOUT, || {
            let lines = a.read("snapshot");
            if lines.contains(&format!("alive: {host} {new}:7946")) { Ok(()) } else { Err(lines) }
        });
    }
    network.wait_for_findings("a", "after the changes", &[]);
}

#[test]
fn a_host_that_had_no_address_for_long_does_not_wait_for_the_reconnect_interval() {
    needs!(IP, NFT, NETWORKS);
    let network = Network::build("gap");
    let config = json!({"reconnect_interval": "1h", "timings": {"gossip": {"to_the_dead": "1s"}}});
    let a = network.agent("a").config(&config).start();
    let b = network.agent("b").config(&config).flags("-join=10.77.0.1").start();
    network.ip_addr("b", "del 10.77.0.2/24");
    for agent in [&a, &b] {
        agent.wait_for("Received event: member-failed", 1);
    }
    network.ip_addr("b", "add 10.77.0.22/24");
    network.wait_until_alive_at("10.77.0.22:7946");
    b.wait_for("EventMemberJoin: a", 2);
}

#[test]
fn a_dual_stack_host_returns_to_its_ip_version_after_a_time_without_it() {
    needs!(IP, NFT, NETWORKS);
    let network = Network::build("version");
    network.ip_addr("b", "add fd77::2/64 nodad");
    let _a = network.agent("a").start();
    let b = network.agent("b").flags("-join=10.77.0.1 -bind=[::]").start();
    network.ip_addr("b", "del 10.77.0.2/24");
    b.wait_for("now advertising [fd77::2]:7946", 1);
    network.ip_addr("b", "add 10.77.0.22/24");
    network.wait_until_alive_at("10.77.0.22:7946");
}

#[test]
fn the_loss_of_a_configured_address_is_logged_and_diagnosed() {
    needs!(IP, NFT, NETWORKS);
    let network = Network::build("lost");
    let _a = network.agent("a").start();
    let b = network.agent("b").flags("-join=10.77.0.1 -bind=10.77.0.2").start();
    network.ip_addr("b", "del 10.77.0.2/24");
    b.wait_for("no longer has the address 10.77.0.2", 1);
    network.wait_for_findings("b", "address lost", &["address b"]);
    network.ip_addr("b", "add 10.77.0.2/24");
    b.wait_for("has the address 10.77.0.2 again", 1);
}

#[test]
fn both_sides_blame_the_host_that_advertises_a_wrong_address() {
    needs!(IP, NFT, NETWORKS);
    for (flag, found) in [("-advertise=127.0.1.1", "address c"), ("-bind=[fd77::3]", "address-family c")] {
        let network = Network::build("wrong");
        network.ip_addr("c", "add fd77::3/64 nodad");
        let _agents = [
            network.agent("a").start(),
            network.agent("b").flags("-join=10.77.0.1").start(),
            network.agent("c").args(["-join=10.77.0.1", flag]).start(),
        ];
        network.wait_for_findings("c", flag, &[found]);
        network.wait_for_findings("a", flag, &[found]);
    }
}

#[test]
fn both_sides_blame_the_dual_stack_clients_of_an_ipv6_only_server() {
    needs!(IP, NFT, NETWORKS);
    let network = Network::build("family");
    network.ip_addr("a", "del 10.77.0.1/24");
    for (host, address) in [("a", "fd77::1"), ("b", "fd77::2"), ("c", "fd77::3")] {
        network.ip_addr(host, &format!("add {address}/64 nodad"));
    }
    let mut agents = vec![network.agent("a").flags("-bind=[::]").start()];
    for (client, found) in [("b", "address-family b"), ("c", "address-family b c")] {
        agents.push(network.agent(client).flags("-join=fd77::1").start());
        network.wait_for_findings(client, "on the client", &[found]);
        network.wait_for_findings("a", "on the server", &[found]);
    }
    // The server cannot reach its clients, so it considers them failed most of the time.
    poll_within(LONG_TIMEOUT, || {
        let failed = network.command("a", "members").arg("-status=failed").succeeds().stdout;
        if failed.lines().count() == 2 { Ok(()) } else { Err(failed) }
    });
    assert_eq!(network.findings("a").unwrap(), ["address-family b c"]);
}
