//! What faults excuse, for how long, and for which hosts.

use std::time::Duration;

use bytes::Bytes;
use tidings_core::wire::message::Suspect;
use tidings_core::{Cause, Decision, Input, Output, State};
use tidings_sim::{Cluster, FaultKind, ForgedMessage, LinkPick, Observation, Pick, address};

use crate::invariants::history::{History, assert_finds};

const fn secs(n: u64) -> Duration {
    Duration::from_secs(n)
}

fn look(history: &mut History) -> Option<String> {
    history.feed(&Observation::Input(&Input::Timeout))
}

#[test]
fn a_host_may_be_late_by_the_time_that_it_has_lost() {
    let all = || Pick::All;
    let local = |history: &History| history.cluster.host(0).clock().local(history.cluster.now());
    for trouble in [
        FaultKind::Freeze { members: all() },
        FaultKind::Suspend { members: all() },
        FaultKind::SlowCpu { members: all(), service: secs(1), queue_bytes: None },
        FaultKind::CoarseTimers { members: all(), grain: secs(1) },
        FaultKind::ClockJump { members: all(), by: secs(1) },
    ] {
        // The suspicion should end after 24 s. The fault takes at least 1 s from the host, and at most 4 s.
        for (is_during, millis, excused) in
            [(false, 24_500, false), (true, 24_500, true), (true, 32_000, false)]
        {
            let mut history = History::new();
            if !is_during {
                history.cluster.trouble(secs(3), trouble.clone()).run(secs(5));
            }
            let start = local(&history);
            assert_eq!(history.suspicion("n1", 0, 24), None);
            if is_during {
                history.cluster.trouble(secs(3), trouble.clone());
            }
            while local(&history) < start + Duration::from_millis(millis) {
                history.cluster.run(Duration::from_millis(100));
            }
            let found = history.state(Cause::Timer, Some(State::Suspect), State::Dead);
            assert_eq!(found.is_none(), excused, "{trouble}: {found:?}");
            assert!(found.is_none_or(|found| found.contains("M7 suspicion window")));
        }
    }
}

/// n0 claims that a member is suspect, at an incarnation that it never had.
fn invents(history: &mut History, node: &str) -> Option<String> {
    let mut payload = Vec::new();
    Suspect { incarnation: 7, node, from: "n0" }.encode(&mut payload);
    history.output(&Output::Datagram { to: address(1), payload: Bytes::from(payload) })
}

/// Checkers while such a fault is active.
fn under(trouble: FaultKind) -> History {
    let mut history = History::new();
    history.cluster.trouble(secs(100), trouble.clone()).run(Duration::from_millis(1));
    assert_eq!(history.feed(&Observation::Fault { begins: true, what: &trouble, lasts: None }), None);
    history
}

#[test]
fn only_members_that_a_damaged_packet_names_are_left_out() {
    let mut history = under(FaultKind::Corrupt { rate: 0.1, links: LinkPick::default() });
    let mut damaged = Vec::new();
    Suspect { incarnation: 7, node: "n2", from: "n1" }.encode(&mut damaged);
    assert_eq!(
        history.feed(&Observation::Input(&Input::Datagram { from: address(1), payload: &damaged })),
        None
    );
    assert_eq!(invents(&mut history, "n2"), None);
    assert_finds(invents(&mut history, "n3"), &["M2 owner-only incarnation", "n0, n3"]);
}

#[test]
fn forgery_excuses_claims_about_any_member_and_a_partition_about_none() {
    let hostile = FaultKind::Hostile { members: Pick::All, every: secs(50), lies: vec![ForgedMessage::Ack] };
    assert_eq!(invents(&mut under(hostile), "n3"), None);
    let truncated = FaultKind::Truncate { rate: 0.1, links: LinkPick::default() };
    assert_finds(invents(&mut under(truncated), "n3"), &["M2 owner-only incarnation"]);
}

/// n0 holds n2 elsewhere: in the one cluster n2 has another address than in the other.
#[test]
fn a_name_goes_to_another_address_only_when_it_is_free() {
    let there = |at: usize| {
        let plan = Cluster::lan(4).seed(3).configure(|host, config| {
            if host == 2 {
                config.advertise = address(at);
            }
        });
        plan.start()
    };
    let mut history = History::of(there(2));
    history.cluster = there(8);
    assert_finds(
        look(&mut history),
        &["M3 precedence", "as Alive at 10.0.0.3:7946, but the node let 10.0.0.9:7946 take over the name"],
    );
    // A member that has left may come back anywhere, at any incarnation; but not again and again.
    let mut history = History::of(there(2));
    assert_eq!(history.state(Cause::Timer, Some(State::Left), State::Alive), None);
    history.cluster = there(8);
    assert_eq!(look(&mut history), None);
    assert_eq!(history.state(Cause::Timer, Some(State::Left), State::Alive), None);
    history.cluster = there(2);
    assert_finds(
        look(&mut history),
        &["M1 incarnation-monotone", "new address", "without a higher incarnation (new: 1, old: 1)"],
    );
    // The dead keep their names, unless configured otherwise.
    let mut history = History::of(there(2));
    assert_eq!(history.state(Cause::Timer, Some(State::Dead), State::Alive), None);
    history.cluster = there(8);
    assert_finds(look(&mut history), &["M3 precedence", "take over the name"]);
}

#[test]
fn what_a_larger_cluster_allowed_it_does_not_allow_for_ever() {
    let mut history = History::of(Cluster::lan(12).seed(3).start());
    let mut seq = 0;
    let mut probe = |history: &mut History, target: &str| {
        seq += 1;
        history.probe(target, seq).or_else(|| history.probe_over(target, seq))
    };
    assert_eq!(probe(&mut history, "n1"), None);
    history.cluster = Cluster::lan(4).seed(3).start();
    assert_eq!(probe(&mut history, "n1"), None);
    for target in ["n2", "n3", "n2", "n3", "n2", "n3", "n2"] {
        assert_eq!(probe(&mut history, target), None);
    }
    assert_finds(
        probe(&mut history, "n1"),
        &["M9 round robin", "took 8 probes to get back to", "live members (4)"],
    );
    let finished = |transmits| Decision::BroadcastFinished { member: None, transmits, dropped: false };
    assert_eq!(history.decide(Cause::Timer, finished(8)), None, "it began when there were twelve");
    look(&mut history);
    assert_finds(
        history.decide(Cause::Timer, finished(5)),
        &["M10 retransmit limit", "limit for a cluster of 4 members is 4"],
    );
}
