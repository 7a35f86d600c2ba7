//! Services with classic bugs, each with a correct twin. The defaults of `ActorTest` must find every bug, and accuse no
//! twin. `.ci/long classics` runs the full number of seeds.

mod counter;
mod register;
mod service;

use std::panic::{AssertUnwindSafe, catch_unwind};

use tidings_sim::{ActorTest, SeededRng};

use crate::counter::Counter;
use crate::register::{Bug, Register};
use crate::service::{Call, Hosted, Number, Service};

/// A name, a function that creates the service with or without its bug, and the calls that the service supports.
type Classic = (&'static str, fn(bool) -> Box<dyn Service>, fn(&mut SeededRng, u64) -> Call);

/// The defaults were tuned with the first four. The others were written afterward.
const CLASSICS: &[Classic] = &[
    (
        "a read skips its write-back",
        |bug| Box::new(Register::new(bug.then_some(Bug::SkipsWriteBack))),
        read_or_write,
    ),
    (
        "a value and its version have two keys",
        |bug| Box::new(Register::new(bug.then_some(Bug::UsesTwoKeys))),
        read_or_write,
    ),
    (
        "a replica acknowledges before it writes",
        |bug| Box::new(Register::new(bug.then_some(Bug::AcknowledgesFirst))),
        read_or_write,
    ),
    (
        "a retry is counted twice",
        |bug| Box::new(Counter { renumbers_retries: bug, ..Counter::default() }),
        |_, _| Call::Increment,
    ),
];

fn read_or_write(rng: &mut SeededRng, number: u64) -> Call {
    if rng.chance(0.5) { Call::Read } else { Call::Write(number) }
}

fn test(&(_, service, calls): &Classic, bug: bool) -> ActorTest<Hosted> {
    ActorTest::new(
        move |plan| plan.actors(move |_| Hosted(service(bug))),
        calls,
        |cluster| cluster.history().check(Number(0)),
    )
}

fn finds_bug(classic: &Classic, seed: u64) -> bool {
    let Err(found) = test(classic, true).try_seed(seed) else { return false };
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
    for classic in CLASSICS {
        assert!((0..100).any(|seed| finds_bug(classic, seed)), "{}", classic.0);
    }
}

#[test]
#[ignore = "prints the table in the manual"]
fn detection_rates() {
    for classic in CLASSICS {
        let seeds = Vec::from_iter((0..100).filter(|seed| finds_bug(classic, *seed)));
        println!("{}: {} of 100 seeds, first {:?}", classic.0, seeds.len(), seeds.first());
        assert!(!seeds.is_empty());
    }
}

#[test]
fn no_twin_is_accused() {
    // The first three share their twin.
    for classic in &CLASSICS[2..] {
        eprintln!("without the bug that {}:", classic.0);
        test(classic, false).run(0..10);
    }
}

#[test]
fn a_failure_is_shrunk_and_ends_at_the_violation() {
    let path = concat!(env!("CARGO_TARGET_TMPDIR"), "/classic.html");
    let text = failure(&test(&CLASSICS[2], true).report(path), 100);
    let calls: usize = text.split_once("shrunk to ").unwrap().1.split_once(' ').unwrap().0.parse().unwrap();
    assert!(calls <= 6 && text.contains("power_loss = true"), "{text}");
    let last_event =
        text.split_once("\n\nto reproduce: TIDINGS_SIM_SEED=").unwrap().0.lines().last().unwrap();
    assert!(last_event.contains("replies to call"), "{text}");
    let html = std::fs::read_to_string(path).unwrap();
    assert!(html.contains("Sequence diagram") && html.contains("class=\"message\""));
}
