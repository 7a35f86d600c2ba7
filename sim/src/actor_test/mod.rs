//! Tests an actor with random calls and faults, and explains the first failure.

mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tidings_core::Actor;

use crate::actor::ActorRider;
use crate::harness::cluster::Cluster;
use crate::harness::plan::Plan;
use crate::harness::seeds::{each_seed_parallel, is_replay, replay};
use crate::rng::SeededRng;
use crate::run::Summary;
use crate::script::Scenario;
use crate::watch::Violation;

type Prepare<A> = dyn Fn(Plan) -> Plan<ActorRider<A>> + Sync;
type MakeCall<C> = dyn Fn(&mut SeededRng, u64) -> C + Sync;
type Check<A> = dyn Fn(&Cluster<ActorRider<A>>) -> Result<(), Violation> + Sync;

/// Tests an [`Actor`] with random calls under random faults. If a seed fails, the test shrinks both the calls and the
/// faults, and prints what is left.
///
/// Each seed calls random members in bursts, ten times a second on average. The calls continue for 5 seconds after the
/// faults have ended, so that they notice lost data. The last call then gets 5 seconds to reply. This is the default
/// script:
///
/// ```toml
#[doc = include_str!("default.toml")]
/// ```
///
/// In this example, each member hands out its own ticket numbers, and must never repeat one:
///
/// ```
/// use std::collections::BTreeSet;
/// use tidings_core::actor::{Actor, CallId, Context};
/// use tidings_sim::ActorTest;
///
/// struct Tickets {
///     saves_first: bool,
/// }
///
/// impl Actor for Tickets {
///     type Call = ();
///     type CallReply = String;
///
///     fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, (): ()) {
///         let ticket = format!("{}-{}", cx.name(), cx.storage().len());
///         if self.saves_first {
///             cx.persist(ticket.as_bytes(), "").unwrap();
///             cx.reply(call, ticket);
///         } else {
///             cx.reply(call, ticket.clone());
///             cx.persist(ticket.as_bytes(), "").unwrap();
///         }
///     }
/// }
///
/// let test = |saves_first| {
///     ActorTest::new(
///         move |plan| plan.actors(move |_| Tickets { saves_first }),
///         |_, _| (),
///         |cluster| {
///             let (history, mut seen) = (cluster.history(), BTreeSet::new());
///             for ticket in history.iter().filter_map(|(_, reply)| reply) {
///                 assert!(seen.insert(ticket), "{ticket} was issued twice");
///             }
///             Ok(())
///         },
///     )
/// };
/// test(true).run(0..20);
/// assert!((0..100).any(|seed| test(false).try_seed(seed).is_err()));
/// ```
#[must_use = "a test does nothing until it is run"]
pub struct ActorTest<A: Actor> {
    prepare: Box<Prepare<A>>,
    make_call: Box<MakeCall<A::Call>>,
    check: Box<Check<A>>,
    scenario: Scenario,
    is_default_scenario: bool,
    interval: Duration,
    report: Option<PathBuf>,
}

/// The results of the seeds so far.
struct Results<'a> {
    summary: Summary<'a>,
    /// The failed seeds, with the commands that replay them.
    failed: BTreeMap<u64, String>,
    unknown: BTreeSet<u64>,
    passed: usize,
    /// The number of passed seeds in which the check had a reply to look at.
    with_outcomes: usize,
}

