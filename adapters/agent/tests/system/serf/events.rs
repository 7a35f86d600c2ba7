//! User events between agents of both kinds: handlers get each once, though their agent is killed again and again, and
//! the sender gets receipts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};

use crate::serf::harness::{Peer, Program, Serf, Tidings, all_alive, serf_is_here, wait_until};

/// How often the agent is killed, unless the environment sets another number.
const KILLS: usize = 20;

/// Events and their Lamport times, with how often a handler got them.
type Handled = BTreeMap<(u64, String), usize>;

/// An agent whose handler notes each event in a file.
fn noting(program: Program, name: &str, dir: &Path, flags: &[&str]) -> (Peer, PathBuf) {
    let log = dir.join(name);
    let handler =
        format!("-event-handler=user=echo \"$SERF_USER_LTIME $SERF_USER_EVENT\" >> {}", log.display());
    let flags: Vec<&str> = flags.iter().copied().chain([&*handler]).collect();
    (Peer::start(program, name, &flags), log)
}

fn handled(log: &Path) -> Handled {
    let mut handled = Handled::new();
    for line in fs::read_to_string(log).unwrap_or_default().lines() {
        let (ltime, name) = line.split_once(' ').unwrap();
        *handled.entry((ltime.parse().unwrap(), name.to_owned())).or_default() += 1;
    }
    handled
}

/// The Lamport times of events that an agent has recorded as delivered.
fn noted(snapshot: &Path) -> BTreeSet<u64> {
    let snapshot = fs::read_to_string(snapshot).unwrap_or_default();
    let notes = snapshot.lines().filter_map(|line| line.strip_prefix("# told: ")?.split_once(' '));
    notes.map(|(ltime, _)| ltime.parse().unwrap()).collect()
}

#[test]
fn an_agent_that_is_killed_again_and_again_delivers_each_event_once() {
    if !serf_is_here() {
        return;
    }
    let kills = std::env::var("TIDINGS_KILLS").map_or(KILLS, |text| text.parse().expect("a number of kills"));
    let dir = tempfile::tempdir().unwrap();
    let snapshot = dir.path().join("snapshot");
    let (a, all) = noting(Tidings, "a", dir.path(), &[]);
    let (serf, _) = noting(Serf, "s", dir.path(), &[]);
    let (mut victim, log) = noting(Tidings, "v", dir.path(), &[&format!("-snapshot={}", snapshot.display())]);
    serf.join(&a);
    victim.join(&a);
    all_alive(&[&a, &serf, &victim]);
    let mut sent = 0;
    let mut send = |by: &Peer| {
        sent += 1;
        by.stdout_of(by.program, &["event", "-coalesce=false", &format!("e{sent}")]);
    };
    let mut perhaps_lost = BTreeSet::new();
    for kill in 0..kills {
        [&a, &serf, &a].into_iter().for_each(&mut send);
        // At another moment each time, from before the first of them is delivered until after the last.
        sleep(Duration::from_millis(kill as u64 * 67 % 400));
        victim.kill();
        perhaps_lost.append(&mut noted(&snapshot));
        send(&serf);
        victim.restart();
    }
    send(&a);
    let sent = wait_until("all events where nobody is killed", || {
        let all = handled(&all);
        if all.len() == sent { Ok(all) } else { Err(format!("{} of {sent}", all.len())) }
    });
    // The handler may not have got what was noted just before a kill.
    let reported = wait_until("all events at the one that was killed", || {
        let reported = handled(&log);
        let missed =
            sent.keys().find(|event| !reported.contains_key(event) && !perhaps_lost.contains(&event.0));
        missed.map_or(Ok(reported.clone()), |missed| Err(format!("without {missed:?}")))
    });
    println!("{} of {} events were lost by {kills} kills", sent.len() - reported.len(), sent.len());
    for (event, times) in sent.iter().chain(&reported) {
        assert_eq!(*times, 1, "{event:?}");
    }
    all_alive(&[&a, &serf, &victim]);
}

#[test]
fn the_sender_of_an_event_gets_receipts() {
    let a = Peer::start(Tidings, "a", &[]);
    let b = Peer::start(Tidings, "b", &[]);
    b.join(&a);
    all_alive(&[&a, &b]);
    let reported = a.run_command(Tidings, &["event", "-wait=60s", "deploy", "v1"]);
    assert_eq!((reported.status, &*reported.stderr), (Some(0), "2 of 2 members received the event\n"));
    assert_eq!(reported.stdout, "Event 'deploy' dispatched! Coalescing enabled: true\n");
    if !serf_is_here() {
        return;
    }
    let serf = Peer::start(Serf, "s", &[]);
    serf.join(&a);
    all_alive(&[&a, &b, &serf]);
    let reported = a.stdout_of(Tidings, &["event", "-wait=60s", "-format=json", "deploy", "v2"]);
    let reported: Value = serde_json::from_str(&reported).unwrap();
    let expected =
        json!({"ltime": 2, "members": 2, "have": 2, "lack": [], "silent": [], "cannot_say": ["s"]});
    assert_eq!(reported, expected);
    let printed = serf.printed();
    assert!(
        !printed.contains("[WARN]") && !printed.contains("[ERR]"),
        "it does not mind the question: {printed}"
    );
}
