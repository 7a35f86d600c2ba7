//! The problems that the agent itself reports.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::browser::Browser;
use super::{agent, put};
use crate::support::web::request;

#[test]
fn a_problem_of_the_store_is_listed_before_those_of_services() {
    let Some(browser) = Browser::open() else { return };
    let dir = tempfile::tempdir().unwrap();
    let (alpha, addr) = agent(dir.path(), "alpha", &["-store", "-data-dir=alpha"]);
    put(addr, "/v1/agent/service/register", &json!({ "Name": "api", "Check": { "TTL": "1h" } }));
    browser.load(&format!("http://{addr}/"));
    browser.wait_for_all(".verdict .subject", &["api on alpha"]);

    let join = format!("-join={}", alpha.shown::<SocketAddr>("Bind addr"));
    let (_beta, beta_addr) = agent(dir.path(), "beta", &["-store", "-data-dir=beta", &join]);
    browser.wait_for_all(".verdict .subject", &["duplicate: alpha and beta", "api on alpha"]);
    browser.wait_for(".verdict li", "The cluster has more than one store.");
    browser.wait_for("head title", "(2)");

    put(beta_addr, "/v1/agent/leave", &Value::Null);
    browser.wait_for_all(".verdict .subject", &["api on alpha"]);
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

#[test]
fn the_overview_does_not_call_unchecked_members_healthy() {
    let Some(browser) = Browser::open() else { return };
    let dir = tempfile::tempdir().unwrap();
    let (alpha, addr) = agent(dir.path(), "alpha", &[]);
    let join = format!("-join={}", alpha.shown::<SocketAddr>("Bind addr"));
    std::fs::write(dir.path().join("beta.json"), "{}").unwrap();
    let (_beta, beta_addr) = agent(dir.path(), "beta", &["-config-file=beta.json", &join]);
    std::fs::write(dir.path().join("beta.json"), "{").unwrap();
    assert_eq!(request(beta_addr, "PUT", "/v1/agent/reload", "").status, 500);
    browser.load(&format!("http://{addr}/"));
    browser.wait_for(".verdict", "Not checked: DNS");
    browser.press("Run doctor");
    browser.wait_for_all(".verdict.warn h1", &["Doctor found 1 problem"]);
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

#[test]
fn the_overview_shows_the_replicas_and_how_many_the_store_can_lose() {
    let Some(browser) = Browser::open() else { return };
    let dir = tempfile::tempdir().unwrap();
    let (viewer, addr) = agent(dir.path(), "viewer", &[]);
    let join = format!("-join={}", viewer.shown::<SocketAddr>("Bind addr"));
    let mut replicas = Vec::from(
        ["a", "b", "c"]
            .map(|name| agent(dir.path(), name, &["-store=3", &format!("-data-dir={name}"), &join])),
    );
    browser.load(&format!("http://{addr}/"));
    for text in ["3 replicas can lose 1; a", " (leader)"] {
        browser.wait_for(".tile", text);
    }

    replicas.pop();
    browser.wait_for(".tile", "3 replicas can lose 0; a");
    browser.wait_for(".verdict li", "The store is available, but only 2 of its 3 voters are up to date.");
    replicas.pop();
    browser.wait_for(".tile", "unavailable: no leader");
    browser.wait_for(".verdict li", "The replicated store has no leader.");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

#[test]
fn an_incomplete_catalog_is_listed_with_the_owner_that_fills_it() {
    let Some(browser) = Browser::open() else { return };
    let dir = tempfile::tempdir().unwrap();
    let limit = json!({"timings": {"registry": {"records_bytes_max": 50_000}}});
    std::fs::write(dir.path().join("limit.json"), limit.to_string()).unwrap();
    let (small, addr) = agent(dir.path(), "small", &["-config-file=limit.json"]);
    let join = format!("-join={}", small.shown::<SocketAddr>("Bind addr"));
    let (_owner, owner_addr) = agent(dir.path(), "owner", &[&join]);
    for number in 0..20 {
        let body = json!({"Name": "leak", "ID": number.to_string(), "Tags": vec!["x".repeat(200); 18]});
        put(owner_addr, "/v1/agent/service/register", &body);
    }
    browser.load(&format!("http://{addr}/"));
    browser.wait_for_all(".verdict .subject", &["incomplete: small", "share: owner"]);
    browser.wait_for(".verdict li", "raise timings.registry.records_bytes_max");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}
