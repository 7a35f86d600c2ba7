//! Recorded HTTP talks, replayed against our interface.

mod clients;
mod cluster;
mod connections;
mod dead_owner;
mod host_header;
mod limits;
mod parameters;
mod rest;
mod write_back;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tidings::catalog::{Allowed, LiveCatalog};
use tidings::config::{HttpConfig, RegistryConfig};
use tidings::consul::{Server, Setup};
use tidings::control::Control;
use tidings::log::{Level, Log};
use tidings::web::{Limits, Rules};
use tidings_core::Config;
use tidings_core::registry::node::NodeInfo;
use tidings_tokio::{Handle, Options, spawn};
use tokio::net::TcpListener;

use crate::support::recordings::differences::{self, reason, recorded};
use crate::support::{Http, Response};

/// The HTTP API on a bare node. Unlike an agent, it has the node ID of the recordings and accepts any [`Limits`].
struct ApiServer {
    node: Handle,
    server: Server,
}

impl Http for ApiServer {
    fn endpoint(&self) -> (SocketAddr, Option<&str>) {
        (self.server.addr(), None)
    }
}

impl ApiServer {
    async fn start(meta: &[(&str, &str)], limits: Limits) -> ApiServer {
        let allowed = Allowed { scripts: true, ..Allowed::default() };
        ApiServer::with_rules("alpha", meta, limits, Rules::default(), allowed).await
    }

    async fn with_rules(
        name: &str,
        meta: &[(&str, &str)],
        limits: Limits,
        rules: Rules,
        allowed: Allowed,
    ) -> ApiServer {
        let mut config = Config::local(name, "127.0.0.1:0".parse().unwrap());
        config.registry.enabled = true;
        config.registry.generation = 1;
        config.registry.node = Some(Box::new(NodeInfo {
            id: "2f8325de-d485-9cd4-82f2-7ef4a46fccc4".into(),
            meta: meta.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(),
            datacenter: "dc1".into(),
            ..NodeInfo::default()
        }));
        let node = spawn(config, Options::default()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let directory = LiveCatalog::new(node.clone());
        let (addr, datacenter) = (listener.local_addr().unwrap(), "dc1".into());
        let setup = Setup {
            config: HttpConfig { addr, token: None, tls: None, pretty: false, ui: false, rules },
            registry: RegistryConfig { datacenter, limits, allowed, ..RegistryConfig::default() },
            directory,
            control: Control::new(node.clone(), Log::new(Level::Info, None), BTreeMap::new(), None),
            dns_port: None,
            dns_counts: Arc::default(),
            certificates: None,
            queries: None,
            reload: tokio::sync::mpsc::channel(1).0,
            store: tidings::store::StoreHandle::default(),
        };
        let server = Server::start(listener, setup).unwrap();
        ApiServer { node, server }
    }

    /// Sends the request of a recorded case.
    async fn repeat(&self, case: &Value) -> Response {
        let body = match &case["request_body"] {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let headers = case["request_headers"].as_object().into_iter().flatten();
        let headers: Vec<_> = headers.map(|(name, value)| (name.as_str(), value.as_str().unwrap())).collect();
        let (method, path) = (case["method"].as_str().unwrap(), case["path"].as_str().unwrap());
        self.request(method, path).headers(&headers).body(body).await
    }
}

/// Without what differs from run to run.
fn settled(value: &Value) -> Value {
    const VOLATILE: [&str; 2] = ["CreateIndex", "ModifyIndex"];
    match value {
        // An event: its ID is drawn.
        Value::Object(map) if map.contains_key("Payload") => {
            let kept = map.iter().filter(|(key, _)| !matches!(key.as_str(), "ID" | "LTime"));
            kept.map(|(key, value)| (key.clone(), value.clone())).collect::<Map<_, _>>().into()
        }
        Value::Object(map) => {
            // The recorded servers register themselves as a service, which our agents do not.
            let kept = map.iter().filter(|(key, _)| !VOLATILE.contains(&key.as_str()) && *key != "consul");
            kept.map(|(key, value)| (key.clone(), settled(value))).collect::<Map<_, _>>().into()
        }
        Value::Array(list) => {
            let mut list: Vec<Value> = list.iter().filter(|it| !is_elsewhere(it)).map(settled).collect();
            // Consul lists these in varying order.
            list.sort_by_key(|value| (value["CheckID"].to_string(), value.as_str().map(str::to_owned)));
            list.into()
        }
        other => other.clone(),
    }
}

/// What the recorded cluster has beside the agent that is replayed: its second node, and the server.
fn is_elsewhere(value: &Value) -> bool {
    value["Node"] == json!("bravo") || value["Node"]["Node"] == json!("bravo") || value == &json!("consul")
}

/// What differs from a recording, if something does.
fn difference(case: &Value, answer: &Response) -> Option<String> {
    if json!(answer.status) != case["status"] {
        return Some(format!("status {} for {}: {}", answer.status, case["status"], answer.text()));
    }
    let expected = case["headers"]["Content-Type"].as_str();
    let found = answer.header("content-type");
    if found != expected {
        return Some(format!("type {found:?} for {expected:?}"));
    }
    if expected == Some("application/json") {
        let pretty = || serde_json::from_str(case["body_text"].as_str().unwrap_or("null")).unwrap();
        let expected = settled(&case.get("body").cloned().unwrap_or_else(pretty));
        let found = settled(&answer.json());
        return first_difference("", &found, &expected);
    }
    let expected = case["body_text"].as_str().unwrap_or_default();
    (answer.text() != expected).then(|| format!("{:?}\n  for {expected:?}", answer.text()))
}

/// Where two values differ first, and how.
fn first_difference(place: &str, found: &Value, expected: &Value) -> Option<String> {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => {
            let keys: BTreeSet<&String> = found.keys().chain(expected.keys()).collect();
            keys.into_iter().find_map(|key| {
                let of = |map: &Map<String, Value>| map.get(key).cloned().unwrap_or(json!("(absent)"));
                first_difference(&format!("{place}/{key}"), &of(found), &of(expected))
            })
        }
        (Value::Array(found), Value::Array(expected)) if found.len() == expected.len() => {
            let mut pairs = found.iter().zip(expected).enumerate();
            pairs.find_map(|(at, (found, expected))| {
                first_difference(&format!("{place}/{at}"), found, expected)
            })
        }
        // Consul delays a check's new output for minutes, so its catalog still had the old one. Tidings publishes it after
        // seconds, which may be before or after this request.
        (Value::String(found), Value::String(expected))
            if expected == "o1" && found.ends_with("(captured 4096 of 6000 bytes)") =>
        {
            None
        }
        // The notation of a number is irrelevant.
        (Value::Number(found), Value::Number(expected)) if found.as_f64() == expected.as_f64() => None,
        _ => (found != expected).then(|| format!("{place}: {found}\n  for {expected}")),
    }
}

/// A recording that is replayed, and what came of it.
struct Replay<'a> {
    recording: &'a str,
    wrong: Vec<String>,
    /// Cases that may differ, and whether one of that name does.
    excused: BTreeMap<String, bool>,
}

