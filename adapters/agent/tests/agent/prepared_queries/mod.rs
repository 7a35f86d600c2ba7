//! Prepared queries: their fields, templates, DNS names and cost.

mod fields;
mod names;
mod near;
mod replication;

use serde_json::{Value, json};

use crate::support::{Http, Response};

/// Creates a query, and returns its path.
async fn create(agent: &impl Http, query: &Value) -> String {
    let response = agent.post("/v1/query", query).await.ok();
    format!("/v1/query/{}", response.json()["ID"].as_str().unwrap())
}

/// Registers an external node with an instance of `service`.
async fn register_node(agent: &impl Http, node: &str, address: &str, service: &str) {
    let body = json!({"Node": node, "Address": address, "Service": {"Service": service, "Port": 80}});
    agent.put("/v1/catalog/register", &body).await.ok();
    agent.get(&format!("/v1/catalog/node/{node}")).until_async(|it| it.text().contains(service)).await;
}

/// The nodes of an execution's instances, in order.
fn nodes(response: &Response) -> Vec<String> {
    let execution = response.json();
    let entries = execution["Nodes"].as_array().unwrap_or_else(|| panic!("{execution}"));
    entries.iter().map(|entry| entry["Node"]["Node"].as_str().unwrap().to_owned()).collect()
}
