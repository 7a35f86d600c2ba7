//! Which servers become voters, and when.

use serde_json::json;

use super::servers::{await_voters, cluster, server};
use super::status;
use crate::harness::{World, secs};

fn launch_servers(world: &mut World, count: usize) -> Vec<usize> {
    (0..count).map(|_| world.launch(&format!("new{}", world.hosts.len()), server(0))).collect()
}

pub(super) fn voters(world: &World) -> Vec<String> {
    world.status(world.leader().unwrap()).unwrap().voters
}

fn await_advice(world: &mut World, client: usize, text: &str) {
    world.eventually(text, |world| status(world, client)["problem"]["advice"].to_string().contains(text));
}

#[test]
fn five_servers_can_be_replaced_in_pairs() {
    for starts_first in [false, true] {
        let (mut world, client) = cluster(&[5; 5], 5);
        for old in [&[0, 1][..], &[2, 3], &[4]] {
            if starts_first {
                launch_servers(&mut world, old.len());
                world.run(secs(8));
            }
            old.iter().for_each(|host| world.retire(*host));
            if !starts_first {
                launch_servers(&mut world, old.len());
            }
            world.run(secs(15));
            assert_eq!(world.healthy_voters().map(|it| it.len()), Some(5), "{:?}", voters(&world));
        }
        assert_eq!(world.value(client, "x"), "kept");
    }
}

#[test]
fn three_servers_can_be_replaced_15_seconds_apart_even_if_each_is_the_leader() {
    let (mut world, client) = cluster(&[3; 3], 3);
    for _ in 0..3 {
        world.retire(world.leader().unwrap());
        world.run(secs(5));
        launch_servers(&mut world, 1);
        world.run(secs(10));
        assert_eq!(world.healthy_voters().map(|it| it.len()), Some(3), "{:?}", voters(&world));
    }
    assert_eq!(world.value(client, "x"), "kept");
}

#[test]
fn short_lived_servers_never_vote() {
    for (expects, visitors, seconds) in [(&[1][..], 2, 4), (&[3; 3], 4, 9)] {
        let (mut world, client) = cluster(expects, expects.len());
        let (before, visitors) = (voters(&world), launch_servers(&mut world, visitors));
        world.run(secs(seconds - 1));
        await_advice(&mut world, client, "to stay healthy for 10 s");
        world.run(secs(1));
        visitors.into_iter().for_each(|host| world.retire(host));
        await_voters(&mut world, expects.len());
        assert_eq!((voters(&world), world.value(client, "x")), (before, "kept".to_owned()));
    }
}

#[test]
fn a_server_that_keeps_crashing_makes_way_for_a_healthy_one() {
    let (mut world, _) = cluster(&[3; 3], 3);
    world.retire(2);
    let crashing = launch_servers(&mut world, 1)[0];
    world.run(secs(4));
    let healthy = launch_servers(&mut world, 1)[0];
    for _ in 0..3 {
        world.crash(crashing);
        world.run(secs(3));
        world.start(crashing);
        world.run(secs(3));
    }
    assert_eq!(voters(&world), [0, 1, healthy].map(|host| world.hosts[host].name.clone()));
}

/// Lets a server run for 8 s and stay down for 6 s, several times.
fn crash_loop(world: &mut World, host: usize, times: usize) {
    for _ in 0..times {
        world.run(secs(8));
        world.crash(host);
        world.run(secs(6));
        world.start(host);
    }
}

#[test]
fn a_voter_that_keeps_crashing_loses_its_seat_to_a_healthy_server() {
    let (mut world, _) = cluster(&[3; 3], 3);
    let follower = (world.leader().unwrap() + 1) % 3;
    let before = voters(&world);
    world.crash(follower);
    world.run(secs(10));
    let crashing = launch_servers(&mut world, 1)[0];
    crash_loop(&mut world, crashing, 1);
    assert!(voters(&world).contains(&world.hosts[crashing].name));
    world.start(follower);
    crash_loop(&mut world, crashing, 3);
    assert_eq!(voters(&world), before);
    crash_loop(&mut world, crashing, 3);
    assert_eq!(voters(&world), before);
}

/// Restarts servers at once after each 4 s of life, as a service manager does.
fn fast_crash_loop(world: &mut World, hosts: &[usize], times: usize, mut check: impl FnMut(&World)) {
    for _ in 0..times {
        world.run(secs(4));
        check(world);
        for host in hosts {
            world.crash(*host);
            world.start(*host);
        }
    }
}

