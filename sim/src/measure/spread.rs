//! Measures how fast user events and crash reports spread on a network with packet loss, and how much traffic they
//! cause.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tidings_core::{Event, Input, MemberEventKind, Node, Output, Time};

use crate::harness::cluster::Cluster;
use crate::net::{HEADER_BYTES, HostId, Latency};
use crate::speed::Stopwatch;
use crate::watch::Observation;
use crate::world::World;

/// Minimum and maximum one-way latency between members.
const LATENCY: (Duration, Duration) = (Duration::from_micros(200), Duration::from_micros(700));
/// An event that takes longer counts as missed.
const LATE: Duration = Duration::from_secs(2);

/// The parameters of an experiment that measures how user events and crash reports spread through a cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Spread {
    /// Number of members.
    pub members: usize,
    /// The fraction of datagrams that are lost.
    pub loss: f64,
    /// Number of user events. The members take turns sending them.
    pub events: usize,
    /// The time between events.
    pub every: Duration,
    /// The fraction of members that crash after the events.
    pub crash: f64,
    /// Whether members use [ring gossip](tidings_core::config::Gossip::rings), which sends updates to neighbors on hash
    /// rings of member names instead of to random members.
    pub rings: bool,
    /// The fraction of members that gossip to random members even if [`rings`](Self::rings) is `true`. Use it to
    /// simulate a partly upgraded cluster.
    pub old: f64,
}

/// The results of [`Spread::measure`].
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Spreading {
    /// Mean number of copies of each event that a member received.
    pub copies: f64,
    /// Mean number of datagrams that a member received for each user event, after subtracting the traffic of an idle
    /// cluster.
    pub packets: f64,
    /// Mean number of bytes, including packet headers, that a member received for each user event, after subtracting
    /// the traffic of an idle cluster.
    pub bytes: f64,
    /// The median, 99th percentile and maximum time from sending a user event to its delivery at a member.
    pub reached: [Duration; 3],
    /// A pair `(late, total)`. `total` counts one expected delivery of each user event to each member. `late` counts
    /// those that took more than two seconds or never happened.
    pub late: (usize, usize),
    /// Number of members that crashed.
    pub crashed: usize,
    /// Time from the crashes, which all happen at once, until any member first marked a crashed member as failed.
    pub noticed: Duration,
    /// The longest time that news of any one crash took to spread, measured from the first member to the last member
    /// that marked the crashed member as failed.
    pub known: Duration,
    /// Mean number of datagrams that a surviving member received for each member that crashed, after subtracting the
    /// traffic of an idle cluster.
    pub crash_packets: f64,
    /// Real seconds that the simulator needed for each simulated second while the cluster was detecting the crashes.
    pub crash_time: f64,
}

/// Datagrams and bytes received so far by all members.
fn received(cluster: &Cluster) -> (u64, u64) {
    let metrics = cluster.hosts().iter().filter_map(|host| host.node()).map(Node::metrics);
    metrics.fold((0, 0), |(count, bytes), it| {
        (count + it.datagrams_in, bytes + it.datagram_bytes_in + HEADER_BYTES as u64 * it.datagrams_in)
    })
}

impl Spread {
    /// Runs the experiment with `seed`, and returns its results.
    #[must_use]
    pub fn measure(&self, seed: u64) -> Spreading {
        let old = (self.old * self.members as f64).round() as usize;
        let mut cluster = Cluster::lan(self.members)
            .seed(seed)
            .latency(Latency::Uniform { min: LATENCY.0, max: LATENCY.1 })
            .keep_events(false)
            .configure(|host, config| {
                // Scatter the members without rings over the host IDs. The choice is deterministic, so raising `old`
                // only adds to the same set.
                config.gossip.rings = self.rings && host * 7919 % self.members >= old;
                config.push_pull.interval = None;
                // Copies are counted by searching the raw packets, so the packets must not be compressed.
                config.packet.compression = false;
            })
            .start();
        if self.loss > 0.0 {
            cluster.loss(self.loss);
        }
        let quiet_for = Duration::from_secs(5);
        cluster.run(quiet_for);
        let before = received(&cluster);
        cluster.run(quiet_for);
        let after = received(&cluster);
        let quiet = [after.0 - before.0, after.1 - before.1].map(|it| it as f64 / quiet_for.as_secs_f64());
        let mut measured = Spreading::default();
        if self.events > 0 {
            self.send_events(&mut cluster, quiet, &mut measured);
        }
        if self.crash > 0.0 {
            self.crash(&mut cluster, quiet, &mut measured);
        }
        measured
    }

