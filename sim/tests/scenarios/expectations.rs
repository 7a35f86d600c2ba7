//! Expectations pass and fail when they should.

use std::time::Duration;

use tidings_core::{Status, Time};
use tidings_sim::{Scenario, Script, run};

use super::unmet;

/// Five members run `web`, and one of them is down from 10 s to 40 s. An appended section starts in line 14.
const CRASH: &str = "members = 5
time = '45s'
[registry]
[[work]]
at = '1s'
do.registry.register = { members = 'all', service = 'web' }
[[work]]
at = '3s'
do.event = { members = [0], name = 'deploy', bytes = 16 }
[[fault]]
at = '10s'
for = '30s'
do.crash = { members = [4] }
";

fn expecting(keys: &str) -> String {
    format!("{CRASH}[[expect]]\n{}", keys.replace("; ", "\n"))
}

#[test]
fn each_condition_passes_and_fails() {
    // The second and third columns replace the `?` to give a true and a false expectation.
    for (keys, met, missed) in [
        (
            "at = '10s'; within = '?'; eventually.membership = { members = [4], status = 'failed' }",
            "15s",
            "1s",
        ),
        (
            "at = '10s'; within = '15s'; eventually.membership = { members = ?, status = 'failed' }",
            "[4]",
            "[3, 4]",
        ),
        ("never.membership = { members = ?, status = 'failed' }", "[2, 3]", "[3, 4]"),
        ("for = '?'; always.membership = { members = 'all', status = 'alive' }", "10s", "30s"),
        ("at = '10s'; within = '15s'; eventually.service = { name = 'web', healthy = ? }", "4", "3"),
        (
            "at = '5s'; for = '30s'; always.service = { name = 'web', ? = { min = 5 } }",
            "instances",
            "healthy",
        ),
        ("never.health = { service = 'web', members = ?, status = 'critical' }", "[3]", "[4]"),
        ("at = '3s'; within = '5s'; eventually.event = { name = 'deploy', count = ? }", "1", "2"),
        ("for = '10s'; never.event = { name = 'deploy', count = ? }", "2", "1"),
        // A misspelled name and a missing observer must not make a negative expectation true.
        ("never.service = { name = '?', instances = 6 }", "web", "wbe"),
        ("never.event = { name = '?', count = 9 }", "deploy", "deplyo"),
        (
            "at = '15s'; for = '5s'; seen_by = ?; never.membership = { members = [0], status = 'left' }",
            "[3]",
            "[4]",
        ),
    ] {
        assert_eq!(unmet(&expecting(&keys.replace('?', met)), 1), None, "{keys}");
        let message = unmet(&expecting(&keys.replace('?', missed)), 1).expect(keys);
        assert!(message.contains("line 14"), "{message}");
    }
}

#[test]
fn a_deadline_agrees_with_polling_the_cluster() {
    for seed in 0..12 {
        let (members, fault) = (4 + seed as usize % 5, ["crash", "power-loss", "freeze"][seed as usize % 3]);
        let script = format!(
            "members = {members}\ntime = '30s'\n[[fault]]\nat = '2s'\ndo.{fault} = {{ members = [0] }}"
        );
        let mut cluster = Script::parse(&script).unwrap().start(seed);
        while !(1..members).all(|host| cluster.status(host, 0) == Some(Status::Failed)) {
            assert!(cluster.run(Duration::from_millis(1)).now() < Time::ZERO + Duration::from_secs(30));
        }
        let within = |millis: u128| {
            let condition = "eventually.membership = { members = [0], status = 'failed' }";
            unmet(&format!("{script}\n[[expect]]\nwithin = '{millis}ms'\n{condition}"), seed)
        };
        let polled = cluster.now().since(Time::ZERO).as_millis();
        assert_eq!(within(polled), None, "seed {seed}");
        assert!(within(polled - 1).is_some(), "seed {seed}");
    }
}

#[test]
fn an_expectation_does_not_change_the_run() {
    let scenario = Scenario::parse(&expecting("never.service = { name = 'web', instances = 6 }")).unwrap();
    assert_eq!(scenario.run(3).digest, run::run(&Script::parse(CRASH).unwrap(), 3).digest);
}

#[test]
fn a_plain_script_rejects_what_it_cannot_store() {
    for text in [
        expecting("false_failures_max = 0"),
        format!("profile = 'wan'\n{CRASH}"),
        format!("timings.gossip.nodes = 2\n{CRASH}"),
    ] {
        let error = Script::parse(&text).unwrap_err();
        assert!(error.contains("Scenario"), "{error}");
    }
}

#[test]
fn invalid_expectations_are_rejected() {
    for (keys, problem) in [
        ("at = '1s'", "exactly one of"),
        ("false_failures_max = 0; never.event = { name = 'deploy' }", "exactly one of"),
        ("eventually.event = { name = 'deploy' }", "needs a deadline"),
        ("within = '1s'; never.event = { name = 'deploy' }", "applies only to `eventually`"),
        ("for = '0s'; false_failures_max = 0", "greater than 0s"),
        ("at = '45s'; false_failures_max = 0", "is required"),
        ("always.service = { name = 'web' }", "needs `healthy`"),
        ("always.service = { name = 'web', helthy = 1 }", "helthy"),
        ("always.service = { name = 'web', healthy = { min = 3, max = 2 } }", "min"),
        ("seen_by = [5]; false_failures_max = 0", "seen_by"),
        ("seen_by = []; false_failures_max = 0", "seen_by"),
        ("seen_by = 'zone 1'; false_failures_max = 0", "zone"),
    ] {
        let error = Scenario::parse(&expecting(keys)).expect_err(keys);
        assert!(error.contains(problem) && error.contains("line 1"), "{keys}: {error}");
    }
}

/// In the first seed, a member leaves right after a restart. In the second, a suspicion ends right after one.
#[test]
fn a_member_that_was_really_gone_is_no_false_failure() {
    for seed in [588, 661] {
        assert_eq!(unmet(include_str!("../../scripts/operations.toml"), seed), None);
    }
}
