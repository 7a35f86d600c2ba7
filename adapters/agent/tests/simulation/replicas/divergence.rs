//! Replicas that differ, because a disk was rolled back or a bug has changed their data.

use std::fs;

use serde_json::Value;
use tidings_agent_store::replicated::files::set_aside_dirs;
use tidings_replica::{Bug, Error, Role};

use super::{
    STABILIZATION, metric, next_leader, problems, replicas, single_store, status, three_voters, with_client,
};
use crate::harness::images::Image;
use crate::harness::{World, millis, secs};

/// The names of a host's directories in `set-aside`, without their times.
fn set_aside(world: &World, host: usize) -> Vec<String> {
    let name =
        |dir: &std::path::PathBuf| dir.file_name().unwrap().to_str().unwrap().replace(char::is_numeric, "");
    world.disk(host, |disk| set_aside_dirs(&disk.dir).iter().map(name).collect())
}

fn write_keys(world: &mut World, prefix: &str, count: usize) {
    let leader = world.leader().unwrap();
    (0..count).for_each(|number| _ = world.write(leader, &format!("{prefix}/{number}"), "value").unwrap());
}

/// Checks that every voter has this many keys with the prefix.
#[track_caller]
fn assert_keys(world: &mut World, prefix: &str, count: usize) {
    let (_, entries, _) = world.converge(secs(30)).unwrap();
    assert_eq!(entries.iter().filter(|entry| entry.key.starts_with(prefix.as_bytes())).count(), count);
}

fn data_states(world: &mut World, host: usize) -> Vec<Value> {
    let rows = status(world, host)["replication"]["replicas"].take();
    rows.as_array().unwrap().iter().map(|row| row["data"].clone()).collect()
}

fn await_comparison(world: &mut World) {
    world
        .eventually("all voters were compared", |world| data_states(world, 0).iter().all(|it| it == "equal"));
    world.run(secs(1));
}

fn force_election(world: &mut World) {
    let old = world.leader().unwrap();
    world.crash(old);
    next_leader(world, old);
    world.start(old);
    world.converge(secs(10)).unwrap();
}

/// Three voters with 50 keys, and a copy of the first from when it was the only voter.
fn grown_from_one_voter(seed: u64, elections: usize) -> (World, Image) {
    let mut world = replicas(seed, 3, 3, None);
    single_store(&world, 0);
    world.come_back(0);
    world.eventually("it leads", |world| world.leader().is_some());
    let image = world.image(0);
    world.start_all();
    world.converge(STABILIZATION + secs(10)).unwrap();
    (0..elections).for_each(|_| force_election(&mut world));
    write_keys(&mut world, "key", 50);
    world.run(millis(100));
    (world, image)
}

#[test]
fn a_copy_of_the_only_voter_looks_for_the_others_before_it_serves() {
    for (elections, network_delay) in [(0, 0), (3, 0), (0, 7), (3, 20), (3, 25)] {
        let (mut world, image) = grown_from_one_voter(network_delay, elections);
        world.restore(0, &image);
        world.isolate(&[0]);
        world.start(0);
        let leads = |world: &mut World| world.status(0).is_some_and(|it| it.role == Role::Leader);
        assert!(world.run_until(secs(network_delay), "it leads alone", leads).is_err());
        world.heal();
        // The last attempt to join starts after 22 s, and the simulated network does not retransmit its SYN.
        if network_delay > 22 {
            assert_eq!(world.put(1, &format!("/v1/agent/join/{}", world.address(0)), "").status, 200);
        }
        assert_keys(&mut world, "key/", 50);
        assert_eq!(set_aside(&world, 0), [""; 0], "its log was only behind");
    }
}

#[test]
fn a_copy_of_the_only_voter_that_has_served_alone_gives_way_to_the_majority() {
    for elections in [0, 3] {
        let (mut world, image) = grown_from_one_voter(1, elections);
        world.restore(0, &image);
        world.isolate(&[0]);
        world.start(0);
        world.run(secs(32));
        // With these, its log is longer than that of the majority.
        (0..80).for_each(|number| _ = world.write(0, &format!("alone/{number}"), "lost").unwrap());
        world.heal();
        let end = world.shared.now() + secs(10);
        while world.shared.now() < end {
            assert_eq!([1, 2].map(|host| world.value(host, "key/49")), ["value"; 2]);
        }
        assert_keys(&mut world, "key/", 50);
        assert_keys(&mut world, "alone/", 0);
        assert_eq!([0, 1, 2].map(|host| set_aside(&world, host).concat()), ["-diverged", "", ""]);
    }
}

