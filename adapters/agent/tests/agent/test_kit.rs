//! The promises of the test kit, on which every other test relies.

use std::time::Duration;

use crate::support::{Agent, Cluster, Command, Http as _, assert_contains, needs, shell};

#[test]
fn a_key_survives_a_restart() {
    let mut agent = Agent::named("alone").store().start();
    agent.command("kv get color").fails_with(2);
    agent.put("/v1/kv/color", "blue").send().ok();
    agent.restart("TERM");
    assert_eq!(agent.command("kv get color").succeeds().stdout, "blue\n");
}

#[test]
fn a_command_does_not_inherit_the_environment() {
    assert!(std::env::var_os("CARGO_MANIFEST_DIR").is_some());
    assert_eq!(shell("echo \"[$CARGO_MANIFEST_DIR]\"").succeeds().stdout, "[]\n");
}

#[test]
#[should_panic(expected = "is still running")]
fn a_command_that_hangs_fails_the_test() {
    Command::new("sleep").arg("100").timeout(Duration::from_millis(50)).run();
}

#[test]
#[should_panic(expected = "ended before it printed")]
fn an_agent_that_cannot_start_fails_the_test_at_once() {
    let _agent = Agent::named("alone").flags("-no-such-flag").start();
}

#[test]
fn a_member_of_a_cluster_restarts_at_its_address() {
    let mut cluster = Cluster::named(["a", "b"]).start();
    let before = cluster["b"].gossip();
    cluster["b"].restart("KILL");
    cluster.wait_until_joined();
    cluster["a"].command("members -name=b -status=alive").succeeds().stdout_has(&before.to_string());
}

#[tokio::test]
async fn commands_and_requests_reach_an_agent_in_the_test_process() {
    let cluster = Cluster::named(["a", "b"]).start_in_process().await;
    assert_eq!(cluster[1].get("/v1/agent/members").await.json().as_array().unwrap().len(), 2);
    assert_eq!(cluster[1].command("members").run_async().await.succeeds().stdout.lines().count(), 2);
}

/// Runs one test of this file in another process.
fn run_test(name: &str) -> Command {
    Command::new(std::env::current_exe().unwrap())
        .line(&format!("--ignored --exact test_kit::{name}"))
        .merged()
}

#[test]
#[ignore = "another test runs it, and expects it to fail"]
fn failing_example() {
    let agent = Agent::named("alone").store().start();
    let output = agent.command("kv get missing").run();
    assert!(output.is_success());
}

#[test]
fn a_failure_shows_the_command_its_output_and_the_log() {
    let printed = run_test("failing_example").fails_with(101).stdout;
    assert_contains(
        &printed,
        &["$ tidings kv get missing", "key 'missing' not found", "EventMemberJoin: alone"],
    );
}

#[test]
#[ignore = "another test runs it, and expects it to be skipped"]
fn skipped_example() {
    needs!(Need::Program("no-such-program", "-v", "no-such-package"));
    panic!("the test has run");
}

#[test]
fn a_test_that_cannot_run_says_so_and_fails_in_ci() {
    let test = run_test("skipped_example");
    test.succeeds().stdout_has("SKIPPED test_kit::skipped_example: needs no-such-package");
    test.clone().env("CI", "true").fails_with(101);
    test.env("CI", "true").env("TIDINGS_MISSING", "no-such-package").succeeds();
}
