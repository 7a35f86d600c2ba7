//! The program as containers run it: as process 1, with single files mounted.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::UdpSocket;
use std::os::unix::net::UnixListener;

use serde_json::json;

use crate::support::needs::Need;
use crate::support::wait::{TIMEOUT, poll};
use crate::support::{Agent, AgentBuilder, needs, shell};

const CONTAINERS: Need =
    Need::Capability("namespaces", "`unshare --mount --pid` is not allowed", || unshare().is_some());

/// The wrapper that gives a command its own processes and mounts, if this machine allows one.
fn unshare() -> Option<Vec<&'static str>> {
    let as_root = vec!["unshare", "--mount", "--pid", "--fork", "--kill-child"];
    let as_user = [&as_root[..], &["--user", "--map-root-user"]].concat();
    [as_root, as_user].into_iter().find(|wrapper| shell("true").under(wrapper).works())
}

/// An agent that runs as process 1, after a script has changed its mounts.
fn contained(mounts: &str) -> AgentBuilder {
    let script = format!("{mounts} && exec \"$@\"");
    let unshare = unshare().expect("the test declares that it needs `CONTAINERS`");
    Agent::named("alpha")
        .without("-http-addr")
        .separate_stderr()
        .under(["sh", "-c", &script, "sh"])
        .under(unshare)
}

/// The processes whose parent this is, with their states.
fn children(parent: u32) -> Vec<(u32, String)> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let Ok(id) = entry.file_name().to_string_lossy().parse() else { continue };
        // Its name, which may hold anything, ends with the last bracket.
        let stat = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
        let mut fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
        let (state, of) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
        if of == parent.to_string() {
            found.push((id, state.to_owned()));
        }
    }
    found
}

#[test]
fn the_missing_interpreter_of_a_handler_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let script = r"printf '#!/no/python -u\n' > a; printf '#!/bin/sh\r\n' > b; chmod +x a b";
    shell(script).dir(dir.path()).succeeds();
    let agent =
        Agent::named("alpha").dir(dir.path()).args(["-event-handler=./a x", "-event-handler=./b"]).start();
    agent.wait_for(r#"interpreter "/no/python" not found"#, 1);
    agent.wait_for(r#"interpreter "/bin/sh\r" not found"#, 1);
}

/// By systemd.exec(5) and capabilities(7).
#[test]
fn the_systemd_unit_lets_handlers_compile_code_and_ping() {
    let unit = include_str!("../../packaging/tidings.service");
    let setting = |key: &str| unit.lines().rev().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    assert!(matches!(setting("MemoryDenyWriteExecute"), None | Some("no")), "JIT compilers need such memory");
    // Under NoNewPrivileges file capabilities grant nothing new, so that ping has to inherit its own.
    for key in ["CapabilityBoundingSet", "AmbientCapabilities"] {
        assert!(setting(key).is_some_and(|it| it.split(' ').any(|name| name == "CAP_NET_RAW")), "{key}");
    }
}

#[test]
fn a_system_log_that_starts_late_on_a_stream_socket_gets_all_lines() {
    needs!(CONTAINERS);
    let mounts = "mount -n --bind . /dev && mount -n --bind . /var/run";
    let agent = contained(mounts).without("-profile").flags("-rpc-addr=off -syslog").start();
    agent.wait_for("Cannot write to the system log", 1);
    let daemon = UnixListener::bind(agent.path("log")).unwrap();
    agent.wait_for("Connected to the system log", 1);
    assert_eq!(agent.printed().matches("Cannot write").count(), 1);
    let (stream, _) = daemon.accept().unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut lines = BufReader::new(stream).lines().map(Result::unwrap);
    // RFC 3164: facility local0 (16) times 8, and severity notice (5).
    assert!(lines.any(|line| line.starts_with("<133>") && line.ends_with("agent: Serf agent starting")));
}

#[test]
fn statsd_is_found_at_the_second_address_of_its_name() {
    needs!(CONTAINERS);
    let statsd = UdpSocket::bind("127.0.0.1:0").unwrap();
    let port = statsd.local_addr().unwrap().port();
    let _agent = contained("mount --bind hosts /etc/hosts")
        .file("hosts", "::1 localhost\n127.0.0.1 localhost\n")
        .config(&json!({"statsd_addr": format!("localhost:{port}")}))
        .without("-profile")
        .flags("-rpc-addr=off")
        .start();
    statsd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut datagram = [0; 2000];
    statsd.recv(&mut datagram).unwrap();
    assert!(datagram.starts_with(b"serf-agent."));
}

#[test]
fn what_scripts_leave_behind_is_reaped_and_a_mounted_file_is_written() {
    needs!(CONTAINERS);
    let alpha = contained("mount --bind outside.json tags.json")
        .file("outside.json", r#"{"a": "0", "b": "a value that is longer"}"#)
        .file("tags.json", "")
        .args(["-tags-file=tags.json", "-event-handler=user=sleep 0.1 & echo >> ran"])
        .start();

    alpha.command("tags -set a=1 -delete b").succeeds();
    assert_eq!(alpha.read("outside.json"), "{\n  \"a\": \"1\"\n}");
    assert!(!alpha.path("tags.json.tmp").exists());

    for _ in 0..3 {
        alpha.command("event -coalesce=false deploy").succeeds();
    }
    let [(agent, _)] = children(alpha.process().id())[..] else { panic!("the agent is the only child") };
    poll(|| {
        if alpha.read("ran").len() >= 3 && children(agent).is_empty() {
            Ok(())
        } else {
            Err(format!("left: {:?}", children(agent)))
        }
    });
}
