//! Changes the settings and certificates of a running cluster.

use std::cell::Cell;
use std::fs;

use serde_json::json;

use super::{CA, CLIENT, SERVER, configure, create_certificates, reconfigure, settings, start};
use crate::replicated::Replicas;
use crate::support::wait::until_async;
use crate::support::{Http as _, assert_contains, tidings};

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

async fn roll_out(cluster: &Replicas) {
    let dir = cluster.dir();
    create_certificates(&dir.join("new"));
    fs::write(dir.join("both.pem"), [".", "new"].map(|it| fs::read(dir.join(it).join(CA)).unwrap()).concat())
        .unwrap();
    let servers = cluster.others().iter().map(|agent| (agent, SERVER));
    let mut agents = Vec::from_iter(servers.chain([(cluster.client(), CLIENT)]));
    let clients = agents.clone();
    cluster.write_key("watched", "before");
    let index = cluster.client().get("/v1/kv/watched").await.index();
    let (holder, writes, is_done) = (cluster.hold("lock"), Cell::new(0), Cell::new(false));
    let write = async || {
        while !is_done.get() {
            for (agent, _) in &clients {
                let response = agent.put("/v1/kv/key", "value").await;
                assert_eq!(response.text().trim(), "true", "at {}", agent.name);
            }
            writes.set(writes.get() + 1);
        }
    };
    let operate = async {
        for (mode, ca, from) in STAGES {
            agents.reverse();
            for (agent, certificate) in &agents {
                let mut settings = settings(mode, ca, &format!("{from}/{certificate}"));
                settings["store_tls_require_client_cert"] = (mode == "require").into();
                reconfigure(agent, &settings).await.ok();
                let before = writes.get();
                until_async("ten more rounds are written", async || writes.get() >= before + 10).await;
            }
        }
        is_done.set(true);
        cluster.write_key("watched", "after");
    };
    let path = format!("/v1/kv/watched?raw&index={index}");
    let (watched, ..) = tokio::join!(cluster.client().get(&path), write(), write(), operate);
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

#[test]
fn large_requests_backups_and_failover_work_inside_tls() {
    let mut cluster = start(true, |certificate| settings("require", CA, certificate));
    let value = "x".repeat(400_000);
    for key in 0..8 {
        cluster.write_key(&format!("large/{key}"), &value);
    }
    let listed = cluster.client().get("/v1/kv/large?recurse").until_served();
    assert_eq!(listed.json().as_array().unwrap().len(), 8);
    for line in ["backup all.snap", "kv delete -recurse large/", "restore all.snap"] {
        cluster.command(line).succeeds();
    }
    // The leader returns without its disk, so it needs a snapshot.
    let leader = cluster.healthy();
    cluster[leader.as_str()].kill();
    cluster.write_key("after", "failover");
    fs::remove_dir_all(cluster.dir().join(&leader)).unwrap();
    cluster[leader.as_str()].start();
    cluster.status_is(0, "can lose 1");
    cluster.agents.retain(|agent| agent.name == "client" || agent.name == leader);
    for agent in &cluster.agents {
        assert!(agent.get("/v1/kv/large/7?stale&raw").until_served().text() == value);
    }
}

#[tokio::test]
async fn an_agent_that_cannot_use_the_store_is_told_why() {
    let mut cluster = start(false, |certificate| {
        let mut settings = settings("require", CA, certificate);
        settings["store_tls_require_client_cert"] = true.into();
        settings
    });
    create_certificates(&cluster.dir().join("other"));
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
        let flag = configure(cluster.dir(), &name, settings);
        cluster.start(&name, &flag);
    }
    let check = async |number: usize| {
        let ((_, expected, cause), agent) = (&cases[number], &cluster.others()[number + 1]);
        let response = agent.put("/v1/kv/key", "value").await;
        assert!(response.status == 500 && response.text().contains(expected), "{number}: {response}");
        let problems = agent.get("/v1/agent/problems").await.text();
        assert!(problems.contains(expected), "{number}: {problems}");
        let metrics = agent.get("/metrics").await.text();
        assert!(cause.is_none_or(|it| metrics.contains(&format!("tidings_store_tls_problems{{cause=\"{it}\"}} 1"))));
    };
    tokio::join!(check(0), check(1), check(2), check(3), check(4));
    let doctor = cluster.command("doctor").merged().run();
    doctor.stdout_has("case-0, case-1, case-2, case-3 and case-4 (store-requests)");
    cluster.client().get("/v1/kv/key").await.has_status(404);
}

#[test]
fn a_reload_rejects_bad_files_and_ends_connections_that_are_no_longer_trusted() {
    let cluster = start(false, |certificate| settings("require", CA, certificate));
    let (dir, host) = (cluster.dir(), &cluster["a"]);
    create_certificates(&dir.join("other"));
    for (settings, expected) in [
        (settings("require", CA, CLIENT), "not for the name server.dc1.consul"),
        (settings("require", &format!("other/{CA}"), SERVER), "not signed by a CA"),
        (settings("require", "missing.pem", SERVER), "no such file"),
        (json!({"encrypt_key": super::GOSSIP_KEY}), "no longer set"),
    ] {
        let response = reconfigure(host, &settings).send();
        assert_ne!(response.status, 200);
        assert_contains(&response.text(), &[expected]);
        cluster.client().put("/v1/kv/key", "").send().ok();
    }
    tidings("tls cert create -server -days=3").dir(dir).succeeds();
    reconfigure(host, &settings("require", CA, "dc1-server-consul-1")).send().ok();
    cluster.command("doctor").succeeds();
    super::create_expiring_certificate(dir);
    reconfigure(host, &settings("require", CA, "expiring")).send().ok();
    assert_ne!(cluster.command("doctor").merged().run().stdout_has("valid only until").code(), 0);

    reconfigure(cluster.client(), &settings("require", &format!("other/{CA}"), "")).send().ok();
    cluster.client().get("/v1/kv/key").send().has_status(500);
    reconfigure(cluster.client(), &settings("require", CA, "")).send().ok();
    cluster.client().get("/v1/kv/key").send().ok();
}

#[test]
fn a_store_host_that_has_lost_its_disk_is_still_recognized() {
    let mut cluster = start(false, |certificate| settings("require", CA, certificate));
    cluster.write_key("key", "value");
    cluster["a"].kill();
    fs::remove_dir_all(cluster.dir().join("a")).unwrap();
    cluster["a"].start();
    for agent in &cluster.agents {
        agent.get("/v1/agent/problems").until(|response| response.text().contains("store-replaced"));
        agent.get("/v1/kv/key").send().has_status(500);
    }
}
