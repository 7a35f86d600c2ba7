//! A deterministic simulator for testing Tidings clusters and the services that you build on them.
//!
//! The simulator runs the same [`Node`](tidings_core::Node) code as the agent, in virtual time. A single thread can run
//! a thousand nodes. The simulated network can drop, delay, duplicate and corrupt packets, and the simulated machines
//! can crash, freeze and lose power. One random seed determines everything that happens in a simulation (a *run*), so
//! you can replay any failure exactly.
//!
//! # Building, running and inspecting a cluster
//!
//! Describe a cluster with a [`Plan`], and call [`Plan::start`] to create it. By default, the nodes already know each
//! other when they start. Use [`Plan::alone`] to start each node without any knowledge of the others. Virtual time
//! advances only when you call a method such as [`run`](Cluster::run) or [`eventually`](Cluster::eventually), and
//! passes much faster than real time.
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::Status;
//! use tidings_sim::Cluster;
//!
//! let secs = Duration::from_secs;
//! let mut cluster = Cluster::lan(5)
//!     .seed(7)
//!     .configure(|host, config| config.tags.insert("rack", if host < 3 { "a" } else { "b" }))
//!     .start();
//! cluster.run(secs(10));
//! cluster.event(2, "deploy", b"v1.2");
//! cluster.run(secs(2));
//!
//! assert_eq!(cluster.status(0, 4), Some(Status::Alive));
//! assert_eq!(cluster.member(0, 4).unwrap().tags().get("rack"), Some("b"));
//! assert!((0..5).all(|host| cluster.user_events(host, "deploy").len() == 1));
//! // If the helper methods are not enough, inspect the node directly.
//! let node = cluster.host(3).node().unwrap();
//! assert_eq!(node.view().len(), 5);
//! ```
//!
//! # Fault injection and assertions
//!
//! Inject a fault, then use [`eventually`](Cluster::eventually) to assert that a condition becomes true within a time
//! limit.
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::{MemberEventKind, Status};
//! use tidings_sim::{Cluster, FaultKind, Pick};
//!
//! let secs = Duration::from_secs;
//! let mut cluster = Cluster::lan(5).seed(7).start();
//!
//! // Partition one host from the others, which then declare it failed.
//! cluster.run(secs(5)).partition(&[4]);
//! cluster.eventually(secs(60), |c| c.status(0, 4) == Some(Status::Failed));
//!
//! // Once the partition heals, the two sides reconnect automatically.
//! cluster.heal();
//! cluster.eventually(secs(90), |c| c.converged());
//! cluster.assert(|c| !c.heard(0, MemberEventKind::Join, 4).is_empty());
//!
//! // Tests can inject any fault that scripts support.
//! cluster.trouble(secs(20), FaultKind::SlowCpu { members: Pick::Random(1), service: secs(1) / 50, queue_bytes: None });
//! cluster.loss(0.1).run(secs(20)).heal();
//! cluster.eventually(secs(60), |c| c.converged());
//! ```
//!
//! # Running a test with many seeds
//!
//! [`each_seed`] runs a test once per seed, and [`each_seed_parallel`] spreads those runs over all CPU cores. A failure
//! report shows the seed, the virtual time, and the member lists of any members that disagree with each other. It also
//! includes a command that reproduces the failure (`TIDINGS_SIM_SEED=17 cargo test NAME`), and a [`Script`] that
//! describes the run. With the `tidings-sim` command, you can trace that script, or *shrink* it to only the parts that
//! cause the failure. To try many more seeds within a time limit, for example in a nightly build, set
//! `TIDINGS_SIM_SEEDS=0..100000 TIDINGS_SIM_BUDGET=10m`.
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::Status;
//! use tidings_sim::{Cluster, each_seed};
//!
//! # /*
//! #[test]
//! # */
//! fn a_restarted_member_is_back_within_a_minute() {
//!     each_seed(0..10, |seed| {
//!         let mut cluster = Cluster::lan(6).seed(seed).start();
//!         cluster.crash(3).run(Duration::from_secs(20));
//!         cluster.assert(|c| c.all_hold(3, Some(Status::Failed)));
//!         cluster.restart(3);
//!         cluster.eventually(Duration::from_secs(60), |c| c.all_hold(3, Some(Status::Alive)));
//!     });
//! }
//! # a_restarted_member_is_back_within_a_minute();
//! ```
//!
//! # Your own service
//!
//! Most bugs are in the logic that applications build on top of membership, such as leader election, sharding and
//! replication. To test that logic, write your service as an [`Actor`](tidings_core::Actor). [`Plan::actors`] runs the
//! actor on every member, with its storage on a simulated disk. In production, `spawn_actor` from `tidings-tokio` runs
//! the same code. Here is a page hit counter and its test:
//!
//! ```
//! use std::{collections::BTreeMap, time::Duration};
//! use tidings_core::actor::{Actor, Bytes, CallId, Context, RequestError, RequestId, Token};
//! use tidings_core::{Member, Status, View};
//!
//! /// Counts page hits. Of the `size` members that run it, one owns each page and stores its count.
//! ///
//! /// Counts are never copied, so a member that leaves or is removed takes its counts with it. When a
//! /// replacement moves a page, the new owner counts only the hits that it has received itself.
//! #[derive(Debug, Default)]
//! pub struct Hits {
//!     pub size: usize,
//!     pub calls: BTreeMap<Token, CallId>,
//! }
//!
//! impl Hits {
//!     /// Returns `None` while this member is still joining, or a replacement is only half done.
//!     fn owner<'a>(&self, view: &'a View, page: &[u8]) -> Option<&'a str> {
//!         let is_counter = |member: &Member| member.tags().get("app") == Some("hits");
//!         let known = view.iter().filter(|it| it.status() != Status::Left && is_counter(it)).count();
//!         view.owner(page, is_counter).filter(|_| known == self.size).map(Member::name)
//!     }
//! }
//!
//! impl Actor for Hits {
//!     type Call = String; // a page was hit
//!     type CallReply = Option<u64>; // its hits so far; `None`: unknown, this one may have been counted
//!
//!     fn on_call(&mut self, cx: &mut Context<'_, Self>, call: CallId, page: String) {
//!         let Some(owner) = self.owner(cx.members(), page.as_bytes()) else { return cx.reply(call, None) };
//!         self.calls.insert(cx.request(owner, page, Duration::from_secs(2)), call);
//!     }
//!
//!     fn on_request(&mut self, cx: &mut Context<'_, Self>, id: RequestId, _from: &str, page: &Bytes) {
//!         if self.owner(cx.members(), page) != Some(cx.name()) {
//!             return cx.reject(id, "this member does not own the page");
//!         }
//!         let hits = 1 + cx.storage().get(&page[..]).and_then(number).unwrap_or(0);
//!         match cx.persist(page, hits.to_string()) {
//!             Ok(()) => cx.respond(id, hits.to_string()), // sent once the count is on disk
//!             Err(error) => cx.reject(id, &error.to_string()),
//!         }
//!     }
//!
//!     fn on_response(&mut self, cx: &mut Context<'_, Self>, request: Token, hits: Result<Bytes, RequestError>) {
//!         if let Some(call) = self.calls.remove(&request) {
//!             cx.reply(call, hits.ok().as_ref().and_then(number));
//!         }
//!     }
//! }
//!
//! fn number(text: &Bytes) -> Option<u64> {
//!     std::str::from_utf8(text).ok()?.parse().ok()
//! }
//!
//! use tidings_sim::{Cluster, FaultKind, Pick, RestartMode, each_seed_parallel};
//!
//! # /*
//! #[test]
//! # */
//! fn no_confirmed_hit_is_lost() {
//!     let secs = Duration::from_secs;
//!     each_seed_parallel(0..10, |seed| {
//!         let plan = Cluster::lan(5).seed(seed).configure(|_, config| config.tags.insert("app", "hits"));
//!         let mut cluster = plan.actors(|_| Hits { size: 5, ..Hits::default() }).start();
//!         let mut confirmed = 0;
//!         for n in 1..=30 {
//!             // At any given time, one of the five members is without power.
//!             let (members, comes_back) = (Pick::Random(1), RestartMode::WithState);
//!             cluster.trouble(secs(10), FaultKind::PowerLoss { members, comes_back });
//!             let call = cluster.call(n as usize % 5, "/index".into());
//!             cluster.run(secs(10));
//!             if let Some(Some(hits)) = cluster.reply(call) {
//!                 confirmed += 1;
//!                 assert!((confirmed..=n).contains(hits));
//!             }
//!         }
//!         assert!(confirmed > 1, "too few hits were confirmed to check anything");
//!     });
//! }
//! # no_confirmed_hit_is_lost();
//! ```
//!
//! If you remove the `size` check from `owner`, the test fails, because a member that has just restarted knows only
//! itself and assumes that it owns every page. [`ActorTest`] generates random calls and faults for you, and shrinks a
//! failure. To drive the actors yourself, use [`Script::start_with`] and [`shrink::shrink_with`], as `examples/lease.rs`
//! does.
//!
//! A test that fails prints a [`Timeline`] of what the actors did. The [`history`] module checks that their replies are
//! linearizable, and [`Sometimes`] asserts that the test reaches the cases that it was written for.
//!
//! If your service needs to send its own datagrams or open its own streams, implement [`Rider`] instead. Like an actor,
//! a rider is a state machine that runs alongside each node, but a rider works only in the simulator.
//! `examples/rider.rs` uses a rider to show why it is unsafe to choose a leader by sorting the live members by name and
//! taking the first. Within a few minutes of virtual time, a network partition produces two leaders.
//!
//! # Checking invariants
//!
//! An invariant is a condition that must always hold. The [`Checks`] type verifies the protocol's built-in invariants
//! at every step of the simulation. To add your own invariant, use [`Cluster::invariant`], which inspects the cluster
//! after each input to a node. To observe every packet and protocol decision, implement [`Watch`].
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::Status;
//! use tidings_sim::{Checks, Cluster};
//!
//! let mut cluster = Cluster::lan(8).seed(3).traced().start();
//! cluster.watch_from_now(Checks::new());
//! cluster.invariant("most members are alive", |c| {
//!     let failed = (1..8).filter(|of| c.status(0, *of) == Some(Status::Failed)).count();
//!     (failed > 4).then(|| format!("n0 considers {failed} members failed"))
//! });
//! cluster.partition(&[1, 2]).run(Duration::from_secs(60)).heal();
//!
//! // Isolating n0 from all other members violates the custom invariant.
//! cluster.partition(&[0]);
//! let wrong = cluster.try_run(Duration::from_secs(60)).unwrap_err();
//! assert_eq!(wrong.invariant, "most members are alive");
//! ```
//!
//! # Workloads
//!
//! A workload ([`Work`]) makes members perform a task on a schedule. This workload sends one user event per second for
//! ten seconds.
//!
//! ```
//! use std::time::Duration;
//! use tidings_sim::{Cluster, Pick, Task, Work};
//!
//! let secs = Duration::from_secs;
//! let mut cluster = Cluster::lan(5).start();
//! let what = Task::Event { members: Pick::Random(1), name: "tick".into(), bytes: 64 };
//! cluster.work(Work { at: secs(1), every: Some(secs(1)), times: 10, stream: None, what });
//! cluster.run(secs(20));
//! assert_eq!(cluster.user_events(4, "tick").len(), 10);
//! ```
//!
//! # Scripts
//!
//! A script describes a run as text. You can write a script by hand, generate one from a seed ([`Script::expand`]) or
//! record one from a test ([`Cluster::script`]). Each fault has its own stream of random numbers, so removing one fault
//! does not change the random choices of the others. A [`Scenario`] is a script that can also have expectations, and the
//! agent's profiles and timings.
//!
//! ```
//! use tidings_core::Time;
//! use tidings_sim::{Script, run, shrink::shrink};
//!
//! let script = Script::parse(
//!     r#"
//!     members = 6
//!     time = "30s"
//!     random = { faults = 3, work = 2 }
//!     "#,
//! )?;
//! let outcome = run::run(&script, 11);
//! assert_eq!(outcome.violation, None);
//!
//! // Expand the random faults for seed 11 into an explicit script, which produces the same run.
//! let recorded = Script::parse(&script.expand(11).to_text())?;
//! assert_eq!(recorded.fault.len(), 3);
//! assert_eq!(run::run(&recorded, 11).digest, outcome.digest);
//!
//! // Stop the run at a given time to inspect the cluster.
//! let (cluster, violation) = run::stop_at(&script, 11, Time::from_nanos(12_500_000_000));
//! assert_eq!((cluster.hosts().len(), violation), (6, None));
//! assert!(shrink(&script, 11, 10).is_none(), "a passing run has nothing to shrink");
//! # Ok::<(), String>(())
//! ```
//!
//! # Forking a run
//!
//! [`Cluster::fork`] copies a running cluster, so that you can try different faults from the same starting point.
//!
//! ```
//! use std::time::Duration;
//! use tidings_sim::Cluster;
//!
//! let mut calm = Cluster::lan(5).start();
//! calm.run(Duration::from_secs(10));
//! let mut other = calm.fork();
//! other.crash(2).run(Duration::from_secs(30));
//! calm.run(Duration::from_secs(30));
//! assert!(calm.host(2).node().is_some() && other.host(2).node().is_none());
//! assert_ne!(calm.digest(), other.digest());
//! ```
//!
//! # Main types
//!
//! * [`Plan`] describes a cluster, [`Cluster`] is the API for tests, and [`World`] is the underlying event loop.
//! * [`Fault`] and [`Work`] are the faults and workloads that a script schedules.
//! * Implement [`Watch`] to observe every step of a run. Use [`report::Recorder`] to draw charts of a run, and the
//!   [`statistics`] module to summarize many runs.
//! * The [`federation`] module simulates multiple datacenters.
//! * [`Queue`] orders the simulator's pending events by time, and [`SeededRng`] generates the random numbers for all of
//!   the simulator's choices.
//!
//! # Features
//!
//! * `cli` (default): the `tidings-sim` command and the `cli` module. Turn it off in your dev-dependencies to avoid
//!   building `clap` and `indicatif`.
//!
//! Modules hidden from this documentation exist for the `tidings-sim` command. New programs should not use them.
#![forbid(unsafe_code)]
#![deny(missing_docs)]
// Some private helpers, such as the filters for traces, serve only the command line.
#![cfg_attr(not(feature = "cli"), allow(dead_code))]

