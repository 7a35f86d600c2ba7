//! Recorded histories of actors, the linearizability checker, and `Sometimes`.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use quickcheck_macros::quickcheck;
use tidings_core::actor::{Actor, CallId, Context};
use tidings_sim::history::{CallOutcome, History, Model};
use tidings_sim::shrink::shrink_with;
use tidings_sim::{Cluster, Purpose, Script, SeededRng, Sometimes, Violation, each_seed_parallel};

use super::{secs, with_hits};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Counter(u64);

impl Model for Counter {
    type Call = String;
    type Reply = Option<u64>;

    fn step(&self, _: &String, reply: Option<&Option<u64>>) -> Option<Counter> {
        reply.is_none_or(|count| *count == Some(self.0 + 1)).then_some(Counter(self.0 + 1))
    }

    fn outcome(reply: &Option<u64>) -> CallOutcome {
        match reply {
            Some(0) => CallOutcome::NotExecuted,
            Some(_) => CallOutcome::Known,
            None => CallOutcome::Unknown,
        }
    }
}

fn hit_pages(script: &Script, seed: u64) -> History<String, Option<u64>> {
    let mut cluster = script.start_with(seed, |plan| with_hits(plan, script.members));
    cluster.record_history();
    for turn in 0..4 * script.time.as_secs() as usize {
        cluster.call(turn % script.members, format!("/{}", turn % 2));
        cluster.run(Duration::from_millis(turn as u64 % 2 * 500));
    }
    cluster.history()
}

fn check(history: &History<String, Option<u64>>) -> Option<Violation> {
    history.check_by_key(Counter(0), |page| page).err()
}

#[test]
fn the_hit_counter_is_linearizable_unless_a_disk_is_lost() {
    let script = |exclude| {
        let random = format!("faults = 6, groups = ['process', 'partitions'], exclude = [{exclude}]");
        Script::parse(&format!("members = 3\ntime = '40s'\nrandom = {{ {random} }}")).unwrap()
    };
    let is_unknown = Sometimes::new("a hit has an unknown outcome");
    each_seed_parallel(0..20, |seed| {
        let history = hit_pages(&script("'lost-disk'"), seed);
        is_unknown.record(history.iter().any(|(_, reply)| reply == Some(&None)));
        assert_eq!(check(&history), None);
    });

    let all = script("");
    let shrunk =
        (0..20).find_map(|seed| shrink_with(&all, seed, 30, |script| check(&hit_pages(script, seed))));
    assert_eq!(shrunk.expect("a lost disk resets a count").invariant, "linearizability");
}

/// Counts on each member separately, and replies at once.
#[derive(Default)]
struct Local(u64);

impl Actor for Local {
    type Call = String;
    type CallReply = Option<u64>;

    fn on_call(&mut self, cx: &mut Context<'_, Self>, id: CallId, _: String) {
        self.0 += 1;
        cx.reply(id, Some(self.0));
    }
}

#[test]
fn calls_at_one_instant_do_not_overlap_if_each_has_its_reply() {
    let mut cluster = Cluster::lan(3).actors(|_| Local::default()).start();
    cluster.record_history().crash(2);
    for host in [0, 2, 0, 1] {
        cluster.call(host, "/".into());
    }
    let violation = check(&cluster.history()).unwrap();
    let expected =
        "linearizability at 0.000000s (n1): no order of the calls explains call 4: \"/\" -> Some(1)
the longest valid order leaves the model at Counter(2)
  call 1 (n0) at 0.000000s to 0.000000s: \"/\" -> Some(1)
  call 3 (n0) at 0.000000s to 0.000000s: \"/\" -> Some(2)
> call 4 (n1) at 0.000000s to 0.000000s: \"/\" -> Some(1)";
    assert_eq!(violation.to_string(), expected);
}

fn panic_text(test: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("the test fails");
    panic
        .downcast_ref::<String>()
        .cloned()
        .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).into()))
        .unwrap()
}

#[test]
fn an_incomplete_history_is_rejected() {
    let mut cluster = Cluster::lan(1).actors(|_| Local::default()).start();
    cluster.call(0, "/".into());
    assert!(panic_text(|| drop(cluster.history())).contains("call `record_history` before"));
    assert!(panic_text(|| _ = cluster.record_history()).contains("call `record_history` before"));

    let mut history = History::new();
    let id = history.start("a", secs(1), ());
    history.finish(id, secs(2), ());
    assert_eq!(panic_text(|| history.finish(id, secs(3), ())), "call 1 already has a reply");
    assert_eq!(panic_text(|| history.finish(CallId(9), secs(3), ())), "call 9 is not in this history");
}

