//! Services with classic bugs, each with a correct twin. `ActorTest` must find every bug, and accuse no twin.
//! `.ci/long classics` runs the full number of seeds.

mod batch;
mod bug;
mod chain;
mod counter;
mod lock;
mod log;
mod paxos;
mod register;
mod service;
mod verdicts;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tidings_sim::{ActorTest, Scenario, Violation};

use crate::bug::{Bug, CLASSICS, Classic, REGISTER};
use crate::service::{Hosted, Number};

fn test(&Classic { service, call, .. }: &Classic, bug: Option<Bug>) -> ActorTest<Hosted> {
    ActorTest::new(
        move |plan| plan.actors(move |_| Hosted(service(bug))),
        call,
        |cluster| cluster.history().check(Number(0)),
    )
}

fn bugs() -> impl Iterator<Item = (Bug, ActorTest<Hosted>)> {
    CLASSICS.iter().flat_map(|classic| classic.bugs.iter().map(|bug| (*bug, test(classic, Some(*bug)))))
}

fn finds_bug(test: &ActorTest<Hosted>, seed: u64) -> bool {
    let Err(found) = test.try_seed(seed) else { return false };
    assert!(found.is_unknown() || found.invariant == "linearizability", "seed {seed}: {found}");
    !found.is_unknown()
}

/// The message with which a test fails.
fn failure(test: &ActorTest<Hosted>, seeds: u64) -> String {
    let panicked = catch_unwind(AssertUnwindSafe(|| test.run(0..seeds))).unwrap_err();
    panicked.downcast_ref::<&str>().map(|it| (*it).to_owned()).or(panicked.downcast_ref().cloned()).unwrap()
}

#[test]
fn every_bug_is_found_within_100_seeds() {
    let missed = bugs().filter(|(_, test)| !(0..100).any(|seed| finds_bug(test, seed)));
    assert_eq!(Vec::from_iter(missed.map(|(bug, _)| bug)), []);
}

#[test]
#[ignore = "measures how many seeds find each bug"]
fn detection_rates() {
    for (bug, test) in bugs() {
        let count = (0..100).filter(|seed| finds_bug(&test, *seed)).count();
        println!("{bug:?}: {count} of 100 seeds");
        assert!(count > 0, "no seed finds {bug:?}");
    }
}

#[test]
fn no_twin_is_accused() {
    for classic in CLASSICS {
        eprintln!("without {:?}:", classic.bugs);
        test(classic, None).run(0..10);
    }
}

#[test]
fn a_failure_is_shrunk_and_ends_at_the_violation() {
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/classic.html");
    let text = failure(&test(&REGISTER, Some(Bug::AcknowledgesFirst)).report(path), 100);
    let calls: usize = text.split_once("shrunk to ").unwrap().1.split_once(' ').unwrap().0.parse().unwrap();
    assert!(calls <= 6 && text.contains("power_loss = true"), "{text}");
    let last_event =
        text.split_once("\n\nto reproduce: TIDINGS_SIM_SEED=").unwrap().0.lines().last().unwrap();
    assert!(last_event.contains("replies to call"), "{text}");
    let html = std::fs::read_to_string(path).unwrap();
    assert!(html.contains("Sequence diagram") && html.contains("class=\"message\""));
}

#[test]
fn a_test_that_proves_nothing_fails() {
    let with = |fault: &str| {
        let script = format!("members = 3\ntime = '2s'\n[[fault]]\nat = '0s'\ndo.{fault}");
        test(&REGISTER, None).scenario(Scenario::parse(&script).unwrap())
    };
    assert!(
        failure(&with("crash = { members = [0, 1], return = 'never' }"), 2)
            .contains("no call got a reply with a known outcome")
    );
    assert!(failure(&with("loss = { rate = 0.0 }"), 2).contains("line 3: fault `loss` never fired"));
    let unknown = ActorTest::new(
        |plan| plan.actors(|_| Hosted((REGISTER.service)(None))),
        REGISTER.call,
        |cluster| {
            Err(Violation {
                invariant: "history size".into(),
                at: cluster.now(),
                members: Vec::new(),
                what: String::new(),
            })
        },
    );
    assert!(failure(&unknown, 2).starts_with("seeds with an unknown result: {0, 1}"));
}

/// Some 60 calls wait for the frozen member, and overlap with all others.
#[test]
fn a_frozen_member_does_not_make_the_result_unknown() {
    let script = "members = 3\ntime = '20s'\n[[fault]]\nat = '1s'\ndo.freeze = { members = [0] }";
    let test = test(&REGISTER, None).scenario(Scenario::parse(script).unwrap());
    (0..5).for_each(|seed| assert_eq!(test.try_seed(seed), Ok(())));
}

#[test]
fn a_longer_deadline_fixes_a_shrunk_test_that_was_only_late() {
    let with = |script: &str| test(&REGISTER, None).scenario(Scenario::parse(script).unwrap());
    let script = "members = 3\ntime = '20s'\n[[fault]]\nat = '1s'\ndo.power-loss.members = [2]\n\
                  [[expect]]\nat = '1s'\nwithin = '99ms'\neventually.membership = { members = [2], status = 'failed' }";
    let text = failure(&with(script), 1);
    let shrunk = text.split_once("faults:\n").unwrap().1.split_inclusive("\"failed\" }").next().unwrap();
    assert!(with(shrunk).try_seed(0).is_err());
    assert_eq!(with(&shrunk.replace("99ms", "1m")).try_seed(0), Ok(()), "{shrunk}");
}
