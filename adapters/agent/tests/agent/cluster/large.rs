//! Large responses on real sockets and threads. `.ci/long large` measures them at full size.

use std::io::Read as _;
use std::sync::mpsc;

use flate2::read::GzDecoder;
use serde_json::{Value, json};

use super::{member, wait_for_store};
use crate::routine::dns_status;
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Http as _};

const ALL: &str = "/v1/kv/big/?recurse";

/// A store host with this many values of 100 KB, and another agent.
fn filled(keys: usize) -> (Agent, Agent) {
    let host = member("host").arg("-store").start();
    let other = member("other").join(host.gossip()).start();
    wait_for_store(&other);
    let (mut value, mut random) = (vec![0; 100_000], fastrand::Rng::with_seed(1));
    for key in 0..keys {
        random.fill(&mut value);
        host.put(&format!("/v1/kv/big/{key:03}"), &value).send().ok();
    }
    (host, other)
}

#[test]
fn a_streamed_response_has_the_same_entries_in_every_form() {
    let (host, other) = filled(14);
    let expected: Vec<_> =
        (0..14).map(|key| host.get(&format!("/v1/kv/big/{key:03}")).send().json()[0].take()).collect();
    for agent in [&host, &other] {
        for query in ["", "&page"] {
            let plain = agent.get(&format!("{ALL}{query}")).send();
            assert!(plain.headers["transfer-encoding"] == "chunked" && plain.json() == json!(expected));
        }
        let zipped = agent.get(&format!("{ALL}&pretty")).header("Accept-Encoding", "gzip").send();
        let text = std::io::read_to_string(GzDecoder::new(&zipped.body[..])).unwrap();
        assert!(text.ends_with("\n    }\n]\n") && text.parse::<Value>().unwrap() == json!(expected));
        assert_eq!(agent.get("/v1/kv/?keys&separator=/").send().json(), json!(["big/"]));
        for verb in ["check-not-exists", "delete"] {
            let steps =
                json!([{"KV": {"Verb": verb, "Key": "x"}}, {"KV": {"Verb": "get-tree", "Key": "big"}}]);
            let response = agent.put("/v1/txn", steps).send().json();
            assert!(response["Results"].as_array().unwrap().iter().map(|it| &it["KV"]).eq(&expected));
        }
    }
    let backup = other.get("/v1/snapshot").send();
    host.delete(ALL).send();
    assert_eq!(other.put("/v1/snapshot", backup.body).send().json()["Written"], 14);
}

#[test]
fn a_response_that_fails_midway_lacks_its_last_chunk() {
    let (mut host, other) = filled(200);
    let (mut client, mut received) = (other.get(ALL).open(), vec![0; 12]);
    client.read_exact(&mut received).unwrap();
    assert_eq!(received, b"HTTP/1.1 200");
    host.kill();
    // The agent may reset the connection, but it must not keep the client waiting.
    if let Err(error) = client.read_to_end(&mut received) {
        assert_ne!(error.kind(), std::io::ErrorKind::WouldBlock);
    }
    assert!(!received.ends_with(b"\r\n0\r\n\r\n") && !received.contains(&b']'));
}

#[tokio::test]
async fn a_large_service_is_served_by_every_interface() {
    let instance = |n: u16| json!({"id": format!("i{n}"), "name": "large", "port": 1 + n, "check": {"ttl": "1h", "status": "passing"}});
    let agent =
        member("a").dns().config(&json!({"services": Value::from_iter((0..600).map(instance))})).start();
    agent.post("/v1/query", r#"{"Name": "all", "Service": {"Service": "large"}}"#).await;
    let filtered = "/v1/health/service/large?passing&filter=Service.Port==8";
    let found = agent.get(filtered).await;
    assert_eq!((&found.json()[0]["Service"]["ID"], &found.json()[1]), (&json!("i7"), &Value::Null));
    assert_eq!(agent.get("/v1/agent/checks").await.json().as_object().unwrap().len(), 600);
    let statuses =
        || ["large.service.consul", "all.query.consul"].map(|name| dns_status(agent.dns(), &[name]));
    assert_eq!(statuses(), ["NOERROR"; 2]);
    let blocking = agent.get(&format!("{filtered}&index={}", found.index()));
    let (woken, _) = tokio::join!(blocking, agent.put("/v1/agent/maintenance?enable=true", ""));
    assert_eq!((woken.json(), statuses()), (json!([]), ["NXDOMAIN"; 2]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn an_embedded_replica_keeps_gossiping_while_its_runtime_is_blocked() {
    let seed = member("seed").start();
    let agent = Agent::named("own").without("-http-addr -profile").data_dir().arg("-store=3");
    let agent = agent.start_in_process().await;
    let ((started, has_started), (finish, finished)) = (mpsc::channel(), mpsc::channel());
    let blocker = tokio::spawn(async move {
        started.send(()).unwrap();
        finished.recv_timeout(TIMEOUT)
    });
    has_started.recv().unwrap();
    let joined = agent.control().node().join(vec![seed.gossip().to_string()], false).await;
    finish.send(()).unwrap();
    assert_eq!((joined.unwrap().contacted, blocker.await.unwrap()), (1, Ok(())));
    agent.shutdown(false).await;
}
