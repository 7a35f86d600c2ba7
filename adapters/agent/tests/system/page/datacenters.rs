//! The page shows another datacenter.

use serde_json::{Value, json};

use super::browser::Browser;
use super::ui_agent;
use crate::support::{Http as _, needs, own_addr};

#[test]
fn the_reader_chooses_a_datacenter() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let wan = own_addr();
    let alpha = ui_agent("alpha").args(["-datacenter=dc1", &format!("-wan-bind={wan}")]).start();
    let flags = ["-datacenter=dc2", "-wan-bind=127.0.0.1:0", &format!("-wan-join={wan}")];
    let bravo = ui_agent("bravo").args(flags).start();
    browser.load(&format!("http://{}/ui/#/services", alpha.http()));
    browser.wait_for_all("header option", &["dc1", "dc2"]);
    let choose = "const it = document.querySelector('header select'); it.value = arguments[0]; \
                  it.dispatchEvent(new Event('change'));";
    browser.run(choose, &["dc2"]);
    browser.wait_for("footer", "As seen by gateway bravo");
    browser.wait_for_all("header option:checked", &["dc2"]);
    browser.wait_for_all("nav a", &["Overview", "Services", "Nodes", "Events"]);
    bravo.put("/v1/agent/service/register", json!({"Name": "billing"})).send().ok();
    browser.wait_for("main", "billing");
    browser.go("#/services/billing");
    browser.wait_for("main", "/v1/health/service/billing?passing&dc=dc2");
    assert_eq!(browser.errors(), [Value::Null; 0]);

    drop(bravo);
    browser.wait_for(".outage", "datacenter dc2 cannot be reached");
    browser.wait_for("main", "billing");
    browser.run(choose, &["dc1"]);
    browser.wait_for("footer", "Served by alpha");
}
