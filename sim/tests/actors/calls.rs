//! Calls and storage of actors on hosts that freeze, lose power or have a full disk.

use std::collections::BTreeSet;
use std::time::Duration;

use tidings_sim::{ActorRider, Cluster, FaultKind, HostId, Pick, RestartMode, each_seed_parallel};

use super::{Hits, secs, with_hits};

type Counters = Cluster<ActorRider<Hits>>;

const PAGE: &str = "/index";

/// Three counters, the owner of the page, and another host.
fn counters(seed: u64) -> (Counters, HostId, HostId) {
    let mut cluster = with_hits(Cluster::lan(3).seed(seed), 3).start();
    cluster.run(secs(1));
    let view = cluster.host(0).node().unwrap().view();
    let owner = view.ranked(PAGE.as_bytes()).next().unwrap().name();
    let owner = (0..3).find(|host| cluster.host(*host).name() == owner).unwrap();
    (cluster, owner, (owner + 1) % 3)
}

/// Hits the page through a host, and returns the count that is confirmed.
fn hit(cluster: &mut Counters, host: HostId) -> Option<u64> {
    let call = cluster.call(host, PAGE.into());
    cluster.eventually(secs(3), |c| c.reply(call).is_some());
    *cluster.reply(call).unwrap()
}

fn power_loss(host: HostId, comes_back: RestartMode) -> FaultKind {
    FaultKind::PowerLoss { members: Pick::These(vec![host]), comes_back }
}

#[test]
fn no_confirmed_hit_is_lost_while_one_member_after_another_loses_power() {
    each_seed_parallel(0..10, |seed| {
        let mut cluster = with_hits(Cluster::lan(5).seed(seed), 5).start();
        let mut confirmed = 0;
        for n in 1..=30 {
            let (members, comes_back) = (Pick::Random(1), RestartMode::WithState);
            cluster.trouble(secs(10), FaultKind::PowerLoss { members, comes_back });
            let call = cluster.call(n as usize % 5, PAGE.into());
            cluster.run(secs(10));
            if let Some(Some(hits)) = cluster.reply(call) {
                confirmed += 1;
                assert!((confirmed..=n).contains(hits), "{confirmed} confirmed, {hits} counted, {n} called");
            }
        }
        assert!(confirmed > 0);
    });
}

#[test]
fn what_was_confirmed_is_on_disk_whenever_the_owner_loses_power() {
    // Whether the hit was confirmed, and how often it was counted. The first write of a run replaces the log, and may
    // survive unconfirmed; later ones append to it, and are torn. A power loss also drops a response that is still in
    // flight, because its stream stays open for reuse.
    let expected = [(false, 0), (false, 1), (true, 1)];
    for before in [0, 1] {
        let mut outcomes = BTreeSet::new();
        for micros in (0..=10_000).step_by(25) {
            let (mut cluster, owner, other) = counters(micros);
            (0..before).for_each(|_| assert_eq!(hit(&mut cluster, other), Some(1)));
            let call = cluster.call(other, PAGE.into());
            cluster.run(Duration::from_micros(micros));
            cluster.trouble(secs(1), power_loss(owner, RestartMode::WithState)).run(secs(3));
            let is_confirmed = cluster.reply(call).expect("a reply within the time-out").is_some();
            let counted = hit(&mut cluster, other).expect("the owner is back") - before - 1;
            outcomes.insert((is_confirmed, counted));
        }
        assert_eq!(Vec::from_iter(outcomes), expected, "after {before} hits");
    }
}

#[test]
fn a_restart_finds_what_its_mode_leaves_on_the_disk() {
    let table =
        [(RestartMode::WithState, 21..=21), (RestartMode::OldState, 2..=20), (RestartMode::Afresh, 1..=1)];
    for (comes_back, next) in table {
        let (mut cluster, owner, other) = counters(1);
        (1..=20).for_each(|n| assert_eq!(hit(&mut cluster, other), Some(n)));
        cluster.trouble(secs(1), power_loss(owner, comes_back)).run(secs(5));
        let hits = hit(&mut cluster, other).unwrap();
        assert!(next.contains(&hits), "{comes_back:?}: {hits}");
    }
}

#[test]
fn a_full_disk_ends_the_process_and_confirms_nothing() {
    let (mut cluster, owner, other) = counters(1);
    assert_eq!(hit(&mut cluster, other), Some(1));
    cluster.trouble(secs(5), FaultKind::FullDisk { members: Pick::These(vec![owner]) }).run(secs(1));
    assert!(cluster.host(owner).node().is_some(), "it has not written yet");

    assert_eq!(hit(&mut cluster, other), None);
    assert!(cluster.host(owner).node().is_none());
    assert!(cluster.script().1.iter().any(|left_out| left_out.contains("processes that they stopped")));

    cluster.run(secs(5)).restart(owner).run(secs(5));
    assert_eq!(hit(&mut cluster, other), Some(2));
}

#[test]
fn calls_to_a_frozen_host_wait_in_their_order() {
    let (mut cluster, owner, _) = counters(1);
    cluster.freeze(owner);
    let calls = [(); 3].map(|()| cluster.call(owner, PAGE.into()));
    cluster.run(secs(1));
    assert!(cluster.actor(owner).calls.is_empty(), "the actor has not seen them");
    assert_eq!(calls.map(|call| cluster.reply(call)), [None; 3]);
    cluster.thaw(owner).run(secs(1));
    assert_eq!(calls.map(|call| *cluster.reply(call).unwrap()), [Some(1), Some(2), Some(3)]);
}

#[test]
fn a_crash_loses_the_waiting_calls_and_no_reply() {
    let (mut cluster, owner, _) = counters(1);
    let answered = cluster.call(owner, PAGE.into());
    let waiting = cluster.run(secs(1)).freeze(owner).call(owner, PAGE.into());
    let refused = cluster.crash(owner).thaw(owner).call(owner, PAGE.into());
    cluster.restart(owner).run(secs(5));
    assert_eq!([answered, waiting, refused].map(|call| cluster.reply(call)), [Some(&Some(1)), None, None]);
    assert_eq!(hit(&mut cluster, owner), Some(2));
}

#[test]
fn an_invariant_sees_a_state_that_ends_before_the_next_step() {
    let (mut cluster, _, other) = counters(1);
    cluster.invariant("idle", move |c| (!c.actor(other).calls.is_empty()).then(|| "a call is open".into()));
    let called_at = cluster.now();
    cluster.call(other, PAGE.into());
    assert_eq!(cluster.violations().first().map(|found| found.at), Some(called_at));
}

#[test]
fn the_digest_covers_replies() {
    // With the wrong size the actor replies at once, and its node does nothing.
    let digest = |calls: usize| {
        let mut cluster = with_hits(Cluster::lan(3), 4).start();
        (0..calls).for_each(|_| _ = cluster.call(0, PAGE.into()));
        cluster.run(secs(1)).digest()
    };
    assert_eq!(digest(1), digest(1));
    assert_ne!(digest(0), digest(1));
}
