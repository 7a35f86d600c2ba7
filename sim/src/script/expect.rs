//! Validation of expectations.

use super::Script;
use super::demand::{Checked, Pickable, awaited, demand};
use super::valid::WITH_REGISTRY;
use crate::expect::{Condition, Expectation, Hosts};
use crate::streams::kind;

/// Maximum number of expectations in a script. Each one adds work to every step of the run.
const EXPECTATIONS_MAX: usize = 1000;

pub(super) fn validate(all: &[Expectation], script: &Script) -> Checked {
    let why = format!("a script can have at most {EXPECTATIONS_MAX} expectations");
    demand(all.len() <= EXPECTATIONS_MAX, format!("expect.{EXPECTATIONS_MAX}"), why)?;
    all.iter().enumerate().try_for_each(|(number, it)| expectation(&format!("expect.{number}"), it, script))
}

fn expectation(path: &str, expected: &Expectation, script: &Script) -> Checked {
    let key = |key: &str| format!("{path}.{key}");
    let kinds = expected.conditions().count() + usize::from(expected.false_failures_max.is_some());
    demand(
        kinds == 1,
        path,
        "must have exactly one of `eventually`, `always`, `never` and `false_failures_max`",
    )?;
    awaited(key("at"), expected.at)?;
    let (length, name) = if expected.eventually.is_some() {
        demand(
            expected.lasts.is_none(),
            key("for"),
            "does not apply to `eventually`, whose deadline is `within`; use `always` for a state that must last",
        )?;
        demand(
            expected.within.is_some(),
            key("within"),
            "`eventually` needs a deadline, such as `within = \"10s\"`",
        )?;
        (expected.within, "within")
    } else {
        demand(
            expected.within.is_none(),
            key("within"),
            "applies only to `eventually`; use `for` to set a period",
        )?;
        demand(expected.lasts.is_some(), key("for"), "is required, because `at` is not before `time`")?;
        (expected.lasts, "for")
    };
    demand(length.is_some_and(|it| !it.is_zero()), key(name), "must be greater than 0s")?;
    awaited(key(name), length.unwrap_or_default())?;
    hosts(&key("seen_by"), &expected.seen_by, script)?;
    expected.conditions().try_for_each(|(when, condition)| {
        let path = key(&format!("{when}.{}", kind(condition)));
        demand(script.registry.is_some() || !condition.needs_catalog(), &path, WITH_REGISTRY)?;
        let is_empty = matches!(condition, Condition::Service { instances: None, healthy: None, .. });
        demand(!is_empty, &path, "needs `healthy`, `instances` or both")?;
        condition.members().map_or(Ok(()), |members| hosts(&format!("{path}.members"), members, script))
    })
}

fn hosts(path: &str, hosts: &Hosts, script: &Script) -> Checked {
    let Hosts::Listed(picks) = hosts else { return Ok(()) };
    picks.iter().try_for_each(|pick| Pickable::of(script).one(path, pick))
}
