//! Servers in Consul mode, whose store follows their number.

use serde_json::{Value, json};
use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_replica::File;

use super::{STABILIZATION, STORE_KEY, converted, problems, single_store, status};
use crate::harness::{World, secs};

const GOSSIP_KEY: &str = "AAECAwQFBgcICQoLDA0ODw==";

pub(super) fn server(bootstrap_expect: u8) -> Value {
    json!({"consul": {"server": true, "bootstrap_expect": bootstrap_expect}})
}

/// Starts a server for each `bootstrap_expect`, and a client, which is returned.
fn start(expects: &[u8]) -> (World, usize) {
    let mut world = World::new(1, None);
    for (host, expect) in expects.iter().enumerate() {
        world.add(&format!("n{host}"), server(*expect));
    }
    let client = world.add("client", json!({"consul": {}}));
    world.start_all();
    (world, client)
}

/// As [`start`], and waits until the store has its full size and the key `x`.
pub(super) fn cluster(expects: &[u8], voters: usize) -> (World, usize) {
    let (mut world, client) = start(expects);
    await_voters(&mut world, voters);
    world.set(client, "x", "kept");
    (world, client)
}

#[track_caller]
pub(super) fn await_voters(world: &mut World, count: usize) {
    let has_size = |world: &mut World| world.healthy_voters().is_some_and(|it| it.len() == count);
    world.run_until(secs(40), &format!("there are {count} healthy voters"), has_size).unwrap();
    world.run(secs(1));
}

/// `Healthy`, `FailureTolerance` and the number of servers.
fn autopilot(world: &mut World, host: usize) -> (bool, u64, usize) {
    let health = world.get(host, "/v1/operator/autopilot/health").json();
    let servers = health["Servers"].as_array().unwrap().len();
    (health["Healthy"] == true, health["FailureTolerance"].as_u64().unwrap(), servers)
}

fn stores_created(world: &World) -> usize {
    (0..world.hosts.len()).map(|host| world.count_logged(host, "Created the replicated store")).sum()
}

fn has_replica(world: &World, host: usize) -> bool {
    world.disk(host, |disk| disk.files().contains_key(&File::Log))
}

#[test]
fn a_store_tolerates_as_many_failures_as_consul() {
    let cases: [(&[u8], usize); 8] = [
        (&[0, 0, 3], 3),
        (&[0, 1, 0], 3),
        (&[1, 1, 3], 3),
        (&[2, 2], 2),
        (&[0, 2], 2),
        (&[4, 4, 4, 4], 3),
        (&[3, 3, 3, 3, 3], 5),
        (&[7; 7], 7),
    ];
    for (expects, voters) in cases {
        let (mut world, client) = cluster(expects, voters);
        let tolerance = (expects.len() - 1) / 2;
        assert_eq!(autopilot(&mut world, client), (true, tolerance as u64, voters), "{expects:?}");
        assert_eq!(stores_created(&world), 1, "{expects:?}");
        world.healthy_voters().unwrap()[..tolerance].iter().for_each(|host| world.crash(*host));
        assert_eq!(world.value(client, "x"), "kept", "{expects:?}");
    }
}

#[test]
fn statistics_and_the_autopilot_state_follow_the_servers() {
    let (mut world, client) = cluster(&[3; 3], 3);
    let stats = |world: &mut World, host| world.get(host, "/v1/agent/self").json()["Stats"].take();
    let state = world.get(client, "/v1/operator/autopilot/state").json();
    let leader = &state["Servers"][state["Leader"].as_str().unwrap()];
    assert_eq!(state["Voters"].as_array().unwrap().len(), 3);
    for host in 0..3 {
        let own = stats(&mut world, host);
        let expected = if leader["Name"] == format!("n{host}") { "Leader" } else { "Follower" };
        assert_eq!([&own["raft"]["state"], &own["raft"]["num_peers"]], [expected, "2"]);
        assert_eq!(own["consul"]["leader_addr"], leader["Address"]);
        assert_eq!(world.get(host, "/v1/control/stats").json()["raft"]["state"], expected);
    }
    assert_eq!(stats(&mut world, client)["consul"]["known_servers"], "3");

    world.leave(2);
    world.run(secs(120));
    assert_eq!(stats(&mut world, client)["consul"]["known_servers"], "2");
    let left = world.get(client, "/v1/agent/members?filter=Status==3").json();
    assert_eq!([&left[0]["Name"], &left[0]["Tags"]["role"]], ["n2", "consul"]);

    world.crash(1);
    world.run(secs(20));
    let own = stats(&mut world, 0);
    assert!(own["raft"]["state"] != "Leader" && own["consul"]["leader_addr"] == "", "{own}");
}

