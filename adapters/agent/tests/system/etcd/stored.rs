//! Records that a released agent wrote to etcd are still read.

use std::fs::{self, File};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;

use super::server::{Etcd, is_installed};
use crate::support::start_alpha;
use crate::support::web::request;

fn stored(name: &str) -> Value {
    let path = format!("{}/tests/stored/915e74c/{name}", env!("CARGO_MANIFEST_DIR"));
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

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
    if !is_installed() {
        return;
    }
    let etcd = Etcd::alone(&[]);
    let file = etcd.dir().join("value");
    // In the original order: the session refers to the revision of the first record, that of its node.
    let mut records = stored("etcd.json")["kvs"].as_array().unwrap().clone();
    records.sort_by_key(|record| record["create_revision"].as_u64());
    for record in records {
        let [key, value] =
            ["key", "value"].map(|field| BASE64_STANDARD.decode(record[field].as_str().unwrap()).unwrap());
        fs::write(&file, value).unwrap();
        let mut put = etcd.command(&["put", &String::from_utf8(key).unwrap()]);
        assert!(put.stdin(File::open(&file).unwrap()).output().unwrap().status.success());
    }
    let agent =
        start_alpha(etcd.dir(), &["-http-addr=127.0.0.1:0", &format!("-store=etcd://{}", etcd.client)]);
    for (path, answer) in
        [("/v1/kv/?recurse", "answers/etcd-keys.json"), ("/v1/session/list", "answers/etcd-sessions.json")]
    {
        let served = request(agent.shown("HTTP addr"), "GET", path, "").json();
        assert_eq!(without_indexes(served), without_indexes(stored(answer)));
    }
}
