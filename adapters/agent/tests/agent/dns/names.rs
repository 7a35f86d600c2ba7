//! Nodes whose names collide in DNS, or are not valid hostnames.

use std::collections::BTreeMap;

use serde_json::json;

use super::client::{DnsResponse, Question};
use crate::support::wait::until_async;
use crate::support::{Agent, Http as _, needs, own_ip};

/// Each node, and whether it keeps its name in SRV targets. The Nth one has an instance on port N.
const NODES: [(&str, bool); 14] = [
    ("DB1", false),
    ("db1", true),
    ("DB2", true),
    ("Db2", false),
    ("Solo", true),
    ("my_node.eu-1", true),
    // The Kelvin sign is `k` in lowercase.
    ("\u{212a}1", false),
    ("k1", true),
    ("Ünicode", false),
    ("two words", false),
    ("-dash", false),
    ("dash-", false),
    ("a..b", false),
    ("db1.", false),
];
/// The first nodes are agents, because the catalog API would merge their names.
const AGENTS: usize = 4;

async fn ask(agent: &Agent, words: &[&str]) -> DnsResponse {
    Question::of(&[words, &["+tcp"]].concat()).send(agent.dns()).await
}

/// The last word of each record.
fn values(records: &[String]) -> Vec<&str> {
    records.iter().map(|it| it.rsplit(' ').next().unwrap()).collect()
}

/// Resolvers may change the case of any letter.
async fn assert_resolves(agent: &Agent, name: &str, address: &str) {
    let mixed = name.char_indices().map(|(at, it)| if at % 2 == 0 { it.to_ascii_uppercase() } else { it });
    for name in [name.to_owned(), name.to_ascii_lowercase(), name.to_ascii_uppercase(), mixed.collect()] {
        assert_eq!(values(&ask(agent, &[&name]).await.answers()), [address], "{name}");
    }
}

#[tokio::test]
async fn names_in_responses_lead_to_the_right_host() {
    needs!(MANY_IPS);
    let addresses: [String; NODES.len()] =
        std::array::from_fn(|at| if at < AGENTS { own_ip().to_string() } else { format!("10.0.0.{at}") });
    let mut agents = Vec::new();
    for (number, ((node, _), address)) in (1..).zip(NODES.iter().zip(&addresses)) {
        if number <= AGENTS {
            let config = json!({"dns_addr": format!("{address}:8600"), "node_meta": {"n": number.to_string()},
                "service": {"name": "db", "port": number}});
            let role = if number == 1 { "-store".to_owned() } else { format!("-join={}", addresses[0]) };
            agents.push(
                Agent::named(node)
                    .config(&config)
                    .data_dir()
                    .args([format!("-bind={address}"), role])
                    .start(),
            );
        } else {
            let body = json!({"Node": node, "Address": address, "NodeMeta": {"n": number.to_string()},
                "Service": {"Service": "db", "Port": number}});
            agents[0].put("/v1/catalog/register", body).await.ok();
        }
    }
    let agent = &agents[0];
    let is_complete = async || ask(agent, &["db.service.consul"]).await.answers().len() == NODES.len();
    until_async("the agent knows all instances", is_complete).await;
    agent.post("/v1/query", r#"{"Name": "db", "Service": {"Service": "db"}}"#).await;

    for name in ["db.service.consul", "db.query.consul"] {
        let response = ask(agent, &[name, "SRV"]).await;
        let (answers, additionals) = (response.answers(), response.additionals());
        let targets = BTreeMap::from_iter(answers.iter().map(|record| {
            let mut words = record.rsplit(' ');
            let target = words.next().unwrap();
            (words.next().unwrap().parse::<usize>().unwrap(), target)
        }));
        assert_eq!(targets.len(), NODES.len(), "{answers:?}");
        for (number, target) in targets {
            let ((node, keeps_name), address) = (NODES[number - 1], &addresses[number - 1]);
            assert_eq!(target.contains(".node."), keeps_name, "{node} has the target {target}");
            assert_resolves(agent, target, address).await;
            for record in
                additionals.iter().filter(|it| it.to_lowercase().starts_with(&target.to_lowercase()))
            {
                let value = record.rsplit(' ').next().unwrap();
                let own: [&str; 3] = [address, &format!("\"n={number}\""), "\"consul-network-segment=\""];
                assert!(own.contains(&value), "{node}: {record}");
            }
            assert_eq!(values(&ask(agent, &["-x", address]).await.answers()), [target]);
        }
    }

    let servers = ask(agent, &["consul", "NS"]).await.answers();
    assert_eq!(values(&servers), ["DB2.node.dc1.consul.", "db1.node.dc1.consul.", "ns.consul."]);
    assert_resolves(agent, "ns.consul", &addresses[0]).await;
}
