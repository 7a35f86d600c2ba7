//! The store host returns with its data directory under a new node name.

use std::fs;

use serde_json::json;
use tidings_agent_daemon::agent::signals::AgentSignal::{Interrupt, Terminate};

use super::{HOST, OTHER, cluster, reads_the_key};
use crate::harness::{World, secs};

/// Adds a store host with a copy of these files of a stopped one, or of all its files.
fn copy_host(world: &mut World, from: usize, name: &str, only: Option<&[&str]>) -> usize {
    let copy = world.add(name, json!({"store": true}));
    let [from, to] = [from, copy].map(|host| world.disk(host, |disk| disk.dir.clone()));
    for file in fs::read_dir(&from).unwrap().map(|it| it.unwrap().file_name()) {
        if only.is_none_or(|names| names.iter().any(|name| file == *name)) {
            fs::copy(from.join(&file), to.join(&file)).unwrap();
        }
    }
    copy
}

#[track_caller]
fn fails_with(world: &mut World, host: usize, message: &str) {
    world.eventually(message, |world| world.value(host, "x").contains(message));
}

#[test]
fn a_renamed_host_is_used_again_within_seconds() {
    let (mut world, mut host) = (cluster(), HOST);
    // The third name is the original one.
    for (name, signal) in
        [("second", None), ("third", Some(Terminate)), ("host", Some(Interrupt)), ("fourth", None)]
    {
        world.run(secs(2));
        signal.into_iter().for_each(|signal| world.stop(host, signal));
        world.crash(host);
        world.hosts[host].name = name.to_owned();
        if name == "fourth" {
            host = world.move_disk(host, name);
        }
        let begun = world.shared.now();
        world.come_back(host);
        [OTHER, host].into_iter().for_each(|it| reads_the_key(&mut world, it));
        let time = world.shared.now() - begun;
        assert!(time < secs(10), "{name}: {time:?}");
    }
    let new = world.launch("new", json!({}));
    assert_eq!(world.value(new, "x"), "1");
}

#[test]
fn agents_never_go_back_to_the_original_of_a_clone() {
    let mut world = cluster();
    world.run(secs(2));
    world.crash(HOST);
    let clone = copy_host(&mut world, HOST, "clone", None);
    world.come_back(clone);
    reads_the_key(&mut world, OTHER);
    world.set(OTHER, "x", "2");

    world.come_back(HOST);
    world.all().into_iter().for_each(|host| fails_with(&mut world, host, "multiple agents host a store"));
    world.stop(clone, Interrupt);
    let new = world.launch("new", json!({}));
    for host in [HOST, OTHER, new] {
        fails_with(&mut world, host, "\"host\" has an outdated copy of the store");
    }

    // The operator decides that the newer data is lost.
    world.run(secs(10));
    world.put(OTHER, "/v1/agent/force-leave/clone", "");
    [HOST, OTHER, new].into_iter().for_each(|host| reads_the_key(&mut world, host));
}

/// The failed host may only be cut off, and nothing says that the other one is the same server.
#[test]
fn a_copy_of_only_the_store_files_is_not_a_rename() {
    let mut world = cluster();
    world.run(secs(2));
    world.crash(HOST);
    let copy = copy_host(&mut world, HOST, "copy", Some(&["store.log", "store-id", "known-store.json"]));
    world.come_back(copy);
    world.run(secs(20));
    assert!(world.value(OTHER, "x").starts_with("multiple agents host a store"));
}

#[test]
fn a_host_can_be_renamed_and_converted_at_once() {
    let mut world = cluster();
    world.run(secs(2));
    let renamed = world.move_disk(HOST, "renamed");
    world.hosts[renamed].config = json!({"store": 3});
    world.come_back(renamed);
    reads_the_key(&mut world, OTHER);
}
