//! The name servers of the zone.

use std::collections::BTreeSet;

use super::client::Question;
use crate::support::wait::poll_async;
use crate::support::{Agent, Cluster, InProcessAgent, needs};

/// The servers that an agent names, and where they are.
async fn servers(agent: &InProcessAgent) -> (BTreeSet<String>, BTreeSet<String>) {
    let last = |record: String| record.rsplit(' ').next().map(str::to_owned).unwrap_or_default();
    let mut addr = agent.dns();
    if addr.ip().is_unspecified() {
        // The answer must come from the address that was queried.
        addr.set_ip([127, 0, 1, 22].into());
    }
    let answer = Question::of(&["consul", "NS"]).send(addr).await;
    let sorted = |records: Vec<String>| records.into_iter().map(last).collect();
    (sorted(answer.answers()), sorted(answer.additionals()))
}

#[tokio::test]
async fn agents_that_others_can_query_are_named_as_servers() {
    needs!(MANY_IPS);
    // Each but the last answers where it gossips; that one answers elsewhere.
    let member = |name, ip: &str, dns: &str| {
        Agent::named(name).without("-http-addr").flags(&format!("-bind={ip}:0 -dns-addr={dns}:0"))
    };
    let members = [
        member("one", "127.0.1.21", "127.0.1.21"),
        member("two", "127.0.1.22", "0.0.0.0"),
        member("three", "127.0.1.23", "127.0.1.23"),
        member("four", "127.0.1.24", "127.0.1.24"),
        member("local", "127.0.1.25", "127.0.0.1"),
    ];
    let cluster = Cluster::of(members).start_in_process().await;
    let address = |name: &str| match name.split('.').next() {
        Some("one") => "127.0.1.21".to_owned(),
        Some("two") => "127.0.1.22".to_owned(),
        Some("three") => "127.0.1.23".to_owned(),
        Some("four") => "127.0.1.24".to_owned(),
        _ => "127.0.1.25".to_owned(),
    };
    for agent in &cluster.agents {
        let node = &agent.name;
        // The agents' own records take a moment to arrive.
        let (named, addresses) = poll_async(async || {
            let found = servers(agent).await;
            if found.0.len() == 3 { Ok(found) } else { Err(format!("{node} names {found:?}")) }
        })
        .await;
        assert!(named.contains(&format!("{node}.node.dc1.consul.")), "{node} names {named:?}");
        assert!(node == "local" || !named.contains("local.node.dc1.consul."), "{node} names {named:?}");
        assert_eq!(addresses, named.iter().map(|name| address(name)).collect(), "{node}");
    }
}