#[test]
fn servers_that_create_no_store_name_only_their_own_settings() {
    let cases: [(&[u8], &str); 3] = [
        (&[0, 0, 0], "no running server has bootstrap or bootstrap_expect"),
        (&[0, 4, 0], "needs 4 servers, because of bootstrap_expect, but has 3"),
        (&[3, 2, 0], "bootstrap_expect = 2 on n1, but bootstrap_expect = 3 on n0"),
    ];
    for (expects, reason) in cases {
        let (mut world, client) = start(expects);
        world.run(secs(20));
        let advice = status(&mut world, client)["problem"]["advice"].to_string();
        assert!(
            advice.contains(reason) && !advice.contains("-store") && !advice.contains("store_"),
            "{advice}"
        );
        assert_eq!(stores_created(&world), 0);
        assert_eq!(world.get(client, "/v1/status/leader").json(), "");
        assert_eq!(world.get(client, "/v1/status/peers").json(), json!([]));
    }
}

#[test]
fn a_lone_server_serves_at_once_and_its_store_follows_the_servers() {
    let mut world = World::new(1, None);
    let first = world.launch("first", server(1));
    world.converge(secs(2)).unwrap();
    world.set(first, "x", "kept");
    // Operators remove `bootstrap`, and service units stop a server with a leave.
    world.leave(first);
    world.hosts[first].config = server(0);
    world.start(first);
    world.converge(secs(2)).unwrap();
    assert_eq!(autopilot(&mut world, first), (true, 0, 1));

    let second = world.launch("second", server(0));
    world.run(secs(5));
    assert_eq!(world.status(first).unwrap().voters, ["first"], "the second server may stop again");
    await_voters(&mut world, 2);
    world.leave(first);
    await_voters(&mut world, 1);
    assert_eq!(world.value(second, "x"), "kept");
}

#[test]
fn a_failure_never_lowers_the_size_but_a_force_leave_does() {
    let (mut world, client) = cluster(&[3; 5], 5);
    [3, 4].into_iter().for_each(|host| world.retire(host));
    world.run(secs(70));
    assert_eq!(autopilot(&mut world, client), (false, 0, 5));
    let advice = status(&mut world, client)["problem"]["advice"].to_string();
    assert!(advice.contains("tidings force-leave n3") && !advice.contains("-store"), "{advice}");
    for target in ["n3", "n4?prune"] {
        assert_eq!(world.put(client, &format!("/v1/agent/force-leave/{target}"), "").status, 200);
    }
    await_voters(&mut world, 3);
    assert_eq!(autopilot(&mut world, client), (true, 1, 3));
    assert_eq!(world.value(client, "x"), "kept");
}

#[test]
fn leaves_shrink_a_store_to_three_voters_and_no_further() {
    let (mut world, client) = cluster(&[5; 5], 5);
    world.leave(0);
    world.run(secs(10));
    assert_eq!(autopilot(&mut world, client), (false, 1, 5), "the server may only be restarting");
    world.leave(1);
    await_voters(&mut world, 3);
    world.leave(2);
    world.run(secs(70));
    assert_eq!(autopilot(&mut world, client), (false, 0, 3));
    assert_eq!(world.get(client, "/v1/status/peers").json().as_array().unwrap().len(), 2);
    let voters = world.get(client, "/v1/operator/raft/configuration").json();
    assert_eq!(voters["Servers"][0]["Address"], world.address(2).replace("7946", "8300"));
    assert_eq!(world.put(3, "/v1/agent/leave", "").status, 500);
    world.start_all();
    await_voters(&mut world, 5);
    assert_eq!(world.value(client, "x"), "kept");
}

