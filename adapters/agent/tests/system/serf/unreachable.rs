//! Agents that advertise an address at which nobody can reach them.

use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::serf::addresses::JOIN;
use crate::serf::harness::LONG_TIMEOUT;
use crate::serf::network::{NETWORKS, Network};
use crate::serf::templates::{register, wait_until_offered_at};
use crate::support::needs;
use crate::support::wait::poll_within;

/// Waits for the check, and then looks up the service on that host.
fn assert_withdrawn(network: &Network, host: &str, ip: &str) {
    let checks = "curl 127.0.0.1:8500/v1/health/node/b";
    network.wait_for_output(host, checks, &format!("No other member can reach this agent at {ip}:7946"));
    assert_eq!(network.shell(host, "dig @127.0.0.1 web.service.consul").succeeds().stdout, "");
}

#[test]
fn a_wrong_address_is_withdrawn_until_a_restart_corrects_it() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("wrong");
    let _a = network.agent("a").flags("-dns-addr=127.0.0.1 -http-addr=127.0.0.1").start();
    let mut b =
        network.agent("b").data_dir().args([JOIN, "-http-addr=127.0.0.1", "-advertise=10.77.0.99"]).start();
    register(&network, "b", "127.0.0.1");
    assert_withdrawn(&network, "a", "10.77.0.99");
    b.wait_for(r#"Check "_node_unreachable" is now critical"#, 1);
    network.shell("a", "tidings members -status=alive").succeeds().stdout_has("10.77.0.99");

    b.stop("TERM");
    b.remove_flag("-advertise");
    b.start();
    let restarted = Instant::now();
    wait_until_offered_at(&network, "10.77.0.2");
    // Agents remember a conflict with the old address for 30 s, and the check must not wait for that.
    assert!(restarted.elapsed() < Duration::from_secs(25), "{:?}", restarted.elapsed());
}

#[test]
fn a_host_without_its_address_does_not_offer_it_to_local_clients() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("lost");
    let _b = network.agent("b").flags("-bind=10.77.0.2 -dns-addr=127.0.0.1 -http-addr=127.0.0.1").start();
    register(&network, "b", "127.0.0.1");
    network.ip_addr("b", "del 10.77.0.2/24");
    assert_withdrawn(&network, "b", "10.77.0.2");
    network.ip_addr("b", "add 10.77.0.2/24");
    network.wait_for_output("b", "dig @127.0.0.1 web.service.consul", "10.77.0.2\n");
}

#[test]
fn an_agent_that_starts_before_its_lease_moves_to_it() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    for flags in [&[][..], &["-bind={{ GetPrivateIP }}"]] {
        let network = Network::build("early");
        let _a = network.agent("a").flags("-dns-addr=127.0.0.1").start();
        network.add_interface("b", "eth1", "172.17.0.1/16");
        network.ip_addr("b", "del 10.77.0.2/24");
        let b =
            network.agent("b").args([JOIN, "-retry-interval=1s", "-http-addr=127.0.0.1"]).args(flags).start();
        register(&network, "b", "127.0.0.1");
        network.ip_addr("b", "add 10.77.0.2/24");
        wait_until_offered_at(&network, "10.77.0.2");
        sleep(Duration::from_secs(7));
        assert_eq!(b.printed().matches("now advertising").count(), 1, "{}", b.printed());
    }
}

#[test]
fn a_fallback_address_is_withheld_and_gives_way_to_a_network_on_another_interface() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("renamed");
    let config = json!({"reconnect_interval": "1s"});
    let _a = network.agent("a").flags("-dns-addr=127.0.0.1").start();
    network.add_interface("b", "eth1", "192.168.56.2/24");
    network.shell("b", "ip route add default via 10.77.0.1").succeeds();
    let b = network.agent("b").args([JOIN, "-http-addr=127.0.0.1"]).config(&config).start();
    register(&network, "b", "127.0.0.1");
    wait_until_offered_at(&network, "10.77.0.2");
    network.ip_addr("b", "del 10.77.0.2/24");
    b.wait_for("now advertising 192.168.56.2:7946", 1);
    let rename = "ip link set eth0 down; ip link set eth0 name ens5 up; ip addr add 10.77.0.22/24 dev ens5";
    network.shell("b", rename).succeeds();
    let mut first_offered = None;
    poll_within(LONG_TIMEOUT, || {
        let found = network.shell("a", "dig @127.0.0.1 web.service.consul").succeeds().stdout;
        // The member can arrive just before its check.
        if found.contains("192.168.") {
            assert!(first_offered.get_or_insert_with(Instant::now).elapsed() < Duration::from_secs(5));
        }
        if found == "10.77.0.22\n" { Ok(()) } else { Err(found) }
    });
}

const ADD_VPN: &str =
    "ip link add tun0 up type veth peer name tun1; ip link set tun1 up; ip addr add 10.0.8.5/24 dev tun0";
const BLOCK_GOSSIP: &str = "nft 'add table inet t; add chain inet t c { type filter hook input priority 0; }; \
                            add rule inet t c iifname eth0 th dport 7946 drop'";
const PASSING: &str = r#"Check "_node_unreachable" is now passing"#;

#[test]
fn an_address_that_has_worked_is_kept_while_a_firewall_blocks_it() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("blocked");
    let _a = network.agent("a").flags("-dns-addr=127.0.0.1").start();
    let b = network.agent("b").args([JOIN, "-http-addr=127.0.0.1"]).start();
    register(&network, "b", "127.0.0.1");
    wait_until_offered_at(&network, "10.77.0.2");
    // By then, probes have been answered.
    sleep(Duration::from_secs(3));
    network.shell("b", &format!("{ADD_VPN}; {BLOCK_GOSSIP}")).succeeds();
    b.wait_for(r#"Check "_node_unreachable" is now critical"#, 1);
    sleep(Duration::from_secs(16));
    network.shell("b", "nft flush ruleset").succeeds();
    wait_until_offered_at(&network, "10.77.0.2");
    assert!(!b.printed().contains("now advertising"), "{}", b.printed());
}

#[test]
fn an_address_on_trial_is_withheld_until_a_member_reaches_it() {
    needs!(IP, NFT, NETWORKS, CURL, DIG);
    let network = Network::build("trial");
    let _a = network.agent("a").flags("-dns-addr=127.0.0.1").start();
    network.shell("b", BLOCK_GOSSIP).succeeds();
    let b = network.agent("b").args([JOIN, "-http-addr=127.0.0.1"]).start();
    register(&network, "b", "127.0.0.1");
    network.shell("b", ADD_VPN).succeeds();
    b.wait_for("now advertising 10.0.8.5:7946", 1);
    b.wait_for("now advertising 10.77.0.2:7946", 1);
    assert!(!b.printed().contains(PASSING), "{}", b.printed());
    network.shell("b", "nft flush ruleset").succeeds();
    wait_until_offered_at(&network, "10.77.0.2");
}
