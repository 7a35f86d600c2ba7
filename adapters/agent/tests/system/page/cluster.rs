//! A cluster from its first agent to a bad night.

use serde_json::{Value, json};

use super::browser::Browser;
use super::ui_agent;
use crate::support::{Agent, Http as _, needs, shell};

const FIRST_CELLS: &str = "tbody td:first-child";
const INSTANCES: &str = ".instances td:first-child b";
const PROBLEMS: &str = ".verdict li";
const ENTER: char = '\u{e007}';
const HOSTILE: &str = "<img src=x onerror=alert(1)>'\"/?#%$(id)";

fn register(agent: &Agent, name: &str, id: &str, tag: &str) {
    let check = json!({ "CheckID": id, "Name": "ready", "TTL": "1h", "Status": "passing" });
    let service = json!({ "Name": name, "ID": id, "Port": 5432, "Tags": [tag], "Meta": { "slot": id }, "Check": check });
    agent.put("/v1/agent/service/register", &service).send().ok();
}

fn report(agent: &Agent, check: &str, status: &str, output: &str) {
    let body = json!({ "Status": status, "Output": output });
    agent.put(&format!("/v1/agent/check/update/{check}"), body).send().ok();
}

#[test]
fn a_cluster_is_shown_from_its_first_agent_to_a_bad_night() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let alpha = ui_agent("alpha").dns().start();
    browser.load(&format!("http://{}/", alpha.http()));
    let join = an_empty_cluster_shows_the_next_steps(&browser);
    let beta = ui_agent("beta").args([&join, "-tag=role=db", "-event-handler=query:load=echo idle"]).start();
    register(&alpha, "web", "web-1", "blue");
    register(&alpha, "payments", "pay-1", "primary");
    register(&beta, "payments", "pay-2", "standby");
    browser.wait_for(".tiles", "3 of 3 instances");
    browser.wait_for_all(".steps", &[]);

    a_change_shows_within_a_second(&browser);
    problems_come_first(&browser, &beta);
    filters_narrow_each_list(&browser);
    a_selection_survives_updates(&browser, &alpha);
    maintenance_has_its_reason_and_is_no_problem(&browser);
    events_have_receipts_and_queries_responses(&browser);
    the_doctor_runs_on_request(&browser);
    hostile_names_stay_text(&browser, &alpha);
    the_search_finds_each_kind(&browser);
    drop(beta);
    a_failure_is_explained_also_to_a_page_opened_later(&browser, &alpha);
    no_page_is_wider_than_a_phone(&browser);
    drop(alpha);
    browser.wait_for(".outage", "Not up to date: the agent is not responding");
    browser.wait_for("head title", "(?)");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

/// Returns the flag with which the page advises to join.
fn an_empty_cluster_shows_the_next_steps(browser: &Browser) -> String {
    browser.wait_for_all("h1", &["No problems found"]);
    browser.wait_for(".steps code", "tidings register -http-addr=127.0.0.1:");
    let join = browser.texts(".steps code")[0].rsplit(' ').next().unwrap().to_owned();
    for view in ["#/kv/", "#/locks"] {
        browser.go(view);
        browser.wait_for("main", "This cluster has no store");
    }
    browser.go("#/overview");
    join
}

fn a_change_shows_within_a_second(browser: &Browser) {
    let script = "return (async () => {
        const start = performance.now();
        await fetch(`../v1/agent/check/warn/web-1?note=${arguments[0]}`, { method: 'PUT' });
        while (!document.querySelector('.verdict').textContent.includes(arguments[0])) {
            await new Promise((resume) => setTimeout(resume, 10));
        }
        const took = performance.now() - start;
        await fetch('../v1/agent/check/pass/web-1', { method: 'PUT' });
        return took;
    })()";
    // A busy machine may delay any one change; a page that polls slowly would not manage three in a row.
    let mut times = Vec::new();
    while times.len() < 3 || times.iter().rev().take(3).any(|time| *time >= 1000.0) {
        assert!(times.len() < 30, "{times:?} ms");
        times.push(browser.run(script, &[&format!("round-{}", times.len())]).as_f64().unwrap());
        browser.wait_for_all(PROBLEMS, &[]);
    }
}

