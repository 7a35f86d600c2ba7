//! Agents that advertise an address at which nobody can reach them.

use std::time::{Duration, Instant};

use crate::serf::addresses::{JOIN, ip_addr, run, start, wait_for_output};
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
