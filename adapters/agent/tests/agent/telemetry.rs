//! What agents send to statsd and statsite.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::time::Duration;

use crate::support::{own_addr, start_alpha, start_tidings};

/// The metrics for another member's join, as in Serf.
const EXPECTED: [&str; 2] = ["serf-agent.memberlist.msg.alive:", "serf-agent.serf.member.join:1|c"];

#[test]
fn statsd_and_statsite_receive_the_metrics() {
    let dir = tempfile::tempdir().unwrap();
    let (statsd, statsite) =
        (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (udp, tcp) = (statsd.local_addr().unwrap(), statsite.local_addr().unwrap());
    let config = format!(r#"{{"statsd_addr": "{udp}", "statsite_addr": "{tcp}"}}"#);
    fs::write(dir.path().join("a.json"), config).unwrap();
    let agent = start_alpha(dir.path(), &["-config-file=a.json"]);
    let join = format!("-join={}", agent.shown::<String>("Bind addr"));
    let other =
        ["agent", "-node=beta", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-profile=local", &join];
    let _other = start_tidings(dir.path(), &other.map(str::to_owned));
    statsd.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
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
    let dir = tempfile::tempdir().unwrap();
    let statsd = UdpSocket::bind("127.0.0.1:0").unwrap();
    statsd.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let config = format!(r#"{{"statsd_addr": "{}"}}"#, statsd.local_addr().unwrap());
    fs::write(dir.path().join("a.json"), config).unwrap();
    let (gossip, rpc) = (own_addr(), &*format!("-rpc-addr={}", own_addr()));
    let (bind, join) = (format!("-bind={gossip}"), format!("-join={gossip}"));
    let start = |words: &[&str]| {
        let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
        start_tidings(dir.path(), &words)
    };
    let handler = "-event-handler=true";
    let words = ["agent", "-node=alpha", &bind, rpc, "-profile=local", "-config-file=a.json"];
    let agent = start(&[&words[..], &[handler]].concat());
    agent.wait_for("Log data will now stream", 1);
    let _other = start(&["agent", "-node=beta", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", &join]);
    for words in [["event", rpc, "deploy"], ["query", rpc, "q"]] {
        let (status, printed) = start(&words).end();
        assert_eq!(status, Some(0), "{printed}");
    }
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
    let dir = tempfile::tempdir().unwrap();
    let (statsd, statsite) =
        (UdpSocket::bind("127.0.0.1:0").unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let (udp, tcp) = (statsd.local_addr().unwrap(), statsite.local_addr().unwrap());
    // With a full accept queue, further connections get no answer.
    socket2::SockRef::from(&statsite).listen(0).unwrap();
    let _queued = TcpStream::connect(tcp).unwrap();
    fs::write(dir.path().join("a.json"), format!(r#"{{"statsd_addr": "{udp}", "statsite_addr": "{tcp}"}}"#))
        .unwrap();
    let agent = start_alpha(dir.path(), &["-config-file=a.json"]);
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
    let (dir, addr) = (tempfile::tempdir().unwrap(), own_addr());
    fs::write(dir.path().join("a.json"), format!(r#"{{"statsd_addr": "{addr}"}}"#)).unwrap();
    let agent = start_alpha(dir.path(), &["-config-file=a.json"]);
    agent.wait_for("Error sending metrics to statsd", 1);
    let statsd = UdpSocket::bind(addr).unwrap();
    agent.wait_for(&format!("Resumed sending metrics to statsd at {addr}"), 1);
    statsd.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    assert!(statsd.recv(&mut [0; 2000]).unwrap() > 0);
    assert_eq!(agent.printed().matches("Error sending metrics").count(), 1);
}
