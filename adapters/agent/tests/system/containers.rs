//! The `containers` tests that need other programs, root or long timers.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::net::UdpSocket;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use tidings_test_support::wait::poll;

use crate::support::{Process, own_addr, skipped};

/// The longest anything is awaited.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A command that gives another one processes and mounts of its own; `None`: this machine does not allow it.
fn contained() -> Option<Vec<&'static str>> {
    let as_root = vec!["unshare", "--mount", "--pid", "--fork", "--kill-child"];
    let as_user = [&as_root[..], &["--user", "--map-root-user"]].concat();
    [as_root, as_user].into_iter().find(|words| {
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).arg("true").stderr(Stdio::null()).status().is_ok_and(|it| it.success())
    })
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

fn send(words: &[&str]) {
    let done = Command::new(env!("CARGO_BIN_EXE_tidings")).args(words).output().unwrap();
    assert!(done.status.success(), "{words:?}: {}", String::from_utf8_lossy(&done.stdout));
}

fn text(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_default()
}

/// Starts an agent with these flags after a script has changed its mounts; `None`: this machine does not allow it.
fn agent_after(dir: &Path, mounts: &str, flags: &str) -> Option<Process> {
    let Some(words) = contained() else {
        skipped("namespaces", "`unshare --mount --pid` is not allowed");
        return None;
    };
    let script = format!("{mounts} && exec \"$0\" agent -node=alpha -bind=127.0.0.1:0 -rpc-addr=off {flags}");
    let mut command = Command::new(words[0]);
    command.args(&words[1..]).args(["sh", "-c", &script, env!("CARGO_BIN_EXE_tidings")]).current_dir(dir);
    Some(Process::spawn(&mut command))
}

#[test]
fn a_system_log_that_starts_late_on_a_stream_socket_gets_all_lines() {
    let dir = tempfile::tempdir().unwrap();
    let mounts = "mount -n --bind . /dev && mount -n --bind . /var/run";
    let Some(agent) = agent_after(dir.path(), mounts, "-syslog") else { return };
    agent.wait_for("Cannot write to the system log", 1);
    let daemon = UnixListener::bind(dir.path().join("log")).unwrap();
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
    let dir = tempfile::tempdir().unwrap();
    let statsd = UdpSocket::bind("127.0.0.1:0").unwrap();
    let port = statsd.local_addr().unwrap().port();
    fs::write(dir.path().join("hosts"), "::1 localhost\n127.0.0.1 localhost\n").unwrap();
    fs::write(dir.path().join("a.json"), format!(r#"{{"statsd_addr": "localhost:{port}"}}"#)).unwrap();
    let Some(_agent) = agent_after(dir.path(), "mount --bind hosts /etc/hosts", "-config-file=a.json") else {
        return;
    };
    statsd.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut datagram = [0; 2000];
    statsd.recv(&mut datagram).unwrap();
    assert!(datagram.starts_with(b"serf-agent."));
}

#[test]
fn what_scripts_leave_behind_is_reaped_and_a_mounted_file_is_written() {
    let Some(words) = contained() else {
        return skipped("namespaces", "`unshare --mount --pid` is not allowed");
    };
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("outside.json"), r#"{"a": "0", "b": "a value that is longer"}"#).unwrap();
    fs::write(dir.path().join("tags.json"), "").unwrap();
    let rpc = format!("-rpc-addr={}", own_addr());
    let script = "mount --bind outside.json tags.json && exec \"$0\" agent -node=alpha -profile=local -bind=127.0.0.1:0 \
                  $1 -tags-file=tags.json -event-handler='user=sleep 0.1 & echo >> ran'";
    let mut command = Command::new(words[0]);
    command
        .args(&words[1..])
        .args(["sh", "-c", script, env!("CARGO_BIN_EXE_tidings"), &rpc])
        .current_dir(dir.path());
    let process = Process::spawn(&mut command);
    process.wait_for("Log data will now stream", 1);

    send(&["tags", &rpc, "-set", "a=1", "-delete", "b"]);
    assert_eq!(text(&dir.path().join("outside.json")), "{\n  \"a\": \"1\"\n}");
    assert!(!dir.path().join("tags.json.tmp").exists());

    for _ in 0..3 {
        send(&["event", &rpc, "-coalesce=false", "deploy"]);
    }
    let [(agent, _)] = children(process.id())[..] else { panic!("the agent is the only child") };
    poll(|| {
        if text(&dir.path().join("ran")).len() >= 3 || !children(agent).is_empty() {
            Ok(())
        } else {
            Err(format!("left: {:?}", children(agent)))
        }
    });
}
