//! The age of cached tokens on a host whose clock is stepped, or that is suspended.

use std::ops::RangeInclusive;

use serde_json::json;
use tidings_agent_access::Proof;

use super::{B, HOST, ROOT, cluster};
use crate::harness::{World, secs};

const DAY: i64 = 24 * 3600;

#[track_caller]
fn assert_reports_age(world: &mut World, ages: RangeInclusive<u64>) {
    let metrics = world.get(B, "/metrics");
    let age = metrics.text().lines().find_map(|it| it.strip_prefix("tidings_access_cache_age_seconds "));
    assert!(ages.contains(&age.unwrap().parse::<u64>().unwrap()), "{age:?} is not in {ages:?}");
    assert!(world.get(B, "/v1/agent/problems").text().contains("tokens-stale"));
}

#[test]
fn the_age_of_tokens_ignores_steps_and_includes_a_suspension() {
    let mut world = cluster(json!({"default_token": ROOT}));
    assert_eq!(world.status_for(B, ROOT), 200);
    world.crash(HOST);
    world.run(secs(40));
    for step in [-DAY, 3 * DAY] {
        world.step_clock(B, step);
        assert_reports_age(&mut world, 40..=55);
    }
    world.suspend(B, secs(1000));
    assert_reports_age(&mut world, 1040..=1055);
}

#[test]
fn tokens_that_were_saved_in_the_future_are_not_fresh() {
    // A saved token may not read the problems, but one from the configuration may.
    let token = json!({"hash": Proof::of("local").hash().render(), "policies": ["global-management"]});
    let mut world = cluster(json!({}));
    world.hosts[B].config["access"] = json!({"api": true, "token": {"operator": token}});
    world.crash_and_restart(B);
    assert_eq!(world.lookup_status(B, ROOT), 200);
    world.run(secs(2));
    [HOST, B].into_iter().for_each(|host| world.crash(host));
    world.step_clock(B, -1800);
    world.crash_and_restart(B);
    assert_eq!(world.lookup_status(B, ROOT), 200);
    assert!(world.get(B, "/v1/agent/problems?token=local").text().contains("tokens-stale"));
}

#[test]
fn a_step_back_does_not_extend_the_life_of_saved_tokens() {
    let mut world = cluster(json!({}));
    assert_eq!(world.lookup_status(B, ROOT), 200);
    world.run(secs(2));
    world.crash(HOST);
    world.crash_and_restart(B);
    for status in [200, 500] {
        world.suspend(B, secs(4 * DAY.unsigned_abs()));
        world.step_clock(B, -4 * DAY);
        world.run(secs(15));
        assert_eq!(world.lookup_status(B, ROOT), status);
    }
}
