//! Nodes and instances with an address for each IP version.

use serde_json::{Value, json};

use super::agent_at;
use super::client::Question;
use crate::support::Http as _;

#[tokio::test]
async fn a_tagged_address_answers_for_its_ip_version() {
    let agent = agent_at("a", "127.0.1.31").start_in_process().await;
    let tagged = |tag: &str, address: &str| json!({ tag: { "Address": address, "Port": 1 } });
    for (name, address, tags) in [
        ("dual", "10.0.0.2", tagged("lan_ipv6", "fd00::2")),
        ("reverse", "fd00::3", tagged("lan_ipv4", "10.0.0.3")),
        ("replaced", "10.0.0.4", tagged("lan_ipv4", "10.0.0.5")),
        ("own", "10.0.0.6", Value::Null),
        ("inherits", "", Value::Null),
        ("edge", "Edge.service.dc1.consul.", Value::Null),
        ("queried", "circle.query.consul", Value::Null),
        ("mixed", "", tagged("lan_ipv6", "fd00::7")),
        ("invalid", "10.0.0.8", tagged("lan_ipv6", "10.0.0.9")),
    ] {
        let body = json!({
            "Node": "n", "Address": "10.0.0.1", "TaggedAddresses": { "lan_ipv6": "fd00::1" },
            "Service": { "Service": name, "Address": address, "Port": 1, "TaggedAddresses": tags },
        });
        agent.put("/v1/catalog/register", &body).await.ok();
    }
    agent
        .put("/v1/agent/service/register", r#"{"Name": "alias", "Address": "dual.service.consul"}"#)
        .await
        .ok();
    for (name, service) in [("q", "mixed"), ("circle", "queried")] {
        agent.post("/v1/query", json!({"Name": name, "Service": {"Service": service}})).await;
    }

    let data = |records: Vec<String>| {
        records.iter().filter_map(|it| it.rsplit(' ').next()).collect::<Vec<_>>().join(" ")
    };
    for (name, ipv4, ipv6) in [
        ("n.node", "10.0.0.1", "fd00::1"),
        ("dual.service", "10.0.0.2", "fd00::2"),
        ("reverse.service", "10.0.0.3", "fd00::3"),
        ("replaced.service", "10.0.0.5", ""),
        ("own.service", "10.0.0.6", ""),
        ("inherits.service", "10.0.0.1", "fd00::1"),
        ("edge.service", "10.0.0.1", "fd00::1"),
        ("circle.query", "10.0.0.1", "fd00::1"),
        ("mixed.service", "10.0.0.1", "fd00::7"),
        ("invalid.service", "10.0.0.8", ""),
        ("alias.service", "10.0.0.2", "fd00::2"),
        ("q.query", "10.0.0.1", "fd00::7"),
    ] {
        let name = format!("{name}.consul");
        let answers = async |kind| Question::of(&[&name, kind]).send(agent.dns()).await.answers();
        assert_eq!([data(answers("A").await), data(answers("AAAA").await)], [ipv4, ipv6], "{name}");
        assert_eq!(answers("ANY").await.len(), 1 + usize::from(!ipv6.is_empty()), "{name}");
    }
    let srv = Question::of(&["inherits.service.consul", "SRV"]).send(agent.dns()).await;
    assert_eq!(data(srv.additionals()), "10.0.0.1 fd00::1");
}
