//! The page under the rules of access control.

use serde_json::{Value, json};

use super::browser::Browser;
use super::ui_agent;
use crate::support::access::{config, secret};
use crate::support::{Http as _, needs};

#[test]
fn the_page_explains_empty_lists_and_takes_a_token() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let mut config = config(&[("anonymous", r#"node_prefix "" { policy = "read" }"#)]);
    config["service"] = json!({"name": "billing"});
    let agent = ui_agent("alpha").config(&config).start();

    browser.load(&format!("http://{}/ui/#/services", agent.http()));
    browser.wait_for(".hidden-by-rules", "you are not signed in");
    assert!(!browser.texts("main").concat().contains("billing"));
    browser.press("Sign in");
    browser.write("[name=token]", &secret("operator"));
    browser.press("Continue");
    browser.wait_for("main", "billing");
    assert!(browser.texts(".hidden-by-rules").is_empty());
}

#[test]
fn the_page_makes_no_claim_about_what_is_hidden() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let config_with = |anonymous: &str| {
        let mut config =
            config(&[("anonymous", anonymous), ("sessions", r#"session_prefix "" { policy = "read" }"#)]);
        config["service"] = json!({"name": "billing"});
        config
    };
    let agent = ui_agent("alpha").config(&config_with("")).store().start();
    let token = format!("token={}", secret("operator"));
    let session = agent.put(&format!("/v1/session/create?{token}"), r#"{"Lease": "1h"}"#).send().json();
    agent.put(&format!("/v1/kv/job?acquire={}&{token}", session["ID"].as_str().unwrap()), "").send().ok();
    agent.put(&format!("/v1/event/fire/deploy?{token}"), "").send().ok();

    let expect = |route: &str, text: &str, claims: &[&str]| {
        browser.go(route);
        browser.wait_for("main", text);
        let shown = browser.texts("main").concat();
        assert!(!claims.iter().any(|claim| shown.contains(claim)), "{route}: {shown}");
    };
    browser.load(&format!("http://{}/ui/#/services", agent.http()));
    browser.wait_for("header.top button", "Sign in");
    let claims = [
        "No problems found",
        "registered",
        "none received",
        "0 of 0",
        "no agent hosts",
        "No recent activity",
        "Next steps",
    ];
    expect("#/overview", "The cluster's health is unknown. Sign in to see nodes.", &claims);
    browser.wait_for(".tile", "events unknown Sign in to see events.");
    expect("#/services", "Sign in to see services.", &["registered"]);
    expect("#/services/billing", "Sign in to see services.", &["registered"]);
    expect("#/nodes", "Sign in to see nodes.", &["0 nodes"]);
    expect("#/nodes/alpha", "Sign in to see nodes.", &["not a cluster member"]);
    expect("#/events", "Sign in to see events and queries.", &["No activity yet", "events 0"]);
    expect("#/kv", "Sign in to see keys.", &["no keys", "0 entries"]);
    expect("#/sessions/any", "Sign in to see sessions.", &["has ended"]);
    expect("#/locks", "Sign in to see locks.", &["no locks are held", "0 locks"]);

    // Anonymous clients get no other sign that a list is only partly visible.
    agent.write_config(&config_with(
        r#"node_prefix "" { policy = "read" } service "web" { policy = "read" }
           session "beta" { policy = "read" } key_prefix "public/" { policy = "read" }"#,
    ));
    agent.put(&format!("/v1/agent/reload?{token}"), "").send().ok();
    expect("#/kv", "None are visible to you. Sign in to see all keys.", &["no keys"]);
    expect("#/kv/public/", "There are no keys here.", &["Sign in"]);
    expect("#/locks", "None are visible to you. Sign in to see all locks.", &["no locks are held"]);
    expect("#/overview", "No problems are visible to you", &["No problems found"]);

    let sign_in = |token: &str| {
        browser.press("Sign in");
        browser.write("[name=token]", &secret(token));
        browser.press("Continue");
    };
    expect("#/locks", "Sign in to see all locks.", &[]);
    sign_in("sessions");
    browser.wait_for(".hidden-by-rules", "token \"sessions\" cannot see any key");
    browser.wait_for(".heading", "1 session · Your token cannot see any locks.");
    browser.wait_for("tbody td", "none visible to you");
    browser.press("Sign out");
    browser.wait_for("main", "Sign in to see all locks.");
    sign_in("operator");
    browser.wait_for("tbody td", "jobsince ");
    browser.wait_for("tbody td", "alphaTTL: 1h");
    expect("#/overview", "No problems found", &["visible", "unknown Sign in"]);
    browser.wait_for(".tile", "last: deploy");
    assert_eq!(browser.errors(), [Value::Null; 0]);
}

#[test]
fn tokens_are_created_and_revoked() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let mut config = config::<&str>(&[]);
    config["access"]["api"] = true.into();
    let agent = ui_agent("alpha").config(&config).store().start();
    browser.load(&format!("http://{}/ui/#/acls/policies", agent.http()));
    browser.wait_for(".failure", "lacks acl:read");
    browser.press("Sign in");
    browser.write("[name=token]", &secret("operator"));
    browser.press("Continue");
    browser.wait_for("tbody", "global-management");
    browser.press("New policy");
    browser.write("[name=Name]", "ci");
    browser.write("[name=Rules]", r#"key "a" { policy = "write" }"#);
    browser.press("Create");
    browser.wait_for("tbody button", "Delete");

    browser.go("#/acls");
    browser.wait_for("tbody", "in files");
    browser.press("New token");
    browser.write("[name=Description]", "<b>deploy</b>");
    browser.write("[name=Policies]", "ci, typo");
    browser.press("Create");
    browser.wait_for(".failure", "No such ACL policy");
    browser.write("[name=Policies]", "ci");
    browser.press("Create");
    browser.wait_for("tbody", "<b>deploy</b>");
    let path = format!("/v1/kv/a?token={}", browser.texts(".secret code").concat().trim());
    agent.put(&path, "").send().ok();
    browser.press("Revoke");
    browser.wait_until("tbody button", "no button", <[String]>::is_empty);
    agent.put(&path, "").send().has_status(403);
}

#[test]
fn rules_are_shown_and_edited_and_tokens_fit_a_phone() {
    needs!(CHROMEDRIVER);
    let browser = Browser::open();
    let mut config = config(&[("files", r#"key "f" { policy = "read" }"#)]);
    config["access"]["api"] = true.into();
    let agent = ui_agent("alpha").config(&config).store().start();
    let path = |rest: &str| format!("/v1/acl/{rest}?token={}", secret("operator"));
    let policy = |rules: &str| json!({"Name": "ci", "Description": "<b>d</b>", "Datacenters": ["dc1"], "Rules": rules});
    let rules = |name: &str| format!(r#"key "</textarea><b>{name}</b>" {{ policy = "read" }}"#);
    let stored = || agent.get(&path("policy/name/ci")).send().json();
    let editor =
        |property: &str| browser.run("return document.querySelector('textarea')[arguments[0]]", &[property]);
    browser.set_width(360);
    browser.load(&format!("http://{}/ui/#/acls/policies", agent.http()));
    browser.press("Sign in");
    browser.write("[name=token]", &secret("operator"));
    browser.press("Continue");
    browser.wait_for("tbody", "global-management");
    browser.run("document.querySelector('[aria-label=\"View files\"]').click()", &[]);
    browser.wait_for(".rules", "read-only (in files)");
    assert!(editor("readOnly") == true && editor("value").as_str().unwrap().contains("\"f\""));

    agent.put(&path("policy"), policy(&rules("first"))).send().ok();
    browser.press("Edit");
    browser.wait_for(".rules", "Policy ci");
    assert_eq!(editor("value"), rules("first"));
    browser.write("[name=Rules]", "key {{");
    browser.press("Save");
    browser.wait_for(".failure", "");
    assert_eq!(editor("value"), "key {{");

    let by_id = path(&format!("policy/{}", stored()["ID"].as_str().unwrap()));
    agent.put(&by_id, policy(&rules("theirs"))).send().ok();
    browser.write("[name=Rules]", &rules("mine"));
    browser.press("Save");
    browser.wait_for(".conflict pre", &rules("theirs"));
    assert!(stored()["Rules"] == rules("theirs") && browser.texts("main b").is_empty());
    browser.press("Save");
    browser.wait_until(".rules", "no editor", <[String]>::is_empty);
    for (field, value) in policy(&rules("mine")).as_object().unwrap() {
        assert_eq!(stored()[field], *value);
    }

    let body = json!({"Description": "internationalization", "Policies": [{"Name": "global-management"}]});
    agent.put(&path("token"), body).send().ok();
    browser.go("#/acls");
    browser.wait_for("tbody", "internationalization");
    let broken = "return [...document.querySelectorAll('tbody .word')].filter((it) => {
                      const range = new Range();
                      range.selectNodeContents(it);
                      return !it.textContent.includes(' ') && range.getClientRects().length > 1;
                  }).map((it) => it.textContent)";
    assert_eq!(browser.run(broken, &[]), json!([]));
    assert_eq!(browser.run("return document.documentElement.scrollWidth <= innerWidth", &[]), true);
}