#[test]
fn the_only_voter_stops_but_keeps_its_files_when_one_replica_contradicts_it() {
    let (mut world, image) = grown_from_one_voter(1, 1);
    world.crash(2);
    world.restore(0, &image);
    world.isolate(&[0]);
    world.start(0);
    world.run(secs(32));
    world.write(0, "alone", "lost").unwrap();
    world.heal();
    world.run(secs(70));
    assert_eq!(world.read(0, "alone"), Err(Error::NotLeader));
    assert!(status(&mut world, 1).to_string().contains("nothing is repaired"));
    assert_eq!([0, 1].map(|host| set_aside(&world, host).len()), [0, 0]);
    world.start(2);
    assert_keys(&mut world, "key/", 50);
}

/// What happens before the third voter returns to a restored majority.
#[derive(Clone, Copy, PartialEq)]
enum Return {
    Thawed,
    /// All three restart, so only their files say what was committed.
    Restarted,
    /// One restored voter is down for a while, so no majority can outvote the third.
    OneAgainstOne,
}

/// Restores two voters while the third is away and has a later term.
fn restore_majority(world: &mut World, how: Return) -> Result<(), String> {
    await_comparison(world);
    let images = [0, 1].map(|host| world.image(host));
    write_keys(world, "lost", 40);
    (0..2).for_each(|_| force_election(world));
    world.run(secs(2));
    if how == Return::Restarted {
        world.crash(2)
    } else {
        world.set_paused(2, true)
    }
    (0..2).for_each(|host| world.restore(host, &images[host]));
    (0..2).for_each(|host| world.start(host));
    let leader =
        |world: &World| (0..2).find(|host| world.status(*host).is_some_and(|it| it.advert.leads.is_some()));
    world.eventually("they have a leader", |world| leader(world).is_some());
    let leader = leader(world).unwrap();
    (0..40).for_each(|number| _ = world.write(leader, &format!("later/{number}"), "value").unwrap());
    world.run(secs(2));
    match how {
        Return::Thawed => {}
        Return::Restarted => (0..2).for_each(|host| world.crash(host)),
        Return::OneAgainstOne => world.crash(leader),
    }
    world.set_paused(2, false);
    if how == Return::OneAgainstOne {
        world.run(secs(10));
        if world.read(2, "later/0") == Ok(None) {
            return Err("stale: the third voter leads, and lacks a later key".to_owned());
        }
    }
    world.start_all();
    let (_, entries, _) = world.converge(secs(30))?;
    let kept = entries.iter().filter(|entry| entry.key.starts_with(b"later/")).count();
    if kept == 40 { Ok(()) } else { Err(format!("durable: {kept} of the 40 later keys remain")) }
}

#[test]
fn a_replica_that_is_ahead_of_a_restored_majority_keeps_its_files_and_says_so() {
    for how in [Return::Thawed, Return::Restarted, Return::OneAgainstOne] {
        let mut world = three_voters(1, 3, None);
        restore_majority(&mut world, how).unwrap();
        assert_eq!([0, 1, 2].map(|host| set_aside(&world, host).concat()), ["", "", "-diverged"]);
        assert_eq!(world.count_logged(2, "may hold writes that the store has lost"), 1);
        assert_eq!(problems(&mut world, 0), ["store-diverged-copy [n2]"]);
    }
}

#[test]
fn without_the_check_of_each_message_the_replica_that_is_ahead_hides_later_writes() {
    let mut world = three_voters(1, 3, Some(crate::harness::hooks::Bug::Replica(Bug::NoHistoryCheck)));
    let wrong = restore_majority(&mut world, Return::OneAgainstOne).unwrap_err();
    assert!(wrong.starts_with("stale"), "{wrong}");
}

#[test]
fn a_skipped_write_is_reported_everywhere_and_repaired() {
    let (mut world, client) = with_client(1);
    await_comparison(&mut world);
    assert_eq!(metric(&mut world, client, "tidings_store_replicas_diverged"), 0);
    world.skip_write(2, "skipped").unwrap();
    let is_found = |world: &mut World| world.status(2).unwrap().advert.is_disputed;
    world.run_until(secs(45), "the difference is found", is_found).unwrap();
    world.run(millis(500));
    assert_eq!(status(&mut world, client)["state"], "degraded");
    assert_eq!(data_states(&mut world, client)[2], "differs");
    assert_eq!(problems(&mut world, client), ["store-diverged [n2]"]);
    assert_eq!(world.get(2, "/v1/status/replica").json()["State"], "diverged");
    assert_eq!(world.get(client, "/v1/status/redundancy").status, 503);
    assert_eq!(world.get(client, "/v1/operator/autopilot/health").status, 429);
    assert_eq!(metric(&mut world, client, "tidings_store_replicas_diverged"), 1);
    assert_eq!(world.call(2, |replica| async move { Ok(replica.staleness()) }), Ok(None));

    assert_keys(&mut world, "skipped", 1);
    world.run(secs(3));
    assert_eq!(status(&mut world, client)["state"], "available");
    assert_eq!(problems(&mut world, client), ["store-diverged-copy [n2]"]);
    assert_eq!(metric(&mut world, client, "tidings_store_replicas_diverged"), 1);
    world.disk(2, |disk| fs::remove_dir_all(disk.dir.join("set-aside")).unwrap());
    world.run(secs(3));
    assert_eq!(problems(&mut world, client), [""; 0]);
    assert_eq!(metric(&mut world, client, "tidings_store_replicas_diverged"), 0);
}

