//! The problems that the agent itself reports.

use std::net::SocketAddr;

use serde_json::{Value, json};

use super::browser::Browser;
use super::{agent, put};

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
