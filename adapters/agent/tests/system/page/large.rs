//! 1,000 nodes and 3,000 instances, in a visible tab and a hidden one.

use serde_json::{Value, json};

use super::browser::Browser;
use super::ui_agent;
use crate::support::{Http as _, needs};

/// Leaves the page open in a tab that reports its state to the others, and continues in a new tab.
fn open_hidden_tab(browser: &Browser, url: &str) {
    browser.load(url);
    browser.wait_for("h1", "web");
    let script = "const channel = new BroadcastChannel('test');
        setInterval(() => {
            const last = performance.getEntriesByType('resource').findLast((it) => it.name.includes('agent/overview'));
            channel.postMessage(`${document.visibilityState}, ${document.title}, waits ${last.name.split('wait=')[1]};`);
        }, 500)";
    browser.run(script, &[]);
    let tab = browser.send("window/new", &json!({ "type": "tab" }));
    browser.send("window", &json!({ "handle": tab["handle"] }));
}

#[test]
fn a_large_cluster_is_read_once_and_then_only_its_changes() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let agent = ui_agent("alpha").start();
    let instance = |n: usize, status: &str| {
        let id = format!("web-{n}");
        let (service, check) = (
            json!({ "Service": "web", "ID": id }),
            json!({ "CheckID": id, "Name": "ready", "ServiceID": id, "Status": status }),
        );
        json!({ "Node": format!("node-{}", n / 3), "Address": "192.0.2.1", "Service": service, "Check": check })
    };
    let url = format!("http://{}/ui/#/services/web", agent.http());
    for n in 0..3000 {
        agent.put("/v1/catalog/register", instance(n, "passing")).send().ok();
    }
    open_hidden_tab(&browser, &url);
    browser.load(&url);
    browser.wait_for(".heading", "3,000 of 3,000 instances passing");
    assert_eq!(browser.texts("tbody tr").len(), 100);
    browser.run("document.querySelector('.more').scrollIntoView()", &[]);
    browser.wait_until("tbody td:first-child b", "more rows", |rows| rows.len() > 100);

    let script =
        "return performance.getEntriesByType('resource').filter((it) => it.name.includes('agent/overview'))
                    .reduce((sum, it) => sum + it.decodedBodySize, 0)";
    browser.run("performance.clearResourceTimings()", &[]);
    agent.put("/v1/catalog/register", instance(2999, "critical")).send().ok();
    browser.wait_for("tbody tr:first-child", "web-2999");
    let bytes = browser.run(script, &[]);
    assert!((1..2000).contains(&bytes.as_u64().unwrap()), "{bytes}");
    // A browser has six connections to a host, so a hidden tab must follow without holding one.
    browser.run(
        "window.channel = new BroadcastChannel('test');
        channel.onmessage = ({ data }) => document.querySelector('noscript').append(data)",
        &[],
    );
    browser.wait_for("noscript", "hidden, (1) web · dc1 · Tidings, waits 1ms");
    browser.write("[name=q]", "web-1234");
    browser.wait_for_all("tbody td:first-child b", &["web-1234"]);
    browser.go("#/nodes");
    browser.wait_for(".heading", "1,001 nodes");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}
