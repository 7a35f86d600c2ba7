//! Large reads and deletes, on replicas and on a single store host.

use serde_json::{Value, json};
use tidings_replica::File;

use super::with_client;
use crate::harness::{World, secs};
use crate::single;

const ALL: &str = "/v1/kv/big/?recurse";
const CUT_OFF: &str = "the response was cut off";

fn fill(world: &mut World, keys: usize, letter: &str) {
    (0..keys).for_each(|key| world.set(0, &format!("big/{key}"), &letter.repeat(500_000)));
}

#[test]
fn a_slow_reader_gets_the_state_at_which_it_started() {
    for (mut world, client) in [with_client(1), (single::cluster(), 1)] {
        fill(&mut world, 5, "a");
        let before = world.get(0, ALL);
        assert_eq!(before.json().as_array().unwrap().len(), 5);
        let readers = [0, client].map(|host| world.watch(host, &format!("{ALL}&stall=20")));
        world.run(secs(2));
        assert_eq!(world.request(client, "DELETE", ALL, "").status, 200);
        assert_eq!(world.get(client, ALL).status, 404);
        for reader in readers {
            let reply = world.reply(reader);
            assert!((reply.index(), &reply.body) == (before.index(), &before.body), "{}", reply.status);
        }
    }
}

#[test]
fn a_very_large_delete_is_logged_as_a_range_that_leaves_no_trace_for_a_rollback() {
    let has_range = |world: &World, host| {
        world.disk(host, |disk| disk.files()[&File::Log].windows(5).any(|it| it == b"range"))
    };
    for crashes in [false, true] {
        let (mut world, client) = with_client(1);
        // The neighbors are so large that the delete alone would not cause a compaction.
        ["big", "big0"].into_iter().for_each(|key| world.set(0, key, &"a".repeat(400_000)));
        for round in 0..7 {
            let set = |n| json!({"KV": {"Verb": "set", "Key": format!("big/{round}/{n}")}});
            assert_eq!(world.put(0, "/v1/txn", (0..100).map(set).collect::<Value>()).status, 200);
        }
        let id = world.put(client, "/v1/session/create", "").id();
        assert_eq!(world.put(client, &format!("/v1/kv/big/5/5?acquire={id}"), "").text(), "true");
        let index = world.get(client, ALL).index();
        let watches = ["big/?keys", "big/5/?keys", "big/5/5?raw"]
            .map(|target| world.watch(client, &format!("/v1/kv/{target}&index={index}")));
        world.run(secs(2));
        world.crash(2);
        assert_eq!(world.request(0, "DELETE", ALL, "").status, 200);
        assert!(has_range(&world, 0));
        if crashes {
            (0..2).for_each(|host| world.crash(host));
            (0..2).for_each(|host| world.start(host));
        } else {
            watches.into_iter().for_each(|it| assert_eq!(world.wait(secs(1), it).unwrap().status, 404));
        }
        world.run(secs(5));
        assert!(!has_range(&world, 0) && !has_range(&world, 1));
        assert_eq!(world.get(client, "/v1/kv/big?keys").json(), json!(["big", "big0"]));
        world.start(2);
        world.converge(secs(10)).unwrap();
        world.compare_replicas().unwrap();
    }
}

#[test]
fn a_leader_holds_each_key_and_session_once() {
    let (mut world, client) = with_client(1);
    let send = |method, target: &str, body: String| world.shared.send(client, method, target, body);
    let mut requests = Vec::new();
    // Overwrites, sessions and large writes overlap with the batches before them.
    for round in 0..20 {
        let set = |n| json!({"KV": {"Verb": "set", "Key": format!("big/{}/{n}", round / 2), "Flags": round}});
        let delete = json!({"KV": {"Verb": "delete-tree", "Key": format!("big/{}/9", round / 2)}});
        let operations = (0..100).map(set).chain((round % 3 == 0).then_some(delete));
        requests.push(send("PUT", "/v1/txn", operations.collect::<Value>().to_string()));
        requests.push(send("PUT", &format!("/v1/kv/{round}"), "a".repeat(round * 5000)));
        requests.push(send("PUT", "/v1/session/create", String::new()));
    }
    requests.into_iter().for_each(|request| assert_eq!(world.reply(request).status, 200));
    // A transaction that fails puts the deleted keys back.
    let failing =
        json!([{"KV": {"Verb": "delete-tree", "Key": "big/"}}, {"KV": {"Verb": "get", "Key": "none"}}]);
    assert_eq!(world.put(client, "/v1/txn", failing).status, 409);
    world.run(secs(1));

    let working =
        world.call(0, |replica| async move { replica.write(|store, _| (store.clone(), None)).await });
    let (working, applied) = (working.unwrap(), world.contents(0).unwrap());
    assert!(working.len() > 900 && working.session_count() == 21);
    assert_eq!(working.pinned_bytes(applied.store()), 0);
    assert!(working.sessions().zip(applied.store().sessions()).all(|(a, b)| std::ptr::eq(a, b)));
    world.compare_replicas().unwrap();
}

