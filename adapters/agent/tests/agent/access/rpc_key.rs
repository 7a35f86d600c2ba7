//! Replacing `rpc_auth` in a running agent.

use serde_json::{Value, json};
use tidings_client::{Client, Error};
use tokio::time::timeout;

use super::{LOOKUP, NO_TOKEN, connect, reload};
use crate::support::access::{OPERATOR, config, secret};
use crate::support::wait::TIMEOUT;
use crate::support::{Agent, Http as _, Output};

fn with_key(config: &Value, key: &str) -> Value {
    let mut config = config.clone();
    config["rpc_auth"] = secret(key).into();
    config
}

/// Writes the configuration, and runs what `systemctl reload` runs.
fn systemctl_reload(node: &Agent, config: &Value) -> Output {
    node.write_config(config);
    node.command("reload -config-file=config.json").run()
}

async fn assert_closed(client: &Client) {
    let result = timeout(TIMEOUT, client.members()).await.unwrap();
    assert!(result.as_ref().is_err_and(|error| !matches!(error, Error::Agent(_))), "{result:?}");
}

#[tokio::test]
async fn a_reload_replaces_the_key_and_closes_connections_that_used_the_old_one() {
    for base in [json!({}), config::<&str>(&[])] {
        let node = Agent::named("alpha").config(&with_key(&base, "old")).start();
        let old = connect(&node, "old").await.unwrap();
        systemctl_reload(&node, &with_key(&base, "old")).succeeds().without_stderr();
        assert!(old.members().await.is_ok(), "an unchanged key closes nothing");
        let mut log = old.monitor("debug").await.unwrap();

        let mut edited = with_key(&base, "new");
        edited["service"] = json!({"name": "added"});
        systemctl_reload(&node, &edited).succeeds().without_stderr();
        assert!(node.get("/v1/agent/services").by(OPERATOR).send().text().contains("added"));
        // The stream ends although its client sends nothing.
        timeout(TIMEOUT, async { while let Ok(Some(_)) = log.next().await {} }).await.unwrap();
        assert_closed(&old).await;
        assert!(connect(&node, "old").await.is_err());
        assert!(connect(&node, "new").await.unwrap().members().await.is_ok());
        assert!(!node.printed().contains(&secret("new")));
    }
}

#[tokio::test]
async fn a_key_that_is_not_in_effect_yet_can_only_reload() {
    let base = config(&[("lookup", LOOKUP)]);
    let node = Agent::named("alpha").config(&with_key(&base, "old")).start();
    let (old, token) = (connect(&node, "old").await.unwrap(), connect(&node, "lookup").await.unwrap());
    assert!(connect(&node, "new").await.is_err());

    let mut invalid = with_key(&base, "new");
    invalid["access"]["token"]["lookup"]["policies"] = json!(["missing"]);
    systemctl_reload(&node, &invalid).fails_with(1).stderr_has("policy \"missing\" is not defined");
    assert!(old.members().await.is_ok(), "a failed reload changes nothing");
    assert!(connect(&node, "wrong").await.is_err());
    let new = connect(&node, "new").await.unwrap();
    assert!(new.members().await.unwrap_err().to_string().contains("not in effect yet"));

    // The connection that requests the reload gets its response before it is closed.
    node.write_config(&with_key(&base, "new"));
    old.reload().await.unwrap();
    assert_closed(&old).await;
    assert!(new.members().await.is_ok() && token.members().await.is_ok());
}

#[tokio::test]
async fn a_first_key_applies_to_open_connections_and_a_lost_file_does_not_remove_it() {
    for base in [json!({}), config(&[("anonymous", LOOKUP)])] {
        let node = Agent::named("alpha").config(&base).start();
        let open = connect(&node, NO_TOKEN).await.unwrap();
        systemctl_reload(&node, &with_key(&base, "first")).succeeds().without_stderr();
        assert_closed(&open).await;
        if base["access"].is_null() {
            reload(&node, &base).ok();
            node.wait_for("the previous RPC key stays in effect until the agent restarts", 1);
            assert!(connect(&node, NO_TOKEN).await.unwrap().members().await.is_err());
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
    let node = Agent::named("alpha").config(&audited(&[("lookup", LOOKUP)])).start();
    let client = connect(&node, "lookup").await.unwrap();
    let mut log = client.monitor("info").await.unwrap();
    systemctl_reload(&node, &audited(&[])).succeeds();
    node.put("/v1/event/fire/deploy", "").by(OPERATOR).send().ok();
    timeout(TIMEOUT, async { while let Ok(Some(_)) = log.next().await {} }).await.unwrap();
}
