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

/// Restarts a host under this name. `from` is its `store_renamed_from`.
fn restart_as(world: &mut World, host: usize, name: &str, from: &str) {
    world.crash(host);
    (world.hosts[host].name, world.hosts[host].config["store_renamed_from"]) = (name.into(), from.into());
    world.start(host);
}

#[track_caller]
fn assert_waits(world: &mut World, client: usize, remedy: &str) {
    world.run(secs(10));
    let waiting = status(world, client)["replication"]["waiting"].to_string();
    assert!(world.leader().is_none() && waiting.contains(remedy), "{waiting}");
    assert!(!waiting.contains("bring back"), "{waiting}");
}

#[test]
fn a_claim_that_only_one_voter_has_accepted_has_two_ways_out() {
    for (name, from) in [("n2", ""), ("renamed", "n2")] {
        let (mut world, client) = with_client(1);
        world.run(secs(5));
        world.disk(1, |disk| disk.is_full = true);
        restart_as(&mut world, 2, "renamed", "");
        world.eventually("n0 has accepted the name", |world| {
            world.status(0).unwrap().voters.contains(&"renamed".into())
        });
        world.retire(1);
        assert_waits(&mut world, client, "under the name n2, or with -store-renamed-from=n2");
        restart_as(&mut world, 2, name, from);
        world.eventually("the store serves", |world| world.value(client, "x") == "kept");
        assert_eq!(voters(&world), ["n0", "n1", name]);
    }
}

#[test]
fn only_the_flag_with_the_former_name_lets_a_majority_accept_a_rename() {
    let (mut world, client) = with_client(1);
    world.crash(1);
    restart_as(&mut world, 2, "renamed", "n1");
    world.run(secs(15));
    assert_eq!(world.put(client, "/v1/agent/force-leave/n2?prune", "").status, 200);
    assert_waits(&mut world, client, "-store-renamed-from=n2");
    restart_as(&mut world, 2, "renamed", "n2");
    world.eventually("the store serves", |world| world.value(client, "x") == "kept");

    // A clone inherits the flag.
    let clone = world.clone_host(2, "clone");
    world.crash(2);
    world.start(clone);
    assert_waits(&mut world, client, "-store-renamed-from=renamed");
    world.start(1);
    world.converge(secs(20)).unwrap();
}

#[test]
fn a_server_in_consul_mode_takes_the_former_name_from_its_overlay() {
    let (mut world, client) = super::servers::cluster(&[3; 3], 3);
    world.crash(1);
    restart_as(&mut world, 2, "renamed", "");
    assert_waits(&mut world, client, r#"store_renamed_from = \"n2\" in its overlay"#);
    restart_as(&mut world, 2, "renamed", "n2");
    world.eventually("the store serves", |world| world.value(client, "x") == "kept");
}

#[test]
fn the_flag_does_not_vouch_for_a_damaged_record() {
    let (mut world, client) = with_client(1);
    world.crash(1);
    world.write(0, "key", "on n0 and n2").unwrap();
    [0, 2].into_iter().for_each(|host| world.crash(host));
    world.disk(2, |disk| disk.damage_end(File::Log));
    world.start(1);
    restart_as(&mut world, 2, "renamed", "n2");
    assert_waits(&mut world, client, "renamed has dropped a damaged last record");
    world.start(0);
    world.eventually("the write is read", |world| world.value(client, "key") == "on n0 and n2");
}

#[test]
fn a_restored_majority_ignores_the_names_of_the_history_that_it_has_lost() {
    let mut world = three_voters(1, 3, None);
    world.run(secs(5));
    let images = [0, 1].map(|host| world.image(host));
    restart_as(&mut world, 1, "renamed", "");
    world.converge(secs(10)).unwrap();
    world.run(secs(2));
    world.crash(2);
    for host in [0, 1] {
        world.restore(host, &images[host]);
        restart_as(&mut world, host, &format!("n{host}"), "");
    }
    world.eventually("they take a write", |world| {
        world.leader().is_some_and(|it| world.write(it, "later", "kept").is_ok())
    });
    world.start(2);
    world.converge(secs(30)).unwrap();
    assert_eq!((world.value(2, "later"), world.count_logged(2, "files were set aside")), ("kept".into(), 1));
}

/// Pauses the leader later and later, until that happens while a follower is fetching its snapshot.
#[test]
fn a_follower_drops_a_snapshot_if_the_leader_was_fenced_during_the_download() {
    let has_snapshot = |world: &World| world.contents(2).is_some_and(|it| it.store().get(b"large").is_some());
    let peers_log =
        |world: &World| world.disk(2, |disk| std::fs::read(disk.dir.join(File::Peers.name())).unwrap());
    for delay in (2..).map(|step| millis(100) * step) {
        let mut world = three_voters(1, 3, None);
        world.run(secs(1));
        world.crash(2);
        for round in 0..3 {
            world.write(0, "large", &round.to_string().repeat(3000)).unwrap();
        }
        world.run(secs(1));
        world.set_round_trip(2, millis(100));
        world.cut(1, 2);
        world.cut(2, 1);
        world.start(2);
        world.run(delay);
        world.set_paused(0, true);
        // The claim cannot complete, so no later term protects the follower.
        world.disk(1, |disk| disk.sync_time = secs(60));
        let clone = world.clone_host(0, "clone");
        world.start(clone);
        world.eventually("n2 has accepted the name", |world| {
            world.status(2).is_some_and(|it| it.voters.contains(&"clone".into()))
        });
        world.crash(clone);
        assert!(!has_snapshot(&world), "no pause has interrupted the download");
        let before = peers_log(&world);
        world.set_paused(0, false);
        world.run(millis(500));
        assert!(!has_snapshot(&world));
        // A follower records where it has fetched a snapshot.
        if peers_log(&world) != before {
            return;
        }
    }
}
