//! Which host holds a lock, and since when.

use chrono::{DateTime, SubsecRound as _, Utc};
use serde_json::{Value, json};
use tidings_test_support::wait::until;

use super::cluster::{STORE, join};
use super::{NO_TOKEN, Node};
use crate::support::access::{OPERATOR, config, secret};
use crate::support::start_tidings;

fn lease(node: &Node) -> String {
    let created = node.put("/v1/session/create", r#"{"Name": "job", "Lease": "1h"}"#).json();
    created["ID"].as_str().unwrap().to_owned()
}

fn lock_of(node: &Node, session: &str) -> Value {
    node.get(OPERATOR, "/v1/session/locks?detailed").json()[session][0].clone()
}

fn since(lock: &Value) -> DateTime<Utc> {
    lock["Since"].as_str().unwrap().parse().unwrap()
}

/// Waits for the next second, because times are reported in whole seconds.
fn next_second() -> DateTime<Utc> {
    let start = Utc::now().trunc_subsecs(0);
    until("the next second", || Utc::now().trunc_subsecs(0) > start);
    Utc::now().trunc_subsecs(0)
}

fn session_list(node: &Node) -> String {
    let (status, listed, errors) =
        node.command(&["session", "list"], &[("TIDINGS_HTTP_TOKEN", &secret(OPERATOR))]);
    assert_eq!((status, &*errors), (0, ""));
    listed
}

#[test]
fn a_lock_shows_its_host_and_the_time_it_was_acquired() {
    let rules = config(&[("sessions", r#"session_prefix "" { policy = "read" }"#)]);
    let store = Node::start("alpha", &rules, STORE);
    let beta = join("beta", &rules, &store);
    let session = lease(&beta);
    assert!(session_list(&store).ends_with("release  job\n"));

    // The time is that of the acquisition, not that of the session's creation or of a later write.
    let before = next_second();
    beta.put(&format!("/v1/kv/jobs/a?acquire={session}"), "");
    let lock = lock_of(&store, &session);
    assert_eq!(lock, json!({"Key": "jobs/a", "Agent": "beta", "Since": lock["Since"], "Exact": true}));
    assert!((before..=Utc::now()).contains(&since(&lock)));
    next_second();
    beta.put(&format!("/v1/kv/jobs/a?acquire={session}"), "a new value");
    assert_eq!(lock_of(&beta, &session), lock);
    let expected = format!("job  holds jobs/a on beta since {}\n", lock["Since"].as_str().unwrap());
    assert!(session_list(&beta).ends_with(&expected), "{}", session_list(&beta));

    assert_eq!(store.get(OPERATOR, "/v1/session/locks").json(), json!({ &session: ["jobs/a"] }));
    for (token, hidden) in [(NO_TOKEN, "session=all, key=all"), ("sessions", "key=all")] {
        let answer = beta.get(token, "/v1/session/locks?detailed");
        assert_eq!((answer.json(), &*answer.headers["x-tidings-hidden"]), (json!({}), hidden));
    }

    beta.put(&format!("/v1/kv/jobs/a?release={session}"), "");
    beta.put(&format!("/v1/kv/jobs/a?acquire={session}"), "");
    assert!(since(&lock_of(&store, &session)) > since(&lock));
}

#[test]
fn after_a_restart_of_the_store_the_time_is_a_lower_bound_and_a_renewal_tells_the_host() {
    let node = Node::start("alpha", &json!({}), STORE);
    let session = lease(&node);
    node.put(&format!("/v1/kv/job?acquire={session}"), "");

    let Node { process, dir, rpc, .. } = node;
    process.signal("TERM");
    process.end();
    let words =
        ["agent", "-node=alpha", "-bind=127.0.0.1:0", "-http-addr=127.0.0.1:0", &format!("-rpc-addr={rpc}")];
    let words: Vec<String> = words.iter().chain(STORE).map(|word| (*word).to_owned()).collect();
    let process = start_tidings(dir.path(), &words);
    let node = Node { http: process.shown("HTTP addr"), process, dir, rpc };
    assert!(session_list(&node).contains("holds job since before "));
    node.put(&format!("/v1/session/renew/{session}"), "");
    assert!(session_list(&node).contains("holds job on alpha since before "));
}