#[test]
fn sometimes_fails_unless_its_condition_was_true_once() {
    let run = |conditions: &'static [bool]| {
        let sometimes = Sometimes::new("a leader changes");
        let clone = sometimes.clone();
        conditions.iter().for_each(|condition| clone.record(*condition));
        drop(clone);
        sometimes.count()
    };
    assert_eq!(run(&[false, true, true, false]), 2);
    let never = panic_text(|| _ = run(&[false, false]));
    assert!(never.contains("never happened: a leader changes (") && never.contains("(checks: 2)"), "{never}");
    assert!(never.contains(file!()) && panic_text(|| _ = run(&[])).contains("never reached"));
    // It does not hide another failure.
    let failing = || {
        let _unreached = Sometimes::new("a leader changes");
        panic!("the real failure");
    };
    assert_eq!(panic_text(failing), "the real failure");
}

#[test]
fn a_long_history_with_many_unknown_outcomes_is_checked() {
    for (last_offset, invariant) in [(1, None), (0, Some("linearizability"))] {
        let (mut history, mut count, mut rng) = (History::new(), 0, SeededRng::of(1, Purpose::Work, 0));
        for _ in 0..1000 {
            let ids = [0, 1, 2].map(|_| history.start("a", secs(0), "/".to_owned()));
            for id in ids.into_iter().rev() {
                let (is_executed, is_known) = (rng.chance(0.95), rng.chance(0.95));
                count += u64::from(is_executed);
                history.finish(id, secs(0), is_known.then_some(if is_executed { count } else { 0 }));
            }
        }
        for offset in [1, 1 + last_offset] {
            let id = history.start("a", secs(0), "/".to_owned());
            history.finish(id, secs(0), Some(count + offset));
        }
        assert_eq!(check(&history).map(|violation| violation.invariant).as_deref(), invariant);
    }
}

/// A list that calls append to. Every order of the calls leads to a different state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct List(smallvec::SmallVec<[u8; 16]>);

impl Model for List {
    /// Appends a number, or reads if it is 0.
    type Call = u8;
    /// The last number before the call.
    type Reply = u8;

    fn step(&self, call: &u8, reply: Option<&u8>) -> Option<List> {
        let is_valid = reply.is_none_or(|reply| *reply == self.0.last().copied().unwrap_or(0));
        is_valid.then(|| List(self.0.iter().copied().chain((*call > 0).then_some(*call)).collect()))
    }
}

#[test]
fn a_search_that_is_too_large_is_never_a_pass() {
    let mut history = History::new();
    (1..=15).for_each(|number| _ = history.start("a", secs(0), number));
    let read = history.start("b", secs(1), 0);
    history.finish(read, secs(2), 99);
    assert_eq!(history.check(List::default()).unwrap_err().invariant, "history size");
}

/// A call, when it started, and when it got which reply.
type Timed = (u8, usize, Option<(usize, u8)>);

/// Tries every order of the calls.
fn has_order(state: &List, calls: &[Timed]) -> bool {
    let Some(first_end) = calls.iter().filter_map(|(.., reply)| reply.map(|(end, _)| end)).min() else {
        return true;
    };
    calls.iter().enumerate().filter(|(_, (_, start, _))| *start < first_end).any(
        |(index, (call, _, reply))| {
            let rest = [&calls[..index], &calls[index + 1..]].concat();
            state
                .step(call, reply.as_ref().map(|(_, reply)| reply))
                .is_some_and(|next| has_order(&next, &rest))
        },
    )
}

#[quickcheck]
fn the_checker_agrees_with_trying_every_order(seed: u64) {
    let (is_valid, is_invalid) = (Sometimes::new("a valid history"), Sometimes::new("an invalid history"));
    let mut rng = SeededRng::of(seed, Purpose::Work, 0);
    for _ in 0..200 {
        let (mut history, mut calls) = (History::new(), Vec::<Timed>::new());
        for moment in 0..11 {
            let (index, number) = (rng.index(calls.len() + 1), rng.below(3) as u8);
            match calls.get_mut(index) {
                Some((.., reply @ None)) if rng.chance(0.7) => {
                    *reply = Some((moment, number));
                    history.finish(CallId(index as u64 + 1), secs(0), number);
                }
                _ if moment < 7 => {
                    calls.push((number, moment, None));
                    history.start("a", secs(0), number);
                }
                _ => {}
            }
        }
        let expected = has_order(&List::default(), &calls);
        assert_eq!(history.check(List::default()).is_ok(), expected, "{history}");
        is_valid.record(expected);
        is_invalid.record(!expected);
    }
}
