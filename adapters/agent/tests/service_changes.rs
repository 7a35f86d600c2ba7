//! Following a service: the age of its instances, waiting for one, and scripts that run when they change.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use tidings_client::discovery::Discovery;

use crate::support::web::put;
use crate::support::{Process, own_addr};

const PATIENCE: Duration = Duration::from_secs(60);

fn agent(dir: &Path, http: SocketAddr, flags: &[&str]) -> Process {
    let agent = Process::alpha(dir, &[&[&*format!("-http-addr={http}")], flags].concat());
    agent.wait_for("Log data will now stream", 1);
    agent
}

async fn register(http: SocketAddr, service: Value) {
    let answer = put(http, "/v1/agent/service/register", &service.to_string()).await;
    assert_eq!(answer.status, 200, "{}", answer.text());
}

/// The IDs of `web`, the oldest first, once an agent has so many.
async fn by_age(http: SocketAddr, count: usize) -> String {
    let discovery = Discovery::open(&format!("tidings://{http}")).unwrap();
    let view = discovery.watch("web").present(count, PATIENCE).await.unwrap();
    view.online().iter().map(|instance| &*instance.id).collect()
}

#[tokio::test]
async fn all_agents_agree_on_the_oldest_instance_across_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let (a, b, c) = (own_addr(), own_addr(), own_addr());
    let first = agent(dir.path(), a, &[]);
    let join = format!("-join={}", first.shown::<String>("Bind addr"));
    let flags = ["-node=b", "-data-dir=b", &format!("-bind={}", own_addr()), &join];
    let second = agent(dir.path(), b, &flags);
    for (before, (http, id)) in [(b, "z"), (a, "m"), (b, "x"), (b, "a")].into_iter().enumerate() {
        by_age(http, before).await;
        register(http, json!({ "Name": "web", "ID": id })).await;
    }
    drop(second);
    let _second = agent(dir.path(), b, &flags);
    register(b, json!({ "Name": "web", "ID": "z", "Tags": ["changed"] })).await;
    let _late = agent(dir.path(), c, &["-node=c", &join]);
    for http in [a, b, c] {
        assert_eq!(by_age(http, 4).await, "zmxa", "at {http}");
    }
    put(b, "/v1/agent/service/deregister/z", "").await;
    register(b, json!({ "Name": "web", "ID": "z" })).await;
    assert_eq!(by_age(b, 4).await, "mxaz");
}

#[tokio::test]
async fn an_instance_that_warns_is_picked_by_its_weight_for_that() {
    let (dir, http) = (tempfile::tempdir().unwrap(), own_addr());
    let _agent = agent(dir.path(), http, &[]);
    for (id, status, warning) in [("a", "passing", 1), ("b", "warning", 1), ("c", "warning", 0)] {
        let check = json!({ "TTL": "1h", "Status": status });
        let weights = json!({ "Passing": 4, "Warning": warning });
        register(http, json!({ "Name": "web", "ID": id, "Weights": weights, "Check": check })).await;
    }
    for (expected, leaving) in [("aaaab", "a"), ("bbbbb", "b"), ("ccccc", "c")] {
        let mut watch = Discovery::open(&format!("tidings://{http}")).unwrap().watch("web");
        watch.present(1, PATIENCE).await.unwrap();
        let picker = watch.picker();
        let mut picked: Vec<String> = (0..5).map(|_| picker.pick().unwrap().0.id.clone()).collect();
        picked.sort();
        assert_eq!(picked.concat(), expected);
        put(http, &format!("/v1/agent/service/deregister/{leaving}"), "").await;
    }
}
