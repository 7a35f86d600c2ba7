//! Agents share the store in the memory of a `-dev` agent.

use serde_json::{Value, json};
use tidings_agent_daemon::agent::signals::AgentSignal::Interrupt;

use super::{HOST, cluster, has_status, logs, reads_the_key};
use crate::harness::{World, secs};

/// Simulated hosts are not on loopback, so they need the setting.
fn dev() -> Value {
    json!({"dev": true, "data_dir": "", "dev_share_store": true})
}

fn unjoined(mut config: Value) -> Value {
    config["retry_join"] = json!([]);
    config
}

fn join(world: &mut World, host: usize, seed: usize) {
    assert_eq!(world.put(host, &format!("/v1/agent/join/{}", world.address(seed)), "").status, 200);
    world.run(secs(2));
}

fn troubles(world: &mut World, host: usize) -> Vec<String> {
    let found = world.get(host, "/v1/agent/problems").json();
    found.as_array().unwrap().iter().map(|it| it["trouble"].as_str().unwrap().to_owned()).collect()
}

/// Whether a new session gets the lock `job`.
fn acquires(world: &mut World, host: usize) -> bool {
    let created = world.put(host, "/v1/session/create", json!({"TTL": "20s", "NodeChecks": []}));
    created.status == 200
        && world.put(host, &format!("/v1/kv/job?acquire={}", created.id()), "").text() == "true"
}

#[test]
fn members_use_the_store_of_the_first_dev_agent() {
    let mut world = World::new(1, None);
    let first = world.launch("z", dev());
    world.run(secs(1));
    let others = [world.launch("a", dev()), world.launch("plain", json!({}))];
    world.set(others[0], "x", "1");
    assert!(acquires(&mut world, others[1]));
    for host in world.all() {
        assert_eq!((world.value(host, "x"), acquires(&mut world, host)), ("1".to_owned(), false));
        assert_eq!(troubles(&mut world, host), [""; 0]);
        let status = world.get(host, "/v1/control/store-status").json();
        let expected = if host == first { Value::Null } else { "z".into() };
        assert_eq!((&status["kind"], &status["host"]), (&json!("memory"), &expected));
    }
    let query = r#"{"Name": "q", "Service": {"Service": "web"}}"#;
    assert_eq!(world.request(others[0], "POST", "/v1/query", query).status, 200);
    world
        .eventually("the query is shared", |world| world.get(others[1], "/v1/query/q/execute").status == 200);
}

#[test]
fn a_store_with_data_wins_and_two_of_them_are_an_error() {
    let mut world = World::new(1, None);
    let [empty, used, third] = ["empty", "used", "third"].map(|name| world.launch(name, unjoined(dev())));
    world.set(used, "x", "1");
    world.set(third, "x", "3");
    assert_eq!(world.get(empty, "/v1/kv/x").status, 404, "agents that have not joined are independent");
    join(&mut world, used, empty);
    assert_eq!(world.value(empty, "x"), "1");

    join(&mut world, third, empty);
    for host in world.all() {
        let error = world.value(host, "x");
        assert!(error.starts_with("multiple agents host a store: \"third\" (store "), "{error}");
        assert_eq!(error.matches("in memory, 1 key)").count(), 2, "{error}");
        assert_eq!(troubles(&mut world, host), ["store-duplicate"]);
    }
    world.stop(third, Interrupt);
    world.hosts[third].config = dev();
    world.come_back(third);
    world.all().into_iter().for_each(|host| reads_the_key(&mut world, host));
}

#[test]
fn a_persistent_store_is_never_displaced() {
    let mut world = cluster();
    let empty = world.launch("empty", dev());
    assert_eq!(world.value(empty, "x"), "1");
    let used = world.launch("used", unjoined(dev()));
    world.set(used, "x", "dev");
    join(&mut world, used, HOST);
    assert!(world.value(used, "x").starts_with("multiple agents host a store"));
    assert_eq!([HOST, empty].map(|host| world.value(host, "x")), ["1"; 2]);
    assert_eq!(troubles(&mut world, HOST), ["store-stray"]);

    world.stop(used, Interrupt);
    world.crash(HOST);
    world.run(secs(40));
    assert!(world.value(empty, "x").contains("the store host \"host\" has been unreachable"));
}

#[test]
fn a_lost_store_is_replaced_only_after_its_lock_holders_have_stopped() {
    for (other, is_crash, returns) in
        [(dev(), false, false), (dev(), true, false), (dev(), true, true), (json!({}), true, true)]
    {
        let mut world = World::new(1, None);
        let first = world.launch("first", dev());
        world.run(secs(1));
        let other = world.launch("other", other);
        assert!(acquires(&mut world, other));
        world.run(secs(1));
        let lost = world.shared.now();
        if is_crash {
            world.crash(first)
        } else {
            world.stop(first, Interrupt)
        }
        if returns {
            world.come_back(first);
        }
        let contender = if returns { first } else { other };
        world.run_until(secs(45), "the lock is free", |world| acquires(world, contender)).unwrap();
        assert!(world.shared.now() - lost >= secs(20), "{:?}", world.shared.now() - lost);
        assert!(!acquires(&mut world, other));
        logs(&mut world, other, "its keys, sessions and locks are lost");
    }
}

#[test]
fn blocking_queries_follow_when_an_empty_store_gives_way() {
    let mut world = World::new(1, None);
    let empty = world.launch("empty", unjoined(dev()));
    let plain = world.launch("plain", json!({}));
    let watches = [empty, plain].map(|host| {
        let index = world.get(host, "/v1/kv/x").index();
        world.watch(host, &format!("/v1/kv/x?raw&index={index}"))
    });
    let used = world.launch("used", unjoined(dev()));
    world.set(used, "x", "1");
    join(&mut world, used, empty);
    watches.into_iter().for_each(|watch| assert_eq!(world.wait(secs(5), watch).unwrap().text(), "1"));
}

#[test]
fn prepared_queries_move_to_the_next_store() {
    let mut world = World::new(1, None);
    let first = world.launch("first", dev());
    world.run(secs(1));
    let second = world.launch("second", dev());
    let query = r#"{"Name": "q", "Service": {"Service": "web"}}"#;
    assert_eq!(world.request(second, "POST", "/v1/query", query).status, 200);
    world.stop(first, Interrupt);
    has_status(&mut world, second, 404);
    let new = world.launch("new", json!({}));
    world.eventually("the query is shared", |world| world.get(new, "/v1/query/q/execute").status == 200);
}

#[test]
fn the_cluster_has_no_store_once_its_only_dev_agent_is_gone() {
    let mut world = World::new(1, None);
    let (host, plain) = (world.launch("dev", dev()), world.launch("plain", json!({})));
    world.set(plain, "x", "1");
    world.crash(host);
    has_status(&mut world, plain, 501);
}

#[test]
fn without_the_setting_each_agent_beyond_loopback_keeps_its_own_store() {
    let mut world = World::new(1, None);
    let private = json!({"dev": true, "data_dir": ""});
    let first = world.launch("first", private.clone());
    world.set(first, "x", "1");
    assert_eq!(troubles(&mut world, first), [""; 0]);
    let (second, plain) = (world.launch("second", private), world.launch("plain", json!({})));
    assert_eq!([second, plain].map(|host| world.get(host, "/v1/kv/x").status), [404, 501]);
    for host in [first, second] {
        logs(&mut world, host, "has its own store");
        assert_eq!(troubles(&mut world, host), ["store-not-shared"]);
    }
}
