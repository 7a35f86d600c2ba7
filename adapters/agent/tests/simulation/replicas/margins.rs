//! Distant replicas and slow disks.

use std::time::Duration;

use tidings_replica::ProposalFate;

use super::{metric, problems, with_client};
use crate::harness::{World, millis, secs};

/// The store serves without a takeover, and fails over. Returns the problems that were reported in between.
fn serves_and_fails_over(world: &mut World, client: usize, limit: Duration) -> Vec<String> {
    let takeovers =
        |world: &World| (0..3).map(|host| world.count_logged(host, "leads the store in term")).sum::<usize>();
    let (before, end) = (takeovers(world), world.shared.now() + secs(20));
    while world.shared.now() < end {
        let value = format!("{:?}", world.shared.now());
        world.set(client, "x", &value);
        assert_eq!(world.value(client, "x"), value);
        world.run(millis(330));
    }
    assert_eq!(takeovers(world), before);
    let (found, leader) = (problems(world, client), world.leader().unwrap());
    let crashed = world.shared.now();
    world.crash(leader);
    world
        .run_until(limit, "there is a new leader", |world| world.leader().is_some_and(|it| it != leader))
        .unwrap();
    println!("failover after {:?}", world.shared.now() - crashed);
    world.set(client, "x", "after the failover");
    found
}

fn slow_down(world: &World, round_trip: Duration, sync_time: Duration) {
    for host in 0..3 {
        world.set_round_trip(host, round_trip);
        world.disk(host, |disk| disk.sync_time = sync_time);
    }
}

#[test]
fn the_defaults_work_with_distant_replicas() {
    for round_trip in [110, 130, 250] {
        let (mut world, client) = with_client(round_trip);
        slow_down(&world, millis(round_trip), Duration::ZERO);
        assert_eq!(
            serves_and_fails_over(&mut world, client, secs(10)),
            ["store-slow-link [n0,n1]", "store-slow-link [n0,n2]"]
        );
    }
}

#[test]
fn the_defaults_work_with_slow_disks() {
    for (round_trip, sync_time) in [(0, 350), (0, 700), (250, 700)] {
        let (mut world, client) = with_client(sync_time);
        slow_down(&world, millis(round_trip), millis(sync_time));
        assert!(
            serves_and_fails_over(&mut world, client, secs(10)).contains(&"store-slow-disk [n2]".to_owned())
        );
    }
}

#[test]
fn a_longer_heartbeat_allows_a_longer_round_trip() {
    let (mut world, client) = with_client(1);
    for host in 0..3 {
        world.crash(host);
        world.hosts[host].config["store_heartbeat"] = "250ms".into();
    }
    world.start_all();
    world.converge(secs(20)).unwrap();
    slow_down(&world, millis(500), Duration::ZERO);
    // 100 heartbeats, as with the defaults. A failover takes about 7.5 s here, and each split vote adds more than 2 s.
    serves_and_fails_over(&mut world, client, secs(25));
}

#[test]
fn a_takeover_within_one_term_is_counted() {
    let (mut world, client) = with_client(1);
    let read = |world: &mut World| {
        ["tidings_store_leader_term", "tidings_store_takeovers"].map(|name| metric(world, 0, name))
    };
    let [term, takeovers] = read(&mut world);
    world.shared.lock().fates.push_back(ProposalFate::Rejected);
    assert!(world.put(client, "/v1/kv/x", "").is_unknown());
    world.run(secs(1));
    assert_eq!(read(&mut world), [term, takeovers + 1]);
}
