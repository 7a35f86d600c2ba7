//! Which host holds a lock, and since when.

use chrono::{DateTime, SubsecRound as _, Utc};
use serde_json::{Value, json};

use super::NO_TOKEN;
use super::cluster::{STORE, join};
use crate::support::access::{OPERATOR, config};
use crate::support::wait::until;
use crate::support::{Agent, Http as _};

fn lease(node: &Agent) -> String {
    let created =
        node.put("/v1/session/create", r#"{"Name": "job", "Lease": "1h"}"#).by(OPERATOR).send().ok().json();
    created["ID"].as_str().unwrap().to_owned()
}

fn lock_of(node: &Agent, session: &str) -> Value {
    node.get("/v1/session/locks?detailed").by(OPERATOR).send().json()[session][0].clone()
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

fn session_list(node: &Agent) -> String {
    node.command("session list").by(OPERATOR).succeeds().without_stderr().stdout
}

#[test]
fn a_lock_shows_its_host_and_the_time_it_was_acquired() {
    let rules = config(&[("sessions", r#"session_prefix "" { policy = "read" }"#)]);
    let store = Agent::named("alpha").config(&rules).flags(STORE).start();
    let beta = join("beta", &rules, &store);
    let session = lease(&beta);
    assert!(session_list(&store).ends_with("release  job\n"));

    // The time is that of the acquisition, not that of the session's creation or of a later write.
    let before = next_second();
    beta.put(&format!("/v1/kv/jobs/a?acquire={session}"), "").by(OPERATOR).send().ok();
    let lock = lock_of(&store, &session);
    assert_eq!(lock, json!({"Key": "jobs/a", "Agent": "beta", "Since": lock["Since"], "Exact": true}));
    assert!((before..=Utc::now()).contains(&since(&lock)));
    next_second();
    beta.put(&format!("/v1/kv/jobs/a?acquire={session}"), "a new value").by(OPERATOR).send().ok();
    assert_eq!(lock_of(&beta, &session), lock);
    let expected = format!("job  holds jobs/a on beta since {}\n", lock["Since"].as_str().unwrap());
    assert!(session_list(&beta).ends_with(&expected), "{}", session_list(&beta));

    assert_eq!(store.get("/v1/session/locks").by(OPERATOR).send().json(), json!({ &session: ["jobs/a"] }));
    for (token, hidden) in [(NO_TOKEN, "session=all, key=all"), ("sessions", "key=all")] {
        let answer = beta.get("/v1/session/locks?detailed").by(token).send();
        assert_eq!((answer.json(), &*answer.headers["x-tidings-hidden"]), (json!({}), hidden));
    }

    beta.put(&format!("/v1/kv/jobs/a?release={session}"), "").by(OPERATOR).send().ok();
    beta.put(&format!("/v1/kv/jobs/a?acquire={session}"), "").by(OPERATOR).send().ok();
    assert!(since(&lock_of(&store, &session)) > since(&lock));
}

#[test]
fn after_a_restart_of_the_store_the_time_is_a_lower_bound_and_a_renewal_tells_the_host() {
    let mut node = Agent::named("alpha").flags(STORE).start();
    let session = lease(&node);
    node.put(&format!("/v1/kv/job?acquire={session}"), "").by(OPERATOR).send().ok();

    node.remove_flag("-profile");
    node.restart("TERM");
    assert!(session_list(&node).contains("holds job since before "));
    node.put(&format!("/v1/session/renew/{session}"), "").by(OPERATOR).send().ok();
    assert!(session_list(&node).contains("holds job on alpha since before "));
}
