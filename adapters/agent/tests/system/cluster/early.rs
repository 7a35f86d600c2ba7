//! The `cluster::early` tests that need other programs, root or long timers.

use crate::support::cluster::agents::Agent;
use crate::support::cluster::early::command;

#[tokio::test]
async fn a_store_that_never_comes_is_an_error_after_half_a_minute() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(dir.path(), "alone", &[], &[]);
    let begun = std::time::Instant::now();
    let (status, printed) = command(agent.http, &["kv", "get", "a"]).end();
    assert_eq!(status, Some(1), "{printed}");
    assert!(
        printed.ends_with("start one agent in the cluster with -store (501 Not Implemented)\n"),
        "{printed}"
    );
    assert!(begun.elapsed().as_secs() >= 25, "{:?}", begun.elapsed());
}
