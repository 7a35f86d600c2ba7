//! A store without a quorum, and its recovery.

use std::fs;

use serde_json::json;

use super::{REPLICAS, Replicas};
use crate::support::wait::{TIMEOUT, until};
use crate::support::{Http as _, Response, needs};

#[tokio::test]
async fn without_a_quorum_only_stale_reads_work_until_a_survivor_is_recovered() {
    needs!(FULL_RUN);
    let mut cluster = Replicas::of_three();
    let client = cluster.client().http();
    let session = client.put("/v1/session/create", "").until_served().json();
    cluster.write_key(&format!("lock?acquire={}", session["ID"].as_str().unwrap()), "");
    cluster.write_key("x", "kept");
    let index = client.get("/v1/kv/x").until_served().index();
    let survivor = cluster.healthy();
    let lost: Vec<&str> = REPLICAS.into_iter().filter(|name| *name != survivor).collect();
    lost.iter().for_each(|&name| cluster[name].kill());

    cluster.status_is(1, &format!("a majority of the voters is needed: bring back {}.", lost.join(", ")));
    for agent in [client, cluster[survivor.as_str()].http()] {
        let (newer, same) =
            (format!("/v1/kv/x?stale&index={}", index - 1), format!("/v1/kv/x?stale&index={index}&wait=1s"));
        for path in ["/v1/kv/x?stale", "/v1/kv/?stale&keys", "/v1/session/list?stale", &newer, &same] {
            let response = agent.get(path).await;
            assert_eq!(
                (response.status, &*response.headers["x-consul-knownleader"]),
                (200, "false"),
                "{path}"
            );
            assert_ne!(response.headers["x-consul-lastcontact"], "0");
        }
    }
    let later = format!("/v1/kv/lock?stale&index={}&wait=1s", index + 1);
    let failed = tokio::join!(
        client.put("/v1/kv/x", "lost"),
        client.get("/v1/kv/x"),
        client.get("/v1/kv/lock?stale&max_stale=1ms"),
        client.get(&later),
    );
    for response in [failed.0, failed.1, failed.2, failed.3] {
        assert!(response.status == 500 && response.text().starts_with("No cluster leader"), "{response}");
    }
    let diagnosis = cluster.command("doctor").merged().fails_with(1);
    diagnosis.stdout_has("(store-leaderless): The replicated store has no leader.");

    let recover = cluster.command(&format!("store recover -data-dir={survivor}")).merged();
    recover.run().stdout_has("is in use by another agent");
    cluster[survivor.as_str()].stop("TERM");
    recover.fails_with(1).stdout_has(&format!("The other voters, {}, must be stopped", lost.join(" and ")));
    // The recovery waits 90 s for leases to expire.
    recover.arg("-yes").timeout(3 * TIMEOUT).succeeds().stdout_has("Sessions ended: 1.");

    cluster.restart_with(&survivor, "-store");
    let is_refused = |response: &Response| response.text().starts_with("multiple agents host a store");
    // The lost replicas still count.
    client.get("/v1/kv/x").until(is_refused);
    for name in &lost {
        cluster.command(&format!("force-leave {name}")).succeeds();
    }
    assert_eq!(cluster.read_key("x"), "kept");
    let lock = client.get("/v1/kv/lock").until_served().json();
    assert_eq!(
        (&lock[0]["Session"], lock[0]["ModifyIndex"].as_u64() > Some(index + 1_000_000)),
        (&json!(null), true)
    );

    cluster[lost[0]].start();
    // An old replica stops the store.
    client.get("/v1/kv/x").until(is_refused);
    cluster[lost[0]].kill();
    cluster.restart_with(&survivor, "-store=3");
    for name in lost {
        fs::remove_dir_all(cluster.dir().join(name)).unwrap();
        cluster[name].start();
    }
    cluster.status_is(0, "can lose 1 of its 3 voters");
    assert_eq!(cluster.read_key("x"), "kept");
}

#[test]
fn stale_reads_prefer_a_current_replica_to_an_older_cached_response() {
    let mut cluster = Replicas::of_three();
    let leader = cluster.healthy();
    let survivor = REPLICAS.into_iter().find(|name| *name != leader).unwrap();
    let (client, server) = (cluster.client().http(), cluster[survivor].http());
    for key in ["changed", "deleted"] {
        cluster.write_key(key, "old");
        for agent in [&client, &server] {
            assert_eq!(agent.get(&format!("/v1/kv/{key}?stale&raw")).until_served().text(), "old");
        }
    }
    cluster.write_key("changed", "new");
    client.delete("/v1/kv/deleted").until_served().ok();
    let key_count = |name: &str| {
        let metrics = cluster[name].get("/v1/agent/metrics?format=prometheus").send().text();
        metrics.lines().find(|line| line.starts_with("tidings_store_keys ")).unwrap().to_owned()
    };
    until("the survivor has applied the delete", || key_count(survivor) == key_count(&leader));
    REPLICAS.into_iter().filter(|name| *name != survivor).for_each(|name| cluster[name].kill());

    for agent in [&client, &server] {
        assert_eq!(agent.get("/v1/kv/changed?stale&raw").until_served().text(), "new");
        agent.get("/v1/kv/deleted?stale&raw").until_served().has_status(404);
    }
}

#[test]
fn a_backup_takes_the_place_of_a_store_that_has_lost_all_replicas() {
    needs!(FULL_RUN);
    let mut cluster = Replicas::of_three();
    cluster.write_key("x", "kept");
    until("the backup is saved", || cluster.command("backup saved").run().code() == 0);
    REPLICAS.iter().for_each(|&name| cluster[name].kill());
    cluster.command("restore -data-dir=d saved").succeeds();
    cluster.start("d", "-store");
    cluster.status_is(1, "more than one store");
    let failed = cluster.command("members -status=failed");
    until("the replicas have failed", || failed.run().text().lines().count() == 3);
    for name in REPLICAS {
        cluster.command(&format!("force-leave {name}")).succeeds();
    }
    cluster.status_is(0, "is available on d");
    assert_eq!(cluster.read_key("x"), "kept");
}

#[test]
fn force_leave_right_after_the_crash_of_all_replicas_removes_their_store() {
    needs!(FULL_RUN);
    let mut cluster = Replicas::of_three();
    cluster.write_key("x", "kept");
    until("the backup is saved", || cluster.command("backup saved").run().code() == 0);
    cluster.command("restore -data-dir=d saved").succeeds();
    cluster.start("d", "-store");
    let members = |cluster: &Replicas| cluster["d"].get("/v1/agent/members").send().json();
    until("the new host knows the replicas", || members(&cluster)[4].is_object());
    REPLICAS.iter().for_each(|&name| cluster[name].kill());
    for name in REPLICAS {
        cluster["d"].put(&format!("/v1/agent/force-leave/{name}"), "").send().ok();
    }
    cluster.status_is(0, "is available on d");
    assert_eq!(cluster.read_key("x"), "kept");
}
