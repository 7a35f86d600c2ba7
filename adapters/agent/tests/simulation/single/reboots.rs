//! The store host is stopped, loses its disk or is replaced. Only `leave` and `force-leave` remove its store.

use std::fs;

use serde_json::json;
use tidings_agent_daemon::agent::signals::AgentSignal::{Interrupt, Terminate};

use super::{HOST, OTHER, cluster, has_status, logs, reads_the_key};
use crate::harness::{World, secs};

/// Waits until a read fails with this message. No read may claim that the key or the store does not exist.
#[track_caller]
fn fails_with(world: &mut World, hosts: &[usize], message: &str) {
    for host in hosts {
        world.eventually(message, |world| {
            let reply = world.get(*host, "/v1/kv/x");
            assert!(matches!(reply.status, 200 | 500), "{reply:?}");
            reply.text().starts_with("No cluster leader: ") && reply.text().contains(message)
        });
    }
}

/// Removes the store with `force-leave` at the first of these agents. All of them must then use a new, empty store.
fn remove_store(world: &mut World, hosts: &[usize]) {
    assert_eq!(
        world.request(hosts[0], "POST", "/v1/control/remove", r#"{"name": "host"}"#).json()["store_removed"],
        true
    );
    hosts.iter().for_each(|host| has_status(world, *host, 404));
}

#[test]
fn requests_wait_for_a_stopped_store_host_and_then_fail_with_its_name() {
    let mut world = cluster();
    world.stop(HOST, Interrupt);
    let query = world.shared.send(OTHER, "POST", "/v1/query", r#"{"Service": {"Service": "web"}}"#);
    fails_with(&mut world, &[OTHER], "the store host \"host\" was stopped at 20");
    assert_eq!(world.reply(query).status, 500, "a prepared query must not stay at one agent");
    // Agents of release 0.2.0 return 501 for a host that has left.
    let members = world.get(OTHER, "/v1/agent/members").json();
    assert!(members.as_array().unwrap().iter().all(|it| it["Status"] != 3), "{members}");
    world.come_back(HOST);
    reads_the_key(&mut world, OTHER);
}

#[test]
fn the_store_is_remembered_after_its_host_is_forgotten() {
    let mut world = cluster();
    world.crash(OTHER);
    world.retire(HOST);
    // Without a snapshot it knows no member, as after the host was reaped.
    world.come_back(OTHER);
    let new = world.launch("new", json!({}));
    fails_with(&mut world, &[new, OTHER], "the store host \"host\" has been unreachable since 20");
    let second = world.launch("second", json!({"store": true}));
    let message = "\"second\" has a new store, which may be empty, but the cluster's store was on \"host\"";
    fails_with(&mut world, &[second, OTHER, new], message);
    remove_store(&mut world, &[new, second, OTHER]);
}

#[test]
fn a_host_that_returns_with_an_empty_disk_is_rejected() {
    let mut world = cluster();
    let (data, unmounted) = world.disk(HOST, |disk| (disk.dir.clone(), disk.dir.with_file_name("unmounted")));
    world.crash(HOST);
    fs::rename(&data, &unmounted).unwrap();
    world.come_back(HOST);
    fails_with(&mut world, &[HOST, OTHER], "\"host\" came back with a new store");
    // A leave of the host without its store does not remove that store.
    world.stop(HOST, Interrupt);
    world.hosts[HOST].config = json!({});
    world.come_back(HOST);
    logs(&mut world, OTHER, "has been running without the store since");
    world.stop(HOST, Interrupt);
    fails_with(&mut world, &[OTHER], "\"host\" left the cluster at");

    fs::remove_dir_all(&data).unwrap();
    fs::rename(&unmounted, &data).unwrap();
    world.hosts[HOST].config = json!({"store": true});
    world.come_back(HOST);
    reads_the_key(&mut world, OTHER);
}

#[test]
fn an_emptied_log_is_a_new_store_until_force_leave_accepts_it() {
    let mut world = cluster();
    world.crash(HOST);
    world.disk(HOST, |disk| fs::write(disk.dir.join("store.log"), "")).unwrap();
    world.come_back(HOST);
    fails_with(&mut world, &[HOST, OTHER], "run `tidings force-leave host`");
    remove_store(&mut world, &[OTHER, HOST]);
}

#[test]
fn a_store_moves_with_its_data_directory() {
    let mut world = cluster();
    world.stop(HOST, Interrupt);
    let moved = world.move_disk(HOST, "moved");
    world.come_back(moved);
    reads_the_key(&mut world, moved);
    reads_the_key(&mut world, OTHER);
}

#[test]
fn leave_removes_the_store_also_for_an_agent_that_was_down() {
    let mut world = cluster();
    let absent = world.launch("absent", json!({}));
    world.run(secs(2));
    assert!(world.disk(absent, |disk| disk.dir.join("known-store.json").exists()));
    world.crash(absent);
    world.leave(HOST);
    world.launch("second", json!({"store": true}));
    has_status(&mut world, OTHER, 404);
    world.come_back(absent);
    has_status(&mut world, absent, 404);
}

#[test]
fn a_second_store_leaves_when_it_is_stopped() {
    let mut world = cluster();
    let second = world.launch("second", json!({"store": true}));
    logs(&mut world, second, "multiple agents host a store");
    world.stop(second, Interrupt);
    logs(&mut world, OTHER, "EventMemberLeave: second");
    reads_the_key(&mut world, OTHER);
}

/// Otherwise the data directory would still be locked when a program that embeds the agent starts it again.
#[test]
fn a_shutdown_waits_for_the_last_write_unless_the_disk_hangs() {
    for (sync_time, expected) in [(secs(4), secs(3)..secs(4)), (secs(1000), secs(5)..secs(7))] {
        let mut world = cluster();
        world.run(secs(1));
        world.disk(HOST, |disk| disk.sync_time = sync_time);
        let _client = world.shared.send(HOST, "PUT", "/v1/agent/service/register", r#"{"Name": "web"}"#);
        world.run(secs(1) / 2);
        let started = world.shared.now();
        world.stop(HOST, Terminate);
        let time = world.shared.now() - started;
        assert!(expected.contains(&time), "{time:?}");
    }
}
