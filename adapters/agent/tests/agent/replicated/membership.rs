//! The store of an earlier release grows from one agent to three, and voters leave.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::Replicas;
use crate::cluster::member;
use crate::support::{Http as _, assert_contains, needs, own_addr};

const STORED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/0.2.0");

#[test]
fn a_released_directory_grows_to_three_voters_while_a_lock_is_held() {
    let (dir, released) = (tempfile::tempdir().unwrap(), Path::new(STORED));
    fs::create_dir(dir.path().join("alpha")).unwrap();
    for file in fs::read_dir(released.join("host")).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), dir.path().join("alpha").join(file.file_name())).unwrap();
    }
    fs::write(dir.path().join("key.hcl"), r#"store_key = "MDEyMzQ1Njc4OWFiY2RlZg==""#).unwrap();
    fs::write(dir.path().join("other.hcl"), r#"store_key = "ZmVkY2JhOTg3NjU0MzIxMA==""#).unwrap();
    fs::copy(released.join("access.hcl"), dir.path().join("access.hcl")).unwrap();
    let client = member("client").flags("-config-file=access.hcl").token("the-secret-of-the-operator");
    let mut cluster = Replicas::new(dir, client);
    cluster.start("alpha", "-config-file=access.hcl -store");
    cluster.status_is(0, "is available on alpha, and is not replicated");
    let holder = cluster.hold("lock");
    let before = cluster.client().get("/v1/kv/?recurse").until_served().json();
    assert_eq!(before.as_array().unwrap().len(), 2, "the released key, and the lock: {before}");

    let replica = "-config-file=access.hcl -store=3 -config-file=key.hcl";
    cluster.restart_with("alpha", replica);
    cluster.status_is(2, "waiting for spares: start 2 more with -store=3");
    cluster.start("impostor", "-config-file=access.hcl -store=3 -config-file=other.hcl");
    cluster.status_is(2, "the spare impostor cannot join, because it has a different store_key");
    cluster.start("beta", replica);
    cluster.start("gamma", replica);
    cluster.status_is(0, "can lose 1 of its 3 voters");
    assert!(!cluster.dir().join("impostor/store.log").exists());
    for name in ["alpha", "beta", "gamma"] {
        let file = fs::read(cluster.dir().join(name).join("store.log")).unwrap();
        assert!(file.windows(8).any(|part| part == b"app/name"), "{name} has the released key");
    }

    cluster["alpha"].kill();
    let queries: Value =
        serde_json::from_slice(&fs::read(released.join("answers/queries.json")).unwrap()).unwrap();
    for agent in cluster.others().iter().filter(|agent| agent.name != "alpha") {
        assert_eq!(agent.get("/v1/kv/?recurse").until_served().json(), before);
        agent.get("/v1/query").until(|response| response.status < 500 && response.json() == queries);
        // Whichever agent a client calls, the leader applies the rules.
        let both =
            r#"[{"KV": {"Verb": "set", "Key": "x"}}, {"Node": {"Verb": "get", "Node": {"Node": "beta"}}}]"#;
        agent.put("/v1/txn", both).token("").send().has_status(409);
        agent.put("/v1/kv/x", "1").token("").until(|response| response.status == 403);
        agent.get("/v1/control/store-status").token("").send().has_status(403);
    }
    assert_eq!(cluster.read_key("x"), "");
    holder.assert_uninterrupted();
}

#[test]
fn leave_reports_its_handover_and_needs_force_to_take_the_quorum() {
    needs!(FULL_RUN);
    let mut cluster = Replicas::of_three();
    let rpc = format!("-rpc-addr={}", own_addr());
    cluster.restart_with("b", &rpc);
    cluster.healthy();
    cluster.start("d", "-store=3");
    cluster.status_is(0, "spare");
    for (name, flags, status, texts) in [
        ("a", "", 0, ["A spare now votes in this agent's place", "Graceful leave complete"]),
        ("b", "", 0, ["Waiting for the leader to find a spare", "Warning: no spare has taken"]),
        ("c", "", 1, ["would have no quorum", "use -force"]),
        ("c", " -force", 0, ["Warning: this replica has left although", "Graceful leave complete"]),
    ] {
        let agent = if name == "b" { rpc.clone() } else { format!("-http-addr={}", cluster[name].http()) };
        let output = cluster.command(&format!("leave {agent}{flags}")).run().exits_with(status);
        assert_contains(&output.text(), &texts);
    }
    cluster.command("backup -stale last.tgz").succeeds();
}
