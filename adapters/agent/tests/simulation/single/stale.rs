//! Which writes through an agent end the responses that it has cached for `?stale` reads.

use serde_json::json;

use super::{HOST, OTHER, cluster};
use crate::harness::{World, millis, secs};

const READS: [&str; 7] =
    ["app/a?", "app/a?raw", "app/ab?", "app/new?", "app/?recurse", "?keys", "b/?recurse"];
/// The reads that depend on `app/a`.
const OF_A: &[&str] = &["app/a?", "app/a?raw", "app/?recurse", "?keys"];

fn read_all(world: &mut World) -> [u16; READS.len()] {
    let pending = READS.map(|read| world.watch(OTHER, &format!("/v1/kv/{read}&stale")));
    pending.map(|pending| world.reply(pending).status)
}

fn cached() -> World {
    let mut world = cluster();
    ["app/a", "app/ab", "b/c"].into_iter().for_each(|key| world.set(OTHER, key, "1"));
    read_all(&mut world);
    world
}

/// Crashes the store host, and returns the reads that then fail.
fn ended(world: &mut World) -> Vec<&'static str> {
    world.crash(HOST);
    READS.into_iter().zip(read_all(world)).filter(|(_, status)| *status == 500).map(|it| it.0).collect()
}

#[test]
fn a_write_ends_the_responses_that_it_affects() {
    let step = |verb: &str, key: &str| json!({"KV": {"Verb": verb, "Key": key}});
    let node = json!({"Node": {"Verb": "set", "Node": {"Node": "printer", "Address": "192.0.2.9"}}});
    let cases: [(&str, &str, _, &[&str]); 11] = [
        ("PUT", "kv/app/a", json!(2), OF_A),
        ("PUT", "kv/app/%61", json!(2), OF_A),
        ("PUT", "kv/app/new", json!(2), &["app/new?", "app/?recurse", "?keys"]),
        ("DELETE", "kv/app/a", json!(null), OF_A),
        ("DELETE", "kv/ap?recurse", json!(null), &READS[..6]),
        ("DELETE", "kv/b/c?recurse", json!(null), &["?keys", "b/?recurse"]),
        ("PUT", "txn", json!([step("get", "b/c"), step("set", "app/a")]), OF_A),
        ("PUT", "txn", json!([node, step("delete-tree", "b")]), &["?keys", "b/?recurse"]),
        ("PUT", "kv/app/a?cas=1", json!(2), &[]),
        ("PUT", "kv/app/a?cas=1&release=x", json!(2), &[]),
        ("PUT", "txn", json!([step("get", "missing"), step("set", "app/a")]), &[]),
    ];
    for (method, target, body, expected) in cases {
        let mut world = cached();
        world.request(OTHER, method, &format!("/v1/{target}"), body.to_string());
        assert_eq!(ended(&mut world), expected, "{method} {target} {body}");
    }
}

#[test]
fn a_restore_ends_all_responses() {
    let mut world = cached();
    let backup = world.get(OTHER, "/v1/snapshot").body;
    assert_eq!(world.request(OTHER, "PUT", "/v1/snapshot", backup).status, 200);
    assert_eq!(ended(&mut world), READS);
}

#[test]
fn a_write_with_an_unknown_outcome_ends_them_even_if_its_client_has_hung_up() {
    for hangs_up in [false, true] {
        let mut world = cached();
        world.disk(HOST, |disk| disk.sync_time = secs(2));
        let write = world.shared.send(OTHER, "PUT", "/v1/kv/app/a", "2");
        world.run(secs(1));
        if hangs_up {
            drop(write);
            world.run(millis(100));
        } else {
            world.crash(HOST);
            assert!(world.reply(write).is_unknown());
        }
        assert_eq!(ended(&mut world), OF_A);
    }
}

#[test]
fn a_write_that_never_reaches_the_store_ends_nothing() {
    let mut world = cached();
    // After a pause, a write is sent only once the store host has answered a ping.
    world.run(secs(1));
    world.isolate(&[HOST]);
    let reply = world.put(OTHER, "/v1/kv/app/a", "2");
    assert!(reply.text().starts_with("No cluster leader"), "{reply:?}");
    for target in ["/v1/kv/app/a", "/v1/snapshot"] {
        let _abandoned = world.shared.send(OTHER, "PUT", target, "2");
        world.run(secs(1));
    }
    world.run(millis(100));
    assert_eq!(ended(&mut world), [""; 0]);
}

#[test]
fn a_watched_key_stays_cached_after_a_write_that_does_not_change_it() {
    let mut world = cached();
    let index = world.get(OTHER, "/v1/kv/app/a").index();
    let watch = world.watch(OTHER, &format!("/v1/kv/app/a?stale&index={index}"));
    world.run(secs(10));
    world.set(OTHER, "app/a", "1");
    world.run(secs(1));
    assert_eq!(ended(&mut world), &OF_A[1..]);
    assert!(watch.is_empty());
}
