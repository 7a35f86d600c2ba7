//! The lease of the example has one holder, and its careless variant is found out.

use tidings_core::Time;
use tidings_sim::explain::explain_with;
use tidings_sim::run::run_with;
use tidings_sim::{Script, each_seed_parallel};

use super::example::{find_the_bug, holders, random_faults, run, take_over, with_lease};
use super::secs;

#[test]
fn two_members_never_hold_the_lease() {
    let script = random_faults();
    each_seed_parallel(0..4, |seed| {
        let mut cluster = script.start_with(seed, |plan| with_lease(plan, false));
        let mut was_held = false;
        for _ in 0..script.time.as_secs() {
            cluster.run(secs(1));
            was_held |= holders(&cluster).len() == 1;
        }
        assert!(
            was_held || 2 * cluster.living().len() <= script.members,
            "a lease that is never held is safe too"
        );
    });
}

#[test]
fn another_member_takes_over_once_the_grants_have_expired() {
    let without_holder = take_over();
    assert!((secs(8)..secs(15)).contains(&without_holder), "{without_holder:?}");
}

#[test]
fn granting_to_every_candidate_is_found_and_shrunk_to_one_fault() {
    let (seed, shrunk) = find_the_bug();
    let text = shrunk.script.to_text();
    assert_eq!((shrunk.invariant.as_str(), shrunk.script.fault.len()), ("one holder", 1), "{text}");

    let script = Script::parse(&text).unwrap();
    let found = run(&script, seed, true).expect("the text is the run that failed");
    assert_eq!(run_with(&script, seed, |plan| with_lease(plan, true)).violation, Some(found));
    assert_eq!(run(&script, seed, false), None, "the bug fails, and not the script");
}

#[test]
fn a_script_runs_to_its_end_and_is_explained_with_actors() {
    let script =
        Script::parse("members = 9\ntime = '40s'\n[[fault]]\nat = '15s'\ndo.crash = { members = [3] }")
            .unwrap();
    let outcome = run_with(&script, 7, |plan| with_lease(plan, false));
    assert_eq!(outcome.violation, None);
    assert!(outcome.healed_after.is_some());

    let why =
        explain_with(&script, 7, Time::ZERO + secs(35), "n0", "n3", |plan| with_lease(plan, false)).unwrap();
    assert!(why.headline.contains("n0 holds n3 failed"), "{why}");
    assert!(why.to_string().contains("lost to a process that does not run"), "{why}");
}

#[test]
#[should_panic = "call `invariant` after `riding` or `actors`"]
fn an_invariant_before_the_actors_is_refused_at_once() {
    let _ = with_lease(tidings_sim::Cluster::lan(3).invariant("early", |_| None), false);
}
