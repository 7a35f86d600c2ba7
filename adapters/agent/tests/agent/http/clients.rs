//! What clients do that is odd and allowed: state of another agent, other spellings, empty structures.

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::{Agent, Http as _, InProcessAgent};

async fn nodes(agent: &InProcessAgent) -> Vec<String> {
    let nodes = agent.get("/v1/catalog/nodes").await.json();
    nodes.as_array().unwrap().iter().map(|node| node["Node"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn who_comes_from_an_agent_that_counts_higher_need_not_wait_for_a_change() {
    let agent = Agent::named("alpha").start_in_process().await;
    let index = agent.get("/v1/health/service/web").await.index();
    let path = format!("/v1/health/service/web?index={}&wait=5m", index + 1_000_000_000);
    // It may know instances that were removed.
    let answer = agent.get(&path).await;
    assert_eq!((answer.json(), answer.index()), (json!([]), index));
}

#[tokio::test]
async fn nothing_is_written_for_another_datacenter() {
    let agent = Agent::named("alpha").start_in_process().await;
    let node = json!({"Node": "db", "Address": "10.0.0.9"});
    agent.put("/v1/catalog/register", &node).await.ok();
    let elsewhere = json!({"Node": "db", "Address": "10.0.0.8", "Datacenter": "dc9"});
    for path in ["/v1/catalog/register", "/v1/catalog/deregister"] {
        let answer = agent.put(path, &elsewhere).await;
        assert_eq!((answer.status, &*answer.text()), (500, "No path to datacenter"), "{path}");
    }
    assert_eq!(agent.get("/v1/catalog/node/db").await.json()["Node"]["Address"], "10.0.0.9");
}

#[tokio::test]
async fn a_node_is_the_same_in_small_and_in_large_letters() {
    let agent = Agent::named("alpha").start_in_process().await;
    let service = json!({"Node": "ALPHA", "Address": "10.0.0.9", "Service": {"Service": "db"}});
    agent.put("/v1/catalog/register", &service).await.ok();
    assert_eq!(nodes(&agent).await, ["alpha"]);
    let lost = json!({"Node": "other", "Address": "10.0.0.9", "Check": {"Name": "c", "ServiceID": "none"}});
    assert_ne!(agent.put("/v1/catalog/register", &lost).await.status, 200, "there is no such instance");
    assert_eq!(nodes(&agent).await, ["alpha"], "nothing is stored by half");
}

#[tokio::test]
async fn what_consuls_own_client_sends_of_other_nodes_is_taken_and_put_in_its_place() {
    let agent = Agent::named("alpha").start_in_process().await;
    let service = json!({
        "Node": "db", "Address": "10.0.0.9",
        "Service": {"ID": "r1", "Service": "redis", "Tags": ["primary"], "Weights": {"Passing": 0, "Warning": 0}},
    });
    let answer = agent.put("/v1/catalog/register", &service).await;
    assert_eq!((answer.status, &*answer.text()), (200, "true"));
    let check = json!({
        "Node": "db", "SkipNodeUpdate": true,
        "Check": {"CheckID": "c", "Name": "c", "ServiceID": "r1", "Status": "critical"},
    });
    agent.put("/v1/catalog/register", &check).await.ok();
    let found = agent.get("/v1/health/state/critical?filter=ServiceName%20==%20redis").await.json();
    assert_eq!((&found[0]["CheckID"], &found[0]["ServiceTags"]), (&json!("c"), &json!(["primary"])));
}

#[tokio::test]
async fn an_address_with_a_slash_too_many_leads_to_the_same_question() {
    let agent = Agent::named("alpha").start_in_process().await;
    for (requested, place) in [
        ("//v1/health/service/web?passing&tag=a%20b", "/v1/health/service/web?passing=&tag=a+b"),
        ("/v1//agent/self", "/v1/agent/self"),
    ] {
        let answer = agent.get(requested).await;
        assert_eq!((answer.status, &*answer.headers["location"]), (301, place));
    }
}

#[tokio::test]
async fn a_check_without_anything_in_it_is_none() {
    let agent = Agent::named("alpha").start_in_process().await;
    for (id, check) in
        [("a", json!({})), ("b", json!({"TTL": "", "HTTP": "", "Args": null, "TLSSkipVerify": false}))]
    {
        agent.put("/v1/agent/service/register", json!({"Name": id, "Check": check})).await.ok();
    }
    assert_eq!(agent.get("/v1/agent/checks").await.json(), json!({}));
}

#[tokio::test]
async fn header_lines_are_read_to_their_end() {
    let agent = Agent::named("alpha").arg("-http-token=secret").start_in_process().await;
    let path = "/v1/agent/self?token=";
    agent.get(path).await.has_status(403);
    for (requested, sent) in [
        ("gzip", Some("gzip")),
        ("deflate, gzip;q=0.5", Some("gzip")),
        ("gzip;q=0, identity", None),
        ("gzip; q=0.0", None),
    ] {
        let answer = agent.get(path).token("secret").header("Accept-Encoding", requested).await;
        assert_eq!(answer.status, 200, "an empty parameter hides no token");
        assert_eq!(answer.header("content-encoding"), sent, "{requested}");
    }
}

/// A restarted agent must not serve an empty catalog.
#[tokio::test]
async fn a_started_agent_serves_the_full_catalog_from_its_first_answer_on() {
    let dir = tempfile::tempdir().unwrap();
    let named = |name| Agent::named(name).without("-profile").data_dir().dir(dir.path());
    let first = named("alpha").start();
    for i in 0..200 {
        let service = json!({"Name": "web", "ID": format!("web-{i}"), "Port": 80});
        first.put("/v1/agent/service/register", service).await.ok();
    }
    for how in ["-join", "-retry-join"] {
        let second = named("beta").arg(format!("{how}={}", first.gossip())).start();
        let answer = second.get("/v1/health/service/web?passing").await;
        assert_eq!(answer.json().as_array().unwrap().len(), 200, "{how}");
    }
}

#[tokio::test]
async fn header_names_have_the_letters_that_some_clients_compare() {
    let agent = Agent::named("alpha").start_in_process().await;
    let mut stream = TcpStream::connect(agent.http()).await.unwrap();
    stream
        .write_all(b"GET /v1/health/service/web HTTP/1.1\r\nConnection: close\r\nHost: a\r\n\r\n")
        .await
        .unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    // As recorded from Consul.
    for name in [
        "X-Consul-Index",
        "X-Consul-Knownleader",
        "X-Consul-Lastcontact",
        "Content-Type",
        "Vary",
        "Content-Length",
    ] {
        assert!(answer.contains(&format!("\r\n{name}: ")), "{name} in {answer}");
    }
}

#[tokio::test]
async fn what_is_typed_as_it_is_spoken_is_understood() {
    let agent = Agent::named("alpha").start_in_process().await;
    for name in ["web", "k\u{e4}se"] {
        agent.put("/v1/agent/service/register", json!({ "Name": name })).await.ok();
    }
    for (path, expected) in [
        ("/v1/agent/services?filter=Service==\"web\"", json!("web")),
        ("/v1/agent/services?filter=Service==`web`", json!("web")),
        ("/v1/agent/services?filter=Service==\"k\u{e4}se\"", json!("k\u{e4}se")),
    ] {
        let answer = agent.get(path).await;
        let found: Vec<_> = answer.json().as_object().unwrap().keys().cloned().collect();
        assert_eq!(json!(found), json!([expected]), "{path}");
    }
    assert_eq!(agent.get("/v1/agent/service/k\u{e4}se").await.json()["Service"], "k\u{e4}se");
    for (path, status) in [("?ns=", 200), ("?ns", 200), ("?ns=team", 400)] {
        assert_eq!(agent.get(&format!("/v1/catalog/services{path}")).await.status, status, "{path}");
    }
}

#[tokio::test]
async fn a_heartbeat_counts_whatever_its_output_is_cut_to() {
    let agent = Agent::named("alpha").start_in_process().await;
    let check = json!({"Name": "web", "Check": {"CheckID": "c", "TTL": "1h"}});
    agent.put("/v1/agent/service/register", &check).await.ok();
    let body = b"{\"Status\":\"passing\",\"Output\":\"K\xfchl \\ud83d\"}";
    agent.put("/v1/agent/check/update/c", &body[..]).await.ok();
    let check = &agent.get("/v1/agent/checks").await.json()["c"];
    assert_eq!((&check["Status"], &check["Output"]), (&json!("passing"), &json!("K\u{fffd}hl \u{fffd}")));
}

#[tokio::test]
async fn who_reports_about_an_unknown_check_learns_to_register_again() {
    let agent = Agent::named("alpha").start_in_process().await;
    let check = json!({"Name": "tcp", "TCP": "127.0.0.1:1", "Interval": "1h"});
    agent.put("/v1/agent/check/register", &check).await.ok();
    let old = "does not have associated TTL";
    for (path, status) in [("pass/none", 404), ("fail/none", 404), ("pass/tcp", 500)] {
        let answer = agent.put(&format!("/v1/agent/check/{path}"), Value::Null).await;
        assert!(answer.status == status && answer.text().contains(old), "{path}: {}", answer.text());
    }
    let answer = agent.put("/v1/agent/check/update/none", json!({"Status": "passing"})).await;
    let words = "Unknown check ID \"none\". Ensure that the check ID is passed, not the check name";
    assert!(answer.status == 404 && answer.text().starts_with(words), "{}", answer.text());

    let config = json!({"http_config": {"unknown_check_status": 500}});
    let old_ways = Agent::named("bravo").config(&config).start_in_process().await;
    old_ways.put("/v1/agent/check/pass/none", Value::Null).await.has_status(500);
}

#[tokio::test]
async fn a_registration_may_have_the_fields_in_which_it_is_shown() {
    let agent = Agent::named("alpha").start_in_process().await;
    let register = |body: Value| agent.put("/v1/agent/service/register", body);
    let weights = json!({"Passing": 1, "Warning": 5});
    for body in [
        json!({"Name": "w", "ServiceWeights": weights}),
        json!({"Name": "w", "Service": "w", "Weights": weights}),
        json!({"Service": "w", "Weights": weights, "Check": null}),
        json!({"Name": "w", "Weights": weights, "Check": [{"TTL": "9s"}]}),
    ] {
        let answer = register(body.clone()).await;
        assert_eq!(answer.status, 200, "{body}: {}", answer.text());
        let shown = agent.get("/v1/agent/service/w").await.json();
        assert_eq!((&shown["Service"], &shown["Weights"]), (&json!("w"), &weights), "{body}");
        assert_eq!(register(shown).await.status, 200, "what is shown can be sent back");
    }
    assert_eq!(agent.get("/v1/agent/checks").await.json()["service:w"]["Type"], "ttl");
}

#[tokio::test]
async fn what_has_no_effect_here_is_done_or_named() {
    let agent = Agent::named("alpha").start_in_process().await;
    let register = |body: Value| agent.put("/v1/agent/service/register", body);
    register(json!({"Name": "p", "Ports": [{"Name": "http", "Port": 80}]})).await.ok();
    assert_eq!(agent.get("/v1/agent/service/p").await.json()["Port"], 80);
    let check = |more: Value| {
        let mut check = json!({"HTTP": "http://127.0.0.1:1/", "Interval": "1h", "FailuresBeforeCritical": 3});
        check.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        json!({"Name": "c", "Check": check})
    };
    for (body, named) in [
        (json!({"Name": "p", "Ports": [{"Port": 80}, {"Port": 81}]}), "Ports"),
        (json!({"Name": "p", "SocketPath": "/run/p"}), "SocketPath"),
        (check(json!({"H2PING": "127.0.0.1:1"})), "H2PING"),
    ] {
        let answer = register(body.clone()).await;
        assert!(answer.status == 400 && answer.text().contains(named), "{body}: {}", answer.text());
    }
    let tuned = json!({"FailuresBeforeWarning": 3, "DisableRedirects": true, "TLSServerName": "a"});
    register(check(tuned)).await.ok();
    for (body, warned) in [
        (json!({"Name": "url", "Address": "http://10.0.0.6"}), "it is a URL"),
        (json!({"Name": "a.b.c"}), "its name contains a dot"),
        (json!({"Name": "good", "Address": "fd00::1"}), ""),
    ] {
        let answer = register(body).await;
        assert_eq!(answer.status, 200);
        let warning = answer.header("x-tidings-warning").unwrap_or_default();
        assert!(warning.contains(warned) && warning.is_empty() == warned.is_empty(), "{warning}");
    }
}

#[tokio::test]
async fn the_form_of_an_answer_is_chosen_as_consul_chooses_it() {
    let agent = Agent::named("alpha").start_in_process().await;
    agent.put("/v1/agent/service/register", json!({"Name": "web"})).await.ok();
    let health = "/v1/agent/health/service/id/web";
    for (path, accept, expected) in [
        (health, "application/json, text/plain, */*", "application/json"),
        (health, "text/plain", "text/plain"),
        ("/v1/agent/metrics", "*/*", "application/json"),
        (
            "/v1/agent/metrics",
            "application/openmetrics-text;version=1.0.0,*/*;q=0.1",
            "text/plain; version=0.0.4; charset=utf-8",
        ),
    ] {
        let answer = agent.get(path).header("Accept", accept).await;
        assert_eq!(answer.headers["content-type"], expected, "{path} {accept}");
    }
    let own = agent.get("/v1/agent/self").await.json();
    // A scheduler places nothing unless this is 1.8 or newer.
    let version: Vec<u32> =
        own["Config"]["Version"].as_str().unwrap().split('.').map(|it| it.parse().unwrap()).collect();
    assert!(version >= vec![1, 8, 0], "{version:?}");
    assert_eq!(own["Config"]["TidingsVersion"], env!("CARGO_PKG_VERSION"));
}
