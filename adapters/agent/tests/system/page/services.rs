//! The order of the list of services.

use serde_json::json;

use super::browser::Browser;
use super::{agent, put};

#[test]
fn a_service_without_a_healthy_instance_comes_first() {
    let Some(browser) = Browser::open() else { return };
    let dir = tempfile::tempdir().unwrap();
    let (_agent, addr) = agent(dir.path(), "alpha", &[]);
    for (name, statuses) in [
        ("a-fine", &["passing"][..]),
        ("b-degraded", &["critical", "passing"]),
        ("c-warning", &["warning"]),
        ("d-maintenance", &["passing"]),
        ("e-down", &["critical"]),
    ] {
        for (index, status) in statuses.iter().enumerate() {
            let service = json!({"ID": format!("{name}{index}"), "Name": name, "Check": {"TTL": "1h", "Status": status}});
            put(addr, "/v1/agent/service/register", &service);
        }
    }
    put(addr, "/v1/agent/service/maintenance/d-maintenance0?enable=true", &json!(null));
    browser.load(&format!("http://{addr}/ui/#/services"));
    browser.wait_for_all(
        "tbody td:first-child",
        &["e-down", "d-maintenance", "c-warning", "b-degraded", "a-fine"],
    );
    browser.load(&format!("http://{addr}/ui/#/"));
    browser.wait_for_all(
        ".verdict > ul .subject",
        &["e-down on alpha", "c-warning on alpha", "b-degraded on alpha"],
    );
}
