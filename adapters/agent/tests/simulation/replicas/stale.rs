//! Which copy answers a `?stale` read while there is no leader.

use super::{replicas, single_store, with_client};
use crate::harness::{World, millis, secs};

fn read(world: &mut World, host: usize) -> String {
    world.get(host, "/v1/kv/x?stale&raw").text().to_owned()
}

#[test]
fn a_newer_replica_answers_before_the_cache_which_then_keeps_its_response() {
    let (mut world, client) = with_client(1);
    let index = world.get(client, "/v1/kv/x?stale&raw").index();
    world.set(0, "x", "new");
    world.run(secs(1));
    (0..2).for_each(|host| world.crash(host));
    let watch = world.watch(client, &format!("/v1/kv/x?stale&raw&index={index}"));
    assert_eq!(world.wait(secs(15), watch).expect("the watch has missed the change").text(), "new");
    assert_eq!(read(&mut world, client), "new");
    world.crash(2);
    assert_eq!(read(&mut world, client), "new");
}

#[test]
fn the_cache_answers_before_an_older_replica_and_does_not_wait_long_for_a_silent_one() {
    let (mut world, client) = with_client(1);
    world.run(secs(1));
    world.isolate(&[2]);
    world.set(client, "x", "new");
    assert_eq!(read(&mut world, client), "new");
    (0..2).for_each(|host| world.crash(host));
    world.heal();
    assert_eq!([2, client].map(|host| read(&mut world, host)), ["kept", "new"]);
    world.isolate(&[client]);
    // The second time, gossip has marked all replicas as failed.
    for within in [millis(1100), millis(300)] {
        let pending = world.watch(client, "/v1/kv/x?stale&raw");
        assert_eq!(world.wait(within, pending).expect("the read is too slow").text(), "new");
        world.run(secs(60));
    }
}

#[test]
fn the_newest_of_several_replicas_answers() {
    let mut world = replicas(1, 5, 5, None);
    single_store(&world, 0);
    world.start_all();
    world.converge(secs(60)).unwrap();
    world.set(0, "x", "old");
    world.run(secs(1));
    world.isolate(&[1]);
    world.set(0, "x", "new");
    world.run(secs(1));
    [0, 2, 3].into_iter().for_each(|host| world.crash(host));
    // Without a leader, the two replicas stay as they are.
    world.heal();
    world.run(secs(3));
    assert_eq!([1, 4].map(|host| read(&mut world, host)), ["new"; 2]);
}
