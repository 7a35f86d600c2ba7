//! Replicas together with the agents of earlier releases.

use std::fs;

use serde_json::{Value, json};

use super::{COMPARED, REPLICAS, Replicas};
use crate::cluster::member;
use crate::support::needs::released_program;
use crate::support::{Agent, Command, Http as _, PROGRAM, needs};

#[test]
#[ignore = "needs the agent of the last release: `.ci/long mixed` builds it"]
fn a_rolling_upgrade_and_a_rollback_lose_nothing() {
    needs!(RELEASED);
    let released = released_program();
    let mut cluster = Replicas::client_only();
    for name in REPLICAS {
        let _ = cluster.add(member(name).program(&released).arg("-store=3"));
    }
    // Replicas compare their data since 0.5.0.
    let version = Command::new(&released).arg("version").run().stdout;
    let with_0_4_0 = [
        "not compared on a, b, c",
        "not compared on c",
        COMPARED,
        "not compared on a",
        "not compared on a, b, c",
    ];
    let statuses = if version.contains("0.4.0") { with_0_4_0 } else { [COMPARED; 5] };
    cluster.status_is(0, statuses[0]);
    let (holder, mut written) = (cluster.hold("lock"), 0);
    let steps =
        [PROGRAM, &released, PROGRAM].into_iter().flat_map(|program| REPLICAS.map(|name| (program, name)));
    for (step, (program, name)) in steps.enumerate() {
        cluster[name].command.program = program.into();
        cluster[name].restart("TERM");
        cluster.status_is(0, statuses.get(step % 6).unwrap_or(&statuses[0]));
        cluster[name].get("/v1/status/replica").until(|response| response.status == 200);
        // These values fill the log, so each version also reads a snapshot that the other has written.
        for _ in 0..12 {
            written += 1;
            cluster.write_key(&format!("key/{written}"), "value");
            cluster.write_key(&format!("tree/{written}"), "value");
            cluster.write_key("large", &written.to_string().repeat(400_000 / written.to_string().len()));
        }
        // One follower has just been rolled back, so the leader must not log even this tree as a range.
        if step == REPLICAS.len() {
            for batch in 0..1320 {
                let set = |n| json!({"KV": {"Verb": "set", "Key": format!("tree/{batch}/{n}")}});
                let body = Value::from_iter((0..100).map(set));
                cluster.client().put("/v1/txn", body).until_served().ok();
            }
        }
        // The versions apply this differently, and the next step compares their data.
        assert_eq!(cluster.client().delete("/v1/kv/tree/?recurse").until_served().json(), true);
        assert_eq!(cluster.count_keys("key"), written);
    }
    for name in REPLICAS {
        assert!(!cluster.dir().join(name).join("set-aside").exists(), "{name} has set its files aside");
    }
    holder.assert_uninterrupted();
}

#[test]
#[ignore = "needs the agent of 0.2.0: `.ci/long mixed` builds it"]
fn a_release_without_replicas_hands_over_its_store_and_never_serves_a_second_one() {
    needs!(RELEASED);
    let mut cluster = Replicas::client_only();
    let (dir, join) = (cluster.dir().to_owned(), format!("-join={}", cluster.client().gossip()));
    let released = |name: &str| member(name).program(released_program()).dir(&dir).arg(&join);
    let mut host = released("a").arg("-store").start();
    cluster.write_key("x", "kept");
    let holder = cluster.hold("lock");
    host.stop("TERM");
    cluster.grow(&REPLICAS, "-store=3");
    cluster["a"].kill();
    assert_eq!(cluster.read_key("x"), "kept");
    holder.assert_uninterrupted();

    let snapshot = fs::read(dir.join("a/store.log")).unwrap();
    let single = Agent::named("a").program(released_program()).without("-profile -http-addr").store();
    single.dir(&dir).spawn().end().fails_with(1);
    assert_eq!(fs::read(dir.join("a/store.log")).unwrap(), snapshot);
    for (name, flags) in [("old-client", ""), ("old-host", "-store")] {
        let agent = released(name).flags(flags).start();
        agent.get("/v1/kv/x").until(|response| response.status == 500);
    }
}