fn problems_come_first(browser: &Browser, beta: &Agent) {
    report(beta, "pay-2", "critical", &format!("connection refused{}the end", " .".repeat(400)));
    browser.wait_for_all("head title", &["(1) dc1 · Tidings"]);
    for part in ["criticalpayments on betafor ", "“ready”: connection refused", "1 of 2 instances passing"]
    {
        browser.wait_for(PROBLEMS, part);
    }
    // A link of Consul's UI.
    browser.go("#/dc1/services/payments/instances");
    browser.wait_for_all(INSTANCES, &["pay-2", "pay-1"]);
    browser.wait_for(".command", "payments.service.consul SRV");
    browser.wait_for(".command", "/v1/health/service/payments?passing");
    browser.wait_for(".track .critical", "");
    browser.press("Show full output");
    browser.wait_for("pre", "the end");
}

fn filters_narrow_each_list(browser: &Browser) {
    for (route, cells, all, [text, tag, state], expected) in [
        ("#/services", FIRST_CELLS, ["payments", "web"], ["WE", "blue", "passing"], "web"),
        (
            "#/services/payments",
            INSTANCES,
            ["pay-2", "pay-1"],
            ["slot=pay-2", "standby", "critical"],
            "pay-2",
        ),
        ("#/nodes", FIRST_CELLS, ["beta", "alpha"], ["bet", "role=db", ""], "beta"),
    ] {
        browser.go(route);
        for (field, value) in [("[name=q]", text), ("[name=tag]", tag)] {
            browser.wait_for_all(cells, &all);
            browser.write(field, value);
            browser.wait_for_all(cells, &[expected]);
            browser.write(field, "");
        }
        if !state.is_empty() {
            browser.press(state);
            browser.wait_for_all(cells, &[expected]);
        }
        browser.write("[name=q]", "nothing has this");
        browser.wait_for_all(cells, &[]);
        browser.press("Clear filters");
        browser.wait_for_all(cells, &all);
    }
    browser.wait_for("tbody tr:first-child td:last-child", " ms");
    browser.wait_for_all(".map text", &["alpha", "beta"]);
}

fn a_selection_survives_updates(browser: &Browser, agent: &Agent) {
    browser.go("#/services");
    browser.run("getSelection().selectAllChildren(document.querySelector('tbody tr:last-child a'))", &[]);
    register(agent, "web", "web-2", "blue");
    report(agent, "web-1", "critical", "down");
    report(agent, "web-2", "critical", "down");
    browser.wait_for_all(FIRST_CELLS, &["web", "payments"]);
    assert_eq!(browser.run("return getSelection().toString()", &[]), "web");
    browser.run("getSelection().empty()", &[]);
    agent.put("/v1/agent/service/deregister/web-2", "").send().ok();
    report(agent, "web-1", "passing", "");
}

fn maintenance_has_its_reason_and_is_no_problem(browser: &Browser) {
    browser.go("#/services/web");
    browser.wait_for_all(INSTANCES, &["web-1"]);
    browser.press("Start maintenance");
    browser.wait_for(".checks li", "maintenance Reason: new disk");
    browser.wait_for("head title", "(1) web");
    browser.go("#/overview");
    browser.press("1 in maintenance");
    browser.wait_for(PROBLEMS, "new disk");
    browser.go("#/services/web");
    browser.press("End maintenance");
    browser.wait_for(".heading", "1 of 1 instance passing");
}

fn events_have_receipts_and_queries_responses(browser: &Browser) {
    browser.go("#/events");
    browser.write(".card:first-child .send [name=name]", "deploy");
    browser.write(".card:first-child .send [name=payload]", "v1.2");
    browser.press("Send event");
    browser.wait_for(".outcome", "Received by: alpha and beta");
    browser.write(".card:last-child .send [name=name]", "load");
    browser.write("[name=tags]", "role");
    browser.press("Send query");
    browser.wait_for(".outcome", "must have the form name=regex");
    browser.write("[name=tags]", "");
    browser.write("[name=timeout]", "5m");
    browser.press("Send query");
    // Long before the query ends.
    browser.wait_for_all(".replies pre", &["idle"]);
    browser.wait_for(".outcome", "Waiting: 2 members acknowledged, 1 response");
    for (kind, expected) in [("queries", "query load from alpha"), ("events", "event deploy v1.2")] {
        browser.press(kind);
        browser.wait_for_all(".journal li > span", &[expected]);
    }
    browser.press("all");
    browser.write("[name=q]", "new disk");
    browser.wait_for_all(".journal li > span", &["web on alpha entered maintenance · new disk"]);
}

