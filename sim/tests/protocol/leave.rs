//! Leaving, and being made to.

use tidings_core::{Command, CommandError, Config, MemberEventKind, Reply, State, Status};
use tidings_sim::{Cluster, address};

use crate::protocol::{
    assert_never_reported, assert_reported_once, force_leave, held, ms, node, outsider, secs, wire,
};

#[test]
fn a_leave_is_seen_as_one() {
    let mut cluster = Cluster::lan(5).start();
    assert_eq!(cluster.ask(4, Command::Leave), Ok(Reply::Done));
    let rest = [0, 1, 2, 3];
    cluster.assert(|c| c.all_hold(4, Some(Status::Left)));
    cluster.run(secs(60));
    cluster.assert(|c| c.all_hold(4, Some(Status::Left)));
    assert_reported_once(&cluster, &rest, MemberEventKind::Leave, 4);
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

/// A push/pull can overtake the leave intent, and has no way to say that a member is leaving.
#[test]
fn a_push_pull_does_not_turn_a_leave_into_a_failure() {
    for seed in 0..200 {
        let often = |_, config: &mut Config| config.push_pull.interval = Some(ms(300));
        let mut cluster = Cluster::lan(2).seed(seed).configure(often).alone().start();
        let join = Command::Join { addresses: vec![address(0).to_string()], replay: false };
        cluster.ask(1, join).unwrap();
        cluster.ask(1, Command::Leave).unwrap();
        cluster.crash(1);
        cluster.run(secs(5));
        assert_eq!(held(&cluster, 0, "n1").unwrap().status(), Status::Left, "seed {seed}");
    }
}

#[test]
fn the_time_of_a_departure_settles() {
    let mut cluster = Cluster::lan(5).start();
    cluster.ask(4, Command::Leave).unwrap();
    cluster.crash(4);
    cluster.run(secs(60));
    let times = |cluster: &Cluster| (0..4).map(|host| node(cluster, host).stats().member_time).collect();
    let before: Vec<_> = times(&cluster);
    cluster.run(secs(600));
    assert_eq!(before, times(&cluster), "members that agree send no updates");
}

#[test]
fn a_leaver_that_then_stops_stays_left() {
    let mut cluster = Cluster::lan(5).start();
    cluster.ask(4, Command::Leave).unwrap();
    cluster.crash(4);
    cluster.run(secs(120));
    cluster.assert(|c| c.all_hold(4, Some(Status::Left)));
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

#[test]
fn a_leave_takes_its_broadcasts_and_the_delay() {
    let mut cluster = Cluster::lan(5).start();
    let start = cluster.now();
    cluster.ask(2, Command::Leave).unwrap();
    let took = cluster.now().since(start);
    assert!((secs(1)..=secs(5)).contains(&took), "the propagation delay is 1 s, it took {took:?}");
}

#[test]
fn the_last_one_leaves_quickly() {
    let mut cluster = Cluster::lan(1).alone().start();
    cluster.run(secs(1));
    let start = cluster.now();
    assert_eq!(cluster.ask(0, Command::Leave), Ok(Reply::Done));
    assert!(cluster.now().since(start) <= secs(2));
}

#[test]
fn a_leave_among_the_dead_ends_nevertheless() {
    let mut cluster = Cluster::lan(3).start();
    cluster.crash(0);
    cluster.crash(1);
    let start = cluster.now();
    let _ = cluster.ask(2, Command::Leave);
    assert!(cluster.now().since(start) <= secs(13), "two broadcasts of 5 s and the delay at most");
}

#[test]
fn leaving_twice_is_refused() {
    let mut cluster = Cluster::lan(3).start();
    let first = cluster.leave(2);
    let second = cluster.leave(2);
    assert_eq!(cluster.answer(2, second), Err(CommandError::LeaveInProgress));
    assert_eq!(cluster.answer(2, first), Ok(Reply::Done));
}

#[test]
fn many_leave_at_once() {
    let mut cluster = Cluster::lan(12).start();
    let tokens: Vec<_> = (6..12).map(|host| (host, cluster.leave(host))).collect();
    for (host, token) in tokens {
        cluster.answer(host, token).unwrap();
        cluster.crash(host);
    }
    cluster.run(secs(60));
    let rest: Vec<usize> = (0..6).collect();
    for host in 6..12 {
        cluster.assert(|c| c.all_hold(host, Some(Status::Left)));
        assert_reported_once(&cluster, &rest, MemberEventKind::Leave, host);
    }
    assert_never_reported(&cluster, MemberEventKind::Failed);
}

#[test]
fn one_that_left_may_come_back() {
    let mut cluster = Cluster::lan(4).start();
    cluster.ask(3, Command::Leave).unwrap();
    cluster.crash(3);
    cluster.run(secs(5));
    cluster.restart(3);
    cluster.eventually(secs(10), |c| c.converged());
    cluster.run(secs(60));
    cluster.assert(|c| c.converged());
    assert_reported_once(&cluster, &[0, 1, 2], MemberEventKind::Join, 3);
}

#[test]
fn a_failed_member_can_be_made_to_have_left() {
    let mut cluster = Cluster::lan(4).start();
    cluster.crash(3);
    let rest = [0, 1, 2];
    cluster.eventually(secs(45), |c| c.all_hold(3, Some(Status::Failed)));
    assert_eq!(force_leave(&mut cluster, 1, "n3", false), Ok(Reply::Done));
    cluster.run(secs(3));
    cluster.assert(|c| c.all_hold(3, Some(Status::Left)));
    assert_reported_once(&cluster, &rest, MemberEventKind::Leave, 3);
    assert_eq!(node(&cluster, 0).stats().failed, 0);
    assert_eq!(node(&cluster, 0).stats().left, 1);
}

#[test]
fn a_pruned_member_is_forgotten_everywhere() {
    let mut cluster = Cluster::lan(4).start();
    cluster.crash(3);
    let rest = [0, 1, 2];
    cluster.eventually(secs(45), |c| c.all_hold(3, Some(Status::Failed)));
    assert_eq!(force_leave(&mut cluster, 0, "n3", true), Ok(Reply::Done));
    cluster.run(secs(5));
    cluster.assert(|c| c.all_hold(3, None));
    assert_reported_once(&cluster, &rest, MemberEventKind::Reap, 3);
    for host in rest {
        assert_eq!(node(&cluster, host).view().len(), 3);
        assert_eq!(node(&cluster, host).stats().members, 3);
    }
    cluster.run(secs(120));
    cluster.assert(|c| c.all_hold(3, None));
}

#[test]
fn a_pruned_member_may_come_back() {
    let mut cluster = Cluster::lan(4).start();
    cluster.crash(3);
    cluster.run(secs(45));
    force_leave(&mut cluster, 0, "n3", true).unwrap();
    cluster.run(secs(5));
    cluster.restart(3);
    cluster.eventually(secs(30), |c| c.converged());
    cluster.run(secs(60));
    cluster.assert(|c| c.converged());
}

#[test]
fn a_living_member_refuses_to_have_left() {
    let mut cluster = Cluster::lan(4).start();
    let _ = force_leave(&mut cluster, 0, "n3", false);
    cluster.eventually(secs(10), |c| c.all_hold(3, Some(Status::Alive)));
    cluster.run(secs(30));
    cluster.assert(|c| c.converged());
    assert_never_reported(&cluster, MemberEventKind::Leave);
}

#[test]
fn forcing_out_an_unknown_member_changes_nothing() {
    let mut cluster = Cluster::lan(2).start();
    let _ = force_leave(&mut cluster, 0, "stranger", true);
    cluster.run(secs(5));
    cluster.assert(|c| c.converged());
}

#[test]
fn left_without_an_intent_shows_as_failed() {
    // `core/docs/serf.md#status`: the status comes from intents, not from SWIM alone.
    let mut cluster = Cluster::lan(2).start();
    let ghost = outsider();
    cluster.inject(ghost, 0, &wire::alive("ghost", ghost, 5));
    assert_eq!(held(&cluster, 0, "ghost").map(|it| it.status()), Some(Status::Alive));
    cluster.inject(ghost, 0, &wire::dead("ghost", 5, "ghost"));
    assert_eq!(held(&cluster, 0, "ghost").map(|it| it.state()), Some(State::Left));
    assert_eq!(held(&cluster, 0, "ghost").map(|it| it.status()), Some(Status::Failed));
}

#[test]
fn commands_after_the_leave_get_an_answer() {
    let mut cluster = Cluster::lan(2).start();
    cluster.ask(1, Command::Leave).unwrap();
    for command in [
        Command::Leave,
        Command::UserEvent { name: "late".into(), payload: Default::default(), coalesce: false },
        Command::ForceLeave { node: "n0".into(), prune: false },
        Command::UpdateTags { delete: vec![], set: vec![("role".into(), "ghost".into())], replace: false },
    ] {
        let _ = cluster.ask(1, command);
    }
    cluster.run(secs(10));
    assert_eq!(cluster.state(0, 1), Some(State::Left), "none of them brings it back");
}

#[test]
fn a_living_member_that_is_pruned_is_taken_back() {
    let mut cluster = Cluster::lan(4).start();
    let _ = force_leave(&mut cluster, 0, "n3", true);
    cluster.eventually(secs(10), |c| c.all_hold(3, Some(Status::Alive)));
    // One has not received the refutation, and prunes it when its time is over.
    let at = cluster.member(1, 3).unwrap().status_ltime();
    cluster.inject(address(0), 1, &wire::leave_intent("n3", at.0 + 1, true));
    cluster.run(secs(60));
    cluster.assert(|c| c.converged());
    cluster.assert(|c| c.all_hold(3, Some(Status::Alive)));
}
