//! A store without a quorum, and its recovery.

use std::fs;

use serde_json::json;
use tidings_test_support::wait::until_async;

use crate::support::replicated::Cluster;
use crate::support::web::{get, put};

#[tokio::test]
async fn without_a_quorum_only_stale_reads_work_until_a_survivor_is_recovered() {
    let mut cluster = Cluster::of_three();
    let client = cluster.client.http;
    let session = cluster.call(&cluster.client, "PUT", "/v1/session/create", "").await.json();
    cluster.put(&format!("lock?acquire={}", session["ID"].as_str().unwrap()), "").await;
    cluster.put("x", "kept").await;
    let index: u64 =
        cluster.call(&cluster.client, "GET", "/v1/kv/x", "").await.headers["x-consul-index"].parse().unwrap();
    let survivor = cluster.healthy();
    let lost: Vec<&str> = ["a", "b", "c"].into_iter().filter(|name| *name != survivor).collect();
    lost.iter().for_each(|name| cluster.agent(name).kill());

    cluster.status_is(1, &format!("a majority of the voters is needed: bring back {}.", lost.join(", ")));
    for agent in [client, cluster.agent(&survivor).http] {
        let (newer, same) =
            (format!("/v1/kv/x?stale&index={}", index - 1), format!("/v1/kv/x?stale&index={index}&wait=1s"));
        for path in ["/v1/kv/x?stale", "/v1/kv/?stale&keys", "/v1/session/list?stale", &newer, &same] {
            let response = get(agent, path).await;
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
        put(client, "/v1/kv/x", "lost"),
        get(client, "/v1/kv/x"),
        get(client, "/v1/kv/lock?stale&max_stale=1ms"),
        get(client, &later),
    );
    for response in [failed.0, failed.1, failed.2, failed.3] {
        assert!(
            response.status == 500 && response.text().starts_with("No cluster leader"),
            "{}",
            response.text()
        );
    }
    let (code, diagnosis) = cluster.run("doctor");
    assert!(
        code == 1 && diagnosis.contains("(store-leaderless): The replicated store has no leader."),
        "{diagnosis}"
    );

    let recover = format!("store recover -data-dir={survivor}");
    assert!(cluster.run(&recover).1.contains("is in use by another agent"));
    cluster.agent(&survivor).stop("TERM");
    let (code, asked) = cluster.run(&recover);
    assert!(
        code == 1 && asked.contains(&format!("The other voters, {}, must be stopped", lost.join(" and "))),
        "{asked}"
    );
    let (code, output) = cluster.run(&format!("{recover} -yes"));
    assert!(code == 0 && output.contains("Sessions ended: 1."), "{output}");

    cluster.restart(&survivor, &["-store"]);
    let is_refused =
        async || get(client, "/v1/kv/x").await.text().starts_with("multiple agents host a store");
    until_async("the lost replicas still count", is_refused).await;
    for name in &lost {
        assert_eq!(cluster.run(&format!("force-leave {name}")).0, 0);
    }
    assert_eq!(cluster.get("x").await, "kept");
    let lock = cluster.call(&cluster.client, "GET", "/v1/kv/lock", "").await.json();
    assert_eq!(
        (&lock[0]["Session"], lock[0]["ModifyIndex"].as_u64() > Some(index + 1_000_000)),
        (&json!(null), true)
    );

    cluster.agent(lost[0]).come_back();
    until_async("an old replica stops the store", is_refused).await;
    cluster.agent(lost[0]).kill();
    cluster.restart(&survivor, &["-store=3"]);
    for name in lost {
        fs::remove_dir_all(cluster.path().join(name)).unwrap();
        cluster.agent(name).come_back();
    }
    cluster.status_is(0, "can lose 1 of its 3 voters");
    assert_eq!(cluster.get("x").await, "kept");
}

#[tokio::test]
async fn a_backup_takes_the_place_of_a_store_that_has_lost_all_replicas() {
    let mut cluster = Cluster::of_three();
    cluster.put("x", "kept").await;
    until_async("the backup is saved", async || cluster.run("backup saved").0 == 0).await;
    ["a", "b", "c"].iter().for_each(|name| cluster.agent(name).kill());
    assert_eq!(cluster.run("restore -data-dir=d saved").0, 0);
    cluster.start("d", &["-store"]);
    cluster.status_is(1, "more than one store");
    until_async("the replicas have failed", async || {
        cluster.run("members -status=failed").1.lines().count() == 3
    })
    .await;
    for name in ["a", "b", "c"] {
        assert_eq!(cluster.run(&format!("force-leave {name}")).0, 0);
    }
    cluster.status_is(0, "is available on d");
    assert_eq!(cluster.get("x").await, "kept");
}
