//! Replacing `rpc_auth` in a running agent.

use serde_json::{Value, json};
use tidings_client::{Client, Error};
use tokio::time::timeout;

use super::{LOOKUP, NO_TOKEN, Node, TIMEOUT};
use crate::support::access::{config, secret};

fn with_key(config: &Value, key: &str) -> Value {
    let mut config = config.clone();
    config["rpc_auth"] = secret(key).into();
    config
}

fn write(node: &Node, config: &Value) {
    std::fs::write(node.dir.path().join("config.json"), config.to_string()).unwrap();
}

/// Writes the configuration, and runs what `systemctl reload` runs. Returns the exit status and stderr.
fn reload(node: &Node, config: &Value) -> (i32, String) {
    write(node, config);
    let (status, _, errors) = node.command(&["reload", "-config-file=config.json"], &[]);
    (status, errors)
}

async fn assert_closed(client: &Client) {
    let result = timeout(TIMEOUT, client.members()).await.unwrap();
    assert!(result.as_ref().is_err_and(|error| !matches!(error, Error::Agent(_))), "{result:?}");
}

#[tokio::test]
async fn a_reload_replaces_the_key_and_closes_connections_that_used_the_old_one() {
    for base in [json!({}), config::<&str>(&[])] {
        let node = Node::start("alpha", &with_key(&base, "old"), &[]);
        let old = node.connect("old").await.unwrap();
        assert_eq!(reload(&node, &with_key(&base, "old")), (0, String::new()));
        assert!(old.members().await.is_ok(), "an unchanged key closes nothing");
        let mut log = old.monitor("debug").await.unwrap();

        let mut edited = with_key(&base, "new");
        edited["service"] = json!({"name": "added"});
        assert_eq!(reload(&node, &edited), (0, String::new()));
        assert!(node.get("operator", "/v1/agent/services").text().contains("added"));
        // The stream ends although its client sends nothing.
        timeout(TIMEOUT, async { while let Ok(Some(_)) = log.next().await {} }).await.unwrap();
        assert_closed(&old).await;
        assert!(node.connect("old").await.is_err());
        assert!(node.connect("new").await.unwrap().members().await.is_ok());
        assert!(!node.process.printed().contains(&secret("new")));
    }
}

#[tokio::test]
async fn a_key_that_is_not_in_effect_yet_can_only_reload() {
    let base = config(&[("lookup", LOOKUP)]);
    let node = Node::start("alpha", &with_key(&base, "old"), &[]);
    let (old, token) = (node.connect("old").await.unwrap(), node.connect("lookup").await.unwrap());
    assert!(node.connect("new").await.is_err());

    let mut invalid = with_key(&base, "new");
    invalid["access"]["token"]["lookup"]["policies"] = json!(["missing"]);
    let (status, errors) = reload(&node, &invalid);
    assert!(status == 1 && errors.contains("policy \"missing\" is not defined"), "{errors}");
    assert!(old.members().await.is_ok(), "a failed reload changes nothing");
    assert!(node.connect("wrong").await.is_err());
    let new = node.connect("new").await.unwrap();
    assert!(new.members().await.unwrap_err().to_string().contains("not in effect yet"));

    // The connection that requests the reload gets its response before it is closed.
    write(&node, &with_key(&base, "new"));
    old.reload().await.unwrap();
    assert_closed(&old).await;
    assert!(new.members().await.is_ok() && token.members().await.is_ok());
}

#[tokio::test]
async fn a_first_key_applies_to_open_connections_and_a_lost_file_does_not_remove_it() {
    for base in [json!({}), config(&[("anonymous", LOOKUP)])] {
        let node = Node::start("alpha", &base, &[]);
        let open = node.connect(NO_TOKEN).await.unwrap();
        assert_eq!(reload(&node, &with_key(&base, "first")), (0, String::new()));
        assert_closed(&open).await;
        if base["access"].is_null() {
            assert_eq!(node.reload(&base).status, 200);
            node.process.wait_for("the previous RPC key stays in effect until the agent restarts", 1);
            assert!(node.connect(NO_TOKEN).await.unwrap().members().await.is_err());
        }
    }
}

#[tokio::test]
async fn in_audit_mode_a_removed_token_loses_its_streams() {
    let audited = |tokens: &[(&str, &str)]| {
        let mut config = with_key(&config(tokens), "key");
        config["access"]["enforce"] = false.into();
        config
    };
    let node = Node::start("alpha", &audited(&[("lookup", LOOKUP)]), &[]);
    let client = node.connect("lookup").await.unwrap();
    let mut log = client.monitor("info").await.unwrap();
    assert_eq!(reload(&node, &audited(&[])).0, 0);
    node.put("/v1/event/fire/deploy", "");
    timeout(TIMEOUT, async { while let Ok(Some(_)) = log.next().await {} }).await.unwrap();
}
