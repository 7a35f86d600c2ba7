//! Blocking queries and stale reads through an agent without a store.

use std::time::Duration;

use serde_json::json;
use tidings_agent_daemon::agent::signals::AgentSignal;

use super::{HOST, OTHER, cluster, cluster_with, reads_the_key};
use crate::harness::http::{Pending, Reply};
use crate::harness::{World, millis, secs};

fn watch(world: &World, key: impl std::fmt::Display, index: u64) -> Pending {
    world.watch(OTHER, &format!("/v1/kv/{key}?raw&index={index}&wait=60s"))
}

/// The clients' blocking queries at the store. The store host has one more, for changes of the prepared queries.
fn waiting_at_store(world: &mut World) -> usize {
    let metrics = world.get(HOST, "/metrics");
    metrics
        .text()
        .lines()
        .find_map(|it| it.strip_prefix("tidings_store_blocking_queries ")?.parse::<usize>().ok())
        .unwrap()
        - 1
}

#[test]
fn clients_that_wait_for_the_same_change_share_a_request() {
    let mut world = cluster();
    let index = world.get(OTHER, "/v1/kv/x").index();
    let mut clients: Vec<_> = (0..150).map(|_| watch(&world, "x", index)).collect();
    world.run(millis(500));
    assert_eq!(waiting_at_store(&mut world), 1);
    world.set(OTHER, "x", "2");
    clients.push(watch(&world, "x", index));
    clients.into_iter().for_each(|client| assert_eq!(world.reply(client).text(), "2"));
    // A blocking query that times out gets the current value.
    let (index, started) = (world.get(OTHER, "/v1/kv/x").index(), world.shared.now());
    assert_eq!(world.get(OTHER, &format!("/v1/kv/x?raw&index={index}&wait=1s")).text(), "2");
    assert!(world.shared.now() - started >= secs(1));
}

#[test]
fn too_many_watches_are_rejected_and_leave_room_for_writes() {
    // Each of these limits allows 100 watches.
    let at_agent = json!({"timings": {"requests": {"per_member_max": 1}}});
    let at_host = json!({"timings": {"requests": {"open_max": 1, "per_member_max": 1}}});
    for (mut world, limited, setting) in [
        (cluster_with(json!({}), at_agent), OTHER, "timings.requests.per_member_max"),
        (cluster_with(at_host, json!({})), HOST, "timings.requests.open_max"),
    ] {
        let renewal = format!("/v1/session/renew/{}", world.put(OTHER, "/v1/session/create", "").id());
        (0..110).for_each(|key| world.set(OTHER, &key.to_string(), ""));
        let index = world.get(OTHER, "/v1/kv/109").index();
        let mut clients: Vec<_> = (0..110).map(|key| watch(&world, key, index)).collect();
        world.run(secs(1));
        let started = world.shared.now();
        for _ in 0..20 {
            world.set(OTHER, "x", "1");
            assert_eq!(world.put(OTHER, &renewal, "").status, 200);
        }
        assert!(world.shared.now() - started < secs(2));
        let rejected: Vec<Reply> = clients.iter_mut().filter_map(|client| client.try_recv().ok()).collect();
        assert_eq!(rejected.len(), 10);
        assert!(rejected.iter().all(|it| it.status == 429 && it.text().contains(setting)), "{rejected:?}");
        assert_eq!(world.count_logged(limited, "Refusing requests: "), 1);
    }
}

#[test]
fn blocking_queries_on_sessions_use_three_quarters_of_the_streams() {
    let mut world =
        cluster_with(json!({"timings": {"requests": {"open_max": 8, "per_member_max": 8}}}), json!({}));
    let index = world.get(OTHER, "/v1/session/list").index();
    let clients: Vec<_> = (0..10)
        .map(|node| world.watch(OTHER, &format!("/v1/session/node/n{node}?index={index}&wait=60s")))
        .collect();
    world.run(secs(2));
    assert_eq!(world.put(OTHER, "/v1/session/create", "").status, 200);
    let mut statuses: Vec<u16> = clients.into_iter().map(|client| world.reply(client).status).collect();
    statuses.sort_unstable();
    assert_eq!(statuses, [&[200; 6][..], &[429; 4]].concat());
}

#[test]
fn a_blocking_query_outlives_a_restart_of_the_store_host() {
    let mut world = cluster();
    let index = world.get(OTHER, "/v1/kv/x").index();
    let waiting = watch(&world, "x", index);
    for is_planned in [false, true] {
        world.run(secs(8));
        if is_planned {
            world.stop(HOST, AgentSignal::Terminate)
        } else {
            world.crash(HOST)
        }
        world.come_back(HOST);
    }
    reads_the_key(&mut world, OTHER);
    world.set(OTHER, "x", "2");
    assert_eq!(world.reply(waiting).text(), "2");
}

/// The age of a response that came from the cache.
#[track_caller]
fn age(reply: &Reply) -> Duration {
    assert!(reply.headers.get("x-consul-knownleader").is_some_and(|it| it == "false"), "{reply:?}");
    millis(reply.number("x-consul-lastcontact"))
}

#[test]
fn watched_keys_can_be_read_stale_until_the_store_host_returns() {
    let mut world = cluster();
    let start = |world: &World, target: &str| world.watch(OTHER, &format!("/v1/kv/{target}"));
    let read = |world: &mut World, target: &str| world.reply(start(world, target));
    ["app/a", "unwatched", "idle"].into_iter().for_each(|key| world.set(OTHER, key, "1"));
    let index = read(&mut world, "app/a").index();
    for target in ["app/?recurse&stale", "missing?stale", "idle?stale"] {
        assert_eq!(read(&mut world, target).headers["x-consul-knownleader"], "true");
    }
    let strict = start(&world, &format!("app/a?index={index}&wait=60s"));
    let patient = start(&world, &format!("app/a?stale&index={index}&wait=60s"));
    // Keep-alives show that the watched key is still current, but say nothing about the idle one.
    world.run(secs(5));
    world.crash(HOST);

    let watched = read(&mut world, "app/a?stale");
    assert_eq!((watched.json()[0]["Value"].as_str(), watched.index()), (Some("MQ=="), index));
    assert!(age(&read(&mut world, "idle?stale")) > age(&watched) + secs(1));
    assert_eq!(read(&mut world, "app/?stale&recurse").json()[0]["Key"], "app/a");
    let missing = read(&mut world, "missing?stale");
    assert!(missing.status == 404 && age(&missing) >= secs(5));
    let later = format!("app/a?stale&index={}&wait=1s", index + 1);
    let failing = ["app/a", "app/a?consistent", "unwatched?stale", "idle?stale&max_stale=1s", &later]
        .map(|target| start(&world, target));
    let started = world.shared.now();
    let timed_out = read(&mut world, &format!("app/a?stale&index={index}&wait=1s"));
    assert!(world.shared.now() - started >= secs(1) && age(&timed_out) >= secs(1));
    for client in failing.into_iter().chain([strict]) {
        let reply = world.reply(client);
        assert!(reply.status == 500 && reply.text().starts_with("No cluster leader"), "{reply:?}");
    }

    world.run(secs(10));
    world.come_back(HOST);
    world.set(OTHER, "app/a", "2");
    let fresh = world.reply(patient);
    assert!(
        fresh.json()[0]["Value"] == "Mg==" && fresh.headers["x-consul-knownleader"] == "true",
        "{fresh:?}"
    );
}
