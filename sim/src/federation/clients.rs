//! The workload of multi-datacenter runs.
//!
//! Each cluster has one service, which changes at random intervals. Half of these changes are quickly followed by a
//! second change. Every agent watches the service of each remote datacenter with a blocking query.
//!
//! In each round of requests, a random agent makes a local request and an uncached remote request. It also reads the
//! watched service twice, once requiring an up-to-date response and once accepting a stale one.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::Time;
use tidings_core::federation::{Fetch, Mode, Read, ReaderId, Reading};

use super::agent::ClientReply;
use super::checks::Checked;
use super::gateway::SERVICE;
use super::layout::{ClusterId, Layout};
use super::simulation::{Action, Simulation};
use crate::net::HostId;
use crate::registry::Registration;
use crate::rng::{Purpose, SeededRng};
use crate::script::federation::Control;

/// The query that all blocking queries use. Every agent therefore has its response cached.
const WATCHED: Bytes = Bytes::from_static(SERVICE.as_bytes());

#[derive(Clone, Debug)]
pub(super) struct Question {
    pub(super) agent: HostId,
    pub(super) asked: Time,
    pub(super) kind: Kind,
}

/// The kind of a query. Remote queries hold the index in `Clients::watches` of the agent's watch on that datacenter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A request to this other agent in the local datacenter.
    Local(HostId),
    /// A query that no agent has sent before, and so is not cached.
    First(usize),
    /// The watched query, accepting only a response that is being kept fresh.
    Current(usize),
    /// The watched query, accepting the last known response.
    Last(usize),
    /// The blocking query.
    Change(usize),
}

/// A series of blocking queries.
#[derive(Clone, Debug)]
pub(super) struct Watch {
    pub(super) agent: HostId,
    pub(super) datacenter: String,
    /// The cluster that must respond. `None` if no cluster may respond.
    pub(super) responder: Option<ClusterId>,
    /// The latest version received from the responder.
    pub(super) version: usize,
    /// When the last response arrived. `None` if the agent has no cached response.
    pub(super) answered: Option<Time>,
    index: u64,
    is_open: bool,
}

#[derive(Debug)]
pub(super) struct Clients {
    pub(super) open: BTreeMap<ReaderId, Question>,
    pub(super) watches: Vec<Watch>,
    /// When each change was registered, per cluster. Element `n` is the change from version `n` to `n + 1`.
    pub(super) changes: Vec<Vec<Time>>,
    asked: u64,
    draw: SeededRng,
}

impl Clients {
    pub(super) fn new(layout: &Layout, seed: u64) -> Clients {
        let watches_of = |agent| {
            let local = layout.cluster_of(agent);
            layout.foreign_names(local).into_iter().map(move |name| Watch {
                agent,
                datacenter: name.into(),
                responder: layout.responder(local, name),
                version: 0,
                answered: None,
                index: 0,
                is_open: false,
            })
        };
        Clients {
            open: BTreeMap::new(),
            watches: layout.all_agents().flat_map(watches_of).collect(),
            changes: vec![Vec::new(); layout.clusters.len()],
            asked: 0,
            draw: SeededRng::of(seed, Purpose::Work, 0),
        }
    }

    /// Drops an agent's open queries and resets its watches, because its process has stopped.
    pub(super) fn disconnect(&mut self, agent: HostId) {
        self.open.retain(|_, question| question.agent != agent);
        for watch in self.watches.iter_mut().filter(|watch| watch.agent == agent) {
            (watch.answered, watch.index, watch.is_open) = (None, 0, false);
        }
    }

    /// A random duration with this mean, so that queries and changes hit every phase of the protocol.
    fn pause(&mut self, mean: Duration) -> Duration {
        self.draw.between(mean / 2, mean * 3 / 2)
    }
}

