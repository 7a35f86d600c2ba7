//! Records what a report needs from a run.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tidings_core::{Input, Output, Time};

use super::alarm::FailureEvent;
use super::copies::{Copies, Following};
use super::detect::{Crash, Detection};
use super::names::Names;
use super::sample::{Sample, Samples};
use super::services::Services;
use super::spread::{Curve, Item, News, Spread};
use super::strip::{Row, Strip};
use crate::harness::cluster::Cluster;
use crate::harness::evidence::Log;
use crate::net::HostId;
use crate::rider::Rider;
use crate::run::{Outcome, Run};
use crate::script::{Scenario, Script};
use crate::timeline::Timeline;
use crate::watch::Observation;
use crate::world::World;

/// Runs a script with a seed. Returns the outcome, and measurements such as traffic and failure detection times.
#[must_use]
pub fn run_recorded(script: &Script, seed: u64) -> (Outcome, Recording) {
    let (run, recording) = record(&Scenario::of(script), seed);
    (run.outcome, recording)
}

pub(crate) fn record(scenario: &Scenario, seed: u64) -> (Run, Recording) {
    let recorder = Recorder::new();
    let mut recording = None;
    let run = scenario.run_explained(
        seed,
        |plan| plan,
        |cluster| recorder.attach(cluster),
        |cluster| recording = Some(recorder.finish(cluster)),
    );
    let mut recording = recording.expect("every run ends");
    recording.timeline.packets = run.log.iter().flat_map(Log::entries).collect();
    (run, recording)
}

/// Observes a cluster to produce a report. The cluster behaves exactly the same with and without a recorder.
///
/// A recorder reads the nodes' traces of their protocol decisions, so build the cluster with
/// [`Plan::traced`](crate::Plan::traced). Clusters started from a script already have tracing enabled.
#[derive(Clone, Debug, Default)]
pub struct Recorder(Rc<RefCell<Option<Watching>>>);

/// A fault and the time during which it was active.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultSpan {
    /// The fault's description, as in a script.
    pub what: String,
    /// When the fault began.
    pub from: Time,
    /// When the fault ended, or `None` if it was still active at the end of the run.
    pub to: Option<Time>,
}

/// The measurements that a [`Recorder`] collected during a simulation, such as traffic, gossip delays and crash
/// detection times.
#[derive(Clone, Debug)]
pub struct Recording {
    /// The number of hosts.
    pub members: usize,
    /// When the recording began.
    pub from: Time,
    /// When the recording ended. Both `from` and `to` are virtual times.
    pub to: Time,
    /// Number of members that a node gossips to in each round.
    pub fanout: usize,
    /// Length of a gossip round.
    pub gossip_interval: Duration,
    /// Share of the datagrams that the network lost.
    pub loss: f64,
    /// A time series of the cluster's traffic, gossip queue lengths and health scores, oldest sample first.
    pub samples: Vec<Sample>,
    /// The gossiped updates, with how fast each one spread. At most 50,000 are tracked.
    pub items: Vec<Item>,
    /// Number of updates that were not tracked because [`items`](Self::items) was full.
    pub items_left_out: u64,
    /// How fast each kind of gossiped update (joins, user events and so on) spread. Each curve combines all updates of
    /// one kind, and gives the fraction of members reached over time.
    pub curves: Vec<(News, Curve)>,
    /// How many duplicate updates members received, and how many hops the updates took. Covers only [ring
    /// gossip](tidings_core::config::Gossip::rings), in which each member forwards updates to a few fixed neighbors.
    pub copies: Copies,
    /// The processes that crashed, with the time it took to detect each crash.
    pub crashes: Vec<Crash>,
    /// The first 20,000 events in which a node told its application that a member had failed.
    pub failures: Vec<FailureEvent>,
    /// Number of "member failed" events in each class (real crash, false positive and so on), in the order of
    /// [`Alarm::ALL`](super::Alarm::ALL). All events are counted, even those that did not fit in the
    /// `failures` list.
    pub failure_counts: [u64; 5],
    /// Number of times that a member corrected gossip about itself, such as a suspicion that it had failed.
    pub refuted: u64,
    /// The state of each member over time, for at most 2,000 members. In clusters of more than 100 hosts, members that
    /// stayed healthy and were always considered alive are omitted.
    pub rows: Vec<Row>,
    /// Whether the per-member state history, [`rows`](Self::rows), omits members because it reached its limit of 2,000.
    pub rows_left_out: bool,
    /// Whether the recorder watched the member lists of only a sample of the hosts, as it does in clusters of more than
    /// 256 hosts. If so, [`rows`](Self::rows) shows how those hosts saw each member, not how the whole cluster did.
    pub holders_sampled: bool,
    /// The faults, in the order in which they began.
    pub faults: Vec<FaultSpan>,
    /// A log of what your application code (the [actors](crate::Plan::actors)) did on each host during the run. Empty
    /// if the cluster has no actors.
    pub timeline: Timeline,
}

