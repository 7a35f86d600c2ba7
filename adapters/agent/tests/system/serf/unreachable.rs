//! Agents that advertise an address at which nobody can reach them.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::serf::addresses::{JOIN, add_interface, ip_addr, run, start, wait_for_output};
use crate::serf::harness::wait_until;
use crate::serf::network::Network;
use crate::serf::templates::{CURL, DIG, build, register, wait_until_offered_at};

/// Waits for the check, and then looks up the service on that host.
fn assert_withdrawn(network: &Network, host: &str, ip: &str) {
    let checks = format!("{CURL} 127.0.0.1:8500/v1/health/node/b");
    wait_for_output(network, host, &checks, &format!("No other member can reach this agent at {ip}:7946"));
    assert_eq!(run(network, host, &format!("{DIG} @127.0.0.1 web.service.consul")), "");
}

#[test]
fn a_wrong_address_is_withdrawn_until_a_restart_corrects_it() {
    let Some(network) = build("wrong") else { return };
    let dir = tempfile::tempdir().unwrap();
    let data = format!("-data-dir={}", dir.path().display());
    let _a = start(&network, "a", &["-dns-addr=127.0.0.1", "-http-addr=127.0.0.1"]);
    let b = start(&network, "b", &[JOIN, &data, "-http-addr=127.0.0.1", "-advertise=10.77.0.99"]);
    register(&network, "b", "127.0.0.1");
    assert_withdrawn(&network, "a", "10.77.0.99");
    b.wait_for(r#"Check "_node_unreachable" is now critical"#, 1);
    assert!(run(&network, "a", "tidings members -status=alive").contains("10.77.0.99"));

    b.signal("TERM");
    b.end();
    let _b = start(&network, "b", &[JOIN, &data, "-http-addr=127.0.0.1"]);
    let restarted = Instant::now();
    wait_until_offered_at(&network, "10.77.0.2");
    // Agents remember a conflict with the old address for 30 s, and the check must not wait for that.
    assert!(restarted.elapsed() < Duration::from_secs(25), "{:?}", restarted.elapsed());
}

#[test]
fn a_host_without_its_address_does_not_offer_it_to_local_clients() {
    let Some(network) = build("lost") else { return };
    let _b = start(&network, "b", &["-bind=10.77.0.2", "-dns-addr=127.0.0.1", "-http-addr=127.0.0.1"]);
    register(&network, "b", "127.0.0.1");
    ip_addr(&network, "b", "del 10.77.0.2/24");
    assert_withdrawn(&network, "b", "10.77.0.2");
    ip_addr(&network, "b", "add 10.77.0.2/24");
    wait_for_output(&network, "b", &format!("{DIG} @127.0.0.1 web.service.consul"), "10.77.0.2\n");
}

#[test]
fn an_agent_that_starts_before_its_lease_moves_to_it() {
    for flags in [&[][..], &["-bind={{ GetPrivateIP }}"]] {
        let Some(network) = build("early") else { return };
        let _a = start(&network, "a", &["-dns-addr=127.0.0.1"]);
        add_interface(&network, "b", "eth1", "172.17.0.1/16");
        ip_addr(&network, "b", "del 10.77.0.2/24");
        let b =
            start(&network, "b", &[&[JOIN, "-retry-interval=1s", "-http-addr=127.0.0.1"], flags].concat());
        register(&network, "b", "127.0.0.1");
        ip_addr(&network, "b", "add 10.77.0.2/24");
        wait_until_offered_at(&network, "10.77.0.2");
        sleep(Duration::from_secs(7));
        assert_eq!(b.printed().matches("now advertising").count(), 1, "{}", b.printed());
    }
}

#[test]
fn a_fallback_address_is_withheld_and_gives_way_to_a_network_on_another_interface() {
    let Some(network) = build("renamed") else { return };
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("b.json");
    fs::write(&config, r#"{"reconnect_interval": "1s"}"#).unwrap();
    let _a = start(&network, "a", &["-dns-addr=127.0.0.1"]);
    add_interface(&network, "b", "eth1", "192.168.56.2/24");
    run(&network, "b", "ip route add default via 10.77.0.1");
    let b =
        start(&network, "b", &[JOIN, "-http-addr=127.0.0.1", &format!("-config-file={}", config.display())]);
    register(&network, "b", "127.0.0.1");
    wait_until_offered_at(&network, "10.77.0.2");
    ip_addr(&network, "b", "del 10.77.0.2/24");
    b.wait_for("now advertising 192.168.56.2:7946", 1);
    run(
        &network,
        "b",
        "ip link set eth0 down; ip link set eth0 name ens5 up; ip addr add 10.77.0.22/24 dev ens5",
    );
    let mut first_offered = None;
    wait_until("the new address", || {
        let found = run(&network, "a", &format!("{DIG} @127.0.0.1 web.service.consul"));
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
    let Some(network) = build("blocked") else { return };
    let _a = start(&network, "a", &["-dns-addr=127.0.0.1"]);
    let b = start(&network, "b", &[JOIN, "-http-addr=127.0.0.1"]);
    register(&network, "b", "127.0.0.1");
    wait_until_offered_at(&network, "10.77.0.2");
    // By then, probes have been answered.
    sleep(Duration::from_secs(3));
    run(&network, "b", &format!("{ADD_VPN}; {BLOCK_GOSSIP}"));
    b.wait_for(r#"Check "_node_unreachable" is now critical"#, 1);
    sleep(Duration::from_secs(16));
    run(&network, "b", "nft flush ruleset");
    wait_until_offered_at(&network, "10.77.0.2");
    assert!(!b.printed().contains("now advertising"), "{}", b.printed());
}

#[test]
fn an_address_on_trial_is_withheld_until_a_member_reaches_it() {
    let Some(network) = build("trial") else { return };
    let _a = start(&network, "a", &["-dns-addr=127.0.0.1"]);
    run(&network, "b", BLOCK_GOSSIP);
    let b = start(&network, "b", &[JOIN, "-http-addr=127.0.0.1"]);
    register(&network, "b", "127.0.0.1");
    run(&network, "b", ADD_VPN);
    b.wait_for("now advertising 10.0.8.5:7946", 1);
    b.wait_for("now advertising 10.77.0.2:7946", 1);
    assert!(!b.printed().contains(PASSING), "{}", b.printed());
    run(&network, "b", "nft flush ruleset");
    wait_until_offered_at(&network, "10.77.0.2");
}
