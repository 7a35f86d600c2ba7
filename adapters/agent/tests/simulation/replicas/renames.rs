//! Replicas that come back under another node name, and clones that look the same.

use tidings_replica::{File, Role};

use super::{converted, status, three_voters, with_client};
use crate::harness::{World, millis, secs};

fn voters(world: &World) -> Vec<String> {
    world.status(world.leader().unwrap()).unwrap().voters
}

#[test]
fn one_some_or_all_replicas_come_back_under_new_names() {
    for (count, moves) in [(1, false), (2, true), (3, false), (3, true)] {
        let (mut world, client) = with_client(count as u64);
        let ids = world.voter_ids();
        (0..count).for_each(|host| world.crash(host));
        for host in 0..count {
            let name = format!("renamed{host}");
            if moves { _ = world.move_disk(host, &name) } else { world.hosts[host].name = name }
        }
        world.start_all();
        let started = world.shared.now();
        assert_eq!(world.value(client, "x"), "kept");
        assert!(world.shared.now() - started < secs(4), "{:?}", world.shared.now() - started);
        converted(&world.converge(secs(10)).unwrap()).unwrap();
        assert_eq!(world.voter_ids(), ids, "no replica was replaced");
        assert_eq!(voters(&world).iter().filter(|it| it.starts_with("renamed")).count(), count);
        world.run(secs(2));
        assert_eq!(status(&mut world, client)["state"], "available");

        // Version 0.4.0 reads the names from the snapshot and from the membership.
        for host in world.healthy_voters().unwrap() {
            let (name, snapshot) = (world.hosts[host].name.clone(), world.disk(host, |disk| disk.files()));
            assert!(snapshot[&File::Store][..200].windows(name.len()).any(|it| it == name.as_bytes()));
            world.crash(host);
            world.disk(host, |disk| std::fs::remove_file(disk.dir.join(File::Peers.name())).unwrap());
        }
        world.start_all();
        world.converge(secs(10)).unwrap();
    }
}

#[test]
fn a_rename_waits_for_both_other_voters_and_can_be_taken_back() {
    let (mut world, client) = with_client(1);
    world.crash(1);
    world.crash(2);
    world.hosts[2].name = "renamed".into();
    world.start(2);
    world.run(secs(10));
    assert_eq!(world.leader(), None);
    assert!(status(&mut world, client).to_string().contains("has accepted the new name"));
    world.crash(2);
    world.hosts[2].name = "n2".into();
    world.start(2);
    world.eventually("the store serves", |world| world.value(client, "x") == "kept");
}

#[test]
fn a_clone_of_a_running_voter_becomes_a_spare() {
    let mut world = three_voters(1, 3, None);
    let clone = world.clone_host(1, "clone");
    world.start(clone);
    world.eventually("it is a spare", |world| world.status(clone).is_some_and(|it| it.role == Role::Spare));
    assert_eq!(world.healthy_voters().unwrap(), [0, 1, 2]);
    assert_eq!(world.count_logged(0, "leads the store in term"), 1);
}

#[test]
fn a_clone_and_its_original_never_form_two_quorums() {
    for original in 0..3 {
        let mut world = three_voters(1, 3, None);
        let (clone, partner) = (world.clone_host(original, "clone"), (original + 1) % 3);
        world.isolate(&[clone, partner]);
        world.start(clone);
        world.run(secs(20));
        let serving: Vec<usize> = (0..4).filter(|host| world.write(*host, "key", "1").is_ok()).collect();
        assert!(matches!(serving[..], [host] if host != clone && host != partner), "{serving:?}");
        world.heal();
        world.converge(secs(30)).unwrap();
    }
}

/// The clone takes over while its original is cut off. Then the partition moves, so that each of them reaches one voter.
#[test]
fn an_original_stays_fenced_once_its_clone_has_taken_over() {
    let mut world = three_voters(1, 3, None);
    let clone = world.clone_host(2, "clone");
    world.set_paused(2, true);
    world.start(clone);
    world.eventually("the clone votes", |world| world.healthy_voters() == Some(vec![clone, 0, 1]));
    world.crash(1);
    world.isolate(&[1, 2]);
    world.start(1);
    world.set_paused(2, false);
    world.run(secs(10));
    let serving: Vec<usize> = (0..4).filter(|host| world.write(*host, "key", "1").is_ok()).collect();
    assert_eq!(serving, [0]);
    world.heal();
    world.eventually("the original is a spare", |world| world.status(2).unwrap().role == Role::Spare);
}

#[test]
fn an_outdated_clone_does_not_help_to_lose_a_write() {
    let mut world = three_voters(1, 3, None);
    let clone = world.clone_host(2, "clone");
    world.crash(1);
    world.write(0, "key", "on n0 and n2").unwrap();
    world.retire(2);
    // The only voter with the write accepts the new name, and stops before the others have the write.
    [1, clone].into_iter().for_each(|host| world.disk(host, |disk| disk.sync_time = millis(300)));
    world.crash(0);
    world.start_all();
    let is_renamed = |world: &mut World| world.count_logged(clone, "continues as") > 0;
    world.run_until(secs(10), "the clone is accepted", is_renamed).unwrap();
    world.crash(0);
    world.run(secs(10));
    world.start(0);
    world.converge(secs(20)).unwrap();
    assert_eq!(world.value(1, "key"), "on n0 and n2");
}