impl Simulation<'_> {
    /// Sends a random agent one query of each non-blocking kind.
    pub(super) fn ask(&mut self) -> Checked {
        let next = self.world.now() + self.clients.pause(self.script.question_every);
        self.plan(next, Action::Ask);
        let Some(last) = self.clients.watches.len().checked_sub(1) else { return Ok(()) };
        let watch = self.clients.draw.index(last + 1);
        let agent = self.clients.watches[watch].agent;
        let local = self.layout.agents(self.layout.cluster_of(agent));
        let other =
            local.start + (agent - local.start + 1 + self.clients.draw.index(local.len() - 1)) % local.len();
        if self.outages.running_since(agent).is_none() {
            return Ok(());
        }
        for kind in [Kind::Local(other), Kind::First(watch), Kind::Current(watch), Kind::Last(watch)] {
            self.open(agent, kind);
        }
        self.settle(agent)
    }

    /// Sends every blocking query that is not open, which is the case at the start and after an error.
    pub(super) fn resume_watches(&mut self) -> Checked {
        for number in 0..self.clients.watches.len() {
            let Watch { agent, is_open, .. } = self.clients.watches[number];
            if !is_open && self.outages.running_since(agent).is_some() {
                self.open(agent, Kind::Change(number));
                self.settle(agent)?;
            }
        }
        Ok(())
    }

    fn open(&mut self, agent: HostId, kind: Kind) {
        self.clients.asked += 1;
        let (id, now) = (ReaderId(self.clients.asked), self.local_time(agent));
        self.clients.open.insert(id, Question { agent, asked: self.world.now(), kind });
        let (watch, question, read) = match kind {
            Kind::Local(other) => return self.agents[agent].ask_locally(id, self.world.host(other).name()),
            Kind::First(watch) => (watch, format!("{SERVICE}?{}", id.0).into(), Read::Last),
            Kind::Current(watch) => (watch, WATCHED, Read::Current),
            Kind::Last(watch) => (watch, WATCHED, Read::Last),
            Kind::Change(watch) => {
                self.clients.watches[watch].is_open = true;
                (watch, WATCHED, Read::Change(self.clients.watches[watch].index))
            }
        };
        let (border, datacenter) =
            (&mut self.agents[agent].border, self.clients.watches[watch].datacenter.as_str());
        if self.layout.control == Some(Control::NoCopies) && read == Read::Current {
            let fetch = Fetch { datacenter: datacenter.into(), question, mode: Mode::Read, is_urgent: false };
            return border.handle_pass(now, id, fetch);
        }
        border.handle_read(now, id, datacenter, question, read);
    }

    pub(super) fn on_reply(&mut self, client: ReaderId, reply: ClientReply) -> Checked {
        let question = self.clients.open.remove(&client).expect("each question has one reply");
        self.check_reply(&question, &reply)?;
        if let (Kind::Change(number), ClientReply::Foreign(result)) = (question.kind, reply) {
            let watch = &mut self.clients.watches[number];
            (watch.answered, watch.is_open) = (None, false);
            if let Ok(Reading { index: Some(index), .. }) = result {
                (watch.answered, watch.index) = (Some(self.world.now()), index);
                self.open(question.agent, question.kind);
            }
        }
        Ok(())
    }

    /// Registers the next version at an agent that is not a gateway. Half of the regular changes, chosen at random, are
    /// soon followed by another.
    pub(super) fn change(&mut self, cluster: ClusterId, is_regular: bool) {
        let (now, clients) = (self.world.now(), &mut self.clients);
        let owners = self.layout.gateways(cluster).end..self.layout.agents(cluster).end;
        clients.changes[cluster].push(now);
        let instance = Registration::of(SERVICE).port(clients.changes[cluster].len() as i64);
        self.world.ask_registry(owners.start + clients.draw.index(owners.len()), instance.command());
        if is_regular {
            let next = now + clients.pause(self.script.change_every);
            let again = now + clients.draw.between(Duration::ZERO, 3 * self.script.round_trip.max);
            if clients.draw.chance(0.5) {
                self.plan(again, Action::ChangeAgain(cluster));
            }
            self.plan(next, Action::Change(cluster));
        }
    }
}
