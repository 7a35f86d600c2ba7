//! What the backup tests do with a store, whatever its backend.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::{Value, json};

use crate::support::{Agent, Http};

/// Saves a backup, and returns the command's report.
#[track_caller]
pub(super) fn backup(agent: &Agent, file: &Path) -> Value {
    agent.command("backup -format=json").arg(file).run_in_process().succeeds().json()
}

/// Restores a backup, and returns the command's report.
#[track_caller]
pub(super) fn restore(agent: &Agent, flags: &str, file: &Path) -> Value {
    agent.command("restore -format=json").line(flags).arg(file).run_in_process().succeeds().json()
}

#[track_caller]
pub(super) fn set_key(agent: &Agent, key: &str, value: impl AsRef<[u8]>) {
    assert_eq!(agent.put(&format!("/v1/kv/{key}"), value.as_ref()).send().text().trim(), "true", "{key}");
}

pub(super) fn entry(agent: &impl Http, key: &str) -> Value {
    let answer = agent.get(&format!("/v1/kv/{key}")).send();
    if answer.status == 404 { Value::Null } else { answer.json()[0].take() }
}

/// Value and flags of all keys.
pub(super) fn contents(agent: &Agent) -> BTreeMap<String, Value> {
    let all = agent.get("/v1/kv/?recurse").send().json();
    let fields = |it: &Value| (it["Key"].as_str().unwrap().to_owned(), json!([it["Value"], it["Flags"]]));
    all.as_array().unwrap().iter().map(fields).collect()
}

/// Locks a key: the session, and the fencing token.
pub(super) fn lock(agent: &Agent, key: &str, behavior: &str) -> (String, u64) {
    let body = json!({"Lease": "1h", "Behavior": behavior});
    let session = agent.put("/v1/session/create", body).send().json()["ID"].as_str().unwrap().to_owned();
    set_key(agent, &format!("{key}?acquire={session}"), "holder");
    (session, entry(agent, key)["ModifyIndex"].as_u64().unwrap())
}

/// Bytes that cannot be compressed.
pub(super) fn noise(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    getrandom::fill(&mut bytes).unwrap();
    bytes
}

/// Backs a store up, changes it in every way, and restores it.
pub(super) fn round_trip(agent: &Agent, dir: &Path) {
    let file = dir.join("store.snap");
    for key in ["same", "changed", "deleted", "flags?flags=7", "binary%FF", "pool/.lock"] {
        set_key(agent, key, "old");
    }
    // More than a request between members holds, and than a transaction of etcd.
    (0..5).for_each(|n| set_key(agent, &format!("large/{n}"), noise(450_000)));
    for part in 0..3 {
        let set = |n| json!({"KV": {"Verb": "set", "Key": format!("many/{part}/{n}"), "Value": "eA=="}});
        agent.put("/v1/txn", Value::from_iter((0..60).map(set))).send().ok();
    }
    let (ended, _) = lock(agent, "released", "release");
    let mut expected = contents(agent);
    let (ephemeral, _) = lock(agent, "ephemeral", "delete");
    let (same, deleted) = (entry(agent, "same"), entry(agent, "deleted"));
    assert_eq!(backup(agent, &file)["Keys"], expected.len());
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);

    for session in [ended, ephemeral] {
        agent.put(&format!("/v1/session/destroy/{session}"), "").send();
    }
    for keys in ["deleted", "released", "binary%FF", "large/?recurse", "many/?recurse"] {
        agent.delete(&format!("/v1/kv/{keys}")).send();
    }
    [("changed", "new"), ("flags", "old"), ("added", "new"), ("pool/.lock", "new")]
        .into_iter()
        .for_each(|(key, value)| set_key(agent, key, value));
    let (holder, token) = lock(agent, "job", "release");
    lock(agent, "pool/contender", "delete");
    let locked = ["job", "pool/contender", "pool/.lock"].map(|key| (key, entry(agent, key)));
    expected.extend(locked.iter().map(|(key, it)| ((*key).to_owned(), json!([it["Value"], it["Flags"]]))));
    let seen = entry(agent, "changed")["ModifyIndex"].as_u64().unwrap();
    let wait = format!("changed?index={seen}&wait=10m");
    let http = agent.http();
    let blocked = std::thread::spawn(move || entry(&http, &wait));

    let done = restore(agent, "", &file);
    assert_eq!([&done["Written"], &done["Deleted"], &done["Locked"]], [190, 1, 3], "{done}");
    assert!(contents(agent) == expected);
    assert_eq!(agent.get("/v1/kv/binary%FF?raw").send().text(), "old");
    let woken = blocked.join().unwrap();
    assert!(woken["Value"] == "b2xk" && woken["ModifyIndex"].as_u64().unwrap() > token, "{woken}");
    assert_eq!(
        (entry(agent, "same"), &entry(agent, "deleted")["CreateIndex"]),
        (same, &deleted["CreateIndex"])
    );
    let released = entry(agent, "released");
    assert_eq!((released.get("Session"), &released["LockIndex"]), (None, &json!(1)));
    for (key, before) in locked {
        assert_eq!(entry(agent, key), before);
    }
    agent.put(&format!("/v1/session/renew/{holder}"), "").send().ok();
    assert!(lock(agent, "released", "release").1 > token);
}
