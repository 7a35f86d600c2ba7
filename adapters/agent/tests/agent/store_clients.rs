//! What current Consul clients expect of KV keys, sessions and transactions.

use serde_json::{Value, json};

use crate::support::{Agent, AgentBuilder, Http as _};

fn dev_agent() -> AgentBuilder {
    Agent::named("alpha").arg("-dev").dns()
}

fn step(verb: &str, key: &str) -> Value {
    json!({"KV": {"Verb": verb, "Key": key, "Value": "eA=="}})
}

#[tokio::test]
async fn a_transaction_has_up_to_128_operations() {
    let agent = dev_agent().start_in_process().await;
    let steps: Vec<Value> = (0..129).map(|n| step("set", &format!("k/{n}"))).collect();
    let rejected = agent.put("/v1/txn", json!(steps)).await;
    assert_eq!(
        (rejected.status, &*rejected.text()),
        (413, "Transaction contains too many operations (129 > 128)")
    );
    assert_eq!(agent.get("/v1/kv/?keys").await.json(), json!([]));
    agent.put("/v1/txn", json!(steps[..128])).await.ok();
    assert_eq!(agent.get("/v1/kv/?keys").await.json().as_array().unwrap().len(), 128);
}

#[tokio::test]
async fn get_or_empty_sees_the_earlier_operations_of_its_transaction() {
    let agent = dev_agent().start_in_process().await;
    agent.put("/v1/kv/ab", "1").await;
    let missing = agent.put("/v1/txn", json!([step("get-or-empty", "a")])).await.json();
    let empty =
        json!({"LockIndex": 0, "Key": "a", "Flags": 0, "Value": null, "CreateIndex": 0, "ModifyIndex": 0});
    assert_eq!((&missing["Results"], &missing["KnownLeader"]), (&json!([{ "KV": empty }]), &json!(true)));

    let steps = [
        step("get-tree", "a"),
        step("get-or-empty", "a"),
        step("set", "a"),
        step("get-or-empty", "a"),
        step("delete-tree", "a"),
        step("get-or-empty", "ab"),
    ];
    let outcome = agent.put("/v1/txn", json!(steps)).await.json();
    let results =
        outcome["Results"].as_array().unwrap().iter().map(|it| json!([it["KV"]["Key"], it["KV"]["Value"]]));
    let expected = json!([["ab", "MQ=="], ["a", null], ["a", null], ["a", "eA=="], ["ab", null]]);
    assert_eq!(results.collect::<Value>(), expected);

    let stale = json!({"KV": {"Verb": "cas", "Key": "a", "Index": 1}});
    let failed = agent
        .put("/v1/txn", json!([stale, step("get-or-empty", "a"), step("get-or-empty", ""), step("get", "a")]))
        .await;
    let positions: Value =
        failed.json()["Errors"].as_array().unwrap().iter().map(|it| it["OpIndex"].clone()).collect();
    assert_eq!((failed.status, positions), (409, json!([0, 2, 3])));
}

/// A body for `/v1/session/create`, and either fields of the resulting session or a part of the error.
const SESSION_FIELDS: &str = r#"
{"Name": "job"} | {"Name": "job"}
{"Node": "other", "Checks": []} | {"Node": "other"}
{"LockDelay": "3s"} | {"LockDelay": 3000000000}
{"Behavior": "delete"} | {"Behavior": "delete"}
{"TTL": "30s"} | {"TTL": "30s"}
{} | {"NodeChecks": ["serfHealth"], "ServiceChecks": null, "Checks": null}
{"NodeChecks": ["disk"]} | {"NodeChecks": ["disk"], "Checks": null}
{"NodeChecks": []} | {"NodeChecks": [], "Checks": null}
{"Checks": ["disk"]} | {"Checks": ["disk"]}
{"NodeChecks": ["disk"], "Checks": []} | {"NodeChecks": ["disk"]}
{"NodeChecks": ["disk"], "Checks": null} | {"NodeChecks": ["disk"]}
{"NodeChecks": [], "Checks": ["disk"]} | {"NodeChecks": [], "Checks": ["disk"]}
{"NodeChecks": ["disk"], "Checks": ["serfHealth"]} | {"NodeChecks": ["disk"], "Checks": ["serfHealth"]}
{"ServiceChecks": [{"ID": "service:web", "Namespace": ""}]} | {"ServiceChecks": [{"ID": "service:web", "Namespace": ""}]}
{"ServiceChecks": [{"ID": "service:web", "Namespace": "team"}]} | Namespace is not supported
{"Namespace": "team"} | Namespace is not supported
{"Partition": "team"} | Partition is not supported
{"Namespace": "", "Partition": null, "ServiceChecks": null} | {"Node": "alpha"}
{"Namespace": "default", "Partition": "default"} | {"Node": "alpha"}
"#;

