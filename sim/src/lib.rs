//! A deterministic simulator of whole Tidings clusters.
//!
//! It drives the same [`Node`](tidings_core::Node) that the agent runs: a thousand of them in one thread, in
//! virtual time, on a network that drops, delays, duplicates and corrupts packets, on machines that crash,
//! freeze and lose power. One RNG seed determines the run, byte for byte.
//!
//! # Building, running and inspecting a cluster
//!
//! A [`Plan`] describes a cluster; [`Plan::start`] creates it. Its nodes start converged, unless they are set
//! to start [alone](Plan::alone). Time passes only in [`run`](Cluster::run) and
//! [`eventually`](Cluster::eventually), and costs almost nothing.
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
//! // Below the shorthands is the node itself, as the agent would see it.
//! let node = cluster.host(3).node().unwrap();
//! assert_eq!(node.view().len(), 5);
//! ```
//!
//! # Fault injection and assertions
//!
//! ```
//! use std::time::Duration;
//! use tidings_core::{MemberEventKind, Status};
//! use tidings_sim::{Cluster, FaultKind, Pick};
//!
//! let secs = Duration::from_secs;
//! let mut cluster = Cluster::lan(5).seed(7).start();
//!
//! // One host is partitioned, and is declared failed.
//! cluster.run(secs(5)).partition(&[4]);
//! cluster.eventually(secs(60), |c| c.status(0, 4) == Some(Status::Failed));
//!
//! // The two sides reconnect without an operator.
//! cluster.heal();
//! cluster.eventually(secs(90), |c| c.converged());
//! cluster.assert(|c| !c.heard(0, MemberEventKind::Join, 4).is_empty());
//!
//! // Every fault of a script is available in tests too.
//! cluster.trouble(secs(20), FaultKind::SlowCpu { members: Pick::Random(1), service: secs(1) / 50, queue_bytes: None });
//! cluster.loss(0.1).run(secs(20)).heal();
//! cluster.eventually(secs(60), |c| c.converged());
//! ```
//!
//! # In your tests, with many seeds
//!
//! [`each_seed`] runs a test once per seed. A failure reports the seed, the virtual time, the members that
//! disagree, their views, the command that reproduces it (`TIDINGS_SIM_SEED=17 cargo test NAME`), and the
//! test as a [`Script`] that the command line can shrink and trace. Set `TIDINGS_SIM_SEEDS=0..10000` for
//! nightly runs.
//!
//! ```
//! use std::time::Duration;
//! use tidings_sim::{Cluster, each_seed};
//!
//! # /*
//! #[test]
//! # */
//! fn a_restarted_member_is_back_within_a_minute() {
//!     each_seed(0..10, |seed| {
//!         let mut cluster = Cluster::lan(6).seed(seed).start();
//!         cluster.crash(3).run(Duration::from_secs(20)).restart(3);
//!         cluster.eventually(Duration::from_secs(60), |c| c.converged());
//!     });
//! }
//! # a_restarted_member_is_back_within_a_minute();
//! ```
//!
//! # Invariants: the protocol's and your own
//!
//! [`Checks`] verifies the protocol's invariants at every event. Your own can inspect the cluster after each
//! input of a node ([`Cluster::invariant`]), or observe each packet and decision ([`Watch`]).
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
//!     (failed > 4).then(|| format!("n0 holds {failed} failed"))
//! });
//! cluster.partition(&[1, 2]).run(Duration::from_secs(60)).heal();
//!
//! // Cut off from all others, n0 breaks the second.
//! cluster.partition(&[0]);
//! let wrong = cluster.try_run(Duration::from_secs(60)).unwrap_err();
//! assert_eq!(wrong.invariant, "most members are alive");
//! ```
//!
//! # Workloads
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
//! A script is a run as text: written by hand, generated from a seed ([`Script::expand`]) or recorded from a
//! test ([`Cluster::script`]). Each fault has its own RNG stream, so removing one does not change the random
//! choices of the others.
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
//! // What the seed drew, as a script of its own.
//! let recorded = Script::parse(&script.expand(11).to_text())?;
//! assert_eq!(recorded.fault.len(), 3);
//! assert_eq!(run::run(&recorded, 11).digest, outcome.digest);
//!
//! // The cluster at a given time, for inspection.
//! let (cluster, violation) = run::stop_at(&script, 11, Time::from_nanos(12_500_000_000));
//! assert_eq!((cluster.hosts().len(), violation), (6, None));
//! assert!(shrink(&script, 11, 10).is_none(), "nothing fails that could be made smaller");
//! # Ok::<(), String>(())
//! ```
//!
//! # Forking a run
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
//! assert_ne!(calm.digest(), other.digest());
//! ```
//!
//! # Your own state machine
//!
//! Most bugs are in what an application builds on membership: leaders, shards, replicas. A [`Rider`] is your
//! state machine on each node. It receives the node's events, issues commands, and sends messages to other
//! riders through the same faults. `examples/rider.rs` shows in virtual minutes why electing the first live
//! member is unsafe.
//!
//! # The parts
//!
//! * [`Plan`] describes a cluster, [`Cluster`] is the API for tests, [`World`] is the event loop below it.
//! * [`Fault`] and [`Work`] are what a script plans.
//! * [`Watch`] observes every event, [`report::Recorder`] charts a run, and [`statistics`] aggregates many.
//! * [`Queue`] orders pending events, [`SeededRng`] makes all random choices.
//!
//! Modules that are hidden from this documentation are made for the command line, and may change with any version.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

