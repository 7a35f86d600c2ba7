//! One agent hosts the store, and the others forward requests to it.

mod dev;
mod forwarding;
mod reboots;
mod reloads;
mod renames;
mod stale;
mod watches;

use serde_json::{Value, json};

use super::harness::World;

const HOST: usize = 0;
const OTHER: usize = 1;

/// A store host with the key `x`, and another agent that has written the key.
pub(super) fn cluster() -> World {
    cluster_with(json!({}), json!({}))
}

pub(super) fn cluster_with(mut host: Value, other: Value) -> World {
    let mut world = World::new(1, None);
    host["store"] = true.into();
    world.launch("host", host);
    world.launch("other", other);
    world.set(OTHER, "x", "1");
    world
}

#[track_caller]
fn reads_the_key(world: &mut World, host: usize) {
    world.eventually("the key is read", |world| world.value(host, "x") == "1");
}

#[track_caller]
fn has_status(world: &mut World, host: usize, status: u16) {
    world.eventually("the status is returned", |world| world.get(host, "/v1/kv/x").status == status);
}

#[track_caller]
fn logs(world: &mut World, host: usize, text: &str) {
    world.eventually(text, |world| world.count_logged(host, text) > 0);
}

#[test]
fn a_write_to_a_hung_disk_ends_with_an_unknown_result() {
    let mut world = cluster();
    world.disk(HOST, |disk| disk.sync_time = super::harness::secs(1000));
    let reply = world.put(HOST, "/v1/kv/x", "2");
    assert!(reply.status == 500 && reply.text().contains("disk is not responding"), "{}", reply.text());
    assert_eq!(world.value(OTHER, "x"), "1");
}
