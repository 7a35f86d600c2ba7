//! The web UI in a real browser, and the route that feeds it. A browser takes seconds to start, so each test has many
//! steps.

mod access;
mod browser;
mod cluster;
mod datacenters;
mod feed;
mod large;
mod problems;
mod services;
mod store;

use std::net::SocketAddr;
use std::path::Path;

use serde_json::Value;

use crate::support::web::request;
use crate::support::{Process, start_tidings};

/// Starts an agent that serves the page.
fn agent(dir: &Path, name: &str, flags: &[&str]) -> (Process, SocketAddr) {
    let node = format!("-node={name}");
    let fixed =
        ["agent", &node, "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0", "-http-addr=127.0.0.1:0", "-ui"];
    let words: Vec<String> = fixed.iter().chain(flags).map(|word| (*word).to_owned()).collect();
    let agent = start_tidings(dir, &words);
    let addr = agent.shown("HTTP addr");
    (agent, addr)
}

/// A write that must succeed.
#[track_caller]
fn put(addr: SocketAddr, path: &str, body: &Value) {
    let answer = request(addr, "PUT", path, &if body.is_null() { String::new() } else { body.to_string() });
    assert_eq!(answer.status, 200, "{path}: {}", answer.text());
}