mod action_log;
#[doc(hidden)]
pub mod bench;
pub mod build;
mod capture;
pub mod check;
pub mod cli;
mod clock;
mod cluster;
pub mod compare;
mod decode;
mod defaults;
mod detection;
mod digest;
mod disk;
mod evidence;
pub mod explain;
mod failure;
pub mod faults;
mod files;
mod hash;
mod host;
#[cfg(feature = "testing")]
mod marks;
#[doc(hidden)]
pub mod net;
#[doc(hidden)]
pub mod paper;
mod plan;
mod queue;
mod recorded;
pub mod registry;
mod replies;
pub mod report;
mod rider;
mod rng;
pub mod run;
mod schedule;
pub mod script;
mod selector;
pub mod shrink;
pub mod span;
#[doc(hidden)]
pub mod speed;
pub mod spread;
pub mod statistics;
mod storm;
mod streams;
mod ties;
mod trace;
mod traffic;
mod wake;
mod watch;
mod workload;
mod world;
mod xml;

pub use crate::capture::Packet;
pub use crate::check::Checks;
pub use crate::clock::Clock;
pub use crate::cluster::Cluster;
pub use crate::digest::Digest;
pub use crate::disk::Disk;
pub use crate::failure::each_seed;
pub use crate::faults::{
    Core, CrashPoint, Fate, Fault, FaultKind, ForgedMessage, Group, LinkPick, Pick, RestartMode, Shape,
};
#[doc(hidden)]
pub use crate::faults::{Lie, Moment, Return, Trouble};
pub use crate::host::{Host, Machine};
#[doc(inline)]
pub use crate::net::{HostId, Latency, Net, address};
pub use crate::plan::Plan;
pub use crate::queue::Queue;
pub use crate::registry::{Registration, RegistrySettings, RegistryTask};
pub use crate::replies::Answers;
pub use crate::report::{Recorder, Report};
pub use crate::rider::{Rider, RiderInput, RiderOutput, RiderStream};
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::rng::Draw;
pub use crate::rng::{Purpose, SeededRng};
pub use crate::script::Script;
pub use crate::watch::{Observation, Violation};
pub use crate::workload::{Task, Work};
pub use crate::world::{Disagreement, Start, Tally, Watch, World};

#[doc(hidden)]
#[deprecated(note = "it is called `Observation`")]
pub type Sight<'a> = Observation<'a>;

/// The README's code runs as a doctest.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadMe;