#[test]
fn only_the_overlay_of_every_voter_asks_for_shrinking() {
    let (mut world, _) = cluster(&[5; 5], 5);
    for (key, value, voters) in [("consul", server(3)["consul"].take(), 5), ("store", 3.into(), 3)] {
        for host in 0..5 {
            assert_settled_size(&mut world, 5);
            world.stop(host, AgentSignal::Terminate);
            world.hosts[host].config[key] = value.clone();
            world.start(host);
        }
        assert_settled_size(&mut world, voters);
    }
}

#[track_caller]
fn assert_settled_size(world: &mut World, count: usize) {
    world.run(secs(4));
    assert_eq!(world.status(world.leader().unwrap()).unwrap().voters.len(), count);
}

#[test]
fn a_server_that_cannot_join_does_not_keep_the_others_from_voting() {
    let (mut world, client) = cluster(&[1], 1);
    let mut other_key = server(0);
    other_key["store_key"] = STORE_KEY.into();
    for (name, config) in [("a", other_key), ("b", server(0)), ("c", server(0)), ("d", server(0))] {
        world.launch(name, config);
    }
    world.run(STABILIZATION + secs(5));
    assert_eq!(world.status(0).unwrap().voters.len(), 3);
    let advice = status(&mut world, client)["problem"]["advice"].to_string();
    assert!(advice.contains("the spare a cannot join, because it has a different store_key"), "{advice}");
}

#[test]
fn a_bootstrap_server_with_an_empty_disk_waits_until_it_has_joined() {
    let (mut world, client) = cluster(&[1, 0, 0], 3);
    world.wipe(0);
    world.isolate(&[0]);
    world.start(0);
    world.run(secs(30));
    assert!(world.status(0).unwrap().waiting.unwrap().contains("before it has joined"));
    world.heal();
    await_voters(&mut world, 3);
    assert_eq!((stores_created(&world), world.value(client, "x")), (1, "kept".to_owned()));
}

#[test]
fn a_store_that_a_server_without_join_addresses_has_created_never_grows_and_yields_if_it_is_empty() {
    for is_empty in [true, false] {
        let (mut world, client) = cluster(&[3; 4], 3);
        let spare = (0..4).find(|host| !has_replica(&world, *host)).unwrap();
        let mut config = server(1);
        config["retry_join"] = json!([]);
        let stray = world.launch("stray", config);
        world.eventually("it has a store", |world| world.get(stray, "/v1/kv/y").status == 404);
        if !is_empty {
            world.set(stray, "y", "also kept");
        }
        assert_eq!(world.put(client, &format!("/v1/agent/join/{}", world.address(stray)), "").status, 200);
        world.run(secs(20));
        if is_empty {
            await_voters(&mut world, 5);
            assert_eq!([client, stray].map(|host| world.value(host, "x")), ["kept"; 2]);
        } else {
            assert!(!has_replica(&world, spare));
            assert_eq!(world.read(stray, "y"), Ok(Some("also kept".to_owned())));
            assert!(world.value(client, "x").starts_with("multiple agents host a store"));
        }
    }
}

#[test]
fn the_only_server_creates_no_new_store_until_the_lost_one_is_removed() {
    let (mut world, client) = cluster(&[1], 1);
    world.wipe(0);
    world.start(0);
    world.run(secs(20));
    let error = world.value(client, "x");
    assert!(error.contains("its old data directory") && error.contains("tidings force-leave n0"), "{error}");
    world.put(client, "/v1/agent/force-leave/n0", "");
    await_voters(&mut world, 1);
    world.set(client, "x", "new");
}