    fn send_events(&self, cluster: &mut Cluster, quiet: [f64; 2], measured: &mut Spreading) {
        let copies = Rc::new(Cell::new(0u64));
        let counted = Rc::clone(&copies);
        cluster.watch(move |_: &World<()>, _: HostId, observed: &Observation<'_>| {
            if let Observation::Input(Input::Datagram { payload, .. }) = observed {
                let here = payload.windows(MARK.len()).filter(|bytes| *bytes == MARK).count();
                counted.set(counted.get() + here as u64);
            }
            None
        });
        let receipts = cluster.collect(|at, _, output| match output {
            Output::Event(Event::User(event)) => Some((event.name.to_string(), at)),
            _ => None,
        });
        let (start, before) = (cluster.now(), received(cluster));
        let mut sent: BTreeMap<String, Time> = BTreeMap::new();
        for nth in 0..self.events {
            let name = format!("{}{nth}", str::from_utf8(MARK).unwrap_or_default());
            sent.insert(name.clone(), cluster.now());
            cluster.event(nth * 31 % self.members, &name, &[0; 56]);
            cluster.run(self.every);
        }
        cluster.run(Duration::from_secs(10));
        let all = (self.events * self.members) as f64;
        let passed = cluster.now().since(start).as_secs_f64();
        let after = received(cluster);
        measured.copies = copies.get() as f64 / all;
        measured.packets = ((after.0 - before.0) as f64 - quiet[0] * passed) / all;
        measured.bytes = ((after.1 - before.1) as f64 - quiet[1] * passed) / all;
        let receipts = receipts.take();
        let mut took: Vec<Duration> =
            receipts.iter().filter_map(|(name, at)| Some(at.since(*sent.get(name)?))).collect();
        took.sort_unstable();
        let index = |share: f64| ((took.len() as f64 * share) as usize).min(took.len().saturating_sub(1));
        measured.reached =
            [0.5, 0.99, 1.0].map(|share| took.get(index(share)).copied().unwrap_or(Duration::ZERO));
        let in_time = took.iter().filter(|took| **took <= LATE).count();
        measured.late = (all as usize - in_time, all as usize);
    }

    fn crash(&self, cluster: &mut Cluster, quiet: [f64; 2], measured: &mut Spreading) {
        let crashed = ((self.crash * self.members as f64) as usize).max(1);
        let known: Rc<RefCell<BTreeMap<String, DetectionTimes>>> = Rc::default();
        let noted = Rc::clone(&known);
        cluster.watch(move |world: &World<()>, _: HostId, observed: &Observation<'_>| {
            if let Observation::Output(Output::Event(Event::Members(event))) = observed
                && event.kind == MemberEventKind::Failed
            {
                for member in &event.members {
                    let now = world.now();
                    let mut noted = noted.borrow_mut();
                    let entry = noted.entry(member.name().to_owned());
                    let known = entry.or_insert(DetectionTimes { first: now, last: now, by: 0 });
                    (known.last, known.by) = (now, known.by + 1);
                }
            }
            None
        });
        let (start, before, wall) = (cluster.now(), received(cluster), Stopwatch::start());
        for nth in 0..crashed {
            cluster.crash(nth * self.members / crashed);
        }
        let living = self.members - crashed;
        while cluster.now().since(start) < Duration::from_secs(90)
            && known.borrow().values().filter(|known| known.by >= living).count() < crashed
        {
            cluster.run(Duration::from_millis(500));
        }
        cluster.run(Duration::from_secs(1));
        let passed = cluster.now().since(start).as_secs_f64();
        let known = known.borrow();
        measured.crashed = crashed;
        measured.noticed =
            known.values().map(|known| known.first.since(start)).min().unwrap_or(Duration::ZERO);
        measured.known =
            known.values().map(|known| known.last.since(known.first)).max().unwrap_or(Duration::ZERO);
        let packets = received(cluster).0.saturating_sub(before.0) as f64 - quiet[0] * passed;
        measured.crash_packets = packets / (living * crashed) as f64;
        measured.crash_time = wall.elapsed().as_secs_f64() / passed;
    }
}

#[derive(Clone, Copy, Debug)]
struct DetectionTimes {
    /// When the first member declared the crashed member failed.
    first: Time,
    /// When the most recent member did so.
    last: Time,
    /// Number of members that have done so.
    by: usize,
}

/// Prefix of the event names. It appears in no other message.
const MARK: &[u8] = b"spread-news-";
