//! What operators and their tools see of a replicated store, and what still works without a quorum.

use serde_json::{Value, json};
use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_agent_store::backup::archive;

use super::{
    STABILIZATION, STORE_KEY, add_spare, metric, problems, replicas, single_store, status, with_client,
};
use crate::harness::{World, millis, secs};
use crate::single;

const GOSSIP_KEY: &str = "ZmVkY2JhOTg3NjU0MzIxMA==";
const HEALTH: &str = "/v1/operator/autopilot/health";
const CONFIGURATION: &str = "/v1/operator/raft/configuration";

fn probe(world: &mut World, host: usize, name: &str) -> String {
    let reply = world.get(host, &format!("/v1/status/{name}"));
    format!("{} {}", reply.status, reply.json()["State"].as_str().unwrap())
}

#[test]
fn the_checks_tell_when_the_next_replica_may_stop() {
    let (mut world, client) = with_client(1);
    assert_eq!(
        [0, 1, client].map(|host| probe(&mut world, host, "replica")),
        ["200 current", "200 current", "503 not-a-replica"]
    );
    assert_eq!(probe(&mut world, client, "redundancy"), "200 redundant");
    world.wipe(2);
    assert_eq!(probe(&mut world, client, "redundancy"), "503 degraded");
    assert!(status(&mut world, client)["problem"]["advice"].to_string().contains("there is none"));
    world.come_back(2);
    world.eventually("it is back", |world| probe(world, 2, "replica").starts_with("200"));
    assert_eq!(probe(&mut world, 2, "replica"), "200 current", "an empty disk is not ready as a spare");
    let spare = add_spare(&mut world, "spare");
    world.eventually("a spare is ready", |world| probe(world, spare, "replica") == "200 spare");
    (0..2).for_each(|host| world.crash(host));
    world.run(secs(3));
    assert_eq!(
        ["ready", "replica", "redundancy"].map(|name| probe(&mut world, 2, name)),
        ["200 ready", "503 behind", "503 unavailable"]
    );
}

#[test]
fn spares_are_ready_before_the_store_exists() {
    let mut world = replicas(1, 2, 3, None);
    (0..2).for_each(|host| world.come_back(host));
    world.eventually("it is ready", |world| probe(world, 0, "replica") == "200 spare");
    assert_eq!(probe(&mut world, 0, "redundancy"), "503 unavailable");
}

#[test]
fn monitoring_for_consul_sees_a_lost_quorum() {
    let (mut world, client) = with_client(1);
    let fields = |body: &Value| {
        [body, &body["Servers"][0]].map(|it| {
            let mut fields: Vec<_> = it
                .as_object()
                .unwrap()
                .iter()
                .map(|(name, value)| (name.clone(), std::mem::discriminant(value)))
                .collect();
            fields.sort_by(|a, b| a.0.cmp(&b.0));
            fields
        })
    };
    for path in [HEALTH, CONFIGURATION] {
        let recorded =
            include_str!("../../vectors/consul/status.jsonl").lines().find(|line| line.contains(path));
        let (recorded, ours) =
            (serde_json::from_str::<Value>(recorded.unwrap()).unwrap(), world.get(client, path));
        assert_eq!((ours.status, fields(&ours.json())), (200, fields(&recorded["body"])));
        assert_eq!([0, 1, 2].map(|at| ours.json()["Servers"][at]["Leader"].take()), [true, false, false]);
    }
    let leads = |world: &mut World, host| {
        world.get(host, "/v1/agent/self").json()["Stats"]["consul"]["leader"].take()
    };
    assert_eq!([0, 1, client].map(|host| leads(&mut world, host)), ["true", "false", "false"]);
    world.crash(2);
    let health = world.get(client, HEALTH);
    assert!(health.status == 429 && health.json()["Servers"][2]["Healthy"] == false, "{health:?}");
    world.crash(1);
    world.run(secs(3));
    let stale = format!("{CONFIGURATION}?stale");
    assert_eq!([HEALTH, CONFIGURATION, &stale].map(|path| world.get(client, path).status), [500, 500, 200]);
    assert_eq!(leads(&mut world, 0), "false");
}

#[test]
fn a_replica_with_other_acls_degrades_the_store() {
    let mut world = replicas(1, 3, 3, None);
    let rules = r#"operator = "read"
agent_prefix "" { policy = "read" }"#;
    let access =
        json!({"policy": {"look": {"rules": rules}}, "token": {"anonymous": {"policies": ["look"]}}});
    world.hosts.iter_mut().for_each(|host| {
        host.config = json!({"store": 3, "store_key": STORE_KEY, "encrypt_key": GOSSIP_KEY, "access": access})
    });
    world.hosts[2].config["access"]["policy"]["look"]["rules"] = rules.replace("read", "write").into();
    single_store(&world, 0);
    for (state, versions) in [("degraded", 2), ("available", 1)] {
        world.start_all();
        world.converge(STABILIZATION + secs(10)).unwrap();
        world.run(secs(1));
        assert_eq!(status(&mut world, 0)["state"], state);
        assert_eq!(metric(&mut world, 0, "tidings_store_acl_versions"), versions);
        world.stop(2, AgentSignal::Terminate);
        world.hosts[2].config = world.hosts[0].config.clone();
    }
}