#[test]
fn a_single_store_is_converted_only_with_consent() {
    for config in [server(1), server(0), json!({"store": true, "cluster_name": "tidings"})] {
        let mut world = World::new(1, None);
        let host = world.add("old", config);
        single_store(&world, host);
        let others = [1, 3, 0].map(|expect| world.add(&format!("n{expect}"), server(expect)));
        world.start_all();
        world.run(secs(25));
        assert!(world.all().into_iter().all(|host| !has_replica(&world, host)));
        assert_eq!(
            (autopilot(&mut world, others[0]), problems(&mut world, host)),
            ((true, 0, 1), Vec::new())
        );
        let report = world.get(others[0], "/v1/control/examine").json();
        assert!(report["suggestions"].to_string().contains("`store = 3` in the overlay on old"), "{report}");

        world.stop(host, AgentSignal::Terminate);
        world.hosts[host].config["store"] = 3.into();
        world.start(host);
        converted(&world.converge(secs(15)).unwrap()).unwrap();
    }
}

/// A server with `bootstrap` that needs a `store_key`, and has none.
fn keyless_server() -> Value {
    let mut config = server(1);
    config["consul"]["verify_outgoing"] = true.into();
    config["consul"]["encrypt"] = GOSSIP_KEY.into();
    config["accept_gossip_encryption"] = true.into();
    config
}

#[test]
fn a_server_without_its_key_admits_no_replica_and_creates_no_second_store() {
    let mut world = World::new(1, None);
    let host = world.add("server", keyless_server());
    let other = world.add("other", json!({"consul": {"server": true, "encrypt": GOSSIP_KEY}}));
    world.start_all();
    world.run(secs(25));
    world.set(other, "x", "kept");
    world.stop(host, AgentSignal::Terminate);
    world.start(host);
    world.run(secs(20));
    assert_eq!((world.value(other, "x"), has_replica(&world, other)), ("kept".to_owned(), false));

    world.wipe(host);
    world.isolate(&[host]);
    world.start(host);
    world.run(secs(30));
    assert_eq!(world.put(host, "/v1/kv/x", "lost").status, 500);
    world.heal();
    world.run(secs(60));
    assert!(world.value(other, "x").contains("its old data directory"));
    assert_eq!((stores_created(&world), has_replica(&world, host)), (1, false));
}

#[test]
fn a_new_store_that_lacks_its_key_serves_alone_and_grows_once_it_has_the_key() {
    let mut world = World::new(1, None);
    let mut config = keyless_server();
    let first = world.launch("first", config.clone());
    world.set(first, "x", "kept");
    config["store_key"] = STORE_KEY.into();
    config["consul"]["bootstrap_expect"] = 0.into();
    let [second, _] = ["second", "third"].map(|name| world.launch(name, config.clone()));
    world.run(secs(20));
    assert_eq!(autopilot(&mut world, second), (false, 0, 1));

    world.stop(first, AgentSignal::Terminate);
    world.hosts[first].config = config;
    world.start(first);
    await_voters(&mut world, 3);
    assert_eq!(world.value(second, "x"), "kept");
}

#[test]
fn the_status_endpoints_name_the_leader_and_the_servers() {
    let (mut world, client) = cluster(&[4; 4], 3);
    world.stop(0, AgentSignal::Terminate);
    world.hosts[0].config["consul"]["ports"] = json!({"server": 9300});
    world.start(0);
    world.run(secs(10));
    let address = |host| world.address(host).replace("7946", if host == 0 { "9300" } else { "8300" });
    let (leader, servers) = (world.leader().unwrap(), [0, 1, 2, 3].map(address));
    for host in world.all() {
        assert_eq!(world.get(host, "/v1/status/leader").json(), servers[leader]);
        assert_eq!(world.get(host, "/v1/status/peers").json(), json!(servers));
    }
    world.healthy_voters().unwrap().into_iter().filter(|it| *it != leader).for_each(|host| world.crash(host));
    world.run(secs(5));
    for host in [leader, client] {
        assert_eq!(world.get(host, "/v1/status/leader").json(), "");
    }
}

#[test]
fn all_servers_can_be_replaced_with_signals_as_under_consul() {
    let (mut world, client) = cluster(&[3; 3], 3);
    (0..3).for_each(|number| _ = world.launch(&format!("new{number}"), server(3)));
    await_voters(&mut world, 5);
    for old in 0..3 {
        world.stop(old, AgentSignal::Terminate);
        world.run(secs(15));
        assert_eq!(world.value(client, "x"), "kept");
    }
    assert_eq!(world.status(world.leader().unwrap()).unwrap().voters.len(), 5);
}
