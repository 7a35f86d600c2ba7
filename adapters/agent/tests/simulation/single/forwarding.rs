//! Requests through an agent without a store, and the sessions of such agents.

use serde_json::{Value, json};
use tidings_agent_daemon::agent::signals::AgentSignal;

use super::{HOST, OTHER, cluster, cluster_with, has_status, logs, reads_the_key};
use crate::harness::http::{Pending, Reply};
use crate::harness::{World, millis, secs};

#[track_caller]
fn assert_unavailable(world: &mut World, requests: impl IntoIterator<Item = Pending>) {
    let started = world.shared.now();
    for request in requests {
        let reply = world.reply(request);
        assert!(
            reply.status == 500 && reply.text().starts_with("No cluster leader: the store host \"host\" "),
            "{reply:?}"
        );
    }
    assert!(world.shared.now() - started < secs(7));
}

#[test]
fn an_unavailable_store_gives_only_that_error() {
    let mut world = cluster();
    let b = world.launch("b", json!({}));
    let session = world.put(b, "/v1/session/create", "").id();
    let info = world.get(OTHER, &format!("/v1/session/info/{session}")).json();
    assert_eq!(info[0]["Node"], "b", "a session is on the node whose agent was asked");
    world.set(OTHER, &format!("lock?acquire={session}"), "");
    let index = world.get(b, "/v1/kv/x").index();
    let waiting = world.watch(b, &format!("/v1/kv/x?index={index}&wait=60s"));
    world.run(millis(300));
    world.crash(HOST);
    assert_unavailable(&mut world, [waiting]);
    let requests = [
        ("GET", "/v1/kv/x"),
        ("GET", "/v1/kv/x?stale"),
        ("GET", "/v1/kv/missing"),
        ("PUT", "/v1/kv/x"),
        ("PUT", "/v1/kv/lock?acquire=94fc5ae0-3d8b-4ce2-a6b9-5b9a1a4e5b3c"),
        ("DELETE", "/v1/kv/x"),
        ("PUT", "/v1/session/create"),
        ("GET", "/v1/session/list"),
        ("PUT", "/v1/txn"),
    ];
    let requests = requests.map(|(method, path)| world.shared.send(OTHER, method, path, "[]"));
    assert_unavailable(&mut world, requests);

    let early = world.watch(OTHER, "/v1/kv/x?raw");
    world.run(secs(3));
    world.come_back(HOST);
    assert_eq!(world.reply(early).text(), "1");
    assert_eq!(world.get(b, "/v1/kv/lock").json()[0]["Session"], session);

    world.set_paused(HOST, true);
    let read = world.watch(OTHER, "/v1/kv/x");
    assert_unavailable(&mut world, [read]);
    world.set_paused(HOST, false);
    reads_the_key(&mut world, OTHER);
    world.leave(HOST);
    has_status(&mut world, OTHER, 501);
}

#[test]
fn a_write_to_a_frozen_host_is_applied_at_most_once_and_only_if_its_error_allows_it() {
    let mut world = cluster();
    let quiet = world.launch("quiet", json!({}));
    reads_the_key(&mut world, quiet);
    let mut writes = Vec::new();
    for name in 0..60 {
        world.set_paused(HOST, name >= 30);
        let body = json!({"Name": name.to_string(), "Checks": []});
        writes.push(world.shared.send(OTHER, "PUT", "/v1/session/create", body.to_string()));
        world.run(millis(5));
    }
    // An agent whose channel was quiet finds out that the host is gone before it sends the write.
    let held = world.shared.send(quiet, "PUT", "/v1/kv/held", "1");
    assert_unavailable(&mut world, [held]);
    world.run(secs(2));
    world.set_paused(HOST, false);
    world.run(secs(2));
    let replies: Vec<Reply> = writes.into_iter().map(|write| world.reply(write)).collect();
    let sessions = world.get(OTHER, "/v1/session/list").json();
    for (name, reply) in replies.iter().enumerate() {
        let count =
            sessions.as_array().unwrap().iter().filter(|it| it["Name"] == json!(name.to_string())).count();
        assert!(
            count == usize::from(reply.status == 200) || reply.is_unknown() && count == 1,
            "{count} of {reply:?}"
        );
    }
    assert!(replies.iter().any(Reply::is_unknown));
    assert_eq!(world.get(HOST, "/v1/kv/held").status, 404);
}

