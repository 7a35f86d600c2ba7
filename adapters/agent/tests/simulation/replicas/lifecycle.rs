//! Bootstrap, growth, replacement, damage and recovery, each in a directed scenario.

use std::time::Duration;

use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_core::store::Condition;
use tidings_replica::{Error, File, Role, Survivor};

use super::{
    STABILIZATION, STORE_KEY, acquire, converted, next_leader, replicas, session_id, single_store,
    three_voters,
};
use crate::harness::hooks::EPOCH_MILLIS;
use crate::harness::{World, secs};

fn role(world: &World, node: usize) -> Role {
    world.status(node).unwrap().role
}

fn waiting(world: &World, node: usize) -> String {
    world.status(node).unwrap().waiting.unwrap_or_default()
}

/// An agent considers its catalog complete after 10 s, and the spares must then agree for 5 s.
#[test]
fn spares_bootstrap_one_store_after_fifteen_seconds() {
    for (nodes, voters) in [(3, 3), (4, 3), (5, 5)] {
        let mut world = replicas(1, nodes, voters, None);
        world.start_all();
        world.run(Duration::from_millis(14_900));
        assert!((0..nodes).all(|node| role(&world, node) == Role::Spare));
        let (index, ..) = world.converge(secs(3)).unwrap();
        assert!(index > EPOCH_MILLIS);
        assert_eq!(
            (0..nodes).filter(|node| role(&world, *node) == Role::Spare).count(),
            nodes - usize::from(voters)
        );
    }
}