#[test]
fn a_forwarded_response_fails_if_the_leader_crashes_midway() {
    let (mut world, client) = with_client(1);
    fill(&mut world, 5, "a");
    let reader = world.watch(client, &format!("{ALL}&stall=5"));
    world.run(secs(2));
    world.crash(0);
    assert_eq!(world.reply(reader).text(), CUT_OFF);
}

#[test]
fn a_slow_reader_is_cut_off_only_if_it_pins_much_overwritten_data() {
    let mut world = single::cluster();
    fill(&mut world, 140, "a");
    let readers = [0, 1].map(|host| world.watch(host, &format!("{ALL}&stall=40")));
    world.run(secs(2));
    // A key that is overwritten again and again is pinned once.
    (0..140).for_each(|n| fill(&mut world, 1, ["b", "c"][n % 2]));
    world.run(secs(10));
    assert_eq!(world.count_logged(0, "Cut off a slow reader"), 0);
    world.request(0, "DELETE", ALL, "");
    world.run(secs(7));
    assert_eq!(world.count_logged(0, "Cut off a slow reader"), 2);
    readers.into_iter().for_each(|reader| assert_eq!(world.reply(reader).text(), CUT_OFF));
}

#[test]
fn a_blocking_query_waits_even_if_its_response_is_too_large_to_cache() {
    let mut world = single::cluster();
    fill(&mut world, 26, "a");
    let index = world.get(1, "/v1/kv/big/?keys").index();
    let mut watch = world.watch(1, &format!("{ALL}&index={index}"));
    world.run(secs(20));
    assert!(watch.try_recv().is_err());
    world.set(0, "big/small", "");
    let reply = world.reply(watch);
    assert!(reply.index() > index && reply.body.len() > 16 << 20 && reply.body.ends_with(b"}]"));
}

#[test]
fn a_session_with_many_locks_expires_in_one_commit() {
    for (mut world, client) in [with_client(1), (single::cluster(), 1)] {
        let id = world.put(client, "/v1/session/create", json!({"TTL": "10s", "Behavior": "delete"})).id();
        for round in 0..6 {
            let lock = |n| json!({"KV": {"Verb": "lock", "Key": format!("big/{round}/{n}"), "Session": id}});
            assert_eq!(world.put(client, "/v1/txn", (0..100).map(lock).collect::<Value>()).status, 200);
        }
        assert_eq!(
            world.get(client, "/v1/session/locks?detailed").json()[&id].as_array().unwrap().len(),
            600
        );
        let index = world.get(client, ALL).index();
        let after = world.get(client, &format!("{ALL}&index={index}"));
        assert_eq!((after.status, after.index()), (404, index + 1));
    }
}

#[test]
fn writes_that_queue_for_long_neither_fail_nor_delay_a_renewal() {
    let mut world = single::cluster();
    let id = world.put(1, "/v1/session/create", json!({"TTL": "1h"})).id();
    world.disk(0, |disk| disk.sync_time = secs(20));
    let write =
        |n| world.shared.send(1, "PUT", &format!("/v1/kv/{n}"), vec![0; if n < 80 { 500_000 } else { 1 }]);
    let writes: Vec<_> = (0..300).map(write).collect();
    world.run(secs(10));
    world.disk(0, |disk| disk.sync_time = secs(0));
    for _ in 0..20 {
        let renewal = world.shared.send(1, "PUT", &format!("/v1/session/renew/{id}"), "");
        assert_eq!(world.wait(secs(1), renewal).expect("the renewal is waiting").status, 200);
    }
    writes.into_iter().for_each(|write| assert_eq!(world.reply(write).text(), "true"));
}

#[test]
fn a_session_that_a_rollback_brings_back_keeps_its_last_renewal() {
    let mut world = single::cluster();
    let id = world.put(0, "/v1/session/create", json!({"TTL": "10s"})).id();
    world.run(secs(15));
    world.put(0, &format!("/v1/session/renew/{id}"), "");
    world.disk(0, |disk| disk.is_full = true);
    assert_eq!(world.put(0, &format!("/v1/session/destroy/{id}"), "").status, 500);
    world.disk(0, |disk| disk.is_full = false);
    for (seconds, count) in [(18, 1), (4, 0)] {
        world.run(secs(seconds));
        assert_eq!(world.get(0, "/v1/session/list").json().as_array().unwrap().len(), count);
    }
}
