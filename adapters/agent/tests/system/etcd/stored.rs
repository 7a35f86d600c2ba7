//! Records that a released agent wrote to etcd are still read.

use std::fs;
use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::support::etcd::Etcd;
use crate::support::wait::until;
use crate::support::{Agent, AgentBuilder, Http as _, needs};

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored");

/// Indexes are etcd's revisions, which differ in a new etcd.
fn without_indexes(mut list: Value) -> Value {
    for item in list.as_array_mut().unwrap() {
        item["CreateIndex"].take();
        item["ModifyIndex"].take();
    }
    list
}

#[test]
fn an_agent_serves_the_keys_and_sessions_of_915e74c() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let _agent = serve_the_keys_and_sessions("915e74c", &etcd, Agent::named("alpha"));
}

#[test]
fn an_agent_serves_the_keys_and_sessions_of_0_6_0_and_keeps_the_id_of_the_store() {
    needs!(ETCD, ETCDCTL);
    let etcd = Etcd::alone(&[]);
    let agent = Agent::named("alpha")
        .file("backups.hcl", r#"backup_dir = "backups" backup_interval = "1s""#)
        .flags("-config-file=backups.hcl");
    let agent = serve_the_keys_and_sessions("0.6.0", &etcd, agent);
    let name = fs::read_to_string(format!("{STORED}/0.6.0/answers/etcd-backups.txt")).unwrap();
    let (_, id) = name.trim().rsplit_once('-').unwrap();
    until("a backup has the same ID in its name", || {
        let mut files = fs::read_dir(agent.path("backups")).into_iter().flatten().flatten();
        files.any(|it| it.file_name().to_string_lossy().ends_with(id))
    });
}

fn serve_the_keys_and_sessions(release: &str, etcd: &Etcd, agent: AgentBuilder) -> Agent {
    let stored = |name: &str| -> Value {
        serde_json::from_slice(&fs::read(format!("{STORED}/{release}/{name}")).unwrap()).unwrap()
    };
    // In the original order: the session refers to the revision of the first record, that of its node.
    let mut records = stored("etcd.json")["kvs"].as_array().unwrap().clone();
    records.sort_by_key(|record| record["create_revision"].as_u64());
    for record in records {
        // A reserved key has a zero byte, which a command line cannot carry.
        let body = json!({"key": record["key"], "value": record["value"]});
        etcd.client.parse::<SocketAddr>().unwrap().post("/v3/kv/put", body).send().ok();
    }
    let agent = agent.arg(format!("-store=etcd://{}", etcd.client)).start();
    for (path, answer) in
        [("/v1/kv/?recurse", "answers/etcd-keys.json"), ("/v1/session/list", "answers/etcd-sessions.json")]
    {
        let served = agent.get(path).send().json();
        assert_eq!(without_indexes(served), without_indexes(stored(answer)));
    }
    agent
}
