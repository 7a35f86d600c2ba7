//! Replacing hosts with `leave` and with signals.

use serde_json::json;
use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_replica::Role;

use super::{add_spare, replicas, single_store, status, with_client};
use crate::harness::{World, millis, secs};

const LEAVE: &str = "/v1/agent/leave";

#[track_caller]
fn assert_refused(world: &mut World, host: usize, reason: &str) {
    let reply = world.put(host, LEAVE, "");
    assert!(reply.status == 500 && reply.text().contains(reason), "{reply:?}");
    world.run(secs(3));
    assert_eq!(world.get(host, "/v1/status/ready").status, 200);
}

#[test]
fn replacing_all_hosts_with_leave_keeps_the_store() {
    let (mut world, client) = with_client(1);
    let new = [0, 1, 2].map(|old| {
        let new = add_spare(&mut world, &format!("new{old}"));
        assert_eq!(world.request(old, "POST", "/v1/control/leave", "").json(), json!({"replaced": true}));
        assert!(matches!(world.status(new).unwrap().role, Role::Follower | Role::Leader));
        world.retire(old);
        new
    });
    assert_eq!(world.value(client, "x"), "kept");
    world.converge(secs(3)).unwrap();
    assert_eq!(world.healthy_voters().unwrap(), new);
}

#[test]
fn simultaneous_leaves_never_take_the_quorum() {
    for spares in 0..=3 {
        let (mut world, client) = with_client(spares as u64);
        (0..spares).for_each(|number| _ = add_spare(&mut world, &format!("new{number}")));
        let replies =
            [0, 1, 2].map(|host| world.shared.send(host, "PUT", LEAVE, "")).map(|it| world.reply(it));
        let left = replies.iter().filter(|it| it.status == 200).count();
        let warned = replies.iter().filter(|it| it.headers.contains_key("x-tidings-warning")).count();
        assert_eq!((left, warned), (3.min(spares + 1), usize::from(spares < 3)), "{replies:?}");
        world.set(client, "x", "still writable");
    }
}

#[test]
fn a_voter_that_the_quorum_needs_leaves_only_by_force() {
    let (mut world, _) = with_client(1);
    // The leader has not noticed this yet.
    world.crash(2);
    assert_refused(&mut world, 1, "would have no quorum");
    assert_eq!(world.put(1, "/v1/agent/leave?force=maybe", "").status, 400);
    let forced = world.put(1, "/v1/agent/leave?force", "");
    assert!(forced.status == 200 && forced.headers.contains_key("x-tidings-warning"));
    assert_refused(&mut world, 0, "no leader responds");
}

#[test]
fn the_only_voter_hands_over_to_a_spare() {
    let mut world = replicas(1, 1, 3, None);
    single_store(&world, 0);
    world.come_back(0);
    assert_refused(&mut world, 0, "would have no quorum");
    let new = add_spare(&mut world, "new");
    world.leave(0);
    assert_eq!(world.value(new, "old"), "kept");
}

#[test]
fn a_handover_survives_the_loss_of_the_leader() {
    for delay in [0, 300, 600, 900] {
        let (mut world, client) = with_client(delay);
        let new = add_spare(&mut world, "new");
        let leave = world.shared.send(1, "PUT", LEAVE, "");
        world.run(millis(delay));
        world.crash(0);
        assert_eq!(world.reply(leave).status, 200);
        assert_eq!(world.value(client, "x"), "kept");
        assert_eq!(world.status(new).unwrap().voters, ["n0", "n2", "new"]);
    }
}

#[test]
fn a_broken_spare_fails_a_handover_and_makes_way_for_the_next() {
    for (is_unmeasurable, reason) in [(false, "its disk has only"), (true, "no storage space")] {
        let (mut world, client) = with_client(1);
        world.set(client, "large", &"x".repeat(50_000));
        let broken = world.add("n4", json!({"store": 3}));
        world.disk(broken, |disk| (disk.capacity, disk.is_unmeasurable) = (Some(20_000), is_unmeasurable));
        world.come_back(broken);
        assert_refused(&mut world, 1, "the spare n4 cannot join");
        world.retire(2);
        world.eventually(reason, |world| {
            status(world, client)["replication"]["waiting"].to_string().contains(reason)
        });
        assert!(!status(&mut world, client)["replication"]["waiting"].to_string().contains('{'));
        let healthy = add_spare(&mut world, "n5");
        world.converge(secs(65)).unwrap();
        assert_eq!(world.healthy_voters().unwrap(), [0, 1, healthy]);
    }
}

#[test]
fn a_leave_does_not_keep_waiting_for_a_removed_learner() {
    let (mut world, _) = with_client(1);
    let spare = add_spare(&mut world, "spare");
    world.stop(2, AgentSignal::Terminate);
    world.eventually("the spare has the data", |world| world.dump(spare).is_some());
    let leader = world.leader().unwrap();
    world.cut(leader, spare);
    world.cut(spare, leader);
    world.start(2);
    world.eventually("the learner is removed", |world| world.count_logged(leader, "Removed the learner") > 0);

    let asked = world.shared.now();
    assert_refused(&mut world, leader, "has not learned of its earlier removal");
    assert!(world.shared.now() - asked < secs(30));

    world.heal();
    world.leave(leader);
    assert!(world.status(spare).unwrap().voters.contains(&"spare".to_owned()));
}

#[test]
fn after_a_signal_a_spare_catches_up_and_votes_only_if_the_voter_stays_away() {
    let (mut world, client) = with_client(1);
    let spare = add_spare(&mut world, "spare");
    for returns in [true, false] {
        world.stop(0, AgentSignal::Terminate);
        world.run(secs(4));
        assert!(world.dump(spare).unwrap().1.iter().any(|entry| entry.key == "x"));
        assert_eq!(world.get(client, "/v1/status/redundancy").status, 503);
        if returns {
            world.start(0);
            world.eventually("it is a spare again", |world| world.status(spare).unwrap().role == Role::Spare);
            assert!(world.disk(spare, |disk| disk.set_aside().is_empty()));
        }
    }
    world.converge(secs(60)).unwrap();
    assert_eq!(world.get(client, "/v1/status/redundancy").status, 200);
}
