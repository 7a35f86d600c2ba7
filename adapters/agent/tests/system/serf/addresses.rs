//! Hosts whose addresses come late, change, or are wrong. Each is a network namespace; `a` begins at 10.77.0.1, and so on.

use std::fs;

use tidings_test_support::process::Process;

use crate::serf::harness::wait_until;
use crate::serf::network::Network;

pub(super) const PROGRAM: &str = env!("CARGO_BIN_EXE_tidings");
pub(super) const JOIN: &str = "-retry-join=10.77.0.1";

fn spawn(network: &Network, host: &str, flags: &[&str]) -> Process {
    Process::spawn(network.on(host, PROGRAM).args(["agent", "-node", host]).args(flags))
}

pub(super) fn start(network: &Network, host: &str, flags: &[&str]) -> Process {
    let agent = spawn(network, host, flags);
    agent.wait_for("Log data will now stream", 1);
    agent
}

/// Runs a shell script on a host, and returns what it prints. `tidings` is the program under test.
pub(super) fn try_run(network: &Network, host: &str, script: &str) -> Result<String, String> {
    let script = format!("exec 2>&1; tidings() {{ \"$0\" \"$@\"; }}; {script}");
    let output = network.on(host, "sh").args(["-ec", &script, PROGRAM]).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    if output.status.success() { Ok(printed) } else { Err(printed) }
}

#[track_caller]
pub(super) fn run(network: &Network, host: &str, script: &str) -> String {
    try_run(network, host, script).unwrap()
}

/// Repeats a script until it succeeds, and prints `expected`.
pub(super) fn wait_for_output(network: &Network, host: &str, script: &str, expected: &str) {
    wait_until(&format!("{expected} from {script}"), || {
        try_run(network, host, script)
            .and_then(|printed| if printed.contains(expected) { Ok(()) } else { Err(printed) })
    });
}

/// Runs `ip addr CHANGE dev eth0`.
pub(super) fn ip_addr(network: &Network, host: &str, change: &str) {
    run(network, host, &format!("ip addr {change} dev eth0"));
}

/// Gives a host an interface that leads to no other host.
pub(super) fn add_interface(network: &Network, host: &str, name: &str, address: &str) {
    let add = format!("ip link add {name} up type veth peer name peer; ip link set peer up");
    run(network, host, &format!("{add}; ip addr add {address} dev {name}"));
    wait_for_output(network, host, &format!("ip link show {name}"), "state UP");
}

pub(super) fn wait_until_alive_at(network: &Network, addr: &str) {
    wait_until(addr, || {
        let output = network.on("a", PROGRAM).args(["members", "-status=alive"]).output().unwrap();
        let members = String::from_utf8(output.stdout).unwrap();
        if members.contains(addr) { Ok(()) } else { Err(members) }
    });
}

#[test]
fn an_address_that_comes_late_and_changes_is_followed() {
    let Some(network) = Network::build("follow") else { return };
    let dir = tempfile::tempdir().unwrap();
    let snapshot = dir.path().join("snapshot");
    let _a = start(&network, "a", &["-snapshot", snapshot.to_str().unwrap()]);
    ip_addr(&network, "b", "del 10.77.0.2/24");
    let b = spawn(&network, "b", &[JOIN]);
    b.wait_for("Waiting for this host to get a network address", 1);
    ip_addr(&network, "b", "add 10.77.0.2/24");
    b.wait_for("auto-detected advertise address: 10.77.0.2:7946", 1);
    let c = start(&network, "c", &[JOIN, "-iface=eth0"]);
    for (host, agent, old, new) in
        [("b", &b, "10.77.0.2", "10.77.0.22"), ("c", &c, "10.77.0.3", "10.77.0.33")]
    {
        wait_until_alive_at(&network, &format!("{old}:7946"));
        ip_addr(&network, host, &format!("del {old}/24"));
        ip_addr(&network, host, &format!("add {new}/24"));
        agent.wait_for(&format!("The address of this host has changed: now advertising {new}:7946"), 1);
        wait_until_alive_at(&network, &format!("{new}:7946"));
        wait_until("the new address in the snapshot", || {
            let lines = fs::read_to_string(&snapshot).unwrap();
            if lines.contains(&format!("alive: {host} {new}:7946")) { Ok(()) } else { Err(lines) }
        });
    }
    network.wait_for_findings("a", "after the changes", &[]);
}

