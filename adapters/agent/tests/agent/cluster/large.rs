//! Large responses on real sockets and threads. `.ci/long large` measures them at full size.

use std::io::Read as _;
use std::sync::mpsc;
use std::time::Duration;

use flate2::read::GzDecoder;
use serde_json::{Value, json};
use tidings::config::{Flags, resolve};
use tidings::log::{Level, Log};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::routine::dns_status;
use crate::support::Host;
use crate::support::cluster::agents::Agent;
use crate::support::cluster::elsewhere::finds_the_store;
use crate::support::web::{get, put, send, send_bytes};

const ALL: &str = "/v1/kv/big/?recurse";

/// A store host with this many values of 100 KB, and another agent.
async fn filled(dir: &std::path::Path, keys: usize) -> (Agent, Agent) {
    let host = Agent::start(dir, "host", &["-store"], &[]);
    let (other, mut random) = (Agent::start(dir, "other", &[], &[&host]), fastrand::Rng::with_seed(1));
    finds_the_store(&other).await;
    let mut value = vec![0; 100_000];
    for key in 0..keys {
        random.fill(&mut value);
        assert_eq!(
            send_bytes(host.http, "PUT", &format!("/v1/kv/big/{key:03}"), &[], &value).await.status,
            200
        );
    }
    (host, other)
}

#[tokio::test]
async fn a_streamed_response_has_the_same_entries_in_every_form() {
    let dir = tempfile::tempdir().unwrap();
    let (host, other) = filled(dir.path(), 14).await;
    let mut expected = Vec::new();
    for key in 0..14 {
        expected.push(get(host.http, &format!("/v1/kv/big/{key:03}")).await.json()[0].take());
    }
    for http in [host.http, other.http] {
        for query in ["", "&page"] {
            let plain = get(http, &format!("{ALL}{query}")).await;
            assert!(plain.headers["transfer-encoding"] == "chunked" && plain.json() == json!(expected));
        }
        let (zipped, mut text) = (
            send(http, "GET", &format!("{ALL}&pretty"), &[("Accept-Encoding", "gzip")], "").await,
            String::new(),
        );
        GzDecoder::new(&zipped.body[..]).read_to_string(&mut text).unwrap();
        assert!(text.ends_with("\n    }\n]\n") && text.parse::<Value>().unwrap() == json!(expected));
        assert_eq!(get(http, "/v1/kv/?keys&separator=/").await.json(), json!(["big/"]));
        for verb in ["check-not-exists", "delete"] {
            let steps =
                json!([{"KV": {"Verb": verb, "Key": "x"}}, {"KV": {"Verb": "get-tree", "Key": "big"}}]);
            let response = put(http, "/v1/txn", &steps.to_string()).await.json();
            assert!(response["Results"].as_array().unwrap().iter().map(|it| &it["KV"]).eq(&expected));
        }
    }
    let backup = get(other.http, "/v1/snapshot").await;
    send(host.http, "DELETE", ALL, &[], "").await;
    assert_eq!(send_bytes(other.http, "PUT", "/v1/snapshot", &[], &backup.body).await.json()["Written"], 14);
}

#[tokio::test]
async fn a_response_that_fails_midway_lacks_its_last_chunk() {
    let dir = tempfile::tempdir().unwrap();
    let (mut host, other) = filled(dir.path(), 200).await;
    let (mut client, mut received) = (TcpStream::connect(other.http).await.unwrap(), vec![0; 12]);
    client
        .write_all(format!("GET {ALL} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes())
        .await
        .unwrap();
    client.read_exact(&mut received).await.unwrap();
    assert_eq!(received, b"HTTP/1.1 200");
    host.kill();
    let _ = client.read_to_end(&mut received).await;
    assert!(!received.ends_with(b"\r\n0\r\n\r\n") && !received.contains(&b']'));
}

#[tokio::test]
async fn a_large_service_is_served_by_every_interface() {
    let (dir, host) = (tempfile::tempdir().unwrap(), Host::own());
    let instance = |n: u16| json!({"id": format!("i{n}"), "name": "large", "port": 1 + n, "check": {"ttl": "1h", "status": "passing"}});
    let (dns, services) = (host.addr(8600), (0..600).map(instance).collect::<Value>());
    std::fs::write(dir.path().join("a.json"), json!({"services": services}).to_string()).unwrap();
    let mut agent = Agent::on(host, dir.path(), "a", &["-config-file=a.json", &format!("-dns-addr={dns}")]);
    agent.come_back();
    send(agent.http, "POST", "/v1/query", &[], r#"{"Name": "all", "Service": {"Service": "large"}}"#).await;
    let filtered = "/v1/health/service/large?passing&filter=Service.Port==8";
    let found = get(agent.http, filtered).await;
    assert_eq!((&found.json()[0]["Service"]["ID"], &found.json()[1]), (&json!("i7"), &Value::Null));
    assert_eq!(get(agent.http, "/v1/agent/checks").await.json().as_object().unwrap().len(), 600);
    let statuses = || ["large.service.consul", "all.query.consul"].map(|name| dns_status(dns, &[name]));
    assert_eq!(statuses(), ["NOERROR"; 2]);
    let blocking = format!("{filtered}&index={}", found.headers["x-consul-index"]);
    let (woken, _) =
        tokio::join!(get(agent.http, &blocking), put(agent.http, "/v1/agent/maintenance?enable=true", ""));
    assert_eq!((woken.json(), statuses()), (json!([]), ["NXDOMAIN"; 2]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_embedded_replica_keeps_gossiping_while_its_runtime_is_blocked() {
    let dir = tempfile::tempdir().unwrap();
    let (seed, data) =
        (Agent::start(dir.path(), "seed", &[], &[]), format!("-data-dir={}/own", dir.path().display()));
    let flags =
        Flags::parse(["-node=own", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-store=3", &data]).unwrap();
    let config = resolve(&flags.read().unwrap(), &mut |_| {}).unwrap();
    let agent = tidings::start::Agent::start(&config, Log::new(Level::Info, None)).await.unwrap();
    let ((started, has_started), (finish, finished)) = (mpsc::channel(), mpsc::channel());
    let blocker = tokio::spawn(async move {
        started.send(()).unwrap();
        finished.recv_timeout(Duration::from_secs(60))
    });
    has_started.recv().unwrap();
    let joined = agent.control().node().join(vec![seed.gossip.clone()], false).await;
    finish.send(()).unwrap();
    assert_eq!((joined.unwrap().contacted, blocker.await.unwrap()), (1, Ok(())));
    agent.shutdown(false).await;
}
