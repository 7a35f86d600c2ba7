//! The number of threads of a store host does not grow with the requests that it serves.

use std::fs;

use serde_json::json;
use tokio::task::JoinSet;

use super::member;
use crate::support::Http as _;

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
async fn transactions_with_many_small_trees_start_few_threads() {
    const CLIENTS: usize = 16;
    const TREES: usize = 128;
    let host = member("host").arg("-store").start();
    let pid = host.process().id();
    let threads = move || fs::read_dir(format!("/proc/{pid}/task")).unwrap().count();
    host.put("/v1/kv/tree/leaf", "1").await.ok();
    let read = host.put("/v1/txn", json!(vec![json!({"KV": {"Verb": "get-tree", "Key": "tree/"}}); TREES]));

    let (before, mut clients) = (threads(), JoinSet::new());
    for read in vec![read; CLIENTS] {
        clients.spawn(async move {
            let mut peak = 0;
            for _ in 0..10 {
                let response = read.clone().await.json();
                assert_eq!(response["Results"].as_array().unwrap().len(), TREES);
                peak = peak.max(threads());
            }
            peak
        });
    }
    let peak = clients.join_all().await.into_iter().max().unwrap();
    // One thread frees the snapshots. The agent's background work may start a few more.
    assert!(peak <= before + 4, "{peak} threads after {before}");
}
