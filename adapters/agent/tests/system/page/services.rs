//! The order of the list of services.

use serde_json::json;

use super::browser::Browser;
use super::ui_agent;
use crate::support::{Http as _, needs};

#[test]
fn a_service_without_a_healthy_instance_comes_first() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let agent = ui_agent("alpha").start();
    for (name, statuses) in [
        ("a-fine", &["passing"][..]),
        ("b-degraded", &["critical", "passing"]),
        ("c-warning", &["warning"]),
        ("d-maintenance", &["passing"]),
        ("e-down", &["critical"]),
    ] {
        for (index, status) in statuses.iter().enumerate() {
            let service = json!({"ID": format!("{name}{index}"), "Name": name, "Check": {"TTL": "1h", "Status": status}});
            agent.put("/v1/agent/service/register", &service).send().ok();
        }
    }
    agent.put("/v1/agent/service/maintenance/d-maintenance0?enable=true", "").send().ok();
    browser.load(&format!("http://{}/ui/#/services", agent.http()));
    browser.wait_for_all(
        "tbody td:first-child",
        &["e-down", "d-maintenance", "c-warning", "b-degraded", "a-fine"],
    );
    browser.load(&format!("http://{}/ui/#/", agent.http()));
    browser.wait_for_all(
        ".verdict > ul .subject",
        &["e-down on alpha", "c-warning on alpha", "b-degraded on alpha"],
    );
}
