//! Recorded cases of Serf's that need a live agent, or several, replayed with ours.
//!
//! `start.rs` has those that end at their start, `golden` those of the client commands, `recorded_snapshots.rs` and
//! `telemetry.rs` those of snapshots and telemetry. What is tried nowhere, or otherwise, is in `NOT_REPLAYED`, with the
//! reason.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tidings_test_support::loopback::{many_ips_or_skip, own_ip};

use crate::serf::harness::{Peer, Tidings, all_alive, all_see, wait_until};

const NOT_REPLAYED: [(&str, &str); 13] = [
    ("agent-syslog-no-daemon", "Serf exits, we retry: containers.rs starts the daemon late"),
    (
        "agent-exit-after-rpc-leave",
        "the output follows a list of commands that was not kept; leave.rs leaves by RPC",
    ),
    ("agent-mdns-iface-alone", "of a version without the flag; start.rs has the words of the one with it"),
    ("agent-sighup", "start.rs reloads in the same steps, with other files"),
    ("agent-sigint", "the output follows a list of commands that was not kept; leave.rs interrupts"),
    ("agent-startup-debug", "debug lines are our own"),
    ("agent-stdout-after-leave", "the output follows a list of commands that was not kept"),
    ("coalescing-handler-log", "depends on time; handlers.rs tries the same in the test's process"),
    ("file-dump.alpha.txt", "of many cases at once; handlers.rs tries environment and input"),
    ("handlers-run-serially", "depends on time; the case agent-slow-handler-stdout shows the same"),
    ("help-sub-agent", "the help is our own; start.rs and command_line.rs ask for it"),
    ("monitor-debug", "debug lines are our own; command_line.rs interrupts a monitor"),
    ("monitor", "a process ended by a signal; command_line.rs interrupts a monitor"),
];

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/cli/serf-0.10.1")
}

/// What the case shows on stdout.
pub(crate) fn recorded(case: &str) -> String {
    let text = fs::read_to_string(folder().join(format!("{case}.json"))).unwrap();
    let json: Value = serde_json::from_str(&text).unwrap();
    json["stdout"].as_str().unwrap().to_owned()
}

/// The lines in any order, without times and clients; addresses are those of the recording.
pub(crate) fn normal(text: &str, addresses: &[(&Peer, &str)]) -> Vec<String> {
    let mut text = text.to_owned();
    for (agent, there) in addresses {
        // As whole addresses: ours may begin like each other.
        for end in [":", "\n", " ", "'"] {
            text = text.replace(&format!("{}{end}", agent.gossip.ip()), &format!("{there}{end}"));
        }
    }
    let timeless = |line: &str| match line.strip_prefix("    20") {
        Some(rest) => rest.get("26/11/21 00:22:53".len()..).unwrap_or_default().to_owned(),
        None => line.to_owned(),
    };
    let mut lines: Vec<String> = text
        .lines()
        .filter(|line| {
            !line.is_empty() && !line.contains("Accepted client") && !line.contains("Received event: member")
        })
        // The one line that Tidings adds to Serf's banner. `golden` and `json_logs` check it.
        .filter(|line| !line.trim_start().starts_with("Version: 'Tidings "))
        .map(timeless)
        .collect();
    lines.sort();
    // Each further packet that carries the same claim reports the conflict once more.
    lines.dedup_by(|one, other| one == other && one.contains("onflict"));
    lines
}

#[test]
fn a_name_conflict_is_reported_as_recorded() {
    if !many_ips_or_skip() {
        return;
    }
    let dup = Peer::start(Tidings, "dup", &[]);
    let others = ["one", "two"].map(|name| Peer::start(Tidings, name, &[]));
    for other in &others {
        other.join(&dup);
    }
    all_alive(&[&dup, &others[0], &others[1]]);
    let join = format!("-join={}", others[0].gossip);
    let mut second = Peer::start(Tidings, "dup", &[&join]);
    let (status, printed) = second.end();
    // Serf exits with 0, which supervisors take for a clean exit.
    assert_eq!(status, Some(1), "{printed}");
    let at = [
        (&dup, "127.0.0.26"),
        (&others[0], "127.0.0.27"),
        (&others[1], "127.0.0.28"),
        (&second, "127.0.0.29"),
    ];
    // The query of the vote may miss one of the two.
    let printed = printed.replace("[0 / 1]", "[0 / 2]");
    assert_eq!(normal(&printed, &at), normal(&recorded("agent-name-conflict"), &[]));
    // In Serf the winner is not notified; ours is pinged, and learns which address claims its name.
    let winner: Vec<_> =
        normal(&dup.printed(), &at).into_iter().filter(|line| !line.contains("onflict")).collect();
    assert_eq!(winner, normal(&recorded("agent-name-conflict-winner"), &[]));
}

