//! The store of an earlier release grows from one agent to three, and voters leave.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tidings_test_support::wait::until_async;

use crate::support::replicated::Cluster;
use crate::support::web::send;

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/0.2.0");

#[tokio::test]
async fn a_released_directory_grows_to_three_voters_while_a_lock_is_held() {
    let (dir, released) = (tempfile::tempdir().unwrap(), Path::new(RELEASED));
    fs::create_dir(dir.path().join("alpha")).unwrap();
    for file in fs::read_dir(released.join("host")).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), dir.path().join("alpha").join(file.file_name())).unwrap();
    }
    fs::write(dir.path().join("key.hcl"), r#"store_key = "MDEyMzQ1Njc4OWFiY2RlZg==""#).unwrap();
    fs::write(dir.path().join("other.hcl"), r#"store_key = "ZmVkY2JhOTg3NjU0MzIxMA==""#).unwrap();
    let access = format!("-config-file={RELEASED}/access.hcl");
    let mut cluster = Cluster::new(dir, &[&access], "the-secret-of-the-operator");
    cluster.start("alpha", &["-store"]);
    cluster.status_is(0, "is available on alpha, and is not replicated");
    let holder = cluster.hold("lock");
    let before = cluster.call(&cluster.client, "GET", "/v1/kv/?recurse", "").await.json();
    assert_eq!(before.as_array().unwrap().len(), 2, "the released key, and the lock: {before}");

    let replica = ["-store=3", "-config-file=key.hcl"];
    cluster.restart("alpha", &replica);
    cluster.status_is(2, "waiting for spares: start 2 more with -store=3");
    cluster.start("impostor", &["-store=3", "-config-file=other.hcl"]);
    cluster.status_is(2, "the spare impostor cannot join, because it has a different store_key");
    cluster.start("beta", &replica);
    cluster.start("gamma", &replica);
    cluster.status_is(0, "can lose 1 of its 3 voters");
    assert!(!cluster.path().join("impostor/store.log").exists());
    for name in ["alpha", "beta", "gamma"] {
        let file = fs::read(cluster.path().join(name).join("store.log")).unwrap();
        assert!(file.windows(8).any(|part| part == b"app/name"), "{name} has the released key");
    }

    cluster.agent("alpha").kill();
    let queries: Value =
        serde_json::from_slice(&fs::read(released.join("answers/queries.json")).unwrap()).unwrap();
    for (_, agent) in cluster.replicas.iter().filter(|(name, _)| name != "alpha") {
        assert_eq!(cluster.call(agent, "GET", "/v1/kv/?recurse", "").await.json(), before);
        let has_queries = async || cluster.call(agent, "GET", "/v1/query", "").await.json() == queries;
        until_async("the prepared queries are served", has_queries).await;
        // Whichever agent a client calls, the leader applies the rules.
        let both =
            r#"[{"KV": {"Verb": "set", "Key": "x"}}, {"Node": {"Verb": "get", "Node": {"Node": "beta"}}}]"#;
        assert_eq!(send(agent.http, "PUT", "/v1/txn", &[], both).await.status, 409);
        let is_denied = async || send(agent.http, "PUT", "/v1/kv/x", &[], "1").await.status == 403;
        until_async("an anonymous write is denied", is_denied).await;
        assert_eq!(send(agent.http, "GET", "/v1/control/store-status", &[], "").await.status, 403);
    }
    assert_eq!(cluster.get("x").await, "");
    holder.assert_uninterrupted();
}
