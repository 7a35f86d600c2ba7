//! Prepared queries: their fields, templates, DNS names and cost.

mod fields;
mod names;
mod near;
mod replication;

use std::net::SocketAddr;

use serde_json::{Value, json};
use tidings::start::Agent;

use crate::support::agent;
use crate::support::datacenters::until;
use crate::support::dns::client::spec;
use crate::support::web::{Response, put, send};

/// The agent `alpha`, with HTTP and DNS.
async fn alpha() -> Agent {
    agent(&spec("alpha", "127.0.0.1", &[])).await
}

async fn post(addr: SocketAddr, query: &Value) -> Response {
    send(addr, "POST", "/v1/query", &[], &query.to_string()).await
}

/// Creates a query, and returns its path.
async fn create(addr: SocketAddr, query: &Value) -> String {
    let response = post(addr, query).await;
    assert_eq!(response.status, 200, "{query}: {}", response.text());
    format!("/v1/query/{}", response.json()["ID"].as_str().unwrap())
}

/// Registers an external node with an instance of `service`.
async fn register_node(addr: SocketAddr, node: &str, address: &str, service: &str) {
    let body = json!({"Node": node, "Address": address, "Service": {"Service": service, "Port": 80}});
    assert_eq!(put(addr, "/v1/catalog/register", &body.to_string()).await.status, 200);
    until(addr, &format!("/v1/catalog/node/{node}"), |it| it.text().contains(service)).await;
}

/// The nodes of an execution's instances, in order.
fn nodes(response: &Response) -> Vec<String> {
    let execution = response.json();
    let entries = execution["Nodes"].as_array().unwrap_or_else(|| panic!("{execution}"));
    entries.iter().map(|entry| entry["Node"]["Node"].as_str().unwrap().to_owned()).collect()
}
