//! Expands a script's faults into individual outages, and tracks when each link and agent last recovered.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::Time;

use super::FederationScript;
use super::layout::{ClusterId, Layout, link};
use crate::net::HostId;
use crate::rng::{Purpose, SeededRng};
use crate::script::federation::WanFaultKind;

#[derive(Clone, Debug)]
pub(super) enum Outage {
    /// The links between `from` and each cluster in `to` are cut or, with `loss`, drop that fraction of their packets.
    Links {
        from: ClusterId,
        to: Vec<ClusterId>,
        loss: Option<f64>,
    },
    /// A gateway's process stops, and later restarts without its state.
    Stop {
        agent: HostId,
        powered: bool,
    },
    Freeze {
        agent: HostId,
    },
}

/// The outages of a script, each with its start and end. Each fault has its own random number stream.
pub(super) fn plan(script: &FederationScript, layout: &Layout, seed: u64) -> Vec<(Time, Time, Outage)> {
    let mut all = Vec::new();
    for (number, fault) in script.fault.iter().enumerate() {
        let mut draw = SeededRng::of(seed, Purpose::Fault, number as u64);
        let (from, start) = (fault.datacenter, Time::ZERO + fault.at);
        let end = fault.lasts.map_or(Time::MAX, |lasts| start + lasts).min(Time::ZERO + script.time);
        let links = |to: Option<ClusterId>, loss| {
            let others = (0..layout.clusters.len()).filter(|it| *it != from && to.is_none_or(|to| to == *it));
            Outage::Links { from, to: others.collect(), loss }
        };
        match fault.what {
            WanFaultKind::Cut { to } => all.push((start, end, links(to, None))),
            WanFaultKind::Loss { rate, to } => all.push((start, end, links(to, Some(rate)))),
            WanFaultKind::Flap { every, to } => {
                let mut cut = start;
                while cut < end {
                    let healed = end.min(cut + draw.between(Duration::ZERO, 2 * every));
                    all.push((cut, healed, links(to, None)));
                    cut = healed + draw.between(Duration::ZERO, 2 * every);
                }
            }
            WanFaultKind::Crash { gateways }
            | WanFaultKind::PowerLoss { gateways }
            | WanFaultKind::Freeze { gateways } => {
                let candidates = layout.gateways(from);
                for agent in
                    draw.choose(candidates.len(), gateways).into_iter().map(|it| candidates.start + it)
                {
                    let outage = match fault.what {
                        WanFaultKind::Freeze { .. } => Outage::Freeze { agent },
                        kind => Outage::Stop { agent, powered: matches!(kind, WanFaultKind::Crash { .. }) },
                    };
                    all.push((start, end, outage));
                }
            }
        }
    }
    all
}

/// Tracks one kind of outage for one link or agent.
#[derive(Clone, Copy, Debug, Default)]
struct Record {
    active: u32,
    /// When the last outage ended, or the start of the run if there has been none.
    ended: Time,
}

impl Record {
    fn free_since(self) -> Option<Time> {
        (self.active == 0).then_some(self.ended)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Cut((ClusterId, ClusterId)),
    Loss((ClusterId, ClusterId)),
    Stopped(HostId),
    Frozen(HostId),
}

/// The outage history. Each `*_since` method returns the time since which its condition has held, or `None` if it does
/// not hold now.
#[derive(Debug, Default)]
pub(super) struct Outages(BTreeMap<Subject, Record>);

impl Outages {
    pub(super) fn record(&mut self, now: Time, outage: &Outage, begins: bool) {
        let subjects = match outage {
            Outage::Links { from, to, loss } => {
                let subject = if loss.is_some() { Subject::Loss } else { Subject::Cut };
                to.iter().map(|to| subject(link(*from, *to))).collect()
            }
            Outage::Stop { agent, .. } => vec![Subject::Stopped(*agent)],
            Outage::Freeze { agent } => vec![Subject::Frozen(*agent)],
        };
        for subject in subjects {
            let record = self.0.entry(subject).or_default();
            *record =
                Record { active: if begins { record.active + 1 } else { record.active - 1 }, ended: now };
        }
    }

    fn free_since(&self, subject: Subject) -> Option<Time> {
        self.0.get(&subject).copied().unwrap_or_default().free_since()
    }

    pub(super) fn is_stopped(&self, agent: HostId) -> bool {
        self.free_since(Subject::Stopped(agent)).is_none()
    }

    pub(super) fn running_since(&self, agent: HostId) -> Option<Time> {
        Some(self.free_since(Subject::Stopped(agent))?.max(self.free_since(Subject::Frozen(agent))?))
    }

    pub(super) fn uncut_since(&self, a: ClusterId, b: ClusterId) -> Option<Time> {
        self.free_since(Subject::Cut(link(a, b)))
    }

    pub(super) fn lossless_since(&self, a: ClusterId, b: ClusterId) -> Option<Time> {
        self.free_since(Subject::Loss(link(a, b)))
    }

    /// Since when the link has been up, with at least one gateway running on each side.
    pub(super) fn reachable_since(&self, layout: &Layout, a: ClusterId, b: ClusterId) -> Option<Time> {
        let oldest = |cluster| layout.gateways(cluster).filter_map(|agent| self.running_since(agent)).min();
        Some(self.uncut_since(a, b)?.max(oldest(a)?).max(oldest(b)?))
    }

    /// Since when all gateways of a cluster have been running.
    pub(super) fn complete_since(&self, layout: &Layout, cluster: ClusterId) -> Option<Time> {
        latest(layout.gateways(cluster).map(|agent| self.running_since(agent)))
    }

    /// Since when the gateways of both clusters and the link between them have been free of faults.
    pub(super) fn calm_since(&self, layout: &Layout, a: ClusterId, b: ClusterId) -> Option<Time> {
        let [here, remote] = [a, b].map(|cluster| self.complete_since(layout, cluster));
        latest([self.uncut_since(a, b), self.lossless_since(a, b), here, remote])
    }
}

/// Since when all of the conditions have held: the latest of the times, or `None` if any is `None`.
pub(super) fn latest(times: impl IntoIterator<Item = Option<Time>>) -> Option<Time> {
    times.into_iter().try_fold(Time::ZERO, |latest, time| Some(latest.max(time?)))
}
