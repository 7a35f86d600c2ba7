//! A change to one query costs the same no matter how many queries there are.

use std::fs;

use serde_json::{Value, json};
use tidings_core::wire::msgpack::{Dialect, Writer};

use super::create;
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Cluster, Http as _, InProcessAgent};

/// About 120 KB as JSON.
const COUNT: usize = 300;

fn query(name: &str) -> Value {
    json!({"Name": name, "Service": {"Service": "web"}})
}

/// Requests the queries from the store host `s` as version 0.2.0 does.
async fn fetch_like_0_2_0(member: &InProcessAgent) -> Value {
    let mut request = Vec::new();
    Writer::new(&mut request, Dialect::Gossip)
        .map(2)
        .str("Method")
        .str("GET")
        .str("Path")
        .str("/member/store/queries");
    let response = member.control().node().ask_member("s", request, TIMEOUT).await.unwrap();
    let response = rmpv::decode::read_value(&mut &response.whole().await.unwrap()[..]).unwrap();
    serde_json::from_slice(response["Body"].as_slice().unwrap()).unwrap()
}

#[tokio::test]
async fn a_change_transfers_and_writes_only_one_query() {
    let dir = tempfile::tempdir().unwrap();
    let seed = (0..COUNT)
        .map(|n| json!({"ID": format!("id{n}"), "Name": format!("q{n}"), "Service": {"Service": "web"}}));
    let host = Agent::named("s").dns().store().file("s/queries.json", Value::from_iter(seed).to_string());
    let member = Agent::named("a").dns().data_dir().dir(&dir);
    let agents = Cluster::of([host, member.clone()]).start_in_process().await.agents;
    let (s, a) = (&agents[0], &agents[1]);
    a.get("/v1/query").until_async(|it| it.json().as_array().unwrap().len() == COUNT).await;
    // When a write through the member returns, both agents have saved everything before it.
    a.put("/v1/query/id0", query("first")).await.ok();

    let received = async || a.control().node().metrics().await.unwrap().stream_bytes_in;
    let lists = || [s, a].map(|it| fs::read(it.dir().join(&it.name).join("shared-queries.json")).unwrap());
    let (bytes_before, mut versions) = (received().await, vec![lists()]);
    s.put("/v1/query/id1", query("renamed")).await.ok();
    a.get("/v1/query/renamed/explain").until_async(|it| it.status == 200).await;
    s.delete("/v1/query/id2").await.ok();
    a.get("/v1/query/q2/explain").until_async(|it| it.status == 404).await;
    let mut with_targets = query("new");
    with_targets["Service"]["Failover"] = json!({"Targets": [{"Datacenter": "dc2"}]});
    create(a, &with_targets).await;
    let bytes = received().await - bytes_before;
    assert!((300..20_000).contains(&bytes), "{bytes} bytes for three changes");
    // A list is rewritten when its log has grown as long as the list, which may be due at one of these changes.
    for name in ["second", "third"] {
        versions.push(lists());
        a.put("/v1/query/id0", query(name)).await.ok();
    }
    versions.push(lists());
    for nth in [0, 1] {
        assert!(versions.windows(2).filter(|pair| pair[0][nth] != pair[1][nth]).count() <= 1, "agent {nth}");
    }

    // An agent of version 0.2.0 gets every query, and finds the failover targets where it looks for them.
    let all = fetch_like_0_2_0(a).await;
    let queries = all["Queries"].as_array().unwrap();
    assert!(queries.len() == COUNT && all["Version"].is_string());
    let new = queries.iter().find(|query| query["Name"] == "new").unwrap();
    assert_eq!(new["Service"]["Failover"]["Datacenters"], json!(["dc2"]));

    let expected = s.get("/v1/query").await.json();
    assert!(a.get("/v1/query").await.json() == expected);
    for agent in agents {
        agent.shutdown(false).await;
    }
    let alone = member.start_in_process().await;
    assert!(alone.get("/v1/query").await.json() == expected, "after a restart without the store");
}