#[test]
fn of_two_established_stores_none_answers_until_one_is_removed() {
    let mut world = cluster();
    let second = world.launch("second", json!({"store": true, "retry_join": []}));
    let user = world.launch("user", json!({"retry_join": [world.address(second)]}));
    world.set(user, "y", "1");
    world.put(user, &format!("/v1/agent/join/{}", world.address(HOST)), "");
    let names_both = |reply: Reply| {
        reply.status == 500
            && reply.text().contains("multiple agents host a store: \"host\" (store ")
            && reply.text().contains(") and \"second\" (store ")
    };
    for host in world.all() {
        world.eventually("both are named", |world| names_both(world.get(host, "/v1/kv/x")));
        assert!(names_both(world.put(host, "/v1/kv/x", "2")));
    }
    // A failed host may come back.
    world.crash(second);
    logs(&mut world, OTHER, "EventMemberFailed: second");
    assert!(names_both(world.get(OTHER, "/v1/kv/x")));
    world.hosts[second].config = json!({});
    world.come_back(second);
    // Its user still remembers that store.
    world.eventually("the store is removed", |world| {
        world.put(user, "/v1/agent/force-leave/second", "");
        world.value(user, "x") == "1"
    });
    world.all().into_iter().for_each(|host| reads_the_key(&mut world, host));
}

#[test]
fn only_the_agent_itself_can_announce_its_store() {
    let mut world = cluster();
    let found = world.get(OTHER, "/v1/catalog/service/tidings-store").json();
    assert_eq!((found[0]["Node"].as_str(), found.as_array().unwrap().len()), (Some("host"), 1));
    assert_eq!(found[0]["ServiceMeta"]["store"].as_str().unwrap().len(), 36);
    let named = json!({"Name": "tidings-store"});
    let service = json!({"ID": "x", "Service": "Tidings-Store"});
    let on = |node: &str| json!({"Node": node, "Address": "192.0.2.1", "Service": service});
    for (host, path, body) in [
        (OTHER, "/v1/agent/service/register", &named),
        (HOST, "/v1/agent/service/register", &named),
        (HOST, "/v1/agent/service/deregister/tidings-store", &Value::Null),
        (HOST, "/v1/agent/service/maintenance/tidings-store?enable=true", &Value::Null),
        (OTHER, "/v1/catalog/register", &on("other")),
        (OTHER, "/v1/catalog/register", &on("host")),
        (OTHER, "/v1/catalog/register", &on("printer")),
        (OTHER, "/v1/catalog/deregister", &json!({"Node": "host", "ServiceID": "tidings-store"})),
    ] {
        let reply = world.put(host, path, body);
        assert!(
            reply.status >= 400 && reply.text().contains("reserved for agents"),
            "{path} {body}: {reply:?}"
        );
    }
    world.set(OTHER, "x", "2");
}

#[test]
fn sessions_end_with_the_agent_of_their_node() {
    let mut world = cluster();
    let b = world.launch("b", json!({}));
    let [first, second] =
        [OTHER, b].map(|host| world.put(host, "/v1/session/create", json!({"LockDelay": "0s"})).id());
    world.set(OTHER, &format!("lock?acquire={first}"), "");
    let acquire = format!("/v1/kv/lock?acquire={second}");
    assert_eq!(world.put(b, &acquire, "").text(), "false");
    world.crash(OTHER);
    world.eventually("the lock is free", |world| world.put(b, &acquire, "").text() == "true");
    assert_eq!(world.get(b, &format!("/v1/session/info/{first}")).text(), "[]");
}

#[test]
fn a_restart_goes_unnoticed_and_a_crash_ends_instances_and_sessions() {
    const HEALTHY: &str = "/v1/health/service/web?passing";
    const SESSIONS: &str = "/v1/session/list";
    let has_len = |world: &mut World, path, len| {
        world.eventually(path, |world| world.get(OTHER, path).json().as_array().unwrap().len() == len);
    };
    // Only the closed port can end a suspicion within the time of this test.
    let patient = json!({"timings": {"suspicion": {"mult": 100}}});
    let mut world = cluster_with(patient.clone(), patient.clone());
    let web = world.launch("web", patient);
    assert_eq!(world.put(web, "/v1/agent/service/register", json!({"Name": "web"})).status, 200);
    assert_eq!(world.put(web, "/v1/session/create", "{}").status, 200);
    has_len(&mut world, HEALTHY, 1);

    world.stop(web, AgentSignal::Terminate);
    world.eventually("it is suspected twice", |world| {
        world.count_logged(OTHER, "Suspect web has failed") >= 2
    });
    world.come_back(web);
    logs(&mut world, web, "Refuting");
    for host in [HOST, OTHER] {
        assert_eq!(["EventMemberFailed", "is closed"].map(|text| world.count_logged(host, text)), [0, 0]);
    }
    has_len(&mut world, SESSIONS, 1);
    // An update that is sent after the refutation, which ends the exemption.
    assert_eq!(world.put(web, "/v1/agent/service/register", json!({"Name": "web", "ID": "2"})).status, 200);
    has_len(&mut world, HEALTHY, 2);

    world.crash(web);
    has_len(&mut world, HEALTHY, 0);
    has_len(&mut world, SESSIONS, 0);
}