impl<'a> Replay<'a> {
    fn of(recording: &'a str) -> Self {
        Replay { recording, wrong: Vec::new(), excused: BTreeMap::new() }
    }

    async fn send(&mut self, agent: &ApiServer, case: &Value) {
        let (id, path) = (case["id"].as_str().unwrap(), &case["path"]);
        let difference = difference(case, &agent.repeat(case).await);
        match (reason(self.recording, id), difference) {
            (Some(reason), difference) => {
                let is_as_documented = difference.is_some() || reason.starts_with("at times: ");
                *self.excused.entry(id.to_owned()).or_default() |= is_as_documented;
            }
            (None, Some(difference)) => self.wrong.push(format!("{id} {path}\n  {difference}")),
            (None, None) => {}
        }
    }

    /// All differences are those of the table, and the table has no others.
    fn end(mut self) {
        let same = self.excused.iter().filter(|(_, differs)| !**differs);
        self.wrong.extend(same.map(|(id, _)| format!("{id} does not differ any more")));
        assert!(
            self.wrong.is_empty(),
            "{} of {}\n{}",
            self.wrong.len(),
            self.recording,
            self.wrong.join("\n")
        );
    }
}

/// Replays the cases of a recording that pass the filter.
async fn replay(agent: &ApiServer, recording: &str, condition: impl Fn(&str) -> bool) {
    let mut replay = Replay::of(recording);
    let name = agent.node.config().name.clone();
    for case in recorded(recording) {
        let is_match = case["path"].as_str().is_some_and(&condition);
        if is_match && case["at"] == name.as_str() && !case["status"].is_null() {
            replay.send(agent, &case).await;
        }
    }
    replay.end();
}

