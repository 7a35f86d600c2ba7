//! Servers in Consul mode that hand over their vote and leave when they get a signal.

use serde_json::{Value, json};
use tidings_agent_daemon::agent::signals::AgentSignal;

use super::promotion::voters;
use super::servers::{await_voters, server};
use crate::harness::{World, secs};

fn leaving_server() -> Value {
    let mut config = server(3);
    config["consul"]["leave_on_terminate"] = true.into();
    config
}

fn launch_leaving_servers(world: &mut World, count: usize) {
    (0..count).for_each(|_| _ = world.launch(&format!("n{}", world.hosts.len()), leaving_server()));
}

/// Returns a store with the key `x`, and a client.
fn leaving_cluster(servers: usize) -> (World, usize) {
    let mut world = World::new(1, None);
    launch_leaving_servers(&mut world, servers);
    let client = world.launch("client", json!({"consul": {}}));
    await_voters(&mut world, servers);
    world.set(client, "x", "kept");
    (world, client)
}

#[test]
fn with_leave_on_terminate_old_servers_can_be_stopped_in_quick_succession() {
    for (head_start, gap) in [(2, 0), (2, 3), (15, 0), (15, 3)] {
        let (mut world, client) = leaving_cluster(3);
        launch_leaving_servers(&mut world, 3);
        world.run(secs(head_start));
        for old in 0..3 {
            world.signal(old, AgentSignal::Terminate);
            world.run(secs(gap));
        }
        (0..3).for_each(|old| world.await_exit(old));
        await_voters(&mut world, 3);
        assert_eq!(voters(&world), ["n4", "n5", "n6"], "{head_start} s, {gap} s");
        assert_eq!(world.value(client, "x"), "kept");
    }
}

#[test]
fn with_leave_on_terminate_the_store_survives_a_stop_timeout_of_10_seconds() {
    for (first, gap) in [(0, 0), (0, 1), (1, 1), (2, 1), (1, 3)] {
        let (mut world, client) = leaving_cluster(3);
        launch_leaving_servers(&mut world, 3);
        world.run(secs(15));
        for second in 0..=10 + 2 * gap {
            for (order, old) in (0..3).zip((0..3).cycle().skip(first)) {
                if second == order * gap {
                    world.signal(old, AgentSignal::Terminate);
                } else if second == order * gap + 10 {
                    world.retire(old);
                }
            }
            world.run(secs(1));
        }
        assert_eq!(world.value(client, "x"), "kept", "n{first} first, {gap} s apart");
    }
}

#[test]
fn leaving_servers_do_not_hand_the_quorum_to_servers_that_are_about_to_crash() {
    let (mut world, client) = leaving_cluster(5);
    launch_leaving_servers(&mut world, 4);
    (0..3).for_each(|old| world.signal(old, AgentSignal::Terminate));
    world.run(secs(9));
    (6..10).for_each(|new| world.retire(new));
    world.run(secs(60));
    assert_eq!(world.value(client, "x"), "kept");
}

#[test]
fn with_leave_on_terminate_a_store_survives_a_restart_of_all_servers() {
    for servers in [3, 5] {
        let (mut world, client) = leaving_cluster(servers);
        (0..servers).for_each(|host| world.signal(host, AgentSignal::Terminate));
        (0..servers).for_each(|host| world.await_exit(host));
        let stayed = (0..servers).filter(|host| world.count_logged(*host, "This server cannot leave") > 0);
        assert!(stayed.count() >= 2, "{servers} servers");
        world.run(secs(70));
        (0..servers).for_each(|host| world.start(host));
        await_voters(&mut world, servers);
        assert_eq!(world.value(client, "x"), "kept");
    }
}

#[test]
fn a_server_warns_if_no_spare_has_taken_its_seat() {
    for (spares, warnings) in [(0, 1), (1, 0)] {
        let (mut world, _) = leaving_cluster(3);
        launch_leaving_servers(&mut world, spares);
        world.run(secs(15));
        world.stop(0, AgentSignal::Terminate);
        assert_eq!(world.count_logged(0, "no spare has taken this voter's place"), warnings);
    }
}

#[test]
fn a_second_signal_ends_a_handover() {
    let (mut world, client) = leaving_cluster(3);
    launch_leaving_servers(&mut world, 1);
    world.signal(0, AgentSignal::Terminate);
    world.run(secs(1));
    world.signal(0, AgentSignal::Reload);
    world.run(secs(3));
    assert!(world.is_running(0), "a reload must not end it");
    world.signal(0, AgentSignal::Terminate);
    world.run(secs(2));
    assert!(!world.is_running(0));
    await_voters(&mut world, 3);
    assert_eq!(world.value(client, "x"), "kept");
}
