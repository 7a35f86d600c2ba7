//! Sessions and locks across changes of leader.

use serde_json::json;
use tidings_agent_daemon::agent::signals::AgentSignal;

use super::{next_leader, with_client};
use crate::harness::{World, millis, secs};
use crate::random::progress::Holder;
use crate::single;

#[test]
fn a_holder_that_fails_during_an_election_loses_its_lock_within_seconds() {
    for leaves in [false, true] {
        let (mut world, client) = with_client(1);
        let holder = Holder::acquire(&mut world, client).unwrap();
        world.crash(0);
        if leaves {
            world.leave(client)
        } else {
            holder.fail_check(&mut world)
        }
        holder.await_release(&mut world, 1, secs(5)).unwrap();
    }
}

#[test]
fn a_holder_that_fails_while_the_store_host_is_down_loses_its_lock_within_seconds() {
    let mut world = single::cluster();
    let holder = Holder::acquire(&mut world, 1).unwrap();
    world.crash(0);
    holder.fail_check(&mut world);
    world.come_back(0);
    holder.await_release(&mut world, 1, secs(5)).unwrap();
}

#[test]
fn after_an_outage_only_the_holders_that_are_really_gone_lose_their_locks() {
    let (mut world, client) = with_client(1);
    let lost = world.launch("lost", json!({}));
    let [alive, dead] = [client, lost].map(|host| Holder::acquire(&mut world, host).unwrap());
    // Each replica comes to consider every other member failed.
    (0..3).for_each(|host| world.isolate(&[host]));
    world.retire(lost);
    world.run(secs(70));
    world.heal();
    // Turmoil never repeats a lost connection attempt, so the first leader may have no heartbeats, and give up after 1.6 s.
    let lasting_leader = |_| {
        world.eventually("there is a leader", |world| world.leader().is_some());
        let leader = world.leader();
        leader.filter(|_| {
            world.run_until(secs(2), "it has given up", |world| world.leader() != leader).is_err()
        })
    };
    let leader = (0..2).find_map(lasting_leader).unwrap();
    dead.await_release(&mut world, leader, secs(4)).unwrap();
    assert!(alive.await_release(&mut world, leader, secs(65)).is_err());
}

#[test]
fn many_failing_sessions_do_not_delay_another() {
    for (mut world, client) in [with_client(1), (single::cluster(), 1)] {
        let holder = Holder::acquire(&mut world, client).unwrap();
        world.put(0, "/v1/agent/check/register", json!({"Name": "all", "TTL": "1h", "Status": "passing"}));
        let create = |_| world.shared.send(0, "PUT", "/v1/session/create", r#"{"NodeChecks": ["all"]}"#);
        for pending in (0..2000).map(create).collect::<Vec<_>>() {
            assert_eq!(world.reply(pending).status, 200);
        }
        world.all().into_iter().for_each(|host| world.disk(host, |disk| disk.sync_time = millis(5)));
        world.put(0, "/v1/agent/check/fail/all", "");
        holder.fail_check(&mut world);
        holder.await_release(&mut world, client, secs(1)).unwrap();
        assert_eq!(world.get(client, &format!("/v1/session/node/{}", world.hosts[0].name)).json(), json!([]));
    }
}

#[test]
fn the_age_of_a_lock_is_true_or_marked_as_a_bound() {
    let (mut world, client) = with_client(1);
    world.run(secs(3));
    Holder::acquire(&mut world, client).unwrap();
    let lock = |world: &mut World| {
        let all = world.get(client, "/v1/session/locks?detailed").json();
        all.as_object().unwrap().values().find(|it| it[0]["Key"] != "old").unwrap()[0].clone()
    };
    let first = lock(&mut world);
    assert_eq!(first["Exact"], true);
    world.run(secs(5));
    world.stop(0, AgentSignal::Terminate);
    next_leader(&mut world, 0);
    assert_eq!(lock(&mut world), first);
    (1..3).for_each(|host| world.crash(host));
    world.start_all();
    world.converge(secs(10)).unwrap();
    assert_eq!(lock(&mut world)["Exact"], false);
}

#[test]
fn the_sessions_of_a_node_are_listed_and_watched() {
    let (mut world, client) = with_client(1);
    let create = |world: &mut World, host| world.put(host, "/v1/session/create", "").id();
    let ids =
        |list: serde_json::Value| Vec::from_iter(list.as_array().unwrap().iter().map(|it| it["ID"].clone()));
    let mut own = [(); 3].map(|()| create(&mut world, client));
    own.sort();
    let other = create(&mut world, 1);
    let listed = world.get(2, "/v1/session/node/client");
    assert_eq!(ids(listed.json()), own);
    let watch = world.watch(2, &format!("/v1/session/node/client?index={}", listed.index()));
    world.put(client, &format!("/v1/session/destroy/{}", own[0]), "");
    assert_eq!(ids(world.reply(watch).json()), own[1..]);
    world.crash(0);
    assert_eq!(ids(world.get(2, "/v1/session/node/n1").json()), [other]);
    assert_eq!(world.get(2, "/v1/session/node/n").json(), json!([]));
}
