//! Stores that lose voters on purpose, and the other settings that an operator changes.

use tidings_agent_daemon::agent::signals::AgentSignal;
use tidings_replica::Role;

use super::{STABILIZATION, STORE_KEY, converted, problems, replicas, single_store, status, with_client};
use crate::harness::{World, millis, secs};

fn five_voters() -> (World, usize) {
    let mut world = replicas(1, 5, 5, None);
    single_store(&world, 0);
    world.start_all();
    world.converge(STABILIZATION + secs(10)).unwrap();
    let client = world.launch("client", serde_json::json!({}));
    (world, client)
}

/// Writes through the client for this long. No write may fail.
fn keep_writing(world: &mut World, client: usize, seconds: u64) {
    let end = world.shared.now() + secs(seconds);
    while world.shared.now() < end {
        world.set(client, "x", &format!("{:?}", world.shared.now()));
        world.run(millis(20));
    }
}

fn restart_with(world: &mut World, host: usize, voters: u8, client: usize) {
    world.stop(host, AgentSignal::Terminate);
    world.hosts[host].config["store"] = voters.into();
    world.start(host);
    keep_writing(world, client, 3);
}

fn voter_count(world: &mut World, client: usize) -> usize {
    status(world, client)["replication"]["voters"].as_u64().unwrap() as usize
}

#[test]
fn five_voters_shrink_to_three_and_to_one_when_all_of_them_ask_for_it() {
    let (mut world, client) = five_voters();
    for (before, after) in [(5, 3), (3, 1)] {
        for host in world.healthy_voters().unwrap() {
            assert_eq!(voter_count(&mut world, client), before);
            restart_with(&mut world, host, after, client);
        }
        keep_writing(&mut world, client, 5);
        converted(&world.converge(secs(1)).unwrap()).unwrap();
        assert_eq!(
            (voter_count(&mut world, client), &status(&mut world, client)["state"]),
            (after.into(), &"available".into())
        );
    }
    // A former voter with -store=1 stays a spare, and does not start a single store.
    (0..5).for_each(|host| world.crash(host));
    world.start_all();
    converted(&world.converge(secs(10)).unwrap()).unwrap();
    assert_eq!((0..5).filter(|host| world.status(*host).unwrap().role == Role::Spare).count(), 4);
    assert_eq!(problems(&mut world, client), [""; 0]);
}

#[test]
fn any_two_hosts_can_leave_after_five_voters_were_restarted_with_three() {
    let (mut world, client) = five_voters();
    (0..5).for_each(|host| restart_with(&mut world, host, 3, client));
    for host in world.healthy_voters().unwrap().into_iter().take(2) {
        world.leave(host);
        world.retire(host);
    }
    world.converge(secs(5)).unwrap();
    assert_eq!(status(&mut world, client)["replication"]["failure_tolerance"], 1);
}

#[test]
fn lost_voters_do_not_keep_a_store_from_shrinking() {
    let (mut world, client) = five_voters();
    world.retire(4);
    (0..4).for_each(|host| restart_with(&mut world, host, 3, client));
    assert_eq!(voter_count(&mut world, client), 5, "the voter may only be restarting");
    world.converge(secs(70)).unwrap();
    assert_eq!(voter_count(&mut world, client), 3);
}

#[test]
fn a_voter_with_another_store_key_is_named() {
    let (mut world, client) = with_client(1);
    world.stop(2, AgentSignal::Terminate);
    world.hosts[2].config["store_key"] = STORE_KEY.into();
    world.start(2);
    world.run(secs(3));
    let advice = status(&mut world, client)["problem"]["advice"].to_string();
    assert!(advice.contains("the store_key on n2 differs from that on n0"), "{advice}");
}

#[test]
fn a_reload_applies_store_bootstrap() {
    let mut world = replicas(1, 3, 3, None);
    world.start_all();
    world.run(secs(2));
    for is_allowed in [false, true] {
        world.hosts[1].config["store_bootstrap"] = is_allowed.into();
        world.reload(1);
        world.run(secs(20));
        assert_eq!(world.healthy_voters().is_some(), is_allowed);
        assert!(problems(&mut world, 1).iter().all(|it| !it.starts_with("restart-required")));
    }
}

#[test]
fn reloads_change_the_number_of_voters_without_a_failed_write() {
    let (mut world, client) = five_voters();
    for voters in [3, 5] {
        for host in 0..5 {
            world.hosts[host].config["store"] = voters.into();
            world.reload(host);
            keep_writing(&mut world, client, 1);
        }
        keep_writing(&mut world, client, 10);
        assert_eq!(status(&mut world, client)["replication"]["voters"], voters);
        assert_eq!(problems(&mut world, 0), [""; 0]);
    }
}

#[test]
fn a_reload_applies_plain_join_addresses() {
    let (mut world, _) = with_client(1);
    let absent = world.add("absent", serde_json::json!({}));
    let host = world.launch("new", serde_json::json!({"retry_join": [world.address(absent)]}));
    for (seed, is_applied) in [("exec=true".to_owned(), false), (world.address(0), true)] {
        world.hosts[host].config["retry_join"][0] = seed.into();
        world.reload(host);
        world.run(secs(5));
        assert_eq!(world.get(host, "/v1/status/ready").status == 200, is_applied);
        assert_eq!(world.get(host, "/v1/control/reload-status").text().contains("retry_join"), !is_applied);
    }
}