#[test]
fn a_stray_store_is_ignored_and_reported() {
    for (mut world, client) in [with_client(1), (single::cluster(), 1)] {
        world.set(client, "x", "kept");
        let stray = world.launch("stray", json!({"store": true, "retry_join": []}));
        world.set(stray, "x", "stray");
        assert_eq!(world.put(stray, &format!("/v1/agent/join/{}", world.address(0)), "").status, 200);
        world.run(millis(500));
        assert!(world.value(stray, "x").starts_with("multiple agents host a store"));
        for _ in 0..2 {
            assert_eq!([0, client].map(|host| world.value(host, "x")), ["kept"; 2]);
            assert_eq!(problems(&mut world, client), ["store-stray [stray]"]);
            world.crash(stray);
            world.run(secs(10));
        }
        let new = world.launch("new", json!({}));
        assert_eq!(world.value(new, "x"), "kept");
    }
}

#[test]
fn the_last_replica_gives_a_stale_backup_even_after_a_restart() {
    let (mut world, client) = with_client(1);
    world.run(secs(1));
    (0..2).for_each(|host| world.crash(host));
    for _ in 0..2 {
        for host in [client, 2] {
            let reply = world.get(host, "/v1/snapshot?stale");
            assert_eq!(reply.status, 200, "{reply:?}");
            assert_eq!(reply.headers["x-consul-knownleader"], "false");
            assert!(archive::read(&reply.body).unwrap().0.entries.iter().any(|entry| entry.key == "x"));
        }
        assert_eq!(
            ["", "?max_stale=1s"].map(|query| world.get(client, &format!("/v1/snapshot{query}")).status),
            [500; 2]
        );
        world.crash(2);
        world.come_back(2);
    }
}

#[test]
fn stale_watches_do_not_poll_during_an_outage() {
    for ((mut world, client), down) in [(with_client(1), 0..2), ((single::cluster(), 1), 0..1)] {
        let index = world.get(client, "/v1/kv/x?stale").index();
        down.for_each(|host| world.crash(host));
        let polls = |world: &mut World| {
            world.run(secs(10));
            let before = world.shared.lock().polls;
            world.run(secs(10));
            world.shared.lock().polls - before
        };
        let idle = polls(&mut world);
        let watches: Vec<_> =
            (0..200).map(|_| world.watch(client, &format!("/v1/kv/x?stale&index={index}"))).collect();
        let each = polls(&mut world).saturating_sub(idle) / 200;
        // Each attempt runs two tasks about three times, and there is one attempt per deadline.
        assert!(each < 20, "each watch has run {each} times in 10 s");
        world.start_all();
        world.set(client, "x", "new");
        watches.into_iter().for_each(|watch| assert_eq!(world.wait(secs(1), watch).unwrap().status, 200));
    }
}

#[test]
fn a_follower_of_a_leader_without_a_quorum_is_behind() {
    let mut world = replicas(1, 5, 5, None);
    single_store(&world, 0);
    world.start_all();
    world.converge(STABILIZATION + secs(10)).unwrap();
    world.set(0, "x", "old");
    world.isolate(&[0, 1]);
    world.run(secs(10));
    world.set(2, "x", "new");
    // The leader sends heartbeats in phases of two seconds.
    for _ in 0..10 {
        assert_eq!(probe(&mut world, 1, "replica"), "503 behind");
        world.run(millis(500));
    }
    assert_eq!(world.get(1, "/v1/kv/x?stale&max_stale=5s").status, 500);
    assert_eq!(world.get(1, "/v1/kv/x?stale&raw").text(), "old");
    assert_eq!(status(&mut world, 1)["replication"]["replicas"][0]["role"], "candidate");
}

#[test]
fn a_failed_learner_is_listed_as_a_peer() {
    let (mut world, client) = with_client(1);
    let spare = add_spare(&mut world, "spare");
    world.crash(2);
    world.eventually("it has caught up", |world| world.status(spare).unwrap().has_caught_up);
    world.crash(spare);
    let last = world.get(client, CONFIGURATION).json()["Servers"][3].take();
    assert!(last["Node"] == "spare" && last["Voter"] == false, "{last}");
}

#[test]
fn a_store_whose_followers_cannot_reach_each_other_cannot_lose_a_voter() {
    let (mut world, client) = with_client(1);
    world.run(secs(3));
    world.cut(1, 2);
    world.cut(2, 1);
    let leave = world.put(0, "/v1/agent/leave", "");
    assert!(leave.status == 500 && leave.text().contains("cannot all reach each other"), "{leave:?}");
    world.run(secs(2));
    assert_eq!(probe(&mut world, client, "redundancy"), "503 degraded");
    let found = status(&mut world, client);
    assert!(found["state"] == "degraded" && found.to_string().contains("n1 cannot reach n2"), "{found}");
    world.heal();
    world.eventually("the link works", |world| probe(world, client, "redundancy") == "200 redundant");
}
