//! What clients of the HTTP API see while replicas fail, leave and move.

use serde_json::{Value, json};
use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_replica::File;

use super::{next_leader, status, with_client};
use crate::harness::{World, millis, secs};
use crate::random::progress::Holder;

#[track_caller]
fn await_tolerance(world: &mut World, host: usize, tolerance: u8, voters: u8) {
    world.eventually("the store reports its tolerance", |world| {
        let report = &status(world, host)["replication"];
        report["leader"].is_string() && report["failure_tolerance"] == tolerance && report["voters"] == voters
    });
}

fn restart(world: &mut World, host: usize, config: Value) {
    world.stop(host, AgentSignal::Terminate);
    world.hosts[host].config = config;
    world.come_back(host);
}

#[test]
fn a_new_leader_waits_for_a_crashed_agent_and_then_ends_its_sessions() {
    let (mut world, client) = with_client(1);
    let holder = Holder::acquire(&mut world, 0).unwrap();
    world.crash(0);
    let time = holder.await_release(&mut world, client, secs(15)).unwrap();
    assert!(time > secs(5), "the session ended after {time:?}");
}

#[test]
fn a_frozen_leader_is_replaced_and_its_successor_ends_the_sessions_of_failed_nodes() {
    let (mut world, client) = with_client(1);
    let worker = world.launch("worker", json!({}));
    let holder = Holder::acquire(&mut world, worker).unwrap();
    world.set_paused(0, true);
    world.run(millis(100));
    world.set(client, "x", "after the failover");
    world.set_paused(0, false);
    // It still believes that it leads, and must not answer from its old copy.
    assert_eq!(world.value(0, "x"), "after the failover");
    world.converge(secs(10)).unwrap();
    assert!(holder.await_release(&mut world, client, secs(3)).is_err());
    world.crash(worker);
    holder.await_release(&mut world, client, secs(15)).unwrap();
}

#[test]
fn without_a_quorum_a_request_fails_after_one_deadline_at_every_agent() {
    let (mut world, client) = with_client(1);
    world.crash(1);
    world.crash(2);
    let (started, reads) = (world.shared.now(), [0, client].map(|host| world.watch(host, "/v1/kv/x")));
    world.run(secs(6));
    assert!(reads.iter().all(|read| read.is_empty()));
    for read in reads {
        let reply = world.reply(read);
        assert!(reply.status == 500 && reply.text().starts_with("No cluster leader"), "{reply:?}");
    }
    assert!(world.shared.now() - started < millis(6600));
}

#[test]
fn a_blocking_query_keeps_its_end_when_it_moves_to_the_next_leader() {
    let (mut world, client) = with_client(1);
    let target = format!("/v1/kv/x?raw&index={}&wait=16s", world.get(client, "/v1/kv/x").index());
    let watches = [0, 1, 2, client].map(|host| world.watch(host, &target));
    let end = world.shared.now() + secs(16);
    world.run(secs(8));
    world.set_paused(0, true);
    next_leader(&mut world, 0);
    world.set_paused(0, false);
    world.run(end - world.shared.now() - millis(10));
    assert!(watches.iter().all(|watch| watch.is_empty()));
    watches.into_iter().for_each(|watch| assert_eq!(world.reply(watch).text(), "kept"));
    // The jitter is at most a sixteenth of the wait.
    assert!(world.shared.now() < end + millis(1100));
}

#[test]
fn prepared_queries_reach_every_agent_through_changes_of_leader() {
    let (mut world, client) = with_client(1);
    for (count, host) in (1..).zip([0, 1, 2, client]) {
        let leader = world.leader().unwrap();
        restart(&mut world, leader, json!({"store": 3}));
        let query = json!({"Name": format!("q{host}"), "Service": {"Service": "web"}});
        assert_eq!(world.request(host, "POST", "/v1/query", query.to_string()).status, 200);
        for host in world.all() {
            world.eventually("it has all queries", |world| {
                world.get(host, "/v1/query").json().as_array().unwrap().len() == count
            });
        }
        world.converge(secs(10)).unwrap();
    }
}