fn the_doctor_runs_on_request(browser: &Browser) {
    browser.go("#/overview");
    let script = "return performance.getEntriesByType('resource').some((it) => it.name.includes('examine'))";
    assert_eq!(browser.run(script, &[]), false);
    browser.press("Run doctor");
    browser.wait_for(".doctor", "of 2 members responded");
}

fn hostile_names_stay_text(browser: &Browser, agent: &Agent) {
    let service = json!({ "Service": HOSTILE, "ID": "__proto__", "Tags": [HOSTILE, "w".repeat(200)] });
    let check = json!({ "CheckID": "constructor", "Name": HOSTILE, "ServiceID": "__proto__", "Status": "critical", "Output": HOSTILE });
    let body = json!({ "Node": HOSTILE, "Address": "192.0.2.7", "Service": service, "Check": check });
    agent.put("/v1/catalog/register", body).send().ok();
    let event = json!({ "name": HOSTILE, "payload": HOSTILE }).to_string();
    agent.post("/v1/control/event", &event).send().ok();
    browser.wait_for(PROBLEMS, &format!("“{HOSTILE}”: {HOSTILE}"));
    browser.wait_for(".journal", &format!("event {HOSTILE} {HOSTILE}"));
    let click = "[...document.querySelectorAll('a')].find((it) => it.hash.startsWith(arguments[0])).click()";
    for (link, parent) in [("#/nodes/%3Cimg", "Nodes"), ("#/services/%3Cimg", "Services")] {
        assert_eq!(browser.run("return document.images.length", &[]), 0);
        browser.run(click, &[link]);
        browser.wait_for(".heading .small", parent);
        browser.wait_for_all("h1", &[HOSTILE]);
        browser.wait_for_all(INSTANCES, &["__proto__"]);
    }
    // A shell takes the name as one word.
    let watch = browser.texts(".command code").pop().unwrap();
    let script = format!("tidings() {{ printf %s \"$3\"; }}; {watch}");
    assert_eq!(shell(&script).run().stdout, HOSTILE);
}

fn the_search_finds_each_kind(browser: &Browser) {
    for (text, route) in [
        ("paym", "#/services/payments"),
        ("beta", "#/nodes/beta"),
        ("standby", "#/services?tag=standby"),
        ("192.0.2.7", "#/nodes/%3Cimg"),
    ] {
        browser.type_keys(&format!("/{text}{ENTER}"));
        let reached = browser.run("return location.hash", &[]);
        assert!(reached.as_str().unwrap().starts_with(route), "{text}: {reached}");
    }
}

fn a_failure_is_explained_also_to_a_page_opened_later(browser: &Browser, agent: &Agent) {
    browser.go("#/nodes?state=failed");
    browser.wait_for_all(FIRST_CELLS, &["beta"]);
    browser.load("about:blank");
    browser.load(&format!("http://{}/ui/", agent.http()));
    for part in ["failedbetafor ", "Detected by alpha", "Services unavailable on this node: payments"] {
        browser.wait_for(".verdict li:first-child", part);
    }
    assert!(!browser.texts(PROBLEMS)[0].contains("at least"));
    // Its check no longer runs, and is no problem of its own.
    browser.wait_for_all("h1", &["2 problems found"]);
    browser.wait_for_all(".line:has(.failed) .label", &["beta"]);
    browser.wait_for(".journal", "beta failed");
    browser.go("#/nodes/beta");
    browser.wait_for(".instances", "was critical");
}

fn no_page_is_wider_than_a_phone(browser: &Browser) {
    browser.set_width(400);
    for route in ["overview", "services", "services/payments", "nodes", "nodes/beta", "events"] {
        browser.go(&format!("#/{route}"));
        let width = browser.run("return document.documentElement.scrollWidth", &[]);
        assert!(width.as_u64().unwrap() <= 400, "{route}: {width}");
    }
}
