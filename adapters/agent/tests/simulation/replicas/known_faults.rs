//! Known faults of the replicated store. Each test asserts the wrong behavior, and fails once the fault is fixed.
//! The fix then inverts the assertion, and adds the trigger to the random runs.

use std::time::Duration;

use serde_json::json;
use tidings_replica::Role;

use super::with_client;
use crate::simulation::harness::{World, millis, secs};
use crate::simulation::random::progress::Holder;

#[test]
fn replacing_all_hosts_with_leave_loses_the_store() {
    let (mut world, client) = with_client(1);
    let new = [0, 1, 2].map(|old| {
        let new = world.launch(&format!("new{old}"), json!({"store": 3}));
        world.eventually("it is ready", |world| world.get(new, "/v1/status/ready").status == 200);
        world.leave(old);
        world.retire(old);
        world.run(secs(20));
        new
    });
    assert_eq!(world.get(client, "/v1/kv/x").status, 500);
    assert_eq!(new.map(|host| world.status(host).unwrap().role), [Role::Spare; 3]);
}

#[test]
fn a_round_trip_of_130_ms_causes_endless_takeovers() {
    let takeovers =
        |world: &World| (0..3).map(|host| world.count_logged(host, "leads the store in term")).sum::<usize>();
    let [near, far] = [60, 130].map(|round_trip| {
        let (mut world, client) = with_client(1);
        (0..3).for_each(|host| world.set_round_trip(host, millis(round_trip)));
        let (before, end) = (takeovers(&world), world.shared.now() + secs(40));
        while world.shared.now() < end {
            world.get(client, "/v1/kv/x");
            world.run(secs(1));
        }
        takeovers(&world) - before
    });
    assert!(near == 0 && far >= 5, "{near} and {far} takeovers");
}

#[test]
fn no_leader_is_elected_with_syncs_of_350_ms() {
    for (sync_time, is_elected) in [(100, true), (350, false)] {
        let (mut world, client) = with_client(1);
        (0..3).for_each(|host| world.disk(host, |disk| disk.sync_time = millis(sync_time)));
        world.set(client, "x", "slow");
        world.crash(0);
        assert_eq!(
            world.run_until(secs(30), "there is a leader", |world| world.leader().is_some()).is_ok(),
            is_elected
        );
    }
}

#[test]
fn a_holder_that_fails_during_an_election_keeps_its_lock_for_a_minute() {
    for (has_election, expected) in [(false, Duration::ZERO..secs(2)), (true, secs(60)..secs(65))] {
        let (mut world, client) = with_client(1);
        let holder = Holder::acquire(&mut world, client).unwrap();
        if has_election {
            world.crash(0);
        }
        holder.fail_check(&mut world);
        let time = holder.await_release(&mut world, client, secs(90)).unwrap();
        assert!(expected.contains(&time), "{time:?}");
    }
}
