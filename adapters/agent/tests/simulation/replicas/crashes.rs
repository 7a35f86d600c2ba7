//! Each scenario runs once for every moment just before or after a write to a disk, with a crash at that moment.

use std::time::Duration;

use tidings_core::store::Condition;

use super::{converted, replicas, single_store, three_voters};
use crate::harness::store::Dump;
use crate::harness::{World, secs};

/// Runs `scenario` with a crash at each of its steps. A node that has crashed is started again by [`settle`].
fn crash_at_each_step(setup: fn() -> World, scenario: fn(&mut World)) {
    // Without optimization, all steps would take minutes. `.ci/long` runs them.
    for step in (1..).step_by(if cfg!(debug_assertions) { 7 } else { 1 }) {
        let mut world = setup();
        let crash_at = world.shared.lock().disk_steps + step;
        world.shared.lock().crash_at_step = Some(crash_at);
        println!("crash at step {step}");
        scenario(&mut world);
        assert_eq!(world.store_errors(), [""; 0]);
        if world.shared.lock().disk_steps < crash_at {
            return assert!(step > 10, "the scenario writes too little to test anything");
        }
    }
}

/// Restarts crashed nodes until the store is healthy.
fn settle(world: &mut World) -> Dump {
    let is_healthy = |world: &mut World| {
        world.start_all();
        world.healthy_voters().is_some()
    };
    world.run_until(secs(90), "the store is healthy", is_healthy).unwrap();
    world.shared.lock().crash_at_step = None;
    let steps = world.shared.lock().disk_steps;
    world.start_all();
    let dump = world.converge(secs(10)).unwrap();
    // The writes of the check itself are not part of the scenario.
    world.shared.lock().disk_steps = steps;
    dump
}

#[test]
fn conversion_and_growth() {
    let setup = || {
        let world = replicas(1, 3, 3, None);
        single_store(&world, 0);
        world
    };
    crash_at_each_step(setup, |world| converted(&settle(world)).unwrap());
}

#[test]
fn bootstrap() {
    let setup = || {
        let mut world = replicas(1, 3, 3, None);
        world.start_all();
        world.run(Duration::from_millis(14_900));
        world
    };
    crash_at_each_step(setup, |world| {
        settle(world);
        let ids: Vec<String> =
            (0..3).map(|node| world.status(node).unwrap().advert.store.unwrap().id).collect();
        assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    });
}

#[test]
fn replacement() {
    crash_at_each_step(
        || three_voters(1, 3, None),
        |world| {
            world.wipe(2);
            converted(&settle(world)).unwrap();
        },
    );
}

#[test]
fn snapshot_installation() {
    let setup = || {
        let mut world = three_voters(1, 3, None);
        world.crash(2);
        for round in 0..3 {
            world.write_if(0, "large", &vec![round; 3000], Condition::Always).unwrap();
        }
        world.run(secs(1));
        world
    };
    crash_at_each_step(setup, |world| {
        world.start(2);
        // Further writes follow the snapshot into the log.
        let is_written = world.write(0, "after", "1").is_ok();
        let (_, entries, _) = settle(world);
        assert!(entries.iter().any(|entry| entry.key == "large" && entry.value[0] == 2));
        assert!(!is_written || entries.iter().any(|entry| entry.key == "after"));
    });
}

#[test]
fn a_commit_of_several_entries() {
    crash_at_each_step(
        || three_voters(1, 3, None),
        |world| {
            let value: Vec<u8> = (0..600_000).map(|at| (at % 251) as u8).collect();
            let is_written = world.write_if(0, "large", &value, Condition::Always).is_ok();
            // Includes the snapshots and the compaction that follow.
            world.run(secs(1));
            let (_, entries, _) = settle(world);
            let found = entries.iter().find(|entry| entry.key == "large");
            assert!(found.map_or(!is_written, |entry| entry.value == value));
        },
    );
}
