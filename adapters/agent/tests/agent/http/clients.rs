//! What clients do that is odd and allowed: state of another agent, other spellings, empty structures.

use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::support::web::{Response, send};
use crate::support::{Cluster, Spec, cluster, start_tidings};

async fn agent(flags: &[&str]) -> (Cluster, SocketAddr) {
    let flags = [&["-http-addr=127.0.0.1:0"], flags].concat();
    let cluster = cluster(&[Spec::new("alpha", &flags)]).await;
    let addr = cluster.agents[0].http().unwrap().addr();
    (cluster, addr)
}

async fn get(addr: SocketAddr, path: &str) -> Response {
    send(addr, "GET", path, &[], "").await
}

async fn put(addr: SocketAddr, path: &str, body: &Value) -> Response {
    send(addr, "PUT", path, &[], &body.to_string()).await
}

async fn nodes(addr: SocketAddr) -> Vec<String> {
    let nodes = get(addr, "/v1/catalog/nodes").await.json();
    nodes.as_array().unwrap().iter().map(|node| node["Node"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test]
async fn who_comes_from_an_agent_that_counts_higher_need_not_wait_for_a_change() {
    let (_cluster, addr) = agent(&[]).await;
    let index: u64 = get(addr, "/v1/health/service/web").await.headers["x-consul-index"].parse().unwrap();
    let path = format!("/v1/health/service/web?index={}&wait=5m", index + 1_000_000_000);
    // It may know instances that were removed.
    let answer = tokio::time::timeout(Duration::from_secs(60), get(addr, &path)).await.unwrap();
    assert_eq!((answer.json(), &*answer.headers["x-consul-index"]), (json!([]), &*index.to_string()));
}

#[tokio::test]
async fn nothing_is_written_for_another_datacenter() {
    let (_cluster, addr) = agent(&[]).await;
    let node = json!({"Node": "db", "Address": "10.0.0.9"});
    assert_eq!(put(addr, "/v1/catalog/register", &node).await.status, 200);
    let elsewhere = json!({"Node": "db", "Address": "10.0.0.8", "Datacenter": "dc9"});
    for path in ["/v1/catalog/register", "/v1/catalog/deregister"] {
        let answer = put(addr, path, &elsewhere).await;
        assert_eq!((answer.status, &*answer.text()), (500, "No path to datacenter"), "{path}");
    }
    assert_eq!(get(addr, "/v1/catalog/node/db").await.json()["Node"]["Address"], "10.0.0.9");
}

#[tokio::test]
async fn a_node_is_the_same_in_small_and_in_large_letters() {
    let (_cluster, addr) = agent(&[]).await;
    let service = json!({"Node": "ALPHA", "Address": "10.0.0.9", "Service": {"Service": "db"}});
    assert_eq!(put(addr, "/v1/catalog/register", &service).await.status, 200);
    assert_eq!(nodes(addr).await, ["alpha"]);
    let lost = json!({"Node": "other", "Address": "10.0.0.9", "Check": {"Name": "c", "ServiceID": "none"}});
    assert_ne!(put(addr, "/v1/catalog/register", &lost).await.status, 200, "there is no such instance");
    assert_eq!(nodes(addr).await, ["alpha"], "nothing is stored by half");
}

#[tokio::test]
async fn what_consuls_own_client_sends_of_other_nodes_is_taken_and_put_in_its_place() {
    let (_cluster, addr) = agent(&[]).await;
    let service = json!({
        "Node": "db", "Address": "10.0.0.9",
        "Service": {"ID": "r1", "Service": "redis", "Tags": ["primary"], "Weights": {"Passing": 0, "Warning": 0}},
    });
    let answer = put(addr, "/v1/catalog/register", &service).await;
    assert_eq!((answer.status, &*answer.text()), (200, "true"));
    let check = json!({
        "Node": "db", "SkipNodeUpdate": true,
        "Check": {"CheckID": "c", "Name": "c", "ServiceID": "r1", "Status": "critical"},
    });
    assert_eq!(put(addr, "/v1/catalog/register", &check).await.status, 200);
    let found = get(addr, "/v1/health/state/critical?filter=ServiceName%20==%20redis").await.json();
    assert_eq!((&found[0]["CheckID"], &found[0]["ServiceTags"]), (&json!("c"), &json!(["primary"])));
}

#[tokio::test]
async fn an_address_with_a_slash_too_many_leads_to_the_same_question() {
    let (_cluster, addr) = agent(&[]).await;
    for (requested, place) in [
        ("//v1/health/service/web?passing&tag=a%20b", "/v1/health/service/web?passing=&tag=a+b"),
        ("/v1//agent/self", "/v1/agent/self"),
    ] {
        let answer = get(addr, requested).await;
        assert_eq!((answer.status, &*answer.headers["location"]), (301, place));
    }
}

#[tokio::test]
async fn a_check_without_anything_in_it_is_none() {
    let (_cluster, addr) = agent(&[]).await;
    for (id, check) in
        [("a", json!({})), ("b", json!({"TTL": "", "HTTP": "", "Args": null, "TLSSkipVerify": false}))]
    {
        let answer = put(addr, "/v1/agent/service/register", &json!({"Name": id, "Check": check})).await;
        assert_eq!(answer.status, 200, "{}", answer.text());
    }
    assert_eq!(get(addr, "/v1/agent/checks").await.json(), json!({}));
}

#[tokio::test]
async fn header_lines_are_read_to_their_end() {
    let (_cluster, addr) = agent(&["-http-token=secret"]).await;
    let token = ("X-Consul-Token", "secret");
    let path = "/v1/agent/self?token=";
    assert_eq!(send(addr, "GET", path, &[], "").await.status, 403);
    for (requested, sent) in [
        ("gzip", Some("gzip")),
        ("deflate, gzip;q=0.5", Some("gzip")),
        ("gzip;q=0, identity", None),
        ("gzip; q=0.0", None),
    ] {
        let answer = send(addr, "GET", path, &[token, ("Accept-Encoding", requested)], "").await;
        assert_eq!(answer.status, 200, "an empty parameter hides no token");
        assert_eq!(answer.headers.get("content-encoding").map(String::as_str), sent, "{requested}");
    }
}

/// A restarted agent must not serve an empty catalog.
#[tokio::test]
async fn a_started_agent_serves_the_full_catalog_from_its_first_answer_on() {
    let dir = tempfile::tempdir().unwrap();
    let start = |name: &str, more: &[&str]| {
        let own = [format!("-node={name}"), format!("-data-dir={name}")];
        let words = ["agent", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-http-addr=127.0.0.1:0"];
        let words: Vec<String> = words.iter().chain(more).map(|word| (*word).to_owned()).chain(own).collect();
        start_tidings(dir.path(), &words)
    };
    let first = start("alpha", &[]);
    let addr: SocketAddr = first.shown("HTTP addr");
    for i in 0..200 {
        let service = json!({"Name": "web", "ID": format!("web-{i}"), "Port": 80});
        assert_eq!(put(addr, "/v1/agent/service/register", &service).await.status, 200);
    }
    let seed: String = first.shown("Bind addr");
    for how in ["-join", "-retry-join"] {
        let second = start("beta", &[&format!("{how}={seed}")]);
        let answer = get(second.shown("HTTP addr"), "/v1/health/service/web?passing").await;
        assert_eq!(answer.json().as_array().unwrap().len(), 200, "{how}");
        second.signal("KILL");
        second.end();
    }
    first.signal("KILL");
    first.end();
}

#[tokio::test]
async fn header_names_have_the_letters_that_some_clients_compare() {
    let (_cluster, addr) = agent(&[]).await;
    let mut stream = TcpStream::connect(addr).await.unwrap();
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
    let (_cluster, addr) = agent(&[]).await;
    for name in ["web", "k\u{e4}se"] {
        assert_eq!(put(addr, "/v1/agent/service/register", &json!({ "Name": name })).await.status, 200);
    }
    for (path, expected) in [
        ("/v1/agent/services?filter=Service==\"web\"", json!("web")),
        ("/v1/agent/services?filter=Service==`web`", json!("web")),
        ("/v1/agent/services?filter=Service==\"k\u{e4}se\"", json!("k\u{e4}se")),
    ] {
        let answer = get(addr, path).await;
        let found: Vec<_> = answer.json().as_object().unwrap().keys().cloned().collect();
        assert_eq!(json!(found), json!([expected]), "{path}");
    }
    assert_eq!(get(addr, "/v1/agent/service/k\u{e4}se").await.json()["Service"], "k\u{e4}se");
    for (path, status) in [("?ns=", 200), ("?ns", 200), ("?ns=team", 400)] {
        assert_eq!(get(addr, &format!("/v1/catalog/services{path}")).await.status, status, "{path}");
    }
}

#[tokio::test]
async fn a_heartbeat_counts_whatever_its_output_is_cut_to() {
    let (_cluster, addr) = agent(&[]).await;
    let check = json!({"Name": "web", "Check": {"CheckID": "c", "TTL": "1h"}});
    assert_eq!(put(addr, "/v1/agent/service/register", &check).await.status, 200);
    let body = b"{\"Status\":\"passing\",\"Output\":\"K\xfchl \\ud83d\"}";
    let mut stream = TcpStream::connect(addr).await.unwrap();
    let head = "PUT /v1/agent/check/update/c HTTP/1.1\r\nConnection: close\r\nHost: a\r\nContent-Length:";
    stream.write_all(format!("{head} {}\r\n\r\n", body.len()).as_bytes()).await.unwrap();
    stream.write_all(body).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");
    let check = &get(addr, "/v1/agent/checks").await.json()["c"];
    assert_eq!((&check["Status"], &check["Output"]), (&json!("passing"), &json!("K\u{fffd}hl \u{fffd}")));
}

#[tokio::test]
async fn who_reports_about_an_unknown_check_learns_to_register_again() {
    let (_cluster, addr) = agent(&[]).await;
    let check = json!({"Name": "tcp", "TCP": "127.0.0.1:1", "Interval": "1h"});
    assert_eq!(put(addr, "/v1/agent/check/register", &check).await.status, 200);
    let old = "does not have associated TTL";
    for (path, status) in [("pass/none", 404), ("fail/none", 404), ("pass/tcp", 500)] {
        let answer = put(addr, &format!("/v1/agent/check/{path}"), &Value::Null).await;
        assert!(answer.status == status && answer.text().contains(old), "{path}: {}", answer.text());
    }
    let answer = put(addr, "/v1/agent/check/update/none", &json!({"Status": "passing"})).await;
    let words = "Unknown check ID \"none\". Ensure that the check ID is passed, not the check name";
    assert!(answer.status == 404 && answer.text().starts_with(words), "{}", answer.text());

    let json = Some(r#"{"http_config": {"unknown_check_status": 500}}"#);
    let old_ways = cluster(&[Spec { json, ..Spec::new("bravo", &["-http-addr=127.0.0.1:0"]) }]).await;
    let addr = old_ways.agents[0].http().unwrap().addr();
    assert_eq!(put(addr, "/v1/agent/check/pass/none", &Value::Null).await.status, 500);
}

#[tokio::test]
async fn a_registration_may_have_the_fields_in_which_it_is_shown() {
    let (_cluster, addr) = agent(&[]).await;
    let register = |body: Value| async move { put(addr, "/v1/agent/service/register", &body).await };
    let weights = json!({"Passing": 1, "Warning": 5});
    for body in [
        json!({"Name": "w", "ServiceWeights": weights}),
        json!({"Name": "w", "Service": "w", "Weights": weights}),
        json!({"Service": "w", "Weights": weights, "Check": null}),
        json!({"Name": "w", "Weights": weights, "Check": [{"TTL": "9s"}]}),
    ] {
        let answer = register(body.clone()).await;
        assert_eq!(answer.status, 200, "{body}: {}", answer.text());
        let shown = get(addr, "/v1/agent/service/w").await.json();
        assert_eq!((&shown["Service"], &shown["Weights"]), (&json!("w"), &weights), "{body}");
        assert_eq!(register(shown).await.status, 200, "what is shown can be sent back");
    }
    assert_eq!(get(addr, "/v1/agent/checks").await.json()["service:w"]["Type"], "ttl");
}

#[tokio::test]
async fn what_has_no_effect_here_is_done_or_named() {
    let (_cluster, addr) = agent(&[]).await;
    let register = |body: Value| async move { put(addr, "/v1/agent/service/register", &body).await };
    assert_eq!(register(json!({"Name": "p", "Ports": [{"Name": "http", "Port": 80}]})).await.status, 200);
    assert_eq!(get(addr, "/v1/agent/service/p").await.json()["Port"], 80);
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
    assert_eq!(register(check(tuned)).await.status, 200);
    for (body, warned) in [
        (json!({"Name": "url", "Address": "http://10.0.0.6"}), "it is a URL"),
        (json!({"Name": "a.b.c"}), "its name contains a dot"),
        (json!({"Name": "good", "Address": "fd00::1"}), ""),
    ] {
        let answer = register(body).await;
        assert_eq!(answer.status, 200);
        let warning = answer.headers.get("x-tidings-warning").map_or("", String::as_str);
        assert!(warning.contains(warned) && warning.is_empty() == warned.is_empty(), "{warning}");
    }
}

#[tokio::test]
async fn the_form_of_an_answer_is_chosen_as_consul_chooses_it() {
    let (_cluster, addr) = agent(&[]).await;
    assert_eq!(put(addr, "/v1/agent/service/register", &json!({"Name": "web"})).await.status, 200);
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
        let answer = send(addr, "GET", path, &[("Accept", accept)], "").await;
        assert_eq!(answer.headers["content-type"], expected, "{path} {accept}");
    }
    let own = get(addr, "/v1/agent/self").await.json();
    // A scheduler places nothing unless this is 1.8 or newer.
    let version: Vec<u32> =
        own["Config"]["Version"].as_str().unwrap().split('.').map(|it| it.parse().unwrap()).collect();
    assert!(version >= vec![1, 8, 0], "{version:?}");
    assert_eq!(own["Config"]["TidingsVersion"], env!("CARGO_PKG_VERSION"));
}
