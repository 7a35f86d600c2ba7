//! The page shows another datacenter.

use serde_json::{Value, json};

use super::browser::Browser;
use super::{agent, put};
use crate::support::own_addr;

#[test]
fn the_reader_chooses_a_datacenter() {
    let Some(browser) = Browser::open() else { return };
    let (dir, wan) = (tempfile::tempdir().unwrap(), own_addr());
    let (_one, addr) = agent(dir.path(), "alpha", &["-datacenter=dc1", &format!("-wan-bind={wan}")]);
    let flags = ["-datacenter=dc2", "-wan-bind=127.0.0.1:0", &format!("-wan-join={wan}")];
    let (two, there) = agent(dir.path(), "bravo", &flags);
    browser.load(&format!("http://{addr}/ui/#/services"));
    browser.wait_for_all("header option", &["dc1", "dc2"]);
    let choose = "const it = document.querySelector('header select'); it.value = arguments[0]; \
                  it.dispatchEvent(new Event('change'));";
    browser.run(choose, &["dc2"]);
    browser.wait_for("footer", "As seen by gateway bravo");
    browser.wait_for_all("header option:checked", &["dc2"]);
    browser.wait_for_all("nav a", &["Overview", "Services", "Nodes", "Events"]);
    put(there, "/v1/agent/service/register", &json!({"Name": "billing"}));
    browser.wait_for("main", "billing");
    browser.go("#/services/billing");
    browser.wait_for("main", "/v1/health/service/billing?passing&dc=dc2");
    assert_eq!(browser.errors(), [Value::Null; 0]);

    drop(two);
    browser.wait_for(".outage", "datacenter dc2 cannot be reached");
    browser.wait_for("main", "billing");
    browser.run(choose, &["dc1"]);
    browser.wait_for("footer", "Served by alpha");
}
