//! Two datacenters with ACLs, a store, and data on which each parameter has a visible effect.

use serde_json::json;

use crate::datacenters::Datacenter;
use crate::support::access::{OPERATOR, config, secret};
use crate::support::{Agent, Http as _, Response};

pub(super) struct Fixture {
    home: Datacenter,
    away: Datacenter,
    /// The values of the placeholders in the table.
    values: Vec<(&'static str, String)>,
}

/// Registers the nodes `DC-a` and `DC-z`, which are far apart and differ in metadata, tags, port and health.
async fn seed_nodes(agent: &Datacenter, datacenter: &str) {
    for (number, letter, status) in [(1, "a", "passing"), (2, "z", "warning")] {
        let node = format!("{datacenter}-{letter}");
        let mut body = json!({
            "Node": node,
            "Address": format!("127.0.1.{number}"),
            "NodeMeta": {"rack": letter},
            "Service": {"Service": "web", "Port": 79 + number, "Tags": [format!("tag-{letter}")]},
            "Check": {"CheckID": "up", "Name": "up", "ServiceID": "web", "Status": status},
        });
        agent.put("/v1/catalog/register", &body).await.ok();
        if letter == "a" {
            body["Service"] = json!({"Service": format!("only-{datacenter}")});
            agent.put("/v1/catalog/register", body).await.ok();
        }
        let coordinate = json!({"Vec": [number, 0, 0, 0, 0, 0, 0, 0], "Error": 0.1, "Height": 0.001});
        agent.put("/v1/coordinate/update", json!({"Node": node, "Coord": coordinate})).await.ok();
    }
}

/// Fills a datacenter, and returns the IDs of its prepared query and its session.
async fn seed(agent: &Datacenter, datacenter: &str) -> [String; 2] {
    seed_nodes(agent, datacenter).await;
    for name in ["db", "job"] {
        let service = json!({"Name": name, "Check": {"TTL": "1h", "Status": "passing"}});
        agent.put("/v1/agent/service/register", service).await.ok();
    }
    for path in ["/v1/kv/app", "/v1/kv/app/dir/key", "/v1/event/fire/seeded"] {
        agent.put(path, datacenter).await.ok();
    }
    let query = agent.post("/v1/query", json!({"Name": "q", "Service": {"Service": "web"}})).await.ok();
    let session = agent.put("/v1/session/create", json!({})).await.ok();
    [query, session].map(|created| created.json()["ID"].as_str().unwrap().to_owned())
}

impl Fixture {
    pub(super) async fn start() -> Fixture {
        let mut rules = config(&[("deployer", r#"key "deploy" { policy = "read" }"#)]);
        rules["access"]["token"]["deployer"]["services"] = json!(["web"]);
        // Without it, the agent warns that local commands need a token.
        rules["rpc_auth"] = json!(secret("rpc"));
        let agent = |name| Agent::named(name).config(&rules).store().token(&secret(OPERATOR));
        let home = Datacenter::of("dc1", None, [agent("home")]).await;
        let away = Datacenter::of("dc2", Some(&home), [agent("away")]).await;
        seed(&away, "dc2").await;
        let [query, session] = seed(&home, "dc1").await;
        home.wait_for(&["dc2"]).await;
        let token = home.get("/v1/acl/token/self").await.json();
        let token = token["AccessorID"].as_str().unwrap().to_owned();
        let values = vec![("{query}", query), ("{session}", session), ("{token}", token)];
        Fixture { home, away, values }
    }

    /// Replaces the placeholders in the table.
    pub(super) fn fill(&self, table: &str) -> String {
        let gossip = self.away.agents[0].gossip();
        let table =
            table.replace("{wan}", &self.away.wan.to_string()).replace("{gossip}", &gossip.to_string());
        self.values.iter().fold(table, |table, (name, value)| table.replace(name, value))
    }

    /// Sends `METHOD PATH [BODY]` to the agent in dc1 as the operator. `extra` has query parameters, a header, or both
    /// joined by ` + `. The parameters come first, so they override those in the path.
    pub(super) async fn send(&self, request: &str, extra: &str) -> Response {
        let mut words = request.splitn(3, ' ');
        let (method, path, body) = (words.next().unwrap(), words.next().unwrap(), words.next().unwrap_or(""));
        let (path, own_query) = path.split_once('?').unwrap_or((path, ""));
        let (mut headers, mut query) = (Vec::new(), "");
        for part in extra.split(" + ") {
            match part.split_once(": ") {
                Some(header) => headers.push(header),
                None => query = part,
            }
        }
        self.home.request(method, &format!("{path}?{query}&{own_query}")).headers(&headers).body(body).await
    }
}
