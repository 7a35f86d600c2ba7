//! The PID file and systemd's readiness notification.

use std::os::unix::net::UnixDatagram;

use crate::support::wait::{TIMEOUT, until};
use crate::support::{Agent, AgentBuilder, own_addr, tidings};

fn gossip_only(name: &str) -> AgentBuilder {
    Agent::named(name).without("-profile -http-addr").arg("-rpc-addr=off")
}

fn assert_notified(socket: &UnixDatagram) {
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut message = [0; 64];
    let len = socket.recv(&mut message).unwrap();
    assert_eq!(&message[..len], b"READY=1");
}

#[test]
fn a_ready_agent_has_its_pid_file_and_serves_the_catalog() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, [seed, http, nobody]) = (dir.path(), [(); 3].map(|()| own_addr()));
    let _peer = gossip_only("peer").arg(format!("-bind={seed}")).data_dir().start();
    let socket = UnixDatagram::bind(dir.join("notify")).unwrap();
    let alpha = gossip_only("alpha").arg("-pid-file=pid").dir(dir);
    let mut agent = alpha
        .clone()
        .flags(&format!("-http-addr={http} -retry-join={seed}"))
        .arg("-event-handler=echo ${NOTIFY_SOCKET-unset} >> seen")
        .env("NOTIFY_SOCKET", dir.join("notify"))
        .spawn();
    assert_notified(&socket);
    let pid = agent.process().id().to_string();
    assert_eq!(agent.read("pid"), pid);
    // Unlike `agent.command`, this does not wait for the banner.
    tidings(&format!("nodes -http-addr={http}")).succeeds().stdout_has("peer");
    until("the handler runs", || !agent.read("seen").is_empty());
    assert!(agent.read("seen").starts_with("unset"));

    for failing in [format!("-http-addr={http}"), format!("-join={nobody}")] {
        alpha.clone().arg(&failing).spawn().end().fails_with(1);
        assert_eq!(agent.read("pid"), pid, "{failing}");
    }
    agent.stop("TERM");
    assert!(!dir.join("pid").exists());
}

#[test]
fn an_unwritable_pid_file_stops_the_start() {
    for path in ["missing/pid", "."] {
        let mut agent = gossip_only("alpha").arg(format!("-pid-file={path}")).spawn();
        agent.end().fails_with(1).stdout_has("Cannot use 'pid_file'");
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
    let agent = gossip_only("alpha").arg(format!("-retry-join={}", own_addr()));
    let _agent = agent.env("NOTIFY_SOCKET", format!("@{name}")).spawn();
    assert_notified(&socket);
}
