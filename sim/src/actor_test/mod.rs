//! Tests an actor with random calls and faults, and explains the first failure.

mod panics;
mod trial;
mod verdicts;
mod watchdog;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tidings_core::Actor;

use self::trial::Trial;
use self::watchdog::Watchdog;
use crate::actor::ActorRider;
use crate::harness::cluster::Cluster;
use crate::harness::plan::Plan;
use crate::harness::seeds::{each_seed_parallel, is_replay, replay_commands};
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
/// faults have ended, so that they notice lost data. The test then waits for the cluster to converge, calls every member
/// again, and [requires replies](Self::require_replies). This is the default script:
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
    requires_replies: bool,
    requires_determinism: bool,
    hang_timeout: Duration,
    watchdog: Watchdog,
}

/// The results of the seeds so far.
struct Results<'a> {
    summary: Summary<'a>,
    failed: BTreeMap<u64, Violation>,
    unknown: BTreeSet<u64>,
    passed: usize,
    /// The number of passed seeds in which the check had a reply to look at.
    with_outcomes: usize,
}

impl Results<'_> {
    fn add<A: Actor>(&mut self, seed: u64, trial: &Trial<A>) {
        match &trial.result {
            Ok(()) => {
                self.summary.add(&trial.coverage);
                self.passed += 1;
                self.with_outcomes += usize::from(trial.has_outcomes());
            }
            Err(violation) if violation.is_unknown() => _ = self.unknown.insert(seed),
            Err(violation) => _ = self.failed.insert(seed, violation.clone()),
        }
    }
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
            requires_replies: true,
            requires_determinism: true,
            hang_timeout: Duration::from_secs(120),
            watchdog: Watchdog::default(),
        }
    }

    /// Replaces the default script. The scenario's expectations apply, and `quiet` limits the wait for the cluster to
    /// converge.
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

    /// Sets whether the service must recover from the faults. Default: `true`.
    ///
    /// Once the cluster has converged, each member must reply to at least one new call. While one has not, the test keeps
    /// calling for two more minutes. If some members stay down, one
    /// reply from any member is enough, and without a majority none is required. With a
    /// [`Model`](crate::history::Model), one of those calls, on any member, must also have a known outcome, unless the script can take
    /// a member's data away. Turn this off for a service
    /// that rightly gives no replies, or only on some members.
    ///
    /// In a larger cluster, only the first 16 members get these calls. A script with a `core` requires no replies, because its
    /// other members keep their faults.
    pub fn require_replies(self, is_required: bool) -> Self {
        ActorTest { requires_replies: is_required, ..self }
    }

    /// Sets whether [`run`](Self::run) repeats its first seed, and fails if the two runs differ. Default: `true`.
    ///
    /// The comparison includes the `Debug` output of replies. Without determinism, a failure may not repeat.
    pub fn require_determinism(self, is_required: bool) -> Self {
        ActorTest { requires_determinism: is_required, ..self }
    }

    /// Sets how much real time may pass without any virtual time passing. Default: 2 minutes.
    ///
    /// After that time, [`run`](Self::run) prints the seed and **ends the test process,** because it cannot stop a thread
    /// that hangs. If you replay a single seed, it only prints, so that you can use a debugger. A seed that is still making
    /// progress after that time is named too, but continues.
    ///
    /// # Panics
    /// If the timeout is less than a second.
    #[track_caller]
    pub fn hang_timeout(self, timeout: Duration) -> Self {
        assert!(timeout >= Duration::from_secs(1), "the timeout for a hang must be at least 1 s");
        ActorTest { hang_timeout: timeout, ..self }
    }

    /// Runs one seed once, without shrinking.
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
    /// If a seed fails or is not deterministic. Also if the test proves too little: most results are unknown, no call
    /// has a known outcome, or a part of your own script tests nothing.
    #[track_caller]
    pub fn run(&self, seeds: Range<u64>) {
        let (summary, failed, unknown) = (Summary::new(&self.scenario), BTreeMap::new(), BTreeSet::new());
        let results = Mutex::new(Results { summary, failed, unknown, passed: 0, with_outcomes: 0 });
        let (lock, replay) = (|| results.lock().unwrap_or_else(PoisonError::into_inner), replay_commands());
        let failure = self.watchdog.during(self.hang_timeout, &replay, || {
            let first = AtomicU64::new(u64::MAX);
            each_seed_parallel(seeds, |seed| {
                first.fetch_min(seed, Ordering::Relaxed);
                if lock().failed.range(..seed).next().is_none() {
                    let trial = self.run_seed(seed);
                    lock().add(seed, &trial);
                }
            });
            let (failed, first) = (lock().failed.pop_first(), first.into_inner());
            match failed {
                Some((seed, violation)) => Some(self.explain(seed, &violation, &replay(seed))),
                None if self.requires_determinism && first != u64::MAX => {
                    self.find_difference(first, &replay(first))
                }
                None => None,
            }
        });
        if let Some(text) = failure {
            panic!("{text}");
        }
        let Results { summary, unknown, passed, with_outcomes, .. } = &*lock();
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
