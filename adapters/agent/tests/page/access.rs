//! The page under the rules of access control.

use super::agent;
use super::browser::Browser;
use crate::access::{config, secret};

#[test]
fn the_page_explains_empty_lists_and_takes_a_token() {
    let Some(browser) = Browser::open() else { return };
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(&[("anonymous", r#"node_prefix "" { policy = "read" }"#)]);
    config["service"] = serde_json::json!({"name": "billing"});
    std::fs::write(dir.path().join("a.json"), config.to_string()).unwrap();
    let (_agent, addr) = agent(dir.path(), "alpha", &["-config-file=a.json"]);

    browser.load(&format!("http://{addr}/ui/#/services"));
    browser.wait_for(".hidden-by-rules", "anonymous may see no service");
    assert!(!browser.texts("main").concat().contains("billing"));
    browser.press("Enter a token");
    browser.write("[name=token]", &secret("operator"));
    browser.press("Continue");
    browser.wait_for("main", "billing");
    assert!(browser.texts(".hidden-by-rules").is_empty());
}
