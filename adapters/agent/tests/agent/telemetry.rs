//! What agents send to statsd and statsite.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;

use serde_json::json;

use crate::support::wait::TIMEOUT;
use crate::support::{Agent, AgentBuilder, own_addr};

/// An agent that serves no HTTP, like Serf's.
fn like_serf(name: &str) -> AgentBuilder {
    Agent::named(name).without("-http-addr")
}

/// The metrics for another member's join, as in Serf.
const EXPECTED: [&str; 2] = ["serf-agent.memberlist.msg.alive:", "serf-agent.serf.member.join:1|c"];

#[test]
fn statsd_and_statsite_receive_the_metrics() {
    let (statsd, statsite) =
        (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (udp, tcp) = (statsd.local_addr().unwrap(), statsite.local_addr().unwrap());
    let agent = like_serf("alpha").config(&json!({"statsd_addr": udp, "statsite_addr": tcp})).start();
    let _other = like_serf("beta").arg(format!("-join={}", agent.gossip())).spawn();
    statsd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut missing = EXPECTED.to_vec();
    while !missing.is_empty() {
        let mut datagram = [0; 2000];
        let len = statsd.recv(&mut datagram).unwrap();
        let text = String::from_utf8_lossy(&datagram[..len]);
        missing.retain(|expected| !text.lines().any(|line| line.starts_with(expected)));
        assert!(text.lines().all(|line| line.starts_with("serf-agent.")), "{text}");
    }
    let (stream, _) = statsite.accept().unwrap();
    let mut missing = EXPECTED.to_vec();
    let mut lines = BufReader::new(stream).lines();
    while !missing.is_empty() {
        let line = lines.next().unwrap().unwrap();
        missing.retain(|expected| !line.starts_with(expected));
    }
}

/// What a recorded case shows on stdout.
fn recorded(case: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/cli/serf-0.10.1");
    let text = fs::read_to_string(folder.join(format!("{case}.json"))).unwrap();
    let json: serde_json::Value = serde_json::from_str(&text).unwrap();
    json["stdout"].as_str().unwrap().to_owned()
}

/// Names that Serf's agents count by and ours do not.
const NOT_COUNTED: [(&str, &str); 4] = [
    ("HOST.runtime.", "of the memory of Go"),
    ("serf.events.", "events by their names, which others choose"),
    ("serf.queries.", "the same of queries"),
    ("serf.msgs.received", "bytes are counted by protocol"),
];

#[test]
fn names_are_those_of_the_recorded_lines() {
    let statsd = UdpSocket::bind("127.0.0.1:0").unwrap();
    statsd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let config = json!({"statsd_addr": statsd.local_addr().unwrap()});
    let agent = like_serf("alpha").config(&config).flags("-event-handler=true").start();
    let _other = like_serf("beta").without("-profile").arg(format!("-join={}", agent.gossip())).spawn();
    agent.command("event deploy").succeeds();
    agent.command("query q").succeeds();
    let lines = [recorded("telemetry-statsd-lines"), recorded("telemetry-statsite-lines")].concat();
    let mut missing: Vec<&str> = lines.lines().filter_map(|line| line.split(':').next()).collect();
    missing.retain(|name| !NOT_COUNTED.iter().any(|(not, _)| name.contains(&format!("serf-agent.{not}"))));
    assert!(missing.len() > 10, "{missing:?}");
    while !missing.is_empty() {
        let mut datagram = [0; 2000];
        let len = statsd.recv(&mut datagram).unwrap_or_else(|error| panic!("{error}: {missing:?}"));
        let text = String::from_utf8_lossy(&datagram[..len]);
        missing.retain(|name| !text.lines().any(|line| line.split(':').next() == Some(*name)));
    }
}

#[test]
fn a_statsite_that_hangs_does_not_hold_up_statsd() {
    let (statsd, statsite) =
        (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (udp, tcp) = (statsd.local_addr().unwrap(), statsite.local_addr().unwrap());
    // With a full accept queue, further connections get no answer.
    socket2::SockRef::from(&statsite).listen(0).unwrap();
    let _queued = TcpStream::connect(tcp).unwrap();
    let agent = like_serf("alpha").config(&json!({"statsd_addr": udp, "statsite_addr": tcp})).start();
    agent.wait_for("Error sending metrics to statsite", 1);
    drop(agent);
    statsd.set_nonblocking(true).unwrap();
    let (mut datagram, mut lines) = ([0; 2000], String::new());
    while let Ok(len) = statsd.recv(&mut datagram) {
        lines.push_str(&String::from_utf8_lossy(&datagram[..len]));
    }
    let first_gauge = lines.split_inclusive(':').next().unwrap();
    assert!(lines.matches(first_gauge).count() >= 3, "one round a second, for five seconds: {lines}");
}

#[test]
fn a_statsd_that_starts_late_is_logged_once_and_then_fed() {
    let addr = own_addr();
    let agent = like_serf("alpha").config(&json!({"statsd_addr": addr})).start();
    agent.wait_for("Error sending metrics to statsd", 1);
    let statsd = UdpSocket::bind(addr).unwrap();
    agent.wait_for(&format!("Resumed sending metrics to statsd at {addr}"), 1);
    statsd.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert!(statsd.recv(&mut [0; 2000]).unwrap() > 0);
    assert_eq!(agent.printed().matches("Error sending metrics").count(), 1);
}