#[test]
fn a_join_without_the_key_fails_as_recorded() {
    if !many_ips_or_skip() {
        return;
    }
    let locked = Peer::start(Tidings, "enc1", &["-encrypt=T0xET0xET0xET0xET0xEIQ=="]);
    let ip = own_ip();
    let words = [
        "agent",
        "-node=plain",
        "-profile=local",
        &format!("-bind={ip}"),
        &format!("-rpc-addr={ip}:7373"),
        &format!("-join={}", locked.gossip),
    ];
    let outcome = Tidings.run(&words);
    assert_eq!(outcome.status, Some(1), "{outcome:?}");
    let printed = outcome.stdout.replace(&locked.gossip.to_string(), "127.0.0.18:7946");
    let printed = printed.replace(&ip.to_string(), "127.0.0.20");
    assert_eq!(normal(&printed, &[]), normal(&recorded("agent-join-encrypted-without-key"), &[]));
}

#[test]
fn changes_of_keys_are_reported_as_recorded() {
    if !many_ips_or_skip() {
        return;
    }
    const KEYS: [&str; 3] = [
        "QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=",
        "QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=",
        "Q0NDQ0NDQ0NDQ0NDQ0NDQw==",
    ];
    let dir = tempfile::tempdir().unwrap();
    let rings = ["kr1.json", "kr2.json"].map(|name| {
        fs::write(dir.path().join(name), format!("[\"{}\"]", KEYS[0])).unwrap();
        format!("-keyring-file={}", dir.path().join(name).display())
    });
    let first = Peer::start(Tidings, "enc1", &[&rings[0]]);
    let second = Peer::start(Tidings, "enc2", &[&rings[1]]);
    second.join(&first);
    all_alive(&[&first, &second]);
    // In the order in which the recorded agent reports them.
    let [one, two, three] = KEYS;
    for (action, key) in [
        ("list", ""),
        ("install", two),
        ("list", ""),
        ("list", ""),
        ("use", two),
        ("remove", two),
        ("remove", one),
        ("install", three),
        ("install", "c2hvcnQ="),
        ("use", "WlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlo="),
        ("remove", "WlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlpaWlo="),
        ("list", ""),
        ("install", "c2hvcnQ="),
    ] {
        let flag = if key.is_empty() { format!("-{action}") } else { format!("-{action}={key}") };
        first.run_command(Tidings, &["keys", &flag]);
    }
    let plain = Peer::start(Tidings, "plain", &[]);
    plain.run_command(Tidings, &["join", &first.gossip.to_string()]);
    first.wait_for("it is not encrypted, but encryption is configured", 1);
    let printed = first.printed().replace(&format!("{}/", dir.path().display()), "");
    let at = [(&first, "127.0.0.18"), (&second, "127.0.0.19")];
    let (printed, expected) = (normal(&printed, &at), normal(&recorded("agent-encrypted-stdout"), &[]));
    // Of what fails the reason is the same, behind words of our own; what a plain member sends is refused as all input.
    let failures = |lines: &[String]| -> Vec<String> {
        let failed = lines.iter().filter(|line| line.contains("[ERR] serf: "));
        let mut reasons: Vec<_> =
            failed.filter_map(|line| line.rsplit(": ").next()).map(str::to_owned).collect();
        reasons.sort();
        reasons
    };
    assert_eq!(failures(&printed), failures(&expected));
    let others = |lines: Vec<String>| -> Vec<String> {
        lines.into_iter().filter(|line| !line.contains("[ERR]") && !line.contains("[WARN]")).collect()
    };
    assert_eq!(others(printed), others(expected));
}

