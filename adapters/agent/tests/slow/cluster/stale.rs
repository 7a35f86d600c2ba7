//! `?stale` reads while the store host is unreachable.

use std::time::{Duration, Instant};

use super::agents::Agent;
use super::elsewhere::finds_the_store;
use super::waiting::index;
use crate::support::web::{Response, get, put};

/// The age of a response that came from the cache.
#[track_caller]
fn age(response: &Response) -> Duration {
    assert_eq!(
        response.headers.get("x-consul-knownleader").map(String::as_str),
        Some("false"),
        "{response:?}"
    );
    Duration::from_millis(response.headers["x-consul-lastcontact"].parse().unwrap())
}

#[tokio::test]
async fn watched_keys_can_be_read_stale_until_the_store_host_returns() {
    let dir = tempfile::tempdir().unwrap();
    let mut holder = Agent::start(dir.path(), "holder", &["-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[], &[&holder]);
    let http = other.http;
    finds_the_store(&other).await;
    for key in ["app/a", "unwatched", "idle"] {
        put(http, &format!("/v1/kv/{key}"), "1").await;
    }
    let spawn = |path: String| tokio::spawn(async move { get(http, &format!("/v1/kv/{path}")).await });
    let index: u64 = index(http, "app/a").await.parse().unwrap();
    for path in ["app/?recurse&stale", "missing?stale", "idle?stale"] {
        assert_eq!(get(http, &format!("/v1/kv/{path}")).await.headers["x-consul-knownleader"], "true");
    }
    let strict = spawn(format!("app/a?index={index}&wait=60s"));
    let patient = spawn(format!("app/a?stale&index={index}&wait=60s"));
    // Keep-alives show that the watched key is still current, but say nothing about the idle one.
    tokio::time::sleep(Duration::from_secs(5)).await;
    holder.kill();

    let watched = get(http, "/v1/kv/app/a?stale").await;
    assert_eq!(
        (watched.json()[0]["Value"].as_str(), &watched.headers["x-consul-index"]),
        (Some("MQ=="), &index.to_string())
    );
    let idle = get(http, "/v1/kv/idle?stale").await;
    assert!(age(&idle) > age(&watched) + Duration::from_secs(1), "{idle:?} {watched:?}");
    assert_eq!(get(http, "/v1/kv/app/?stale&recurse").await.json()[0]["Key"], "app/a");
    let missing = get(http, "/v1/kv/missing?stale").await;
    assert!(missing.status == 404 && age(&missing) >= Duration::from_secs(5));
    let failing =
        ["app/a", "app/a?consistent", "unwatched?stale", "idle?stale&max_stale=1s"].map(String::from);
    let failing: Vec<_> =
        failing.into_iter().chain([format!("app/a?stale&index={}&wait=1s", index + 1)]).map(spawn).collect();
    let start = Instant::now();
    let timed_out = get(http, &format!("/v1/kv/app/a?stale&index={index}&wait=1s")).await;
    assert!(start.elapsed() >= Duration::from_secs(1) && age(&timed_out) >= Duration::from_secs(1));
    for client in failing.into_iter().chain([strict]) {
        let response = client.await.unwrap();
        assert!(response.status == 500 && response.text().starts_with("No cluster leader"), "{response:?}");
    }

    assert!(!patient.is_finished(), "{:?}", patient.await);
    holder.come_back();
    assert_eq!(put(http, "/v1/kv/app/a", "2").await.status, 200);
    let fresh = patient.await.unwrap();
    assert_eq!(
        (fresh.json()[0]["Value"].as_str(), &*fresh.headers["x-consul-knownleader"]),
        (Some("Mg=="), "true")
    );
}
