//! What clients of other agents see when an agent restarts, and when it crashes.

use std::time::{Duration, Instant};

use super::agents::Agent;
use super::elsewhere::finds_the_store;
use crate::support::web::{get, put};

const HEALTHY: &str = "/v1/health/service/web?passing";
const SESSIONS: &str = "/v1/session/list";

/// Waits until a list has so many entries.
async fn wait_for_len(agent: &Agent, path: &str, len: usize) {
    let start = Instant::now();
    while get(agent.http, path).await.json().as_array().map(Vec::len) != Some(len) {
        assert!(start.elapsed() < Duration::from_secs(30), "{path} does not have {len} entries");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn a_restart_goes_unnoticed_and_a_crash_ends_instances_and_sessions() {
    let dir = tempfile::tempdir().unwrap();
    // Only the closed port can end a suspicion within the time of this test, however busy the machine is.
    std::fs::write(dir.path().join("patient.json"), r#"{"timings": {"suspicion": {"mult": 100}}}"#).unwrap();
    let tolerant = "-config-file=patient.json";
    let store = Agent::start(dir.path(), "store", &[tolerant, "-store"], &[]);
    let other = Agent::start(dir.path(), "other", &[tolerant], &[&store]);
    let mut web = Agent::start(dir.path(), "web", &[tolerant], &[&store]);
    finds_the_store(&web).await;
    assert_eq!(put(web.http, "/v1/agent/service/register", r#"{"Name":"web"}"#).await.status, 200);
    assert_eq!(put(web.http, "/v1/session/create", "{}").await.status, 200);
    wait_for_len(&other, HEALTHY, 1).await;

    web.stop("TERM");
    other.process().wait_for("Suspect web has failed", 2);
    web.come_back();
    web.process().wait_for("Refuting", 1);
    for agent in [&store, &other] {
        let log = agent.process().printed();
        assert!(!log.contains("EventMemberFailed") && !log.contains("is closed"), "{log}");
    }
    wait_for_len(&web, SESSIONS, 1).await;
    // An update that is sent after the refutation, which ends the exemption.
    assert_eq!(put(web.http, "/v1/agent/service/register", r#"{"Name":"web","ID":"2"}"#).await.status, 200);
    wait_for_len(&other, HEALTHY, 2).await;

    web.kill();
    wait_for_len(&other, HEALTHY, 0).await;
    wait_for_len(&other, SESSIONS, 0).await;
}
