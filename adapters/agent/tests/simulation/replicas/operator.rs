//! Consul's operator endpoints that change the quorum.

use serde_json::json;

use super::servers::{await_voters, cluster};
use crate::harness::{World, secs};

const AUTOPILOT: &str = "/v1/operator/autopilot/configuration";
const TRANSFER: &str = "/v1/operator/raft/transfer-leader";

fn remove(world: &mut World, client: usize, host: usize) -> u16 {
    let target = format!("/v1/operator/raft/peer?address={}", world.address(host).replace("7946", "8300"));
    world.request(client, "DELETE", &target, "").status
}

#[test]
fn leadership_moves_only_to_a_working_voter() {
    let (mut world, client) = cluster(&[3; 3], 3);
    let servers = world.get(client, "/v1/operator/raft/configuration").json()["Servers"].take();
    let target = |host: usize| format!("{TRANSFER}?id={}", servers[host]["ID"].as_str().unwrap());
    for caller in [client, 0, 1, 2] {
        let next = (world.leader().unwrap() + 2) % 3;
        assert_eq!(world.request(caller, "POST", &target(next), "").json(), json!({"Success": true}));
        assert_eq!(world.leader(), Some(next));
        assert_eq!(world.value(client, "x"), "kept");
        world.run(secs(1));
    }
    let leader = world.leader().unwrap();
    world.crash((leader + 1) % 3);
    world.run(secs(3));
    assert_eq!(world.request(client, "POST", &target((leader + 1) % 3), "").status, 500);
    assert_eq!(world.leader(), Some(leader));
    assert_eq!(world.request(client, "POST", TRANSFER, "").status, 200);
    assert_eq!(world.leader(), Some((leader + 2) % 3));
}

#[test]
fn remove_peer_never_endangers_the_quorum() {
    let (mut world, client) = cluster(&[5; 5], 5);
    assert_eq!(remove(&mut world, client, 4), 500, "it is alive");
    world.retire(4);
    world.run(secs(70));
    assert_eq!(remove(&mut world, client, 4), 200);
    await_voters(&mut world, 3);

    let (mut world, client) = cluster(&[3; 3], 3);
    for host in [0, 1] {
        world.crash(host);
        world.run(secs(70));
        assert_eq!(remove(&mut world, client, host), 500);
        assert_eq!(world.status(2).unwrap().voters.len(), 3);
    }
    world.start_all();
    await_voters(&mut world, 3);
    assert_eq!(world.value(client, "x"), "kept");
}

#[test]
fn remove_peer_waits_until_a_failed_learner_is_gone() {
    let (mut world, client) = cluster(&[3; 4], 3);
    let (leader, voters) = (world.leader().unwrap(), world.healthy_voters().unwrap());
    let spare = (0..4).find(|host| !voters.contains(host)).unwrap();
    world.crash(voters.into_iter().find(|host| *host != leader).unwrap());
    world.eventually("the spare has the data", |world| world.dump(spare).is_some());
    world.crash(spare);
    world.run(secs(8));
    assert_eq!(world.count_logged(leader, "Removed the learner"), 0);
    assert_eq!(remove(&mut world, client, spare), 200);
    let members = world.status(leader).unwrap().advert.quorum.unwrap().members;
    assert!(members.iter().all(|it| it.is_voter), "{members:?}");
}

#[test]
fn without_cleanup_a_failed_voter_stays_until_it_is_removed() {
    let (mut world, client) = cluster(&[3; 4], 3);
    let mut config = world.get(client, AUTOPILOT).json();
    assert_eq!(std::mem::replace(&mut config["CleanupDeadServers"], false.into()), true);
    for is_current in [true, false] {
        assert_eq!(
            world.put(client, &format!("{AUTOPILOT}?cas={}", config["ModifyIndex"]), &config).json(),
            is_current
        );
    }
    for unsupported in [json!({"MinQuorum": 3}), json!({"LastContactThreshold": "1s"})] {
        assert_eq!(world.put(client, AUTOPILOT, unsupported).status, 400);
    }
    let failed = world.leader().unwrap();
    world.retire(failed);
    world.run(secs(120));
    assert!(world.status(world.leader().unwrap()).unwrap().voters.contains(&format!("n{failed}")));
    assert_eq!(remove(&mut world, client, failed), 200);
    await_voters(&mut world, 3);
}
