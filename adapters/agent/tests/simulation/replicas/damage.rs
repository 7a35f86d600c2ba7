//! Damage that a replica cannot fix by setting its files aside.

use tidings_replica::File;

use super::{converted, status, three_voters, with_client};
use crate::harness::{World, millis, secs};

#[test]
fn a_leader_replaces_its_damaged_snapshot() {
    let (mut world, _) = with_client(1);
    world.run(secs(1));
    world.disk(0, |disk| disk.damage_end(File::Store));
    world.wipe(2);
    world.start(2);
    converted(&world.converge(secs(10)).unwrap()).unwrap();
    assert_eq!(world.count_logged(0, "store.log is damaged"), 1);
    world.crash(0);
    world.start(0);
    world.converge(secs(10)).unwrap();
    assert!(world.disk(0, |disk| disk.set_aside().is_empty()));
}

/// Node 2 is down, and node 1 has stopped with a damaged copy of the last write.
fn with_damaged_write() -> World {
    let mut world = three_voters(1, 3, None);
    world.crash(2);
    world.write(0, "key", "acknowledged").unwrap();
    world.crash(1);
    world.disk(1, |disk| disk.damage_end(File::Log));
    world
}

#[test]
fn a_replica_with_a_damaged_last_record_does_not_vote() {
    let mut world = with_damaged_write();
    world.crash(0);
    world.start(2);
    for _ in 0..2 {
        world.crash(1);
        world.start(1);
        assert!(world.run_until(secs(12), "there is a leader", |world| world.leader().is_some()).is_err());
    }
    assert!(status(&mut world, 2).to_string().contains("n1 has dropped a damaged last record"));
    world.start(0);
    world.converge(secs(10)).unwrap();
    assert_eq!(world.value(2, "key"), "acknowledged");
}

#[test]
fn a_former_leader_with_a_damaged_last_record_does_not_campaign() {
    let mut world = three_voters(1, 3, None);
    world.crash(2);
    world.write(0, "key", "acknowledged").unwrap();
    (0..2).for_each(|host| world.crash(host));
    world.disk(0, |disk| disk.damage_end(File::Log));
    world.start(0);
    world.start(2);
    assert!(world.run_until(secs(8), "there is a leader", |world| world.leader().is_some()).is_err());
    world.start(1);
    world.converge(secs(10)).unwrap();
    assert_eq!(world.value(0, "key"), "acknowledged");
}

#[test]
fn a_leader_repairs_a_damaged_last_record_without_the_third_voter() {
    let mut world = with_damaged_write();
    world.start(1);
    world.eventually("it is repaired", |world| world.count_logged(1, "log is complete again") == 1);
    world.crash(0);
    world.crash(1);
    world.come_back(1);
    world.come_back(2);
    world.eventually("the write is read", |world| world.value(2, "key") == "acknowledged");
}

#[test]
fn the_store_recovers_once_all_voters_have_compared_their_logs() {
    for (seed, damaged) in (0..).zip([&[0, 1][..], &[1, 2], &[0, 1, 2]]) {
        let mut world = three_voters(seed, 3, None);
        world.write(0, "key", "earlier").unwrap();
        world.run(millis(50));
        world.write(0, "key", "last").unwrap();
        world.run(millis(50));
        (0..3).for_each(|host| world.crash(host));
        damaged.iter().for_each(|host| world.disk(*host, |disk| disk.damage_end(File::Log)));
        world.start_all();
        world.converge(secs(10)).unwrap();
        // Damage to every copy looks like a write that a power cut has interrupted.
        assert_eq!(world.value(0, "key"), if damaged.len() == 3 { "earlier" } else { "last" });
    }
}