#[test]
fn a_host_that_had_no_address_for_long_does_not_wait_for_the_reconnect_interval() {
    let Some(network) = Network::build("gap") else { return };
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("a.json");
    fs::write(&config, r#"{"reconnect_interval": "1h", "timings": {"gossip": {"to_the_dead": "1s"}}}"#)
        .unwrap();
    let config = format!("-config-file={}", config.display());
    let a = start(&network, "a", &[&config]);
    let b = start(&network, "b", &[&config, "-join=10.77.0.1"]);
    ip_addr(&network, "b", "del 10.77.0.2/24");
    for agent in [&a, &b] {
        agent.wait_for("Received event: member-failed", 1);
    }
    ip_addr(&network, "b", "add 10.77.0.22/24");
    wait_until_alive_at(&network, "10.77.0.22:7946");
    b.wait_for("EventMemberJoin: a", 2);
}

#[test]
fn a_dual_stack_host_returns_to_its_ip_version_after_a_time_without_it() {
    let Some(network) = Network::build("version") else { return };
    ip_addr(&network, "b", "add fd77::2/64 nodad");
    let _a = start(&network, "a", &[]);
    let b = start(&network, "b", &["-join=10.77.0.1", "-bind=[::]"]);
    ip_addr(&network, "b", "del 10.77.0.2/24");
    b.wait_for("now advertising [fd77::2]:7946", 1);
    ip_addr(&network, "b", "add 10.77.0.22/24");
    wait_until_alive_at(&network, "10.77.0.22:7946");
}

#[test]
fn the_loss_of_a_configured_address_is_logged_and_diagnosed() {
    let Some(network) = Network::build("lost") else { return };
    let _a = start(&network, "a", &[]);
    let b = start(&network, "b", &["-join=10.77.0.1", "-bind=10.77.0.2"]);
    ip_addr(&network, "b", "del 10.77.0.2/24");
    b.wait_for("no longer has the address 10.77.0.2", 1);
    network.wait_for_findings("b", "address lost", &["address b"]);
    ip_addr(&network, "b", "add 10.77.0.2/24");
    b.wait_for("has the address 10.77.0.2 again", 1);
}

#[test]
fn both_sides_blame_the_host_that_advertises_a_wrong_address() {
    for (flag, found) in [("-advertise=127.0.1.1", "address c"), ("-bind=[fd77::3]", "address-family c")] {
        let Some(network) = Network::build("wrong") else { return };
        ip_addr(&network, "c", "add fd77::3/64 nodad");
        let _agents = [
            start(&network, "a", &[]),
            start(&network, "b", &["-join=10.77.0.1"]),
            start(&network, "c", &["-join=10.77.0.1", flag]),
        ];
        network.wait_for_findings("c", flag, &[found]);
        network.wait_for_findings("a", flag, &[found]);
    }
}

#[test]
fn both_sides_blame_the_dual_stack_clients_of_an_ipv6_only_server() {
    let Some(network) = Network::build("family") else { return };
    ip_addr(&network, "a", "del 10.77.0.1/24");
    for (host, address) in [("a", "fd77::1"), ("b", "fd77::2"), ("c", "fd77::3")] {
        ip_addr(&network, host, &format!("add {address}/64 nodad"));
    }
    let mut agents = vec![start(&network, "a", &["-bind=[::]"])];
    for (client, found) in [("b", "address-family b"), ("c", "address-family b c")] {
        agents.push(start(&network, client, &["-join=fd77::1"]));
        network.wait_for_findings(client, "on the client", &[found]);
        network.wait_for_findings("a", "on the server", &[found]);
    }
}
