//! Recorded cases of Serf's that need a live agent, or several, replayed with ours.
//!
//! `start.rs` has those that end at their start, `golden` those of the client commands, `recorded_snapshots.rs` and
//! `telemetry.rs` those of snapshots and telemetry. What is tried nowhere, or otherwise, is in `NOT_REPLAYED`, with the
//! reason.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::serf::harness::{LONG_TIMEOUT, Peer, Tidings, all_alive, all_see};
use crate::support::needs;
use crate::support::wait::poll_within;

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
            text = text.replace(&format!("{}{end}", agent.gossip().ip()), &format!("{there}{end}"));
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
    needs!(MANY_IPS);
    let dup = Peer::start(Tidings.agent("dup"));
    let others = ["one", "two"].map(|name| Peer::start(Tidings.agent(name)));
    for other in &others {
        other.join(&dup);
    }
    all_alive(&[&dup, &others[0], &others[1]]);
    let join = format!("-join={}", others[0].gossip());
    let mut second = Peer::start(Tidings.agent("dup").arg(join));
    // Serf exits with 0, which supervisors take for a clean exit.
    let printed = second.end().fails_with(1).stdout;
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
    needs!(MANY_IPS);
    let locked = Peer::start(Tidings.agent("enc1").flags("-encrypt=T0xET0xET0xET0xET0xEIQ=="));
    let plain = Tidings.agent("plain").arg(format!("-join={}", locked.gossip())).separate_stderr().build();
    let outcome = plain.command.clone().timeout(LONG_TIMEOUT).fails_with(1);
    let printed = outcome.stdout.replace(&locked.gossip().to_string(), "127.0.0.18:7946");
    let printed = printed.replace(&plain.host.ip.to_string(), "127.0.0.20");
    assert_eq!(normal(&printed, &[]), normal(&recorded("agent-join-encrypted-without-key"), &[]));
}

#[test]
fn changes_of_keys_are_reported_as_recorded() {
    needs!(MANY_IPS);
    const KEYS: [&str; 3] = [
        "QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=",
        "QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=",
        "Q0NDQ0NDQ0NDQ0NDQ0NDQw==",
    ];
    let [first, second] = [("enc1", "kr1.json"), ("enc2", "kr2.json")].map(|(name, ring)| {
        let agent = Tidings.agent(name).file(ring, format!("[\"{}\"]", KEYS[0]));
        Peer::start(agent.arg(format!("-keyring-file={ring}")))
    });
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
        first.command("keys").arg(flag).run();
    }
    let plain = Peer::start(Tidings.agent("plain"));
    plain.command("join").arg(first.gossip().to_string()).run();
    first.wait_for("it is not encrypted, but encryption is configured", 1);
    let printed = first.printed();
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
    let first = Peer::start(Tidings.agent("first"));
    for payload in ["0", "1", "2"] {
        first.command("event -coalesce=false old").arg(payload).succeeds();
    }
    let join = format!("-join={}", first.gossip());
    let late = |name| Tidings.agent(name).args(["-event-handler=user=cat >> events", &join]);
    let without = Peer::start(late("off"));
    let with = Peer::start(late("on").flags("-replay"));
    all_alive(&[&first, &without, &with]);
    poll_within(LONG_TIMEOUT, || {
        let text = with.read("events");
        if text == recorded("replay-on") { Ok(()) } else { Err(text) }
    });
    assert_eq!(recorded("replay-off"), "(no file: handler never ran)");
    let off = fs::read_to_string(without.path("events"));
    assert!(off.is_err(), "{off:?}");
}

#[test]
fn a_slow_script_is_reported_as_recorded() {
    needs!(MANY_IPS);
    let slow = Peer::start(Tidings.agent("slow").arg("-event-handler=user=sleep 2; date +%s >> slow.txt"));
    slow.wait_for("Received event: member-join", 1);
    for name in ["s0", "s1", "s2"] {
        slow.command("event -coalesce=false").arg(name).succeeds();
    }
    slow.wait_for("execution exceeding 1s", 3);
    let printed = slow.printed();
    assert_eq!(
        normal(&printed, &[(&slow, "127.0.0.57")]),
        normal(&recorded("agent-slow-handler-stdout"), &[])
    );
}

#[test]
fn members_come_and_go_and_are_forgotten_as_recorded() {
    let config = json!({"reconnect_timeout": "1s", "tombstone_timeout": "1s"});
    let handler = "-event-handler=member-join,member-leave,member-failed,member-reap=\
                   echo \"$SERF_EVENT $(tr '\\t' ' ')\" >> reap.txt";
    let reaper = Peer::start(Tidings.agent("reaper").arg(handler).config(&config));
    let mut victim = Peer::start(Tidings.agent("victim"));
    let mut leaver = Peer::start(Tidings.agent("leaver"));
    victim.join(&reaper);
    leaver.join(&reaper);
    all_alive(&[&reaper, &victim, &leaver]);
    // A member that joins and leaves within one coalescing period is not reported.
    poll_within(LONG_TIMEOUT, || {
        let text = reaper.read("reap.txt");
        if text.contains("leaver") && text.contains("victim") { Ok(()) } else { Err(text) }
    });
    leaver.signal("INT");
    leaver.end().succeeds();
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
                assert_eq!(words[1], agent.gossip().ip().to_string());
                there
            });
            pairs.push(format!("{event} {} {addr}", words[0]));
        }
        pairs.sort();
        pairs
    };
    let expected = pairs(&recorded("member-event-handler-log"), &[]);
    let at = [(&victim, "127.0.0.52"), (&leaver, "127.0.0.53"), (&reaper, "127.0.0.51")];
    poll_within(LONG_TIMEOUT, || {
        let seen = pairs(&reaper.read("reap.txt"), &at);
        if seen == expected { Ok(()) } else { Err(format!("{seen:?}, not {expected:?}")) }
    });
}

#[test]
fn files_are_written_as_recorded() {
    let tagged = Peer::start(Tidings.agent("x").flags("-tags-file=tg.json"));
    let tags = tagged.path("tg.json");
    tagged.command("tags -set a=1 -set b=2").succeeds();
    assert_eq!(fs::read_to_string(&tags).unwrap(), recorded("file-tagsfile"));
    assert_eq!(fs::metadata(&tags).unwrap().permissions().mode() & 0o777, 0o600);

    let [a, b, c] = [
        "QUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUFBQUE=",
        "QkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkJCQkI=",
        "Q0NDQ0NDQ0NDQ0NDQ0NDQw==",
    ];
    let keyed = Peer::start(
        Tidings.agent("y").file("kr1.json", format!("[\"{a}\"]")).flags("-keyring-file=kr1.json"),
    );
    let ring = keyed.path("kr1.json");
    for flag in
        [format!("-install={b}"), format!("-use={b}"), format!("-remove={a}"), format!("-install={c}")]
    {
        keyed.command("keys").arg(flag).succeeds();
    }
    assert_eq!(fs::read_to_string(&ring).unwrap(), recorded("file-keyring-after"));
    assert_eq!(fs::metadata(&ring).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn signals_that_end_nothing_end_nothing_as_recorded() {
    needs!(MANY_IPS);
    for case in ["agent-sigpipe", "agent-sigusr1"] {
        let agent = Peer::start(Tidings.agent(case));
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
    let stays = Peer::start(Tidings.agent("stays"));
    let mut goes = Peer::start(Tidings.agent("goes"));
    goes.join(&stays);
    all_alive(&[&stays, &goes]);
    goes.signal("TERM");
    let printed = goes.end().fails_with(1).stdout;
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