/// A step of `/v1/txn`, and either fields of its result or a part of the error. `SESSION` stands for a session's ID.
const TRANSACTION_FIELDS: &str = r#"
{"KV": {"Verb": "set", "Key": "a", "Value": "eA==", "Flags": 7}} | {"Key": "a", "Flags": 7}
{"KV": {"Verb": "get", "Key": "a"}} | {"Value": "eA=="}
{"KV": {"Verb": "cas", "Key": "a", "Index": 1}} | index is stale
{"KV": {"Verb": "lock", "Key": "a", "Session": "SESSION"}} | {"Session": "SESSION"}
{"KV": {"Verb": "set", "Key": "lost", "Namespace": "team"}} | Namespace is not supported
{"KV": {"Verb": "delete", "Key": "a", "Partition": "team"}} | Partition is not supported
{"KV": {"Verb": "get", "Key": "a", "Namespace": "", "Partition": ""}} | {"Key": "a"}
{"KV": {"Verb": "get", "Key": "a", "Namespace": "default", "Partition": "default"}} | {"Key": "a"}
{"KV": {"Verb": "get", "Key": "a"}, "Node": null, "Service": null, "Check": {}, "Session": null} | {"Key": "a"}
{"KV": {"Verb": "set", "Key": "lost"}, "Node": {"Verb": "get", "Node": {"Node": "alpha"}}} | both "KV" and "Node"
{"Session": {"Verb": "delete", "Session": {"ID": "SESSION"}}} | unknown field "Session"
{"KV": {"Verb": "get-or-empty", "Key": "lost"}} | {"CreateIndex": 0}
"#;

/// Each row's body, and the expected fields or error.
fn rows(table: &str) -> impl Iterator<Item = (&str, Result<Value, &str>)> {
    let cells = table.trim().lines().map(|row| row.split_once(" | ").unwrap());
    cells.map(|(body, expected)| (body, serde_json::from_str(expected).map_err(|_| expected)))
}

#[track_caller]
fn assert_fields(found: &Value, expected: &Value, body: &str) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&found[name], value, "{name} after {body}");
    }
}

#[tokio::test]
async fn every_session_field_takes_effect_or_is_rejected_by_name() {
    let agent = dev_agent().start_in_process().await;
    for (path, body) in [
        ("agent/check/register", r#"{"Name": "disk", "TTL": "1h", "Status": "passing"}"#),
        ("agent/service/register", r#"{"Name": "web", "Check": {"TTL": "1h", "Status": "passing"}}"#),
        ("catalog/register", r#"{"Node": "other", "Address": "192.0.2.1"}"#),
    ] {
        agent.put(&format!("/v1/{path}"), body).await.ok();
    }
    for (body, expected) in rows(SESSION_FIELDS) {
        let response = agent.put("/v1/session/create", body).await;
        assert_eq!(response.status, if expected.is_ok() { 200 } else { 400 }, "{body}: {}", response.text());
        match expected {
            Ok(fields) => {
                let path = format!("/v1/session/info/{}", response.json()["ID"].as_str().unwrap());
                assert_fields(&agent.get(&path).await.json()[0], &fields, body);
            }
            Err(error) => assert!(response.text().contains(error), "{body}: {}", response.text()),
        }
    }
}

#[tokio::test]
async fn every_transaction_field_takes_effect_or_is_rejected_by_name() {
    let agent = dev_agent().start_in_process().await;
    let session = agent.put("/v1/session/create", "").await.json();
    let table = TRANSACTION_FIELDS.replace("SESSION", session["ID"].as_str().unwrap());
    for (body, expected) in rows(&table) {
        let response = agent.put("/v1/txn", format!("[{body}]")).await;
        assert_eq!(response.status == 200, expected.is_ok(), "{body}: {}", response.text());
        match expected {
            Ok(fields) => assert_fields(&response.json()["Results"][0]["KV"], &fields, body),
            Err(error) => assert!(response.text().contains(error), "{body}: {}", response.text()),
        }
    }
}

#[tokio::test]
async fn a_blocking_query_on_locks_returns_when_a_lock_is_released() {
    let agent = dev_agent().start_in_process().await;
    let created = agent.put("/v1/session/create", "").await.json();
    let session = created["ID"].as_str().unwrap();
    agent.put(&format!("/v1/kv/job?acquire={session}"), "").await;
    let locks = agent.get("/v1/session/locks").await;
    assert_eq!(locks.json(), json!({ session: ["job"] }));
    let wait = format!("/v1/session/locks?index={}&wait=5m", locks.headers["x-consul-index"]);
    let release = format!("/v1/kv/job?release={session}");
    assert_eq!(tokio::join!(agent.get(&wait), agent.put(&release, "")).0.json(), json!({}));
}
