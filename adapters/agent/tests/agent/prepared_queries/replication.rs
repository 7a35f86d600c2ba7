//! A change to one query costs the same no matter how many queries there are.

use std::fs;
use std::time::Duration;

use serde_json::{Value, json};
use tidings::start::Agent;
use tidings_core::wire::msgpack::{Dialect, Writer};

use super::create;
use crate::support::datacenters::{http, until};
use crate::support::dns::client::spec;
use crate::support::web::{get, put, send};
use crate::support::{agent, cluster};

/// About 120 KB as JSON.
const COUNT: usize = 300;

fn query(name: &str) -> Value {
    json!({"Name": name, "Service": {"Service": "web"}})
}

/// Requests the queries from the store host `s` as version 0.2.0 does.
async fn fetch_like_0_2_0(member: &Agent) -> Value {
    let mut request = Vec::new();
    Writer::new(&mut request, Dialect::Gossip)
        .map(2)
        .str("Method")
        .str("GET")
        .str("Path")
        .str("/member/store/queries");
    let response = member.control().node().ask_member("s", request, Duration::from_secs(60)).await.unwrap();
    let response = rmpv::decode::read_value(&mut &response.whole().await.unwrap()[..]).unwrap();
    serde_json::from_slice(response["Body"].as_slice().unwrap()).unwrap()
}

#[tokio::test]
async fn a_change_transfers_and_writes_only_one_query() {
    let dirs = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
    let seed = (0..COUNT)
        .map(|n| json!({"ID": format!("id{n}"), "Name": format!("q{n}"), "Service": {"Service": "web"}}));
    fs::write(dirs[0].path().join("queries.json"), Value::from_iter(seed).to_string()).unwrap();
    let [host, member] = [0, 1].map(|nth| format!("-data-dir={}", dirs[nth].path().display()));
    let specs = [spec("s", "127.0.0.1", &["-store", &host]), spec("a", "127.0.0.1", &[&member])];
    let agents = cluster(&specs).await.agents;
    let (s, a) = (http(&agents[0]), http(&agents[1]));
    until(a, "/v1/query", |it| it.json().as_array().unwrap().len() == COUNT).await;
    // When a write through the member returns, both agents have saved everything before it.
    assert_eq!(put(a, "/v1/query/id0", &query("first").to_string()).await.status, 200);

    let received = async || agents[1].control().node().metrics().await.unwrap().stream_bytes_in;
    let lists = || dirs.each_ref().map(|dir| fs::read(dir.path().join("shared-queries.json")).unwrap());
    let (bytes_before, mut versions) = (received().await, vec![lists()]);
    assert_eq!(put(s, "/v1/query/id1", &query("renamed").to_string()).await.status, 200);
    until(a, "/v1/query/renamed/explain", |it| it.status == 200).await;
    assert_eq!(send(s, "DELETE", "/v1/query/id2", &[], "").await.status, 200);
    until(a, "/v1/query/q2/explain", |it| it.status == 404).await;
    let mut with_targets = query("new");
    with_targets["Service"]["Failover"] = json!({"Targets": [{"Datacenter": "dc2"}]});
    create(a, &with_targets).await;
    let bytes = received().await - bytes_before;
    assert!((300..20_000).contains(&bytes), "{bytes} bytes for three changes");
    // A list is rewritten when its log has grown as long as the list, which may be due at one of these changes.
    for name in ["second", "third"] {
        versions.push(lists());
        assert_eq!(put(a, "/v1/query/id0", &query(name).to_string()).await.status, 200);
    }
    versions.push(lists());
    for nth in [0, 1] {
        assert!(versions.windows(2).filter(|pair| pair[0][nth] != pair[1][nth]).count() <= 1, "agent {nth}");
    }

    // An agent of version 0.2.0 gets every query, and finds the failover targets where it looks for them.
    let all = fetch_like_0_2_0(&agents[1]).await;
    let queries = all["Queries"].as_array().unwrap();
    assert!(queries.len() == COUNT && all["Version"].is_string());
    let new = queries.iter().find(|query| query["Name"] == "new").unwrap();
    assert_eq!(new["Service"]["Failover"]["Datacenters"], json!(["dc2"]));

    let expected = get(s, "/v1/query").await.json();
    assert!(get(a, "/v1/query").await.json() == expected);
    for agent in agents {
        agent.shutdown(false).await;
    }
    let alone = agent(&specs[1]).await;
    assert!(get(http(&alone), "/v1/query").await.json() == expected, "after a restart without the store");
}