#[tokio::test]
async fn registrations_and_checks_go_as_recorded() {
    let agent = ApiServer::start(&[("os", "linux"), ("rack", "r1")], Limits::default()).await;
    let parts = ["/v1/agent/service", "/v1/agent/check", "/v1/agent/health", "/v1/agent/maintenance"];
    replay(&agent, "agent", |path| parts.iter().any(|part| path.starts_with(part))).await;
    // What another client did while these were recorded.
    for (path, body) in [
        (
            "/v1/agent/service/register",
            r#"{"ID":"web1","Name":"web","Tags":["primary","v3"],"Port":8080,"Address":"10.1.1.1"}"#,
        ),
        ("/v1/agent/service/deregister/sn1", ""),
        ("/v1/agent/service/deregister/nsx", ""),
    ] {
        agent.put(path, body).await.ok();
    }
    replay(&agent, "catalog", |_| true).await;
    replay(&agent, "health", |_| true).await;
    let condition = |path: &str| {
        ["/v1/agent/service", "/v1/catalog", "/v1/acl", "/v1/nope", "/v1/agent/selfx", "//"]
            .iter()
            .any(|part| path.starts_with(part))
    };
    replay(&agent, "http", condition).await;
    let condition = |path: &str| {
        ["index=zz", "wait=1", "index=-1"]
            .iter()
            .any(|part| path.ends_with(part) || path.contains(&format!("{part}&")))
    };
    replay(&agent, "blocking", condition).await;
    agent.node.shutdown().await.unwrap();
}

#[tokio::test]
async fn every_field_of_a_registration_is_taken_or_refused_as_recorded() {
    let agent = ApiServer::start(&[], Limits::default()).await;
    replay(&agent, "extra", |_| true).await;
    // Probe results are not compared: the servers of the recording do not exist here.
    replay(&agent, "checks", |path| path.ends_with("/register")).await;
}

#[tokio::test]
async fn events_go_as_recorded() {
    let agent = ApiServer::start(&[], Limits::default()).await;
    // One of the events is for agents with this service.
    let web = r#"{"Name":"web","Tags":["v3"]}"#;
    agent.put("/v1/agent/service/register", web).await.ok();
    replay(&agent, "event", |_| true).await;
}

#[tokio::test]
async fn the_state_of_the_cluster_is_reported_as_recorded() {
    let agent = ApiServer::start(&[], Limits::default()).await;
    replay(&agent, "status", |_| true).await;
}

#[tokio::test]
async fn coordinates_go_as_recorded() {
    let agent = ApiServer::start(&[], Limits::default()).await;
    let node = r#"{"Node":"ext1","Address":"192.0.2.10"}"#;
    agent.put("/v1/catalog/register", node).await.ok();
    replay(&agent, "coordinate", |_| true).await;
}

#[tokio::test]
async fn what_a_file_forbids_is_refused_as_recorded() {
    let headers = [("Access-Control-Allow-Origin".to_owned(), "*".to_owned())].into();
    let closed = ["/v1/agent/self".to_owned(), "/v1/kv".to_owned()];
    let rules = Rules::new(&headers, &closed, &["10.0.0.0/8".to_owned()]).unwrap();
    let (limits, allowed) = (Limits::default(), Allowed::default());
    let strict = ApiServer::with_rules("httpconf", &[], limits, rules, allowed).await;
    let open = ApiServer::with_rules("httpconf", &[], limits, Rules::default(), allowed).await;
    let mut replay = Replay::of("config");
    for case in recorded("config") {
        let id = case["id"].as_str().unwrap();
        // What a check prints depends on the server that it probes.
        if !id.starts_with("discard") {
            let agent = if id.starts_with("script") { &open } else { &strict };
            replay.send(agent, &case).await;
        }
    }
    replay.end();
}

#[tokio::test]
async fn what_needs_a_consistent_store_is_never_taken_for_an_absent_key() {
    let agent = ApiServer::start(&[], Limits::default()).await;
    for recording in ["kv", "session", "txn"] {
        for case in recorded(recording).iter().filter(|case| case["path"].is_string()) {
            // Transactions on the catalog alone need no store.
            if ["node-get", "service-get", "service-set", "check-get"].iter().any(|id| case["id"] == *id) {
                continue;
            }
            let answer = agent.repeat(case).await;
            // Size, path and destination are checked before the request is routed.
            let first = [301, 400, 413, 500].contains(&answer.status) && case["status"] == answer.status;
            assert!(answer.status == 501 || first, "{}: {} {}", case["id"], answer.status, answer.text());
        }
    }
}

#[test]
fn every_difference_is_one_of_a_recorded_case() {
    assert_eq!(differences::stale(), [""; 0]);
}

#[tokio::test]
async fn who_waits_is_woken_by_what_it_waits_for() {
    let agent = ApiServer::start(&[], Limits::default()).await;
    let empty = agent.get("/v1/health/service/web").await;
    assert_eq!(empty.json(), json!([]));
    let index = empty.index();
    let path = format!("/v1/health/service/web?index={index}&wait=30s");
    let waiting = tokio::spawn(agent.get(&path).into_future());
    agent.put("/v1/agent/service/register", r#"{"Name":"other"}"#).await.ok();
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(!waiting.is_finished(), "another service is none of its business");
    agent.put("/v1/agent/service/register", r#"{"Name":"web","Port":80}"#).await;
    let woken = waiting.await.unwrap();
    assert_eq!(woken.json()[0]["Service"]["Port"], json!(80));
    assert!(woken.index() > index);
}
