//! Replacing a lost store while it has the only tokens.

use serde_json::json;
use tidings_agent_member::persist::offline_restore;
use tidings_agent_store::backup::archive;

use super::{A, B, HOST, REPLICAS, ROOT, assert_error, cluster, replicated_cluster};
use crate::harness::secs;

#[test]
fn a_restored_store_checks_its_own_tokens_for_force_leave() {
    let mut world = cluster(json!({"agent_recovery_token": "recovery"}));
    let (operator, backup) = (world.management_token().secret, world.backup());
    world.retire(HOST);
    let new = world.add("new", json!({"store": true}));
    world
        .disk(new, |disk| {
            offline_restore::restore(&disk.dir, archive::read(&backup).unwrap().0, None).map(drop)
        })
        .unwrap();
    world.come_back(new);
    world.run(secs(30));
    assert_error(&world.get(new, &format!("/v1/operator/keyring?token={operator}")), 500, "force-leave");
    for (host, secret, status) in
        [(B, &*operator, 500), (new, "", 500), (new, "recovery", 403), (new, &operator, 200)]
    {
        assert_eq!(world.put(host, &format!("/v1/agent/force-leave/host?token={secret}"), "").status, status);
    }
    world.eventually("the store serves", |world| world.status_for(B, &operator) == 200);
}

#[test]
fn access_to_a_data_directory_allows_force_leave_without_any_store() {
    for down_policy in ["extend-cache", "deny"] {
        let mut world = replicated_cluster(json!({"access": {"api": true, "down_policy": down_policy}}));
        REPLICAS.iter().for_each(|it| world.wipe(*it));
        world.start_all();
        world.run(secs(30));
        assert_error(
            &world.put(HOST, &format!("/v1/agent/force-leave/r0?token={ROOT}"), ""),
            500,
            "force-leave.token",
        );
        let [path, of_client] = [HOST, B].map(|it| world.disk(it, |disk| disk.dir.join("force-leave.token")));
        let secret = std::fs::read_to_string(&path).unwrap().trim().to_owned();
        assert_eq!(world.get(HOST, &format!("/v1/operator/keyring?token={secret}")).status, 500);
        for name in ["r0", "r1", "r2"] {
            world.put(HOST, &format!("/v1/agent/force-leave/{name}?token={secret}"), "");
        }
        world.eventually("there is a new store", |world| world.status_for(HOST, ROOT) == 200);
        assert_eq!(world.lookup_status(HOST, &secret), 403);
        assert!(!path.exists() && !of_client.exists());
    }
}

#[test]
fn doctor_on_a_server_names_a_client_that_waits_for_the_lost_store() {
    let mut world = cluster(json!({"default_token": ROOT}));
    world.crash(B);
    [HOST, A].iter().for_each(|it| world.wipe(*it));
    [HOST, A].iter().for_each(|it| world.come_back(*it));
    world.run(secs(10));
    world.crash_and_restart(B);
    let problems = world.get(HOST, "/v1/agent/problems").json();
    assert_eq!((&problems[0]["trouble"], &problems[0]["members"]), (&json!("store-rejected"), &json!(["b"])));
    assert_eq!(world.put(HOST, "/v1/agent/force-leave/host", "").status, 200);
    world.eventually("the client uses the store", |world| world.get(B, "/v1/kv/a").status == 404);
    // Findings are reused for 2 s.
    world.run(secs(2));
    assert_eq!(world.get(HOST, "/v1/agent/problems").json(), json!([]));
}