#[test]
fn servers_that_restart_at_once_after_each_crash_never_vote() {
    for heartbeat in ["100ms", "500ms"] {
        let mut config = server(3);
        config["store_heartbeat"] = heartbeat.into();
        let mut world = World::new(1, None);
        (0..3).for_each(|host| _ = world.launch(&format!("n{host}"), config.clone()));
        await_voters(&mut world, 3);
        let before = voters(&world);
        let crashing = [3, 4].map(|host| world.launch(&format!("n{host}"), config.clone()));
        fast_crash_loop(&mut world, &crashing, 20, |world| assert_eq!(voters(world), before, "{heartbeat}"));
        world.run(secs(30));
        await_voters(&mut world, 5);
    }
}

#[test]
fn a_voter_that_restarts_at_once_after_each_crash_loses_its_seat() {
    let (mut world, _) = cluster(&[3; 4], 3);
    let leader = world.leader().unwrap();
    let crashing = world.healthy_voters().unwrap().into_iter().find(|host| *host != leader).unwrap();
    world.run(secs(10));
    fast_crash_loop(&mut world, &[crashing], 7, |_| {});
    assert!(!voters(&world).contains(&world.hosts[crashing].name), "{:?}", voters(&world));
    await_voters(&mut world, 3);
}

#[test]
fn a_voter_in_a_crash_loop_is_not_reported_as_healthy() {
    for cleans_up in [true, false] {
        let (mut world, client) = cluster(&[3; 3], 3);
        world.put(client, "/v1/operator/autopilot/configuration", json!({"CleanupDeadServers": cleans_up}));
        let leader = world.leader().unwrap();
        let (crashing, other) = ((leader + 1) % 3, (leader + 2) % 3);
        fast_crash_loop(&mut world, &[crashing], 4, |_| {});
        world.run(secs(3));
        assert_eq!(world.get(client, "/v1/status/redundancy").status, 503);
        let advice = status(&mut world, client)["problem"]["advice"].to_string();
        assert!(advice.contains(&format!("n{crashing} keeps restarting")), "{advice}");
        assert_eq!(world.put(other, "/v1/agent/leave", "").status, 500);
        world.run(secs(8));
        assert_eq!(world.get(client, "/v1/status/redundancy").status, 200);
    }
}

#[test]
fn a_voter_that_restarts_twice_after_an_election_keeps_its_seat() {
    let (mut world, _) = cluster(&[3; 4], 3);
    let (before, old) = (voters(&world), world.leader().unwrap());
    let restart = |world: &mut World, host| {
        world.crash(host);
        world.run(secs(3));
        world.start(host);
        world.run(secs(3));
    };
    restart(&mut world, old);
    let leader = world.leader().unwrap();
    let is_follower =
        |host: &usize| ![old, leader].contains(host) && before.contains(&world.hosts[*host].name);
    let follower = (0..4).find(is_follower).unwrap();
    (0..2).for_each(|_| restart(&mut world, follower));
    world.run(secs(20));
    assert_eq!(voters(&world), before);
}

#[test]
fn a_spare_that_keeps_crashing_does_not_hold_up_a_leave() {
    let (mut world, _) = cluster(&[3; 3], 3);
    let crashing = launch_servers(&mut world, 1)[0];
    let leave = world.shared.send(0, "PUT", "/v1/agent/leave", "");
    crash_loop(&mut world, crashing, 4);
    let reply = world.reply(leave);
    let reason = "new4 cannot join, because it has not stayed healthy. To leave anyway, use -force";
    assert!(reply.status == 500 && reply.text().contains(reason), "{reply:?}");

    // Without the spare, the leave succeeds. The warning says that nobody has taken the seat.
    world.retire(crashing);
    world.run(secs(5));
    let reply = world.put(0, "/v1/agent/leave", "");
    assert!(reply.status == 200 && reply.headers.contains_key("x-tidings-warning"), "{reply:?}");
}

#[test]
fn a_store_does_not_grow_onto_servers_that_reach_only_the_leader() {
    let (mut world, client) = cluster(&[3; 3], 3);
    let leader = world.leader().unwrap();
    for new in launch_servers(&mut world, 2) {
        for follower in (0..3).filter(|host| *host != leader) {
            world.cut(new, follower);
            world.cut(follower, new);
        }
    }
    await_advice(&mut world, client, "the store cannot grow, because new");
    assert_eq!(voters(&world).len(), 3);
    world.heal();
    await_voters(&mut world, 5);
}

#[test]
fn the_status_says_how_to_replace_a_voter_that_autopilot_must_keep() {
    let (mut world, client) = cluster(&[3; 3], 3);
    world.put(client, "/v1/operator/autopilot/configuration", json!({"CleanupDeadServers": false}));
    world.retire(2);
    launch_servers(&mut world, 1);
    world.run(secs(55));
    await_advice(&mut world, client, "CleanupDeadServers is off: start it, or run `tidings force-leave n2`");
    assert_eq!(world.put(client, "/v1/agent/force-leave/n2", "").status, 200);
    await_voters(&mut world, 3);
}
