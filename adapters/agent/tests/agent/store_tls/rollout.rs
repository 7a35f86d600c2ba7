//! Changes the settings and certificates of a running cluster.

use std::cell::Cell;
use std::fs;
use std::time::Duration;

use serde_json::json;
use tidings_test_support::wait::poll_async;

use super::{CA, CLIENT, SERVER, call, configure, create_certificates, reload, settings, start};
use crate::support::replicated::Cluster;

/// The mode, the CAs, and the directory with the certificates.
const STAGES: [(&str, &str, &str); 9] = [
    ("accept", CA, "."),
    ("prefer", CA, "."),
    ("require", CA, "."),
    ("require", "both.pem", "."),
    ("require", "both.pem", "new"),
    ("require", "new/consul-agent-ca.pem", "new"),
    ("prefer", "new/consul-agent-ca.pem", "new"),
    ("accept", "new/consul-agent-ca.pem", "new"),
    ("off", CA, "."),
];

async fn roll_out(cluster: &Cluster) {
    let dir = cluster.path();
    create_certificates(&dir.join("new"));
    fs::write(dir.join("both.pem"), [".", "new"].map(|it| fs::read(dir.join(it).join(CA)).unwrap()).concat())
        .unwrap();
    let servers = cluster.replicas.iter().map(|(name, agent)| (&**name, agent, SERVER));
    let mut agents = Vec::from_iter(servers.chain([("client", &cluster.client, CLIENT)]));
    let clients = agents.clone();
    cluster.put("watched", "before").await;
    let index = call(&cluster.client, "GET", "/v1/kv/watched", "").await.headers["x-consul-index"].clone();
    let (holder, writes, is_done) = (cluster.hold("lock"), Cell::new(0), Cell::new(false));
    let write = async || {
        while !is_done.get() {
            for (name, agent, _) in &clients {
                let response = call(agent, "PUT", "/v1/kv/key", "value").await;
                assert_eq!(response.text().trim(), "true", "at {name}");
            }
            writes.set(writes.get() + 1);
        }
    };
    let operate = async {
        for (mode, ca, from) in STAGES {
            agents.reverse();
            for (name, agent, certificate) in &agents {
                let mut settings = settings(mode, ca, &format!("{from}/{certificate}"));
                settings["store_tls_require_client_cert"] = (mode == "require").into();
                reload(dir, name, agent, &settings).await.unwrap();
                let before = writes.get();
                while writes.get() < before + 10 {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            }
        }
        is_done.set(true);
        cluster.put("watched", "after").await;
    };
    let path = format!("/v1/kv/watched?raw&index={index}");
    let (watched, ..) = tokio::join!(call(&cluster.client, "GET", &path, ""), write(), write(), operate);
    assert_eq!(watched.text(), "after");
    holder.assert_uninterrupted();
}

#[tokio::test]
async fn a_store_host_turns_tls_on_replaces_its_ca_and_turns_it_off_without_a_failed_request() {
    roll_out(&start(false, |certificate| settings("off", CA, certificate))).await;
}

#[tokio::test]
async fn replicas_do_the_same() {
    roll_out(&start(true, |certificate| {
        let mut settings = settings("off", CA, certificate);
        // A busy machine must not cause an election, which could fail a write.
        settings["store_heartbeat"] = "400ms".into();
        settings
    }))
    .await;
}

#[tokio::test]
async fn large_requests_backups_and_failover_work_inside_tls() {
    let mut cluster = start(true, |certificate| settings("require", CA, certificate));
    let value = "x".repeat(400_000);
    for key in 0..8 {
        cluster.put(&format!("large/{key}"), &value).await;
    }
    let listed = cluster.call(&cluster.client, "GET", "/v1/kv/large?recurse", "").await;
    assert_eq!(listed.json().as_array().unwrap().len(), 8);
    for words in ["backup all.snap", "kv delete -recurse large/", "restore all.snap"] {
        let (code, printed) = cluster.run(words);
        assert_eq!(code, 0, "{words}: {printed}");
    }
    // The leader returns without its disk, so it needs a snapshot.
    let leader = cluster.healthy();
    cluster.agent(&leader).kill();
    cluster.put("after", "failover").await;
    fs::remove_dir_all(cluster.path().join(&leader)).unwrap();
    cluster.agent(&leader).come_back();
    cluster.status_is(0, "can lose 1");
    cluster.replicas.retain(|(name, _)| *name == leader);
    for agent in [&cluster.client, &cluster.replicas[0].1] {
        assert!(cluster.call(agent, "GET", "/v1/kv/large/7?stale&raw", "").await.text() == value);
    }
}

#[tokio::test]
async fn an_agent_that_cannot_use_the_store_is_told_why() {
    let mut cluster = start(false, |certificate| {
        let mut settings = settings("require", CA, certificate);
        settings["store_tls_require_client_cert"] = true.into();
        settings
    });
    create_certificates(&cluster.path().join("other"));
    let mut other_domain = settings("require", CA, CLIENT);
    other_domain["domain"] = "example".into();
    let cases = [
        (settings("off", CA, ""), "it requires TLS", None),
        (settings("require", CA, ""), "this agent's certificate is missing", Some("rejected")),
        (
            settings("require", CA, &format!("other/{CLIENT}")),
            "this agent's certificate is not signed",
            Some("rejected"),
        ),
        (
            settings("require", &format!("other/{CA}"), ""),
            "its certificate is not signed by a CA",
            Some("ca"),
        ),
        (other_domain, "its certificate is not for the name server.dc1.example", Some("name")),
    ];
    for (number, (settings, ..)) in cases.iter().enumerate() {
        let name = format!("case-{number}");
        cluster.start(&name, &[&configure(cluster.path(), &name, settings)]);
    }
    let check = async |number: usize| {
        let ((_, expected, cause), (_, agent)) = (&cases[number], &cluster.replicas[number + 1]);
        let response = call(agent, "PUT", "/v1/kv/key", "value").await;
        assert!(
            response.status == 500 && response.text().contains(expected),
            "{number}: {}",
            response.text()
        );
        let problems = call(agent, "GET", "/v1/agent/problems", "").await.text();
        assert!(problems.contains(expected), "{number}: {problems}");
        let metrics = call(agent, "GET", "/metrics", "").await.text();
        assert!(cause.is_none_or(|it| metrics.contains(&format!("tidings_store_tls_problems{{cause=\"{it}\"}} 1"))));
    };
    tokio::join!(check(0), check(1), check(2), check(3), check(4));
    let (_, printed) = cluster.run("doctor");
    assert!(printed.contains("case-0, case-1, case-2, case-3 and case-4 (store-requests)"), "{printed}");
    assert_eq!(call(&cluster.client, "GET", "/v1/kv/key", "").await.status, 404);
}

#[tokio::test]
async fn a_reload_rejects_bad_files_and_ends_connections_that_are_no_longer_trusted() {
    let cluster = start(false, |certificate| settings("require", CA, certificate));
    let (dir, host) = (cluster.path(), &cluster.replicas[0].1);
    create_certificates(&dir.join("other"));
    for (settings, expected) in [
        (settings("require", CA, CLIENT), "not for the name server.dc1.consul"),
        (settings("require", &format!("other/{CA}"), SERVER), "not signed by a CA"),
        (settings("require", "missing.pem", SERVER), "no such file"),
        (json!({"encrypt_key": super::GOSSIP_KEY}), "no longer set"),
    ] {
        let error = reload(dir, "a", host, &settings).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
        assert_eq!(call(&cluster.client, "PUT", "/v1/kv/key", "").await.status, 200);
    }
    super::run(dir, "tls cert create -server -days=3").unwrap();
    reload(dir, "a", host, &settings("require", CA, "dc1-server-consul-1")).await.unwrap();
    let (code, printed) = cluster.run("doctor");
    assert_eq!(code, 0, "{printed}");
    super::create_expiring_certificate(dir);
    reload(dir, "a", host, &settings("require", CA, "expiring")).await.unwrap();
    let (code, printed) = cluster.run("doctor");
    assert!(code != 0 && printed.contains("valid only until"), "{printed}");

    reload(dir, "client", &cluster.client, &settings("require", &format!("other/{CA}"), "")).await.unwrap();
    assert_eq!(call(&cluster.client, "GET", "/v1/kv/key", "").await.status, 500);
    reload(dir, "client", &cluster.client, &settings("require", CA, "")).await.unwrap();
    assert_eq!(call(&cluster.client, "GET", "/v1/kv/key", "").await.status, 200);
}

#[tokio::test]
async fn a_store_host_that_has_lost_its_disk_is_still_recognized() {
    let mut cluster = start(false, |certificate| settings("require", CA, certificate));
    cluster.put("key", "value").await;
    cluster.agent("a").kill();
    fs::remove_dir_all(cluster.path().join("a")).unwrap();
    cluster.agent("a").come_back();
    for agent in [&cluster.client, &cluster.replicas[0].1] {
        poll_async(async || {
            let problems = call(agent, "GET", "/v1/agent/problems", "").await.text();
            if problems.contains("store-replaced") { Ok(()) } else { Err(problems) }
        })
        .await;
        assert_eq!(call(agent, "GET", "/v1/kv/key", "").await.status, 500);
    }
}
