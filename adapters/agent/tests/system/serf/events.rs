//! User events between agents of both kinds: handlers get each once, though their agent is killed again and again, and
//! the sender gets receipts.

use std::collections::{BTreeMap, BTreeSet};

use std::thread::sleep;
use std::time::Duration;

use serde_json::json;

use crate::serf::harness::{LONG_TIMEOUT, Peer, Serf, Tidings, all_alive};
use crate::support::needs;
use crate::support::wait::poll_within;

/// How often the agent is killed, unless the environment sets another number.
const KILLS: usize = 20;

/// Events and their Lamport times, with how often a handler got them.
type Handled = BTreeMap<(u64, String), usize>;

/// A handler that notes each event in a file.
const HANDLER: &str = r#"-event-handler=user=echo "$SERF_USER_LTIME $SERF_USER_EVENT" >> events"#;

fn handled(agent: &Peer) -> Handled {
    let mut handled = Handled::new();
    for line in agent.read("events").lines() {
        let (ltime, name) = line.split_once(' ').unwrap();
        *handled.entry((ltime.parse().unwrap(), name.to_owned())).or_default() += 1;
    }
    handled
}

/// The Lamport times of events that an agent has recorded as delivered.
fn noted(agent: &Peer) -> BTreeSet<u64> {
    let snapshot = agent.read("snapshot");
    let notes = snapshot.lines().filter_map(|line| line.strip_prefix("# told: ")?.split_once(' '));
    notes.map(|(ltime, _)| ltime.parse().unwrap()).collect()
}

#[test]
fn an_agent_that_is_killed_again_and_again_delivers_each_event_once() {
    needs!(SERF);
    let kills = std::env::var("TIDINGS_KILLS").map_or(KILLS, |text| text.parse().expect("a number of kills"));
    let a = Peer::start(Tidings.agent("a").arg(HANDLER));
    let serf = Peer::start(Serf.agent("s").arg(HANDLER));
    let mut victim = Peer::start(Tidings.agent("v").args([HANDLER, "-snapshot=snapshot"]));
    serf.join(&a);
    victim.join(&a);
    all_alive(&[&a, &serf, &victim]);
    let mut sent = 0;
    let mut send = |by: &Peer| {
        sent += 1;
        by.command_of(by.program(), "event -coalesce=false").arg(format!("e{sent}")).succeeds();
    };
    let mut perhaps_lost = BTreeSet::new();
    for kill in 0..kills {
        [&a, &serf, &a].into_iter().for_each(&mut send);
        // At another moment each time, from before the first of them is delivered until after the last.
        sleep(Duration::from_millis(kill as u64 * 67 % 400));
        victim.kill();
        perhaps_lost.append(&mut noted(&victim));
        send(&serf);
        victim.start_again();
    }
    send(&a);
    let sent = poll_within(LONG_TIMEOUT, || {
        let all = handled(&a);
        if all.len() == sent { Ok(all) } else { Err(format!("{} of {sent}", all.len())) }
    });
    // The handler may not have got what was noted just before a kill.
    let reported = poll_within(LONG_TIMEOUT, || {
        let reported = handled(&victim);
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
    let a = Peer::start(Tidings.agent("a"));
    let b = Peer::start(Tidings.agent("b"));
    b.join(&a);
    all_alive(&[&a, &b]);
    let reported = a.command("event -wait=60s deploy v1").succeeds();
    assert_eq!(reported.stderr, "2 of 2 members received the event\n");
    assert_eq!(reported.stdout, "Event 'deploy' dispatched! Coalescing enabled: true\n");
    // Only the rest of the test needs Serf.
    needs!(SERF);
    let serf = Peer::start(Serf.agent("s"));
    serf.join(&a);
    all_alive(&[&a, &b, &serf]);
    let reported = a.command("event -wait=60s -format=json deploy v2").succeeds().json();
    let expected =
        json!({"ltime": 2, "members": 2, "have": 2, "lack": [], "silent": [], "cannot_say": ["s"]});
    assert_eq!(reported, expected);
    let printed = serf.printed();
    assert!(
        !printed.contains("[WARN]") && !printed.contains("[ERR]"),
        "it does not mind the question: {printed}"
    );
}