#[test]
fn every_replica_serves_transactions_and_backups_and_can_leave() {
    let (mut world, client) = with_client(1);
    for host in 0..3 {
        let both = json!([
            {"KV": {"Verb": "set", "Key": format!("n{host}"), "Value": "MQ=="}},
            {"Node": {"Verb": "set", "Node": {"Node": format!("printer-{host}"), "Address": "192.0.2.9"}}},
        ]);
        let results = world.put(host, "/v1/txn", both).json()["Results"].take();
        assert!(results[0]["KV"]["Key"] == format!("n{host}") && results[1]["Node"].is_object(), "{results}");
    }
    // The backup needs several log entries, and several parts on its way to the leader.
    let noise = |seed| {
        let mut random = fastrand::Rng::with_seed(seed);
        (0..500_000).map(|_| random.alphanumeric()).collect::<String>()
    };
    (0..4).for_each(|seed| world.set(client, &format!("large/{seed}"), &noise(seed)));
    let backup = world.get(client, "/v1/snapshot").body;
    assert_eq!(world.request(client, "DELETE", "/v1/kv/?recurse", "").status, 200);
    assert_eq!(world.request(client, "PUT", "/v1/snapshot", backup).status, 200);

    world.leave(0);
    assert!(world.value(client, "large/3") == noise(3) && world.value(client, "n0") == "1");
    await_tolerance(&mut world, client, 0, 3);
    assert_eq!(world.count_logged(0, "This agent no longer leads the store"), 1);
}

#[test]
fn lost_and_damaged_voters_are_replaced_and_the_store_grows_to_five() {
    let (mut world, client) = with_client(1);
    world.crash(1);
    world.disk(1, |disk| disk.edit(|files| *files.get_mut(&File::Store).unwrap().last_mut().unwrap() ^= 1));
    world.start(1);
    world.converge(secs(15)).unwrap();
    assert_eq!(world.count_logged(1, "The replica's files were set aside, because store.log is damaged"), 1);

    let spare = world.launch("spare", json!({"store": 3}));
    world.crash(0);
    world.converge(secs(70)).unwrap();
    restart(&mut world, 0, json!({"store": 5}));
    world.eventually("the old voter is a spare", |world| {
        world.count_logged(0, "was removed from the store, and is now a spare") == 1
    });
    world.launch("fifth", json!({"store": 5}));
    for host in [1, 2, spare] {
        await_tolerance(&mut world, client, 1, 3);
        restart(&mut world, host, json!({"store": 5}));
        world.set(client, "restarted", "");
    }
    await_tolerance(&mut world, client, 2, 5);
    world.crash(1);
    world.crash(2);
    assert_eq!(world.value(client, "x"), "kept");
}

#[test]
fn the_store_survives_a_restart_of_all_agents_at_new_addresses() {
    let (mut world, client) = with_client(1);
    let index = world.get(client, "/v1/kv/x").index();
    let [client, ..] = [client, 2, 1, 0].map(|old| world.move_disk(old, &world.hosts[old].name.clone()));
    world.start_all();
    world.come_back(client);
    await_tolerance(&mut world, client, 1, 3);
    let read = world.get(client, "/v1/kv/x?raw");
    assert_eq!((read.text(), read.index()), ("kept", index));
}

#[test]
fn spares_say_why_they_do_not_create_a_store() {
    let mut world = World::new(1, None);
    let client = world.launch("client", json!({}));
    let says = |world: &mut World, text| {
        world.eventually(text, |world| status(world, client).to_string().contains(text))
    };
    assert_eq!(status(&mut world, client)["kind"], "none");
    world.launch("a", json!({"store": 3}));
    says(&mut world, "a new store needs 3 agents with -store=3, but has 1");
    // A 501 would tell clients that the cluster has no store.
    let reply = world.get(client, "/v1/kv/x");
    assert_eq!(reply.status, 500);
    assert!(reply.text().starts_with("No cluster leader: the replicated store has not been created yet"));
    let b = world.launch("b", json!({"store": 5}));
    says(&mut world, "the spares disagree: -store=3 on a, but -store=5 on b");
    restart(&mut world, b, json!({"store": 3, "store_bootstrap": false}));
    says(&mut world, "a new store is not allowed by b");

    let single = world.launch("single", json!({"store": true}));
    world.set(client, "x", "1");
    world.crash(single);
    restart(&mut world, b, json!({"store": 3}));
    let c = world.launch("c", json!({"store": 3}));
    world.run(secs(20));
    assert_eq!(world.count_logged(c, "the cluster already has a store on single"), 1);
    assert_eq!(world.put(client, "/v1/agent/force-leave/single?prune", "").status, 200);
    await_tolerance(&mut world, client, 1, 3);
    assert_eq!(world.get(client, "/v1/kv/x").status, 404);
}