#[derive(Debug)]
struct Watching {
    from: Time,
    names: Names,
    samples: Samples,
    spread: Spread,
    copies: Following,
    detection: Detection,
    strip: Strip,
    services: Services,
    faults: Vec<FaultSpan>,
}

impl Recorder {
    /// Creates a recorder that is not attached to a cluster yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Starts recording `cluster`, and discards any recording in progress.
    pub fn attach<R: Rider>(&self, cluster: &mut Cluster<R>) {
        *self.0.borrow_mut() = Some(Watching {
            from: cluster.now(),
            names: Names::default(),
            samples: Samples::new(cluster.now()),
            spread: Spread::default(),
            copies: Following::default(),
            detection: Detection::default(),
            strip: Strip::new(cluster.hosts().len()),
            services: Services::new(cluster),
            faults: Vec::new(),
        });
        let watching = self.0.clone();
        cluster.watch_from_now(move |world: &World<R>, host: HostId, observed: &Observation<'_>| {
            if let Some(watching) = watching.borrow_mut().as_mut() {
                watching.see(world, host, observed);
            }
            None
        });
    }

    /// Ends the recording, and returns the recorded data.
    ///
    /// # Panics
    /// If the recorder is not attached to a cluster.
    #[must_use]
    pub fn finish<R: Rider>(&self, cluster: &Cluster<R>) -> Recording {
        let watching = self.0.borrow_mut().take();
        watching
            .expect("the recorder must be attached to a cluster before `finish` is called")
            .finish(cluster)
    }
}

impl Watching {
    fn see<R: Rider>(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) {
        self.end_due_steps(world);
        match observed {
            Observation::Started => {
                self.names.learn(world.hosts()[host].name(), host);
                self.detection.on_start(world, host);
                self.strip.on_start_or_stop(world, &self.names, host, true);
            }
            Observation::Stopped => {
                self.detection.on_stop(world, host);
                self.strip.on_start_or_stop(world, &self.names, host, false);
            }
            Observation::Fault { begins, what, .. } => self.on_fault(world, *begins, what.to_string()),
            Observation::Output(Output::Trace(trace)) => {
                let decision = &trace.decision;
                self.strip.on_decision(&self.names, host, decision);
                self.detection.on_decision(world, &self.names, host, (decision, &trace.cause));
                let subject = match decision {
                    tidings_core::Decision::State { member, .. } => self.names.host(member),
                    _ => None,
                };
                self.spread.on_decision(world, host, decision, subject);
            }
            Observation::Output(Output::Event(event)) => {
                self.spread.on_event(world, host, event);
                self.detection.on_event(world, &self.names, host, event);
            }
            Observation::Output(output) => self.samples.on_output(host, output),
            Observation::Input(Input::Datagram { from, payload }) => {
                self.copies.on_arrival(world, host, *from, payload);
            }
            _ => {}
        }
    }

    fn end_due_steps<R: Rider>(&mut self, world: &World<R>) {
        while self.samples.due() <= world.now() {
            self.strip.on_fault(world, &self.names);
            self.strip.end(world);
            self.services.end(world);
            if self.samples.end(world, self.samples.due()) {
                self.strip.halve();
                self.services.halve();
            }
        }
    }

    fn on_fault<R: Rider>(&mut self, world: &World<R>, begins: bool, what: String) {
        let now = world.now();
        if begins {
            self.faults.push(FaultSpan { what, from: now, to: None });
        } else if let Some(span) = self.faults.iter_mut().find(|span| span.to.is_none() && span.what == what)
        {
            span.to = Some(now);
        }
    }

    fn finish<R: Rider>(mut self, cluster: &Cluster<R>) -> Recording {
        self.end_due_steps(cluster);
        let net = cluster.net();
        let config = cluster.hosts().first().map(|host| host.config());
        let timeline =
            cluster.world.timeline.as_ref().map(|recorder| recorder.timeline()).unwrap_or_default();
        Recording {
            members: cluster.hosts().len(),
            from: self.from,
            to: cluster.now(),
            fanout: config.map_or(3, |config| config.gossip.nodes),
            gossip_interval: config.map_or(Duration::from_millis(200), |config| config.gossip.interval),
            loss: net.lost as f64 / net.datagrams.max(1) as f64,
            samples: self.samples.done,
            items: self.spread.items,
            items_left_out: self.spread.left_out.len() as u64,
            curves: self.spread.curves.into_iter().collect(),
            copies: self.copies.finish(),
            crashes: self.detection.crashes,
            failures: self.detection.failures,
            failure_counts: self.detection.counts,
            refuted: self.detection.refuted,
            rows_left_out: self.strip.left_out,
            holders_sampled: self.strip.is_sampled(),
            rows: self.strip.rows,
            faults: self.faults,
            timeline: Timeline { services: self.services.views, ..timeline },
        }
    }
}
