//! The invariants find what they are there for: each deliberate bug of the core breaks one rule, and each
//! invariant that the rule serves sees it; and nothing is found where there is no bug, however rare the
//! branches that are taken.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tidings_core::testing::bugs::Bug;
use tidings_core::testing::rare::Rare;
use tidings_sim::Script;
use tidings_sim::run::{run, run_for};
use tidings_sim::shrink::shrink;

use crate::protocol::lifecycle;
use crate::support::sample;

/// Seeds in which a bug must show.
const SEEDS: u64 = 100;

fn script(name: &str) -> Script {
    let path = format!("{}/../scripts/{name}.toml", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).expect("the script is there");
    // The built-in invariants must find the bugs without the help of expectations.
    tidings_sim::Scenario::parse(&text).unwrap_or_else(|error| panic!("{name}: {error}")).script
}

/// A script that leads to where the invariant is broken.
fn suited(bug: Bug, invariant: &str) -> &'static str {
    match (bug, invariant.split(' ').next().unwrap_or_default()) {
        (Bug::DoublesLimits, "L7") => "storm",
        (Bug::DoublesLimits, _) | (Bug::IgnoresFilters | Bug::GarblesPackets, "S3" | "S4") => "talk",
        (_, "L3") => "partition",
        (_, "L4") => "stumble",
        (_, "L5" | "L6" | "L8" | "L2") => "calm",
        (_, "L9") => "newcomers",
        (_, "S8" | "M20" | "M21" | "L11" | "L12") => "accidents",
        (_, "L13" | "R11") => "replacements",
        (_, "M15") => "double",
        (_, "R8" | "R9" | "R10") => "operations",
        (_, invariant) if invariant.starts_with('R') => "services",
        _ => "dozen",
    }
}

/// How a bug was found.
struct Found {
    bug: Bug,
    invariant: &'static str,
    script: &'static str,
    seed: u64,
    what: String,
    took: Duration,
}

/// Runs seed after seed until an invariant sees the bug; the same seed must hold without it.
fn find(bug: Bug, invariant: &'static str) -> Result<Found, String> {
    let wall = Instant::now();
    if let Some((_, scenario)) = lifecycle::SCENARIOS.iter().find(|(shown, _)| *shown == bug) {
        let run = |seed| Some((seed, scenario(&mut lifecycle::start(seed, Some(bug)), seed).err()?));
        return match (0..SEEDS).find_map(run) {
            Some((seed, found)) if found.invariant == invariant => Ok(Found {
                bug,
                invariant,
                script: "lifecycle",
                seed,
                what: found.what,
                took: wall.elapsed(),
            }),
            other => Err(format!("{bug:?}: expected a violation of {invariant}, but found {other:?}")),
        };
    }
    let name = suited(bug, invariant);
    let mut healthy = script(name);
    if matches!((bug, invariant), (Bug::TellsForEver, _) | (Bug::DoublesLimits, "L7 bounded memory")) {
        // These rules are those of the queue, which members on rings do without.
        healthy.config.rings = Some(false);
    }
    let mut sick = healthy.clone();
    sick.config.bugs = vec![bug];
    for seed in 0..SEEDS {
        let Some(found) = run_for(&sick, seed, invariant) else { continue };
        if let Some(false_alarm) = run_for(&healthy, seed, invariant) {
            return Err(format!("{bug:?}: seed {seed} has no bug, and yet: {false_alarm}"));
        }
        let what = format!("{} at {}: {}", found.members.join(", "), found.at, found.what);
        return Ok(Found { bug, invariant, script: name, seed, what, took: wall.elapsed() });
    }
    Err(format!("{bug:?}: {invariant} does not see it in {SEEDS} seeds of {name}, {:?}", wall.elapsed()))
}

#[test]
fn every_bug_is_found_by_the_invariants_that_are_there_for_it() {
    let pairs: Vec<(Bug, &str)> =
        Bug::ALL.iter().flat_map(|bug| bug.invariants().iter().map(|invariant| (*bug, *invariant))).collect();
    let next = AtomicUsize::new(0);
    let results = Mutex::new(Vec::new());
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| {
                while let Some((bug, invariant)) = pairs.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let result = find(*bug, invariant);
                    results.lock().unwrap().push(result);
                }
            });
        }
    });
    let (found, missed): (Vec<_>, Vec<_>) =
        results.into_inner().unwrap().into_iter().partition(Result::is_ok);
    let mut found: Vec<Found> = found.into_iter().flatten().collect();
    found.sort_by_key(|found| found.bug);
    for Found { bug, invariant, script, seed, what, took } in &found {
        let what = what.lines().next().unwrap_or_default();
        println!("{:<18} {invariant:<24} {script:<9} seed {seed:<3} {took:>6.1?}  {what}", bug.name());
    }
    let missed: Vec<String> = missed.into_iter().filter_map(Result::err).collect();
    assert!(missed.is_empty(), "{} not found:\n{}", missed.len(), missed.join("\n"));
}

#[test]
fn every_invariant_holds_however_often_the_rare_branches_are_taken() {
    let mut script = script("dozen");
    script.config.rare = Rare::ALL.to_vec();
    for seed in sample(0..40) {
        if let Some(found) = run(&script, seed).violation {
            panic!("seed {seed}: {found}");
        }
    }
}

#[test]
fn a_big_script_shrinks_to_the_handful_of_lines_that_show_the_bug() {
    let mut big = script("mixed");
    big.config.bugs = vec![Bug::RefutesInVain];
    let broken =
        |seed: &u64| run(&big, *seed).violation.is_some_and(|found| found.invariant == "M6 self is alive");
    let seed = (0..SEEDS).find(broken).expect("some seed shows it");
    let found = shrink(&big, seed, 300).expect("it breaks something");
    let lines = |script: &Script| script.to_text().lines().filter(|line| !line.is_empty()).count();
    let (before, after) = (lines(&big.expand(seed)), lines(&found.script));
    let text = found.script.to_text();
    println!("seed {seed}, {} runs, {before} lines to {after}\n{text}", found.runs);
    assert_eq!(found.invariant, "M6 self is alive");
    assert!(after <= 16 && found.script.config.bugs == [Bug::RefutesInVain], "{text}");
    assert!(found.script.fault.len() + found.script.work.len() <= 3, "{text}");
}
