//! 1,000 nodes and 3,000 instances, in more tabs than a browser has connections.

use serde_json::{Value, json};

use super::browser::Browser;
use super::{agent, put};

#[test]
fn a_large_cluster_is_read_once_and_then_only_its_changes() {
    let Some(browser) = Browser::open() else { return };
    let dir = tempfile::tempdir().unwrap();
    let (_agent, addr) = agent(dir.path(), "alpha", &[]);
    let instance = |n: usize, status: &str| {
        let id = format!("web-{n}");
        let (service, check) = (
            json!({ "Service": "web", "ID": id }),
            json!({ "CheckID": id, "Name": "ready", "ServiceID": id, "Status": status }),
        );
        json!({ "Node": format!("node-{}", n / 3), "Address": "192.0.2.1", "Service": service, "Check": check })
    };
    let url = format!("http://{addr}/ui/#/services/web");
    for _ in 0..7 {
        browser.load(&url);
        browser.wait_for("main", "No instance");
        let tab = browser.send("window/new", &json!({ "type": "tab" }));
        browser.send("window", &json!({ "handle": tab["handle"] }));
    }
    let script =
        "return performance.getEntriesByType('resource').filter((it) => it.name.includes('agent/overview'))";
    browser.load(&url);
    browser.wait_for("main", "No instance");
    // Had the seven others held their connections, this would have waited for one of their queries to end.
    let queued = browser.run(&format!("{script}.map((it) => it.requestStart - it.startTime)[0]"), &[]);
    let opened = browser.run("return performance.getEntriesByType('navigation')[0].requestStart", &[]);
    assert!(queued.as_f64().unwrap() + opened.as_f64().unwrap() < 8000.0, "{queued} ms, {opened} ms");
    browser.close_other_tabs();

    browser.load("about:blank");
    (0..3000).for_each(|n| put(addr, "/v1/catalog/register", &instance(n, "passing")));
    browser.load(&url);
    browser.wait_for(".heading", "3,000 of 3,000 instances passing");
    assert_eq!(browser.texts("tbody tr").len(), 100);
    browser.run("document.querySelector('.more').scrollIntoView()", &[]);
    browser.wait_until("tbody td:first-child b", "more rows", |rows| rows.len() > 100);

    browser.run("performance.clearResourceTimings()", &[]);
    put(addr, "/v1/catalog/register", &instance(2999, "critical"));
    browser.wait_for("tbody tr:first-child", "web-2999");
    let bytes = browser.run(&format!("{script}.reduce((sum, it) => sum + it.decodedBodySize, 0)"), &[]);
    assert!((1..2000).contains(&bytes.as_u64().unwrap()), "{bytes}");
    browser.write("[name=q]", "web-1234");
    browser.wait_for_all("tbody td:first-child b", &["web-1234"]);
    browser.go("#/nodes");
    browser.wait_for(".heading", "1,001 nodes");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}
