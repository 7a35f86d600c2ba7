//! Invalid user input: a message in the expected place, and a failing exit status.
//!
//! What is recorded of Serf's agent is tried by the tests of the start; here is what no recording
//! shows.

use std::fs;
use std::net::{TcpListener, TcpStream, UdpSocket};

use crate::serf::harness::{LONG_TIMEOUT, Peer, Tidings};
use crate::support::wait::until;
use crate::support::{Command, Host, assert_contains, needs, tidings};

/// `tidings agent` at addresses that no other test has.
fn agent_on(host: &Host) -> Command {
    tidings(&format!("agent -node=x -bind={} -rpc-addr={}", host.addr(7946), host.addr(7373)))
        .timeout(LONG_TIMEOUT)
}

/// Ended with a failure whose reason is on stdout, as Serf's agent prints it, naming these.
#[track_caller]
fn fails(agent: &Command, naming: &[&str]) {
    let output = agent.fails_with(1);
    assert_contains(&output.stdout, naming);
    assert!(!output.stderr.contains("panicked"), "{output}");
}

#[test]
fn ports_in_use_are_named_whichever_process_has_them() {
    needs!(MANY_IPS);
    let host = Host::own();
    let agent = agent_on(&host);
    let udp = UdpSocket::bind(host.addr(7946)).unwrap();
    fails(&agent, &["7946", "address already in use"]);
    drop(udp);
    let tcp = TcpListener::bind(host.addr(7946)).unwrap();
    fails(&agent, &["7946", "address already in use"]);
    drop(tcp);
    let tcp = TcpListener::bind(host.addr(7373)).unwrap();
    fails(&agent, &["Error starting RPC listener", "7373", "address already in use"]);
    drop(tcp);
    // A process that another test is starting has a copy of every socket until it executes its program.
    until("the listener is closed", || TcpStream::connect(host.addr(7373)).is_err());
    // Nothing was left behind by those: the same addresses serve now.
    let agent = Peer::start(Tidings.agent("x").on(host));
    assert_eq!(agent.statuses().len(), 1);
}

#[test]
fn files_that_cannot_be_read_are_named() {
    needs!(MANY_IPS);
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    fs::write(path("broken.json"), "{\"node_name\": ").unwrap();
    fs::write(path("latin.json"), b"{\"node_name\": \"\xff\"}").unwrap();
    fs::write(path("list.json"), "[1]").unwrap();
    let cases = [
        (format!("-config-file={}", path("broken.json")), "broken.json"),
        (format!("-config-file={}", path("list.json")), "list.json"),
        (format!("-config-file={}", path("nothing.json")), "nothing.json"),
        (format!("-config-file={}", dir.path().join("no/where").display()), "no/where"),
        (format!("-keyring-file={}", path("broken.json")), ""),
        (format!("-keyring-file={}", dir.path().display()), dir.path().to_str().unwrap()),
        (format!("-tags-file={}", path("list.json")), "list.json"),
        (format!("-tags-file={}", dir.path().display()), dir.path().to_str().unwrap()),
    ];
    for (flag, naming) in &cases {
        fails(&agent_on(&Host::own()).arg(flag), &["==> ", naming]);
    }
    let outcome = agent_on(&Host::own()).arg(format!("-config-file={}", path("latin.json"))).run();
    assert_ne!(outcome.status, Some(0), "{outcome:?}");
}

#[test]
fn files_that_can_no_longer_be_written_are_reported_to_the_client() {
    let dir = tempfile::tempdir().unwrap();
    let (home, moved) = (dir.path().join("home"), dir.path().join("moved"));
    fs::create_dir(&home).unwrap();
    let ring = home.join("ring");
    fs::write(&ring, "[\"T0xET0xET0xET0xET0xEIQ==\"]").unwrap();
    let flags =
        [format!("-keyring-file={}", ring.display()), format!("-tags-file={}", home.join("tags").display())];
    let agent = Peer::start(Tidings.agent("x").args(flags));
    agent.command("tags -set a=1").succeeds();
    assert_eq!(fs::read_to_string(home.join("tags")).unwrap().matches("\"a\"").count(), 1);
    // Permissions do not stop a superuser; a removed folder does.
    fs::rename(&home, &moved).unwrap();
    let outcome = agent.command("tags -set a=2").fails_with(1);
    assert!(outcome.stdout.starts_with("Error setting tags: "), "{outcome:?}");
    let outcome = agent.command("keys -install=TkVXTkVXTkVXTkVXTkVXTkVXTkVXTkVXTkVXTkVXTkU=").fails_with(1);
    assert!(outcome.stdout.contains("failed:  x  "), "{outcome:?}");
    // And it lives, and can write again when the folder is back.
    fs::rename(&moved, &home).unwrap();
    agent.command("tags -set a=3").succeeds();
    agent.command("keys -install=QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=").succeeds();
    let ring = fs::read_to_string(&ring).unwrap();
    assert!(ring.contains("QkJCQkJC"), "{ring}");
}

#[test]
fn wrong_flags_of_the_agent_and_the_commands_end_with_a_reason() {
    needs!(MANY_IPS);
    fails(&agent_on(&Host::own()).arg("-tag=zzz"), &["zzz"]);
    fails(&agent_on(&Host::own()).line("-retry-join=127.0.0.1 -retry-interval=fast"), &["fast"]);
    for words in [
        "agent -no-such-flag",
        "members -no-such-flag",
        "query -timeout=fast q",
        "join",
        "force-leave",
        "no-such-command",
    ] {
        let outcome = tidings(words).timeout(LONG_TIMEOUT).run();
        assert!(!matches!(outcome.status, Some(0) | None), "{words:?}: {outcome:?}");
        assert!(!(outcome.stdout.is_empty() && outcome.stderr.is_empty()), "{words:?}");
        assert!(!outcome.stderr.contains("panicked"), "{outcome:?}");
    }
}
