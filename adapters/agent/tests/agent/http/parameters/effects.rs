//! Effects of parameters that take more than a line in the table to show, and fields that current clients depend on.

use std::net::SocketAddr;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::support::access::{config, secret};
use crate::support::datacenters::{Datacenter, http, until};
use crate::support::web::{get, put, send};
use crate::support::{Spec, agent, start_alpha};

const HTTP: &str = "-http-addr=127.0.0.1:0";

#[tokio::test]
async fn force_leave_prunes_and_selects_the_pool() {
    let cluster = Datacenter::start("dc1", None, &[("gateway", &[]), ("beta", &[])]).await;
    let (addr, beta) = (http(&cluster.agents[0]), cluster.http());
    let not_gateway = put(beta, "/v1/agent/force-leave/gateway?wan=1", "").await;
    assert!(not_gateway.status == 500 && not_gateway.text().contains("not a gateway"), "{not_gateway:?}");
    let in_wan = put(addr, "/v1/agent/force-leave/beta?wan=1", "").await;
    assert_eq!((in_wan.status, &*in_wan.text()), (500, "agent: No node found with name 'beta'"));

    assert_eq!(put(beta, "/v1/agent/leave", "").await.status, 200);
    until(addr, "/v1/agent/members?filter=Status==3", |it| it.text().contains("beta")).await;
    assert_eq!(put(addr, "/v1/agent/force-leave/beta", "").await.status, 200);
    assert!(get(addr, "/v1/agent/members").await.text().contains("beta"));
    assert_eq!(put(addr, "/v1/agent/force-leave/beta?prune=1", "").await.status, 200);
    until(addr, "/v1/agent/members", |it| !it.text().contains("beta")).await;
}

#[tokio::test]
async fn monitor_selects_the_level_and_the_format() {
    let agent = agent(&Spec::new("alpha", &[HTTP])).await;
    for (query, expected, is_json) in [
        ("dc=dc2", "marker-info", false),
        ("loglevel=warn", "marker-warn", false),
        ("logjson", "marker-info", true),
    ] {
        let mut stream = TcpStream::connect(http(&agent)).await.unwrap();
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

async fn register(addr: SocketAddr, rack: &str) {
    let body = json!({
        "Node": "ext", "Address": "127.0.0.9", "NodeMeta": {"rack": rack},
        "Service": {"Service": "web"}, "Check": {"CheckID": "up", "Name": "up", "ServiceID": "web"},
    });
    assert_eq!(put(addr, "/v1/catalog/register", &body.to_string()).await.status, 200);
}

#[tokio::test]
async fn a_filtered_blocking_query_returns_when_node_metadata_changes() {
    let agent = agent(&Spec::new("alpha", &[HTTP])).await;
    let addr = http(&agent);
    for path in ["/v1/catalog/services?filter=NodeMeta.rack==b", "/v1/health/state/any?node-meta=rack:b"] {
        register(addr, "a").await;
        let before = get(addr, path).await;
        assert!(!before.text().contains("web"), "{before:?}");
        // Longer than the test client waits.
        let blocking = format!("{path}&index={}&wait=5m", before.headers["x-consul-index"]);
        let change = async {
            get(addr, path).await;
            register(addr, "b").await;
        };
        let (after, ()) = tokio::join!(get(addr, &blocking), change);
        assert!(after.text().contains("web"), "{after:?}");
    }
}

#[tokio::test]
async fn a_blocking_query_for_acls_returns_after_a_reload() {
    let dir = tempfile::tempdir().unwrap();
    let define = |token: &str| {
        let rules = config(&[(token, r#"key "k" { policy = "read" }"#)]);
        std::fs::write(dir.path().join("access.json"), rules.to_string()).unwrap();
    };
    define("before");
    let agent = start_alpha(dir.path(), &[HTTP, "-config-file=access.json"]);
    let (addr, token) = (agent.shown("HTTP addr"), secret("operator"));
    let call =
        async |method: &str, path: &str| send(addr, method, path, &[("X-Consul-Token", &token)], "").await;
    let index = call("GET", "/v1/acl/tokens").await.headers["x-consul-index"].clone();
    let blocking = format!("/v1/acl/tokens?index={index}&wait=5m");
    define("after");
    let (after, reloaded) = tokio::join!(call("GET", &blocking), call("PUT", "/v1/agent/reload"));
    assert_eq!(reloaded.status, 200);
    assert!(after.text().contains("after") && after.headers["x-consul-index"] != index, "{after:?}");
}

#[tokio::test]
async fn a_coordinate_for_another_segment_or_partition_is_rejected() {
    let agent = agent(&Spec::new("alpha", &[HTTP])).await;
    for (field, value, status) in
        [("Segment", "", 200), ("Segment", "a", 400), ("Partition", "default", 200), ("Partition", "a", 400)]
    {
        let body = json!({"Node": "ext", field: value, "Coord": {"Vec": [0, 0, 0, 0, 0, 0, 0, 0]}});
        let response = put(http(&agent), "/v1/coordinate/update", &body.to_string()).await;
        assert_eq!((response.status, response.text().contains(field)), (status, status == 400), "{body}");
    }
}

/// Nomad requires a list, strips `tcp://` or `udp://` from each entry, and parses the rest as an address with a port.
#[tokio::test]
async fn the_agent_lists_its_dns_addresses_as_nomad_reads_them() {
    let listed = async |addr| get(addr, "/v1/agent/self").await.json()["DebugConfig"]["DNSAddrs"].clone();
    let with_dns = agent(&Spec::new("alpha", &[HTTP, "-dns-addr=127.0.0.1:0"])).await;
    let port = with_dns.dns().unwrap().addr().port();
    let expected = json!([format!("tcp://127.0.0.1:{port}"), format!("udp://127.0.0.1:{port}")]);
    assert_eq!(listed(http(&with_dns)).await, expected);
    let without = agent(&Spec::new("beta", &[HTTP])).await;
    assert_eq!(listed(http(&without)).await, json!([]));
}
