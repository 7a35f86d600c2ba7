//! Two datacenters with ACLs, a store, and data on which each parameter has a visible effect.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::access::{config, secret};
use crate::support::datacenters::Datacenter;
use crate::support::web::{Response, send};

pub(super) struct Fixture {
    home: Datacenter,
    away: Datacenter,
    /// The values of the placeholders in the table.
    values: Vec<(&'static str, String)>,
    _dir: TempDir,
}

/// Sends `METHOD PATH [BODY]` as the operator. `extra` has query parameters, a header, or both joined by ` + `.
/// The parameters come first, so they override those in the path.
async fn call(addr: SocketAddr, request: &str, extra: &str) -> Response {
    let mut words = request.splitn(3, ' ');
    let (method, path, body) = (words.next().unwrap(), words.next().unwrap(), words.next().unwrap_or(""));
    let (path, own_query) = path.split_once('?').unwrap_or((path, ""));
    let token = secret("operator");
    let (mut headers, mut query) = (vec![("X-Consul-Token", &*token)], "");
    for part in extra.split(" + ") {
        match part.split_once(": ") {
            Some(header) => headers.push(header),
            None => query = part,
        }
    }
    send(addr, method, &format!("{path}?{query}&{own_query}"), &headers, body).await
}

async fn write(addr: SocketAddr, request: &str, body: Value) -> Response {
    let body = body.as_str().map_or_else(|| body.to_string(), str::to_owned);
    let response = call(addr, &format!("{request} {body}"), "").await;
    assert_eq!(response.status, 200, "{request}: {}", response.text());
    response
}

/// Registers the nodes `DC-a` and `DC-z`, which are far apart and differ in metadata, tags, port and health.
async fn seed_nodes(addr: SocketAddr, datacenter: &str) {
    for (number, letter, status) in [(1, "a", "passing"), (2, "z", "warning")] {
        let node = format!("{datacenter}-{letter}");
        let mut body = json!({
            "Node": node,
            "Address": format!("127.0.1.{number}"),
            "NodeMeta": {"rack": letter},
            "Service": {"Service": "web", "Port": 79 + number, "Tags": [format!("tag-{letter}")]},
            "Check": {"CheckID": "up", "Name": "up", "ServiceID": "web", "Status": status},
        });
        write(addr, "PUT /v1/catalog/register", body.clone()).await;
        if letter == "a" {
            body["Service"] = json!({"Service": format!("only-{datacenter}")});
            write(addr, "PUT /v1/catalog/register", body).await;
        }
        let coordinate = json!({"Vec": [number, 0, 0, 0, 0, 0, 0, 0], "Error": 0.1, "Height": 0.001});
        write(addr, "PUT /v1/coordinate/update", json!({"Node": node, "Coord": coordinate})).await;
    }
}

/// Fills a datacenter, and returns the IDs of its prepared query and its session.
async fn seed(addr: SocketAddr, datacenter: &str) -> [String; 2] {
    seed_nodes(addr, datacenter).await;
    for name in ["db", "job"] {
        let service = json!({"Name": name, "Check": {"TTL": "1h", "Status": "passing"}});
        write(addr, "PUT /v1/agent/service/register", service).await;
    }
    for request in ["PUT /v1/kv/app", "PUT /v1/kv/app/dir/key", "PUT /v1/event/fire/seeded"] {
        write(addr, request, json!(datacenter)).await;
    }
    let query = write(addr, "POST /v1/query", json!({"Name": "q", "Service": {"Service": "web"}})).await;
    let session = write(addr, "PUT /v1/session/create", json!({})).await;
    [query, session].map(|created| created.json()["ID"].as_str().unwrap().to_owned())
}

impl Fixture {
    pub(super) async fn start() -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let mut rules = config(&[("deployer", r#"key "deploy" { policy = "read" }"#)]);
        rules["access"]["token"]["deployer"]["services"] = json!(["web"]);
        // Without it, the agent warns that local commands need a token.
        rules["rpc_auth"] = json!(secret("rpc"));
        let file = dir.path().join("access.json");
        std::fs::write(&file, rules.to_string()).unwrap();
        let file = format!("-config-file={}", file.display());
        let [one, two] = ["dc1", "dc2"].map(|it| format!("-data-dir={}", dir.path().join(it).display()));
        let home = Datacenter::start("dc1", None, &[("home", &[&file, "-store", &one])]).await;
        let away = Datacenter::start("dc2", Some(&home), &[("away", &[&file, "-store", &two])]).await;
        seed(away.http(), "dc2").await;
        let [query, session] = seed(home.http(), "dc1").await;
        home.wait_for(&["dc2"]).await;
        let token = call(home.http(), "GET /v1/acl/token/self", "").await.json();
        let token = token["AccessorID"].as_str().unwrap().to_owned();
        let values = vec![("{query}", query), ("{session}", session), ("{token}", token)];
        Fixture { home, away, values, _dir: dir }
    }

    /// Replaces the placeholders in the table.
    pub(super) fn fill(&self, table: &str) -> String {
        let gossip = self.away.agents[0].control().node().local_addr();
        let table =
            table.replace("{wan}", &self.away.wan.to_string()).replace("{gossip}", &gossip.to_string());
        self.values.iter().fold(table, |table, (name, value)| table.replace(name, value))
    }

    /// Sends a request to the agent in dc1, in the notation of the table.
    pub(super) async fn send(&self, request: &str, extra: &str) -> Response {
        call(self.home.http(), request, extra).await
    }
}
