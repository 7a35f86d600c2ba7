//! The real `dig` against an agent.

use std::net::SocketAddr;

use super::agent_at;
use crate::support::{Command, Http as _, needs};

/// The output of `dig`, its lines sorted.
async fn dig(server: SocketAddr, words: &[&str]) -> Vec<String> {
    let dig = Command::new("dig").line(&format!("@{} -p {}", server.ip(), server.port())).args(words);
    let mut lines = Vec::from_iter(dig.run_async().await.succeeds().stdout.lines().map(str::to_owned));
    lines.sort();
    lines
}

#[tokio::test]
async fn dig_looks_up_services_and_nodes() {
    needs!(DIG);
    let agent = agent_at("alpha", "127.0.1.9").flags("-node-meta=rack=r1").start_in_process().await;
    for n in 1..=40 {
        let body = format!(
            r#"{{"ID":"web{n}","Name":"web","Port":{},"Address":"10.1.0.{n}","Tags":["n{n}"]}}"#,
            8000 + n
        );
        agent.put("/v1/agent/service/register", &body).await.ok();
    }
    let server = agent.dns();
    for (words, expected) in [
        (&["+short", "n7.web.service.consul"][..], &["10.1.0.7"][..]),
        (&["+short", "_web._n7.service.consul", "SRV"], &["1 1 8007 0a010007.addr.dc1.consul."]),
        (&["+short", "alpha.node.consul"], &["127.0.1.9"]),
        (&["+short", "alpha.node.consul", "TXT"], &["\"consul-network-segment=\"", "\"rack=r1\""]),
        (&["+short", "-x", "127.0.1.9"], &["alpha.node.dc1.consul."]),
        (&["+short", "ns.consul"], &["127.0.1.9"]),
        (&["+short", "web.service.consul", "AAAA"], &[]),
    ] {
        assert_eq!(dig(server, words).await, expected, "{words:?}");
    }
    // Too much for a datagram: it retries over TCP.
    assert_eq!(dig(server, &["+short", "web.service.consul", "SRV"]).await.len(), 40);
    assert_eq!(dig(server, &["+short", "+notcp", "+ignore", "web.service.consul", "SRV"]).await.len(), 19);
    assert_eq!(dig(server, &["+short", "+noedns", "web.service.consul"]).await.len(), 3);
    let status =
        |lines: Vec<String>, word: &str| lines.iter().any(|line| line.contains(&format!("status: {word},")));
    assert!(status(dig(server, &["nobody.service.consul"]).await, "NXDOMAIN"));
    assert!(status(dig(server, &["example.com"]).await, "REFUSED"));
    let warned = |lines: &[String]| lines.iter().any(|line| line.contains("WARNING: Message"));
    for words in [
        &["web.service.consul", "ANY"][..],
        &["consul", "SOA"],
        &["consul", "NS"],
        &["+tcp", "web.service.consul", "SRV"],
    ] {
        assert!(!warned(&dig(server, words).await), "{words:?}: a message that is malformed");
    }
}
