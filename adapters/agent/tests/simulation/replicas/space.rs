//! Small disks and the quota, with replicas and with a single store host.

use serde_json::json;

use super::{metric, status, with_client};
use crate::harness::{World, secs};
use crate::random::progress::Holder;
use crate::single;

const CAPACITY: u64 = 640_000;
const VALUE_BYTES: usize = 10_000;

fn limit_disks(world: &mut World, hosts: &[usize], capacity: u64) {
    hosts.iter().for_each(|host| world.disk(*host, |disk| disk.capacity = Some(capacity)));
    world.run(secs(4));
}

/// Adds keys until the store rejects one, or there are `max`. Returns how many it has taken.
fn fill(world: &mut World, client: usize, max: usize) -> usize {
    let is_rejected = |number: &usize| {
        let reply = world.put(client, &format!("/v1/kv/fill/{number}"), "x".repeat(VALUE_BYTES));
        assert!(reply.status == 200 || reply.text().starts_with("the store is out of space"), "{reply:?}");
        reply.status != 200
    };
    (0..max).find(is_rejected).unwrap_or(max)
}

/// Everything but growth works, and deleting keys ends the condition.
fn assert_recovers(world: &mut World, client: usize) {
    let found = status(world, client);
    assert_eq!([&found["state"], &found["problem"]["trouble"]], ["degraded", "store-space"], "{found}");
    assert_eq!(world.value(client, "fill/0").len(), VALUE_BYTES);
    assert_eq!(world.get(client, "/v1/snapshot").status, 200);
    let holder = Holder::acquire(world, client).unwrap();
    holder.fail_check(world);
    holder.await_release(world, client, secs(3)).unwrap();
    assert_eq!(world.request(client, "DELETE", "/v1/kv/fill?recurse", "").status, 200);
    world.run(secs(1));
    assert_eq!(fill(world, client, 15), 15);
    assert_eq!(status(world, client)["state"], "available");
    assert_eq!(world.store_errors(), [""; 0]);
}

#[test]
fn a_store_stops_growing_while_it_can_still_compact() {
    let single = (single::cluster(), 1);
    for ((mut world, client), small) in
        [(with_client(1), &[0, 1, 2][..]), (with_client(2), &[1, 2]), (single, &[0])]
    {
        limit_disks(&mut world, small, CAPACITY);
        assert_eq!(fill(&mut world, client, 100), 23);
        assert_eq!(metric(&mut world, 0, "tidings_store_size_limit_bytes"), CAPACITY * 3 / 8);
        // Overwrites of twice the disk's size keep fitting.
        for letter in ('a'..='z').chain('A'..='F') {
            let write = |key| {
                world.shared.send(
                    client,
                    "PUT",
                    &format!("/v1/kv/fill/{key}"),
                    letter.to_string().repeat(VALUE_BYTES),
                )
            };
            [0, 1, 2, 3]
                .map(write)
                .into_iter()
                .for_each(|write| assert_eq!(world.reply(write).text(), "true"));
        }
        assert_recovers(&mut world, client);
    }
}

#[test]
fn replicas_without_room_to_compact_start_and_can_be_emptied() {
    let (mut world, client) = with_client(1);
    fill(&mut world, client, 30);
    world.run(secs(1));
    (30..36).for_each(|key| world.set(client, &format!("fill/{key}"), &"x".repeat(VALUE_BYTES)));
    for host in 0..3 {
        world.crash(host);
        world.disk(host, |disk| disk.capacity = Some(disk.used() + 50_000));
    }
    world.start_all();
    world.eventually("all voters are back", |world| world.healthy_voters().is_some());
    assert_eq!(fill(&mut world, client, 1), 0, "even an overwrite would take the room for deletes");
    assert_recovers(&mut world, client);
}

#[test]
fn an_interrupted_compaction_leaves_no_file_that_takes_the_room_for_deletes() {
    let mut world = single::cluster();
    world.crash(0);
    world.disk(0, |disk| std::fs::write(disk.dir.join("store.log.new"), vec![0; 100_000]).unwrap());
    world.come_back(0);
    assert_eq!(world.value(0, "x"), "1");
    assert!(world.disk(0, |disk| disk.used()) < 100_000);
}

#[test]
fn one_full_follower_does_not_block_writes() {
    let (mut world, client) = with_client(1);
    limit_disks(&mut world, &[2], CAPACITY / 4);
    assert_eq!(fill(&mut world, client, 40), 40);
    world.run(secs(5));
    assert_eq!(world.get(2, "/v1/status/replica").status, 503);
    assert_eq!(world.get(client, "/v1/status/redundancy").status, 503);
    limit_disks(&mut world, &[2], 4 * CAPACITY);
    world.converge(secs(10)).unwrap();
}

#[test]
fn a_leader_that_alone_is_short_of_space_makes_way() {
    let (mut world, client) = with_client(1);
    fill(&mut world, client, 10);
    limit_disks(&mut world, &[0], CAPACITY / 3);
    assert_eq!(fill(&mut world, client, 30), 30);
    assert_eq!(world.count_logged(0, "is short of disk space"), 1);
}

#[test]
fn the_quota_also_bounds_restores_and_locks() {
    let mut large = single::cluster();
    fill(&mut large, 1, 30);
    let backup = large.get(1, "/v1/snapshot").body;
    drop(large);

    let mut world = single::cluster_with(json!({"store_quota": 200_000}), json!({}));
    let reply = world.request(1, "PUT", "/v1/snapshot", backup);
    assert!(reply.status == 500 && reply.text().contains("store_quota is 195.3 KiB"), "{reply:?}");
    assert_eq!(fill(&mut world, 1, 100), 19);
    let session = world.put(1, "/v1/session/create", "").id();
    let locks = (0..10).take_while(|key| {
        world.put(1, &format!("/v1/kv/lock/{key}?acquire={session}"), "x".repeat(100_000)).status == 200
    });
    assert_eq!(locks.count(), 2);
}