// This comes first, so that all other modules see its macro.
#[macro_use]
mod invariant;

mod actor;
mod actor_test;
pub mod build;
pub mod check;
#[cfg(feature = "cli")]
pub mod cli;
mod decode;
mod digest;
mod events;
mod expect;
pub mod explain;
pub mod faults;
pub mod federation;
mod harness;
pub mod history;
mod lasting;
mod machine;
#[cfg(feature = "testing")]
mod marks;
mod measure;
#[doc(hidden)]
pub mod net;
#[doc(hidden)]
pub mod paper;
pub mod registry;
mod replies;
pub mod report;
mod rider;
mod rng;
pub mod run;
pub mod script;
mod selector;
pub mod shrink;
pub mod span;
mod streams;
mod timeline;
mod trace;
mod traffic;
mod util;
mod watch;
mod workload;
mod world;

pub use crate::actor::ActorRider;
pub use crate::actor_test::ActorTest;
pub use crate::check::Checks;
pub use crate::digest::Digest;
pub use crate::faults::{
    Core, CrashPoint, Fate, Fault, FaultKind, ForgedMessage, Group, LastingFault, LinkPick, Pick,
    RestartMode, Shape,
};
#[doc(hidden)]
pub use crate::faults::{Lie, Moment, Return, Trouble};
#[doc(hidden)]
pub use crate::measure::bench;
pub use crate::measure::{compare, spread, statistics};
#[doc(inline)]
pub use crate::net::{HostId, Latency, Net, address};
pub use crate::registry::{Registration, RegistrySettings, RegistryTask};
pub use crate::replies::Answers;
pub use crate::report::{Recorder, Report};
pub use crate::rider::{Rider, RiderInput, RiderOutput, RiderStream};
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::rng::Draw;
pub use crate::rng::{Purpose, SeededRng};
pub use crate::script::{Scenario, Script};
pub use crate::timeline::Timeline;
#[doc(hidden)]
pub use crate::util::speed;
pub use crate::watch::{Observation, Violation};
pub use crate::workload::{Task, Work};
pub use crate::world::{Disagreement, Start, Tally, Watch, World};
pub use events::queue::Queue;
pub use harness::capture::Packet;
pub use harness::cluster::Cluster;
pub use harness::plan::Plan;
pub use harness::seeds::{each_seed, each_seed_parallel};
pub use harness::sometimes::Sometimes;
pub use machine::clock::Clock;
pub use machine::disk::Disk;
pub use machine::host::{Host, Machine};

#[doc(hidden)]
#[deprecated(note = "renamed to `Observation`")]
pub type Sight<'a> = Observation<'a>;

/// The README's code runs as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadMe;
