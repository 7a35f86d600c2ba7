//! Helpers of the `cluster::channel` tests that both programs use.

use std::net::SocketAddr;

use tokio::task::JoinHandle;

use crate::support::web::{Response, get};

pub(crate) async fn index(http: SocketAddr, key: &str) -> String {
    get(http, &format!("/v1/kv/{key}")).await.headers["x-consul-index"].clone()
}

pub(crate) fn wait_for(http: SocketAddr, key: &str, index: &str) -> JoinHandle<Response> {
    let path = format!("/v1/kv/{key}?raw&index={index}&wait=60s");
    tokio::spawn(async move { get(http, &path).await })
}
