//! The problems that the agent itself reports.

use serde_json::{Value, json};

use super::browser::Browser;
use super::ui_agent;
use crate::support::{Http as _, needs};

#[test]
fn a_problem_of_the_store_is_listed_before_those_of_services() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let alpha = ui_agent("alpha").store().start();
    alpha.put("/v1/agent/service/register", json!({ "Name": "api", "Check": { "TTL": "1h" } })).send().ok();
    browser.load(&format!("http://{}/", alpha.http()));
    browser.wait_for_all(".verdict .subject", &["api on alpha"]);

    let join = format!("-join={}", alpha.gossip());
    let beta = ui_agent("beta").store().arg(join).start();
    browser.wait_for_all(".verdict .subject", &["duplicate: alpha and beta", "api on alpha"]);
    browser.wait_for(".verdict li", "The cluster has more than one store.");
    browser.wait_for("head title", "(2)");

    beta.put("/v1/agent/leave", "").send().ok();
    browser.wait_for_all(".verdict .subject", &["api on alpha"]);
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

#[test]
fn the_overview_does_not_call_unchecked_members_healthy() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let alpha = ui_agent("alpha").start();
    let join = format!("-join={}", alpha.gossip());
    let beta = ui_agent("beta").config(&json!({})).arg(join).start();
    beta.write("config.json", "{");
    beta.put("/v1/agent/reload", "").send().has_status(500);
    browser.load(&format!("http://{}/", alpha.http()));
    browser.wait_for(".verdict", "Not checked: DNS");
    browser.press("Run doctor");
    browser.wait_for_all(".verdict.warn h1", &["Doctor found 1 problem"]);
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

#[test]
fn the_overview_shows_the_replicas_and_how_many_the_store_can_lose() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let viewer = ui_agent("viewer").start();
    let join = format!("-join={}", viewer.gossip());
    let mut replicas =
        Vec::from(["a", "b", "c"].map(|name| ui_agent(name).data_dir().args(["-store=3", &join]).start()));
    browser.load(&format!("http://{}/", viewer.http()));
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
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let limit = json!({"timings": {"registry": {"records_bytes_max": 50_000}}});
    let small = ui_agent("small").config(&limit).start();
    let join = format!("-join={}", small.gossip());
    let owner = ui_agent("owner").arg(join).start();
    for number in 0..20 {
        let body = json!({"Name": "leak", "ID": number.to_string(), "Tags": vec!["x".repeat(200); 18]});
        owner.put("/v1/agent/service/register", &body).send().ok();
    }
    browser.load(&format!("http://{}/", small.http()));
    browser.wait_for_all(".verdict .subject", &["incomplete: small", "share: owner"]);
    browser.wait_for(".verdict li", "raise timings.registry.records_bytes_max");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}