#[test]
fn old_events_are_replayed_on_request_as_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let first = Peer::start(Tidings, "first", &[]);
    for payload in ["0", "1", "2"] {
        first.stdout_of(Tidings, &["event", "-coalesce=false", "old", payload]);
    }
    let received = |name: &str| dir.path().join(name);
    let late = |name: &str, flags: &[&str]| {
        let handler = format!("-event-handler=user=cat >> {}", received(name).display());
        let join = format!("-join={}", first.gossip);
        Peer::start(Tidings, name, &[&[handler.as_str(), &join], flags].concat())
    };
    let without = late("off", &[]);
    let with = late("on", &["-replay"]);
    all_alive(&[&first, &without, &with]);
    wait_until("the old events", || {
        let text = fs::read_to_string(received("on")).unwrap_or_default();
        if text == recorded("replay-on") { Ok(()) } else { Err(text) }
    });
    assert_eq!(recorded("replay-off"), "(no file: handler never ran)");
    let off = fs::read_to_string(received("off"));
    assert!(off.is_err(), "{off:?}");
}

#[test]
fn a_slow_script_is_reported_as_recorded() {
    if !many_ips_or_skip() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let log = dir.path().join("slow.txt").display().to_string();
    let slow = Peer::start(Tidings, "slow", &[&format!("-event-handler=user=sleep 2; date +%s >> {log}")]);
    slow.wait_for("Received event: member-join", 1);
    for name in ["s0", "s1", "s2"] {
        slow.stdout_of(Tidings, &["event", "-coalesce=false", name]);
    }
    slow.wait_for("execution exceeding 1s", 3);
    let printed = slow.printed().replace(&log, "slow.txt");
    assert_eq!(
        normal(&printed, &[(&slow, "127.0.0.57")]),
        normal(&recorded("agent-slow-handler-stdout"), &[])
    );
}

#[test]
fn members_come_and_go_and_are_forgotten_as_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let (log, config) = (dir.path().join("reap.txt"), dir.path().join("c.json"));
    fs::write(&config, r#"{"reconnect_timeout": "1s", "tombstone_timeout": "1s"}"#).unwrap();
    let handler = format!(
        "-event-handler=member-join,member-leave,member-failed,member-reap=echo \"$SERF_EVENT $(tr '\\t' ' ')\" >> {}",
        log.display()
    );
    let reaper = Peer::start(Tidings, "reaper", &[&handler, &format!("-config-file={}", config.display())]);
    let mut victim = Peer::start(Tidings, "victim", &[]);
    let mut leaver = Peer::start(Tidings, "leaver", &[]);
    victim.join(&reaper);
    leaver.join(&reaper);
    all_alive(&[&reaper, &victim, &leaver]);
    // A member that joins and leaves within one coalescing period is not reported.
    wait_until("the joins to be told", || {
        let text = fs::read_to_string(&log).unwrap_or_default();
        if text.contains("leaver") && text.contains("victim") { Ok(()) } else { Err(text) }
    });
    leaver.signal("INT");
    assert_eq!(leaver.end().0, Some(0));
    victim.kill();
    all_see(&[&reaper], &[("reaper", "alive")]);
    // Which members share an event depends on time: each is taken with its event.
    let pairs = |text: &str, at: &[(&Peer, &str)]| -> Vec<String> {
        let mut event = String::new();
        let mut pairs = Vec::new();
        for line in text.lines() {
            let mut words: Vec<&str> = line.split_whitespace().collect();
            if words[0].starts_with("member-") {
                event = words.remove(0).to_owned();
            }
            let there = at.iter().find(|(agent, _)| agent.name == words[0]);
            let addr = there.map_or(words[1], |(agent, there)| {
                assert_eq!(words[1], agent.gossip.ip().to_string());
                there
            });
            pairs.push(format!("{event} {} {addr}", words[0]));
        }
        pairs.sort();
        pairs
    };
    let expected = pairs(&recorded("member-event-handler-log"), &[]);
    let at = [(&victim, "127.0.0.52"), (&leaver, "127.0.0.53"), (&reaper, "127.0.0.51")];
    wait_until("all events", || {
        let seen = pairs(&fs::read_to_string(&log).unwrap_or_default(), &at);
        if seen == expected { Ok(()) } else { Err(format!("{seen:?}, not {expected:?}")) }
    });
}

