//! Effects of parameters that take more than a line in the table to show, and fields that current clients depend on.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::datacenters::Datacenter;
use crate::support::access::{OPERATOR, config, secret};
use crate::support::{Agent, Http as _, InProcessAgent};

#[tokio::test]
async fn force_leave_prunes_and_selects_the_pool() {
    let cluster = Datacenter::named("dc1", None, ["gateway", "beta"]).await;
    let (gateway, beta) = (&cluster.agents[0], &cluster.agents[1]);
    let not_gateway = beta.put("/v1/agent/force-leave/gateway?wan=1", "").await;
    assert!(not_gateway.status == 500 && not_gateway.text().contains("not a gateway"), "{not_gateway:?}");
    let in_wan = gateway.put("/v1/agent/force-leave/beta?wan=1", "").await;
    assert_eq!((in_wan.status, &*in_wan.text()), (500, "agent: No node found with name 'beta'"));

    beta.put("/v1/agent/leave", "").await.ok();
    gateway.get("/v1/agent/members?filter=Status==3").until_async(|it| it.text().contains("beta")).await;
    gateway.put("/v1/agent/force-leave/beta", "").await.ok();
    assert!(gateway.get("/v1/agent/members").await.text().contains("beta"));
    gateway.put("/v1/agent/force-leave/beta?prune=1", "").await.ok();
    gateway.get("/v1/agent/members").until_async(|it| !it.text().contains("beta")).await;
}

#[tokio::test]
async fn monitor_selects_the_level_and_the_format() {
    let agent = Agent::named("alpha").start_in_process().await;
    for (query, expected, is_json) in [
        ("dc=dc2", "marker-info", false),
        ("loglevel=warn", "marker-warn", false),
        ("logjson", "marker-info", true),
    ] {
        let mut stream = TcpStream::connect(agent.http()).await.unwrap();
        let request = format!("GET /v1/agent/monitor?{query} HTTP/1.1\r\nHost: localhost\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut lines = BufReader::new(stream).lines();
        assert_eq!(lines.next_line().await.unwrap().unwrap(), "HTTP/1.1 200 OK");
        agent.control().log().info("test", format_args!("marker-info"));
        agent.control().log().warn("test", format_args!("marker-warn"));
        let mut line = String::new();
        while !line.contains("marker") {
            line = lines.next_line().await.unwrap().unwrap();
        }
        assert!(line.contains(expected), "{query}: {line}");
        let message = serde_json::from_str::<Value>(&line).ok().map(|it| it["@message"].clone());
        assert_eq!(message, is_json.then(|| json!(expected)), "{query}: {line}");
    }
}

async fn register(agent: &InProcessAgent, rack: &str) {
    let body = json!({
        "Node": "ext", "Address": "127.0.0.9", "NodeMeta": {"rack": rack},
        "Service": {"Service": "web"}, "Check": {"CheckID": "up", "Name": "up", "ServiceID": "web"},
    });
    agent.put("/v1/catalog/register", &body).await.ok();
}

#[tokio::test]
async fn a_filtered_blocking_query_returns_when_node_metadata_changes() {
    let agent = Agent::named("alpha").start_in_process().await;
    for path in ["/v1/catalog/services?filter=NodeMeta.rack==b", "/v1/health/state/any?node-meta=rack:b"] {
        register(&agent, "a").await;
        let before = agent.get(path).await;
        assert!(!before.text().contains("web"), "{before:?}");
        // Longer than the test client waits.
        let blocking = format!("{path}&index={}&wait=5m", before.index());
        let change = async {
            agent.get(path).await;
            register(&agent, "b").await;
        };
        let (after, ()) = tokio::join!(agent.get(&blocking), change);
        assert!(after.text().contains("web"), "{after:?}");
    }
}

#[tokio::test]
async fn a_blocking_query_for_acls_returns_after_a_reload() {
    let with_token = |token| config(&[(token, r#"key "k" { policy = "read" }"#)]);
    let agent = Agent::named("alpha").config(&with_token("before")).token(&secret(OPERATOR)).start();
    let index = agent.get("/v1/acl/tokens").await.index();
    let blocking = format!("/v1/acl/tokens?index={index}&wait=5m");
    agent.write_config(&with_token("after"));
    let (after, reloaded) = tokio::join!(agent.get(&blocking), agent.put("/v1/agent/reload", ""));
    reloaded.ok();
    assert!(after.text().contains("after") && after.index() != index, "{after:?}");
}

#[tokio::test]
async fn a_coordinate_for_another_segment_or_partition_is_rejected() {
    let agent = Agent::named("alpha").start_in_process().await;
    for (field, value, status) in
        [("Segment", "", 200), ("Segment", "a", 400), ("Partition", "default", 200), ("Partition", "a", 400)]
    {
        let body = json!({"Node": "ext", field: value, "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 0]}});
        let response = agent.put("/v1/coordinate/update", &body).await;
        assert_eq!((response.status, response.text().contains(field)), (status, status == 400), "{body}");
    }
}

/// Nomad requires a list, strips `tcp://` or `udp://` from each entry, and parses the rest as an address with a port.
#[tokio::test]
async fn the_agent_lists_its_dns_addresses_as_nomad_reads_them() {
    let listed = async |agent: &InProcessAgent| {
        agent.get("/v1/agent/self").await.json()["DebugConfig"]["DNSAddrs"].clone()
    };
    let with_dns = Agent::named("alpha").dns().start_in_process().await;
    let port = with_dns.dns().port();
    let expected = json!([format!("tcp://127.0.0.1:{port}"), format!("udp://127.0.0.1:{port}")]);
    assert_eq!(listed(&with_dns).await, expected);
    let without = Agent::named("beta").start_in_process().await;
    assert_eq!(listed(&without).await, json!([]));
}