#[test]
fn a_bootstrap_waits_and_says_why() {
    type Case = (fn(&mut World), &'static str);
    let cases: [Case; 6] = [
        (|world| world.isolate(&[2]), "needs 3 agents with -store=3, but has 2"),
        (|world| world.hosts[2].config["store"] = 5.into(), "-store=3 on n0, n1, but -store=5 on n2"),
        (|world| world.hosts[1].config["store_key"] = STORE_KEY.into(), "store_key on n1 differs"),
        (|world| world.hosts[1].config["store_bootstrap"] = false.into(), "not allowed by n1"),
        (
            |world| world.disk(2, |disk| std::fs::create_dir_all(disk.dir.join("set-aside/1")).unwrap()),
            "not allowed by n2",
        ),
        (
            |world| {
                let old = world.launch("old", serde_json::json!({"store": true}));
                world.start(0);
                world.run(secs(3));
                world.retire(old);
            },
            "already has a store on old",
        ),
    ];
    for (prepare, reason) in cases {
        let mut world = replicas(1, 3, 3, None);
        prepare(&mut world);
        world.start_all();
        world.run(secs(20));
        assert!((0..3).all(|node| role(&world, node) == Role::Spare), "{reason}");
        assert!(waiting(&world, 0).contains(reason), "{}", waiting(&world, 0));
    }
}

#[test]
fn of_two_competing_bootstraps_at_most_one_serves() {
    let mut world = replicas(1, 5, 3, None);
    world.start_all();
    // n0 is cut off before it can tell anyone about its store, so n1 creates another.
    let has_store =
        |world: &mut World, node| world.disk(node, |disk| disk.files().contains_key(&File::Store));
    world.disk(0, |disk| disk.sync_time = Duration::from_millis(50));
    world.run_until(secs(20), "n0 creates a store", |world| has_store(world, 0)).unwrap();
    world.stall(0);
    world.run_until(secs(30), "n1 creates a store", |world| has_store(world, 1)).unwrap();
    world.heal();
    world.run(secs(15));
    let adverts: Vec<_> = (0..5).map(|node| world.status(node).unwrap().advert).collect();
    assert_ne!(adverts[0].store.as_ref().unwrap().id, adverts[1].store.as_ref().unwrap().id);
    let serving: Vec<usize> = (0..5).filter(|node| world.write(*node, "key", "1").is_ok()).collect();
    assert!(serving.len() <= 1, "{serving:?}");
    assert!((0..2).filter(|node| !serving.contains(node)).all(|node| world.status(node).unwrap().is_new));
}

#[test]
fn two_spares_beside_one_survivor_start_nothing() {
    let mut world = three_voters(1, 3, None);
    for node in [0, 1] {
        world.wipe(node);
        world.start(node);
    }
    world.run(secs(80));
    assert_eq!([role(&world, 0), role(&world, 1)], [Role::Spare; 2]);
    assert!((0..3).all(|node| world.read(node, "old") == Err(Error::NotLeader)));
}

#[test]
fn a_converted_store_serves_alone_and_grows_only_by_two() {
    let mut world = replicas(1, 3, 3, None);
    single_store(&world, 0);
    world.start(0);
    world.start(1);
    world.run(secs(5));
    assert_eq!((world.read(0, "old"), role(&world, 1)), (Ok(Some("kept".into())), Role::Learner));
    assert!(waiting(&world, 0).contains("start 1 more with -store=3"), "{}", waiting(&world, 0));
    world.start(2);
    converted(&world.converge(STABILIZATION + secs(5)).unwrap()).unwrap();
    let skipped = world.call(2, |replica| async move {
        let contents = replica.contents().unwrap();
        Ok([2, 3, EPOCH_MILLIS].map(|index| contents.has_skipped(index)))
    });
    assert_eq!(skipped, Ok([false, true, true]));
}

#[test]
fn three_voters_grow_to_five_when_all_of_them_ask_for_it() {
    let mut world = three_voters(1, 5, None);
    world.hosts.iter_mut().for_each(|host| host.config["store"] = 5.into());
    world.start_all();
    for node in 0..3 {
        world.run(secs(5));
        assert_eq!([role(&world, 3), role(&world, 4)], [Role::Spare; 2]);
        world.crash(node);
        world.start(node);
    }
    converted(&world.converge(STABILIZATION + secs(10)).unwrap()).unwrap();
    assert_eq!(world.healthy_voters().unwrap().len(), 5);
}

#[test]
fn a_spare_replaces_a_dead_voter_which_returns_as_a_spare() {
    let mut world = three_voters(1, 4, None);
    world.start(3);
    world.crash(2);
    world.run(secs(58));
    assert_eq!(role(&world, 3), Role::Learner, "it has caught up, but does not vote yet");
    converted(&world.converge(secs(5)).unwrap()).unwrap();
    assert_eq!(world.healthy_voters().unwrap(), [0, 1, 3]);
    world.start(2);
    world.run(secs(6));
    assert_eq!((role(&world, 2), world.disk(2, |disk| disk.set_aside().len())), (Role::Spare, 1));
    assert_eq!(world.leader(), Some(0), "the old voter has not disturbed the leader");
}

#[test]
fn without_a_spare_a_dead_voter_stays() {
    let mut world = three_voters(1, 3, None);
    world.crash(2);
    world.run(secs(65));
    assert!(waiting(&world, 0).contains("a spare to replace n2"));
    assert_eq!(world.status(0).unwrap().advert.quorum.unwrap().failure_tolerance, 0);
    world.start(2);
    world.converge(secs(5)).unwrap();
    assert!(world.disk(2, |disk| disk.set_aside().is_empty()));
}

#[test]
fn a_learner_that_dies_is_removed_and_another_takes_its_place() {
    let mut world = replicas(1, 4, 3, None);
    single_store(&world, 0);
    world.start(0);
    world.start(1);
    world.run(secs(3));
    world.crash(1);
    world.run(secs(3));
    world.start(2);
    world.start(3);
    converted(&world.converge(secs(65)).unwrap()).unwrap();
    assert_eq!(world.healthy_voters().unwrap(), [0, 2, 3]);
}

#[test]
fn failover_takes_two_seconds_after_a_crash_and_a_moment_after_a_stop() {
    for seed in 0..10 {
        let mut world = three_voters(seed, 3, None);
        for (is_planned, limit) in [(false, secs(2)), (true, Duration::from_millis(150))] {
            let (old, begun) = (world.leader().unwrap(), world.shared.now());
            if is_planned {
                world.signal(old, AgentSignal::Interrupt)
            } else {
                world.crash(old)
            }
            next_leader(&mut world, old);
            let time = world.shared.now() - begun;
            assert!(time < limit, "seed {seed}: {time:?}");
            world.run(secs(1));
            world.start(old);
            world.converge(secs(5)).unwrap();
        }
    }
}

#[test]
fn a_restart_of_all_replicas_keeps_locks_and_the_index() {
    let mut world = three_voters(1, 3, None);
    world.call(0, |replica| acquire(replica, session_id(1), secs(5))).unwrap().unwrap();
    let before = world.dump(0).unwrap();
    (0..3).for_each(|node| world.crash(node));
    world.run(secs(20));
    world.start(1);
    world.run(secs(2));
    assert!(!world.status(1).unwrap().has_caught_up, "it must not serve stale reads from its snapshot");
    world.start_all();
    world.run_until(secs(5), "it is healthy", |world| world.healthy_voters().is_some()).unwrap();
    assert_eq!(world.dump(world.leader().unwrap()).unwrap(), before);
}

#[test]
fn a_replica_with_damaged_files_sets_them_aside_and_joins_again() {
    type Damage = fn(&mut std::collections::BTreeMap<File, Vec<u8>>);
    let cases: [(Damage, &str); 4] = [
        (|files| drop(files.remove(&File::Store)), "store.log is missing"),
        (|files| drop(files.remove(&File::Log)), "replica.log is missing"),
        (|files| files.get_mut(&File::Log).unwrap()[70] ^= 1, "replica.log is damaged"),
        (|files| _ = files.get_mut(&File::Store).unwrap().pop(), "store.log is damaged"),
    ];
    for (damage, reason) in cases {
        let mut world = three_voters(1, 3, None);
        world.crash(2);
        let files = world.disk(2, |disk| {
            disk.edit(damage);
            disk.files()
        });
        world.start(2);
        world.run(secs(1));
        converted(&world.converge(secs(10)).unwrap()).unwrap();
        assert_eq!(world.disk(2, |disk| disk.set_aside()), [files]);
        assert!(world.store_errors()[0].ends_with(reason));
    }
}

#[test]
fn a_leader_whose_disk_fails_or_hangs_makes_way_and_returns() {
    for is_full in [true, false] {
        let mut world = three_voters(1, 3, None);
        world.disk(0, |disk| {
            (disk.is_full, disk.sync_time) = (is_full, if is_full { secs(0) } else { secs(100_000) })
        });
        let _ = world.write(0, "key", "1");
        world
            .run_until(secs(11), "the replica has stopped", |world| !world.store_errors().is_empty())
            .unwrap();
        let leader = next_leader(&mut world, 0);
        world.write(leader, "key", "2").unwrap();
        world.crash(0);
        world.disk(0, |disk| (disk.is_full, disk.sync_time) = (true, Duration::ZERO));
        world.start(0);
        world.run(secs(3));
        assert!(waiting(&world, 0).contains("will restart"));
        world.disk(0, |disk| disk.is_full = false);
        world.converge(secs(10)).unwrap();
    }
}

/// A heartbeat reveals the loss, or else the next write does.
#[test]
fn a_follower_whose_disk_was_rolled_back_catches_up_without_an_election() {
    for (seed, writes) in (0..4).flat_map(|seed| [(seed, false), (seed, true)]) {
        let mut world = three_voters(seed, 3, None);
        let old_files = world.disk(2, |disk| disk.files());
        world.write(0, "key", "1").unwrap();
        world.run(secs(1));
        world.crash(2);
        world.disk(2, |disk| disk.edit(|files| *files = old_files));
        world.start(2);
        world.run(Duration::from_millis(20));
        if writes {
            let _ = world.write(0, "other", "1");
        }
        let (_, entries, _) = world.converge(secs(15)).unwrap();
        assert!(entries.iter().any(|entry| entry.key == "key"));
        assert_eq!((world.leader(), world.count_logged(0, "leads the store in term")), (Some(0), 1));
    }
}

#[test]
fn a_survivor_is_recovered_and_replicated_again() {
    let mut world = three_voters(1, 3, None);
    world.write_if(0, "large", &[1; 5000], Condition::Always).unwrap();
    world.run(secs(1));
    let last = world.write(0, "key", "in the log only").unwrap().unwrap();
    world.run(secs(1));
    let old_id = world.status(2).unwrap().advert.store.unwrap().id;
    (0..2).for_each(|node| world.wipe(node));
    world.crash(2);

    let survivor =
        world.disk(2, |disk| Survivor::read(&disk.files()[&File::Store], &disk.files()[&File::Log])).unwrap();
    assert_eq!(
        (&survivor.other_voters[..], survivor.is_log_incomplete),
        (&["n0".to_owned(), "n1".to_owned()][..], false)
    );
    world.disk(2, |disk| std::fs::write(disk.dir.join("store-id"), &survivor.predecessors[0])).unwrap();
    // The clock is far behind.
    let recovered = survivor.recover(1);
    assert_eq!(recovered.ended_sessions, 1);
    world.disk(2, |disk| disk.edit(|files| drop(files.insert(File::Store, recovered.file))));
    world.start_all();
    let (index, entries, sessions) = world.converge(STABILIZATION + secs(10)).unwrap();
    assert!(index > last.modify_index + 1_000_000 && sessions.is_empty());
    let keys: Vec<_> = entries.iter().map(|entry| (&entry.key[..], entry.session)).collect();
    assert_eq!(keys, [(&b"key"[..], None), (b"large", None), (b"old", None), (b"probe", None)]);
    let store = world.status(0).unwrap().advert.store.unwrap();
    assert!(store.id != old_id && store.predecessors == [old_id]);
}

#[test]
fn a_recovered_store_grows_while_an_old_replica_is_running() {
    let mut world = three_voters(1, 4, None);
    world.run(secs(1));
    world.wipe(0);
    world.crash(2);
    let survivor =
        world.disk(2, |disk| Survivor::read(&disk.files()[&File::Store], &disk.files()[&File::Log])).unwrap();
    world.disk(2, |disk| std::fs::write(disk.dir.join("store-id"), &survivor.predecessors[0])).unwrap();
    world.disk(2, |disk| disk.edit(|files| drop(files.insert(File::Store, survivor.recover(1).file))));
    world.start(2);
    world.run(secs(5));
    world.start_all();
    world.eventually("it has three voters", |world| world.status(2).is_some_and(|it| it.voters.len() == 3));
}