#[test]
fn files_are_written_as_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let tags = dir.path().join("tg.json");
    let tagged = Peer::start(Tidings, "x", &[&format!("-tags-file={}", tags.display())]);
    tagged.stdout_of(Tidings, &["tags", "-set", "a=1", "-set", "b=2"]);
    assert_eq!(fs::read_to_string(&tags).unwrap(), recorded("file-tagsfile"));
    assert_eq!(fs::metadata(&tags).unwrap().permissions().mode() & 0o777, 0o600);

    let ring = dir.path().join("kr1.json");
    let [a, b, c] = [
        "QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=",
        "QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=",
        "Q0NDQ0NDQ0NDQ0NDQ0NDQw==",
    ];
    fs::write(&ring, format!("[\"{a}\"]")).unwrap();
    let keyed = Peer::start(Tidings, "y", &[&format!("-keyring-file={}", ring.display())]);
    for flag in
        [format!("-install={b}"), format!("-use={b}"), format!("-remove={a}"), format!("-install={c}")]
    {
        keyed.stdout_of(Tidings, &["keys", &flag]);
    }
    assert_eq!(fs::read_to_string(&ring).unwrap(), recorded("file-keyring-after"));
    assert_eq!(fs::metadata(&ring).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn signals_that_end_nothing_end_nothing_as_recorded() {
    if !many_ips_or_skip() {
        return;
    }
    for case in ["agent-sigpipe", "agent-sigusr1"] {
        let agent = Peer::start(Tidings, case, &[]);
        agent.signal(if case == "agent-sigpipe" { "PIPE" } else { "USR1" });
        if case == "agent-sigusr1" {
            // In the form of the case telemetry-sigusr1; what is counted differs.
            agent.wait_for("][G] 'serf-agent.", 1);
            agent.wait_for("][C] 'serf-agent.", 1);
        }
        assert_eq!(agent.statuses().len(), 1);
        let own = normal(&recorded(case), &[]);
        let printed = agent.printed();
        let ip = if case == "agent-sigpipe" { "127.0.0.15" } else { "127.0.0.14" };
        for line in own {
            assert!(normal(&printed, &[(&agent, ip)]).contains(&line), "no {line:?} in {printed}");
        }
    }
}

#[test]
fn a_termination_without_leave_ends_as_recorded() {
    let stays = Peer::start(Tidings, "stays", &[]);
    let mut goes = Peer::start(Tidings, "goes", &[]);
    goes.join(&stays);
    all_alive(&[&stays, &goes]);
    goes.signal("TERM");
    let (status, printed) = goes.end();
    assert_eq!(status, Some(1));
    // A further line there names the member that noticed first: a race in Serf.
    let recorded = recorded("agent-sigterm");
    let last = |text: &str| {
        let lines = normal(&text[text.find("==> Caught signal").unwrap()..], &[]);
        lines.into_iter().filter(|line| !line.contains("shutdown detected")).collect::<Vec<_>>()
    };
    assert_eq!(last(&printed), last(&recorded));
    all_see(&[&stays], &[("stays", "alive"), ("goes", "failed")]);
}

/// Cases of the commands of clients, which `golden` takes all of.
fn is_of_a_client(case: &str) -> bool {
    let agents = ["agent-", "file-", "telemetry-", "handlers-", "replay-", "coalescing-", "member-event-"];
    !agents.iter().any(|start| case.starts_with(start))
        && !["monitor", "monitor-debug", "help-sub-agent"].contains(&case)
}

#[test]
fn no_case_is_forgotten() {
    let tests = [
        include_str!("../../agent/start/mod.rs"),
        include_str!("../../agent/telemetry.rs"),
        include_str!("recorded.rs"),
        include_str!("recorded_snapshots.rs"),
    ]
    .concat();
    let mut left_out = Vec::new();
    for entry in fs::read_dir(folder()).unwrap() {
        let path = entry.unwrap().path();
        let case = path.file_name().unwrap().to_str().unwrap().strip_suffix(".json").unwrap();
        if is_of_a_client(case) {
            continue;
        }
        let is_named = tests.contains(&format!("\"{case}\"")) || case == "telemetry-sigusr1";
        if !is_named {
            left_out.push(case.to_owned());
        }
    }
    assert!(left_out.is_empty(), "{left_out:?}");
    for (case, _) in NOT_REPLAYED {
        assert!(folder().join(format!("{case}.json")).exists(), "{case}");
    }
}