impl<A: Actor<Call: Clone, CallReply: Clone>> ActorTest<A> {
    /// Creates a test from three functions, which must be deterministic:
    ///
    /// * `prepare` adds your [actors](Plan::actors), and any configuration and invariants, to the plan.
    /// * `make_call` generates a call. It gets a random number generator and a number that is unique in the seed,
    ///   counting from 1, which makes a good value to write.
    /// * `check` examines the cluster at the end, typically its [history](Cluster::history). It may also panic.
    pub fn new(
        prepare: impl Fn(Plan) -> Plan<ActorRider<A>> + Sync + 'static,
        make_call: impl Fn(&mut SeededRng, u64) -> A::Call + Sync + 'static,
        check: impl Fn(&Cluster<ActorRider<A>>) -> Result<(), Violation> + Sync + 'static,
    ) -> Self {
        ActorTest {
            prepare: Box::new(prepare),
            make_call: Box::new(make_call),
            check: Box::new(check),
            scenario: Scenario::parse(include_str!("default.toml")).expect("the default script is valid"),
            is_default_scenario: true,
            interval: Duration::from_millis(100),
            report: None,
        }
    }

    /// Replaces the default script. The scenario's expectations apply, but the test does not wait for `quiet`.
    pub fn scenario(self, scenario: Scenario) -> Self {
        ActorTest { scenario, is_default_scenario: false, ..self }
    }

    /// Sets the average time between calls. Default: 100 ms.
    ///
    /// # Panics
    /// If the interval is less than a millisecond.
    #[track_caller]
    pub fn call_interval(self, interval: Duration) -> Self {
        assert!(interval >= Duration::from_millis(1), "the interval between calls must be at least 1 ms");
        ActorTest { interval, ..self }
    }

    /// Makes [`run`](Self::run) write an HTML report of a failure, with a sequence diagram, to this file.
    pub fn report(self, path: impl Into<PathBuf>) -> Self {
        ActorTest { report: Some(path.into()), ..self }
    }

    /// Runs one seed, without shrinking.
    ///
    /// # Errors
    /// Returns the first violation, which may be that the result is [unknown](Violation::is_unknown).
    pub fn try_seed(&self, seed: u64) -> Result<(), Violation> {
        self.run_seed(seed).result
    }

    /// Runs the [seeds](each_seed_parallel), and prints what they have tested. Seeds whose result is
    /// [unknown](Violation::is_unknown) are listed, and count neither as passed nor as failed.
    ///
    /// # Panics
    /// If a seed fails. Also if the test proves too little: most results are unknown, no call has a known outcome, or a
    /// part of your own script tests nothing.
    #[track_caller]
    pub fn run(&self, seeds: Range<u64>) {
        let (summary, failed, unknown) = (Summary::new(&self.scenario), BTreeMap::new(), BTreeSet::new());
        let results = Mutex::new(Results { summary, failed, unknown, passed: 0, with_outcomes: 0 });
        let lock = || results.lock().unwrap_or_else(PoisonError::into_inner);
        each_seed_parallel(seeds, |seed| {
            if lock().failed.range(..seed).next().is_some() {
                return;
            }
            let (trial, mut results) = (self.run_seed(seed), lock());
            match &trial.result {
                Ok(()) => {
                    results.summary.add(&trial.coverage);
                    results.passed += 1;
                    results.with_outcomes += usize::from(trial.has_outcomes());
                }
                Err(violation) if violation.is_unknown() => _ = results.unknown.insert(seed),
                Err(_) => _ = results.failed.insert(seed, replay(seed)),
            }
        });
        let Results { summary, failed, unknown, passed, with_outcomes } = &*lock();
        if let Some((seed, command)) = failed.first_key_value() {
            panic!("{}", self.explain(*seed, command));
        }
        eprintln!("seeds passed: {passed}");
        if !unknown.is_empty() {
            let problem = format!(
                "seeds with an unknown result: {unknown:?}; too many calls overlap, so raise `call_interval`"
            );
            assert!(unknown.len() <= *passed, "{problem}");
            eprintln!("{problem}");
        }
        if self.is_default_scenario {
            // An actor need not write, so the default script's faults need not fire.
            eprintln!("{summary}");
        } else {
            summary.enforce();
        }
        assert!(
            *with_outcomes > 0 || is_replay(),
            "no call got a reply with a known outcome, so the test checked nothing"
        );
    }
}
