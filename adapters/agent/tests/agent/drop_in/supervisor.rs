//! The PID file and systemd's readiness notification.

use std::fs;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use super::listeners::assert_has;
use crate::support::drop_in::listeners::{command, outcome};
use crate::support::{Process, own_addr, until};

const AGENT: &str = "agent -node=alpha -bind=127.0.0.1:0 -rpc-addr=off";

fn assert_notified(socket: &UnixDatagram) {
    socket.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
    let mut message = [0; 64];
    let len = socket.recv(&mut message).unwrap();
    assert_eq!(&message[..len], b"READY=1");
}

#[test]
fn a_ready_agent_has_its_pid_file_and_serves_the_catalog() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, [seed, http, nobody]) = (dir.path(), [(); 3].map(|()| own_addr()));
    let mut peer = command(dir, &format!("{AGENT} -node=peer -bind={seed} -data-dir=peer"));
    let peer = Process::spawn_with_stderr(&mut peer);
    peer.wait_for("Log data will now stream", 1);
    let socket = UnixDatagram::bind(dir.join("notify")).unwrap();
    let mut start = command(dir, &format!("{AGENT} -http-addr={http} -pid-file=pid -retry-join={seed}"));
    start.arg("-event-handler=echo ${NOTIFY_SOCKET-unset} >> seen").env("NOTIFY_SOCKET", dir.join("notify"));
    let agent = Process::spawn_with_stderr(&mut start);
    assert_notified(&socket);
    let read = |name| fs::read_to_string(dir.join(name)).unwrap_or_default();
    assert_eq!(read("pid"), agent.id().to_string());
    assert_has(&outcome(&mut command(dir, &format!("nodes -http-addr={http}"))).unwrap(), "peer");
    until("the handler runs", || !read("seen").is_empty());
    assert!(read("seen").starts_with("unset"));

    for failing in [format!("-http-addr={http}"), format!("-join={nobody}")] {
        outcome(&mut command(dir, &format!("{AGENT} -pid-file=pid {failing}"))).unwrap_err();
        assert_eq!(read("pid"), agent.id().to_string(), "{failing}");
    }
    agent.signal("TERM");
    agent.end();
    assert!(!dir.join("pid").exists());
}

#[test]
fn an_unwritable_pid_file_stops_the_start() {
    let dir = tempfile::tempdir().unwrap();
    for path in ["missing/pid", "."] {
        let printed = outcome(&mut command(dir.path(), &format!("{AGENT} -pid-file={path}"))).unwrap_err();
        assert_has(&printed, "Cannot use 'pid_file'");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_first_member_whose_seeds_are_down_notifies_an_abstract_socket() {
    use std::os::linux::net::SocketAddrExt as _;
    let dir = tempfile::tempdir().unwrap();
    let name = dir.path().display().to_string();
    let address = std::os::unix::net::SocketAddr::from_abstract_name(&name).unwrap();
    let socket = UnixDatagram::bind_addr(&address).unwrap();
    let mut start = command(dir.path(), &format!("{AGENT} -retry-join={}", own_addr()));
    let _agent = Process::spawn_with_stderr(start.env("NOTIFY_SOCKET", format!("@{name}")));
    assert_notified(&socket);
}