#[test]
fn a_transaction_compares_the_catalog_indexes_that_its_client_has_read() {
    let mut world = cluster();
    let node = json!({"Node": "ext", "Address": "127.0.0.1", "Check": {"Name": "c", "Status": "passing"}});
    assert_eq!(world.put(OTHER, "/v1/catalog/register", node).status, 200);
    let read = |world: &mut World| world.get(OTHER, "/v1/health/node/ext").json()[0].take();
    let mut check = read(&mut world);
    check["Status"] = json!("critical");
    let body = |verb| json!([{"Check": {"Verb": "cas", "Check": check}}, {"KV": {"Verb": verb, "Key": "k"}}]);
    let refused = world.put(OTHER, "/v1/txn", body("get"));
    assert_eq!((refused.status, &refused.json()["Errors"][0]["OpIndex"]), (409, &json!(1)));
    assert_eq!(read(&mut world)["Status"], "passing");
    assert_eq!(world.put(OTHER, "/v1/txn", body("set")).json()["Results"].as_array().map(Vec::len), Some(2));
    assert_eq!(read(&mut world)["Status"], "critical");
    assert_eq!(world.get(HOST, "/v1/kv/k").status, 200);
}

#[test]
fn agents_that_start_together_do_not_report_that_there_is_no_store() {
    let mut world = cluster();
    let a = world.add("a", json!({}));
    world.hosts[a].config["snapshot_path"] = json!(world.disk(a, |disk| disk.dir.join("snapshot")));
    world.come_back(a);
    let b = world.launch("b", json!({"retry_join": [world.address(a)]}));
    reads_the_key(&mut world, b);
    world.run(secs(1));
    // From now on it finds the others in its snapshot alone.
    world.hosts[a].config["retry_join"] = json!([]);
    world.crash(a);
    world.crash(b);
    let early = [b, a].map(|host| {
        world.come_back(host);
        world.watch(host, "/v1/kv/x?raw")
    });
    early.into_iter().for_each(|read| assert_eq!(world.reply(read).text(), "1"));
}

#[test]
fn a_hundred_thousand_keys_are_listed_through_another_agent() {
    let mut world = cluster();
    let set = |key| json!({"KV": {"Verb": "set", "Key": format!("many/{key:06}"), "Value": "dmFsdWU="}});
    for (first, host) in (0..100_000).step_by(125).zip([HOST, OTHER].into_iter().cycle()) {
        assert_eq!(world.put(host, "/v1/txn", Value::from_iter((first..first + 125).map(set))).status, 200);
    }
    assert_eq!(world.get(OTHER, "/v1/kv/many/?keys").json().as_array().unwrap().len(), 100_000);
    // The longest responses are those with large values.
    (0..10).for_each(|key| world.set(OTHER, &format!("large/{key}"), &"x".repeat(300_000)));
    let [direct, forwarded] = [HOST, OTHER].map(|host| world.get(host, "/v1/kv/large/?recurse").body);
    assert!(
        direct == forwarded && direct.len() > 4_000_000,
        "{} and {} bytes",
        direct.len(),
        forwarded.len()
    );
}

/// Depending on the round trip, the deadline interrupts the last attempt.
#[test]
fn the_reason_for_a_refusal_reaches_the_client_at_any_latency() {
    let dir = tempfile::tempdir().unwrap();
    for words in ["tls ca create", "tls cert create -server"] {
        let mut command = std::process::Command::new(crate::program::PROGRAM);
        command.env_clear().envs(crate::program::clean_environment());
        assert!(command.args(words.split(' ')).current_dir(&dir).output().unwrap().status.success());
    }
    let mut world = World::new(1, None);
    world.defaults = json!({"encrypt_key": crate::acls::GOSSIP_KEY});
    let host = json!({
        "store": true,
        "store_tls": "require",
        "store_tls_ca_file": dir.path().join("consul-agent-ca.pem"),
        "store_tls_cert_file": dir.path().join("dc1-server-consul-0.pem"),
        "store_tls_key_file": dir.path().join("dc1-server-consul-0-key.pem"),
    });
    world.launch("host", host);
    let client = world.launch("client", json!({}));
    world.run(secs(5));
    for round_trip in (20..200).step_by(30) {
        world.set_round_trip(client, millis(round_trip));
        let reply = world.put(client, "/v1/kv/key", "");
        assert!(reply.text().contains("it requires TLS"), "{round_trip} ms: {reply:?}");
    }
}