#[test]
fn a_leader_with_wrong_data_is_outvoted_too() {
    let mut world = three_voters(1, 3, None);
    await_comparison(&mut world);
    world.skip_write(0, "skipped").unwrap();
    world.run(secs(45));
    assert_keys(&mut world, "skipped", 1);
    assert_eq!([0, 1, 2].map(|host| set_aside(&world, host).concat()), ["-diverged", "", ""]);
}

#[test]
fn without_a_majority_nothing_is_repaired_and_the_store_keeps_serving() {
    let (mut world, client) = with_client(1);
    await_comparison(&mut world);
    world.skip_write(1, "first").unwrap();
    world.skip_write(2, "second").unwrap();
    world.run(secs(120));
    assert_eq!(data_states(&mut world, client), ["differs"; 3]);
    assert!(status(&mut world, client).to_string().contains("nothing is repaired"));
    assert!((0..3).all(|host| set_aside(&world, host).is_empty()));
    world.set(client, "x", "still writable");
}

#[test]
fn a_copy_of_a_suspect_does_not_outvote_the_replica_that_is_right() {
    let (mut world, client) = with_client(1);
    await_comparison(&mut world);
    world.wipe(1);
    world.skip_write(0, "skipped").unwrap();
    // The leader's next snapshot lacks the write.
    write_keys(&mut world, "key", 100);
    world.start(1);
    world.run(secs(120));
    assert!(world.contents(1).unwrap().store().get(b"skipped0").is_none());
    assert!(world.contents(2).unwrap().store().get(b"skipped0").is_some());
    assert_eq!(status(&mut world, client)["state"], "degraded");
    assert!(status(&mut world, client).to_string().contains("nothing is repaired"));
    assert!((0..3).all(|host| set_aside(&world, host).is_empty()));
}

#[test]
fn two_of_five_replicas_are_repaired_one_after_the_other() {
    let mut world = replicas(1, 5, 5, None);
    single_store(&world, 0);
    world.start_all();
    world.converge(STABILIZATION + secs(10)).unwrap();
    await_comparison(&mut world);
    for host in [3, 4] {
        world.skip_write(host, &format!("skipped{host}/")).unwrap();
        world.run(millis(200));
    }
    let is_fetching = |world: &World, host| {
        !set_aside(world, host).is_empty() && world.status(host).is_some_and(|it| it.role != Role::Follower)
    };
    let are_repaired = |world: &mut World| {
        assert!(!(is_fetching(world, 3) && is_fetching(world, 4)));
        [3, 4].iter().all(|host| !set_aside(world, *host).is_empty())
    };
    world.run_until(secs(60), "both have set their files aside", are_repaired).unwrap();
    assert_keys(&mut world, "skipped", 2);
}

#[test]
fn diverged_copies_are_never_pruned_and_stop_the_repairs_at_three() {
    let mut world = three_voters(1, 3, None);
    await_comparison(&mut world);
    let dirs = ["1-diverged", "2-diverged", "3-diverged", "4", "5", "6"];
    world.crash(2);
    world.disk(2, |disk| {
        dirs.iter().for_each(|dir| fs::create_dir_all(disk.dir.join("set-aside").join(dir)).unwrap());
        disk.edit(|files| drop(files.remove(&tidings_replica::File::Log)));
    });
    world.start(2);
    world.converge(secs(10)).unwrap();
    assert_eq!(set_aside(&world, 2), ["-diverged", "-diverged", "-diverged", "", "", ""]);
    await_comparison(&mut world);
    world.skip_write(2, "skipped").unwrap();
    world.run(secs(60));
    assert!(status(&mut world, 0).to_string().contains("after you remove the diverged copies"));
    world.disk(2, |disk| fs::remove_dir(disk.dir.join("set-aside/1-diverged")).unwrap());
    assert_keys(&mut world, "skipped", 1);
}

#[test]
fn an_idle_store_is_compared_after_a_restart_and_then_writes_nothing() {
    let mut world = three_voters(1, 3, None);
    world.wipe(2);
    world.start(2);
    world.converge(secs(10)).unwrap();
    await_comparison(&mut world);
    world.run(secs(35));
    let files = world.disk(1, |disk| disk.files());
    world.run(secs(90));
    assert_eq!(world.disk(1, |disk| disk.files()), files);
    world.crash(1);
    world.start(1);
    world.converge(secs(5)).unwrap();
    world.run(secs(4));
    assert_eq!(data_states(&mut world, 0), ["equal"; 3]);
}
