//! The event loop: the world's events, the agents' reactions to them, and the script's agenda.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use tidings_core::{Time, View};

use super::FederationScript;
use super::agent::{Agent, Pool};
use super::checks::{self, Checked, Recovery, SETTLE};
use super::clients::Clients;
use super::figures::Figures;
use super::layout::{ClusterId, Layout};
use super::mailbox::{Mailbox, Notice, Notices};
use super::outages::{self, Outage, Outages};
use crate::faults::{FaultKind, LinkPick, Pick};
use crate::machine::host::HostInput;
use crate::net::HostId;
use crate::rider::RiderOutput;
use crate::rng::{Purpose, SeededRng};
use crate::script::federation::Control;
use crate::watch::Observation;
use crate::world::{Start, World};

/// How often routes are inspected and clients retry after an error.
const POLL: Duration = Duration::from_millis(100);
/// How long the run continues after the script's time, so that the last recovery is checked.
const AFTERMATH: Duration = SETTLE.saturating_add(Duration::from_secs(10));

#[derive(Clone, Debug)]
pub(super) enum Action {
    Begin(Outage, Time),
    /// Ends an outage. Holds the ID of the corresponding fault in the world, if there is one.
    End(Outage, Option<usize>),
    Ask,
    Change(ClusterId),
    /// A second change, soon after another.
    ChangeAgain(ClusterId),
    Poll,
}

pub(super) struct Simulation<'a> {
    pub(super) script: &'a FederationScript,
    pub(super) layout: Layout,
    pub(super) world: World<Mailbox>,
    pub(super) agents: Vec<Agent>,
    pub(super) outages: Outages,
    pub(super) clients: Clients,
    /// Keyed by the querying cluster and the responding cluster.
    pub(super) recoveries: BTreeMap<(ClusterId, ClusterId), Recovery>,
    pub(super) figures: Figures,
    notices: Notices,
    agenda: BTreeMap<(Time, u64), Action>,
    planned: u64,
}

impl<'a> Simulation<'a> {
    /// Each cluster starts converged; the gateways have yet to find each other.
    pub(super) fn new(script: &'a FederationScript, seed: u64) -> Self {
        let (layout, notices) = (Layout::new(script, seed), Notices::default());
        let (of_riders, of_inputs, watched) = (Rc::clone(&notices), Rc::clone(&notices), layout.clone());
        let mut world = World::new(seed, move |host| Mailbox::new(host, Rc::clone(&of_riders)));
        world.set_keep_events(false);
        world.watch(move |world: &World<Mailbox>, host: HostId, observed: &Observation<'_>| {
            if let Observation::Started | Observation::Input(_) = observed {
                of_inputs.borrow_mut().push_back((host, Notice::Input));
            }
            checks::only_gateways_use_the_wan(&watched, world, host, observed)
        });
        let hash_seed = SeededRng::of(seed, Purpose::Views, 0).u64();
        layout.populate(&mut world, hash_seed);
        for cluster in 0..layout.clusters.len() {
            let view =
                View::converged(hash_seed, layout.agents(cluster).map(|agent| world.host(agent).config()));
            layout.agents(cluster).for_each(|agent| world.start(agent, Start::Converged(&view)));
            layout.wan_hosts(cluster).for_each(|host| world.start(host, Start::Fresh));
        }
        let start = |agent| Agent::new(&layout, agent, world.host(agent).clock().local(Time::ZERO));
        let mut simulation = Simulation {
            script,
            agents: layout.all_agents().map(start).collect(),
            outages: Outages::default(),
            clients: Clients::new(&layout, seed),
            recoveries: BTreeMap::new(),
            figures: Figures::default(),
            agenda: BTreeMap::new(),
            planned: 0,
            layout,
            world,
            notices,
        };
        for (start, end, outage) in outages::plan(script, &simulation.layout, seed) {
            simulation.plan(start, Action::Begin(outage, end));
        }
        let changes = (0..script.datacenter.len()).map(Action::Change);
        changes.chain([Action::Poll, Action::Ask]).for_each(|action| simulation.plan(Time::ZERO, action));
        simulation
    }

    pub(super) fn plan(&mut self, at: Time, action: Action) {
        self.planned += 1;
        self.agenda.insert((at, self.planned), action);
    }

    pub(super) fn run(&mut self) -> Checked {
        let end = Time::ZERO + self.script.time + AFTERMATH;
        self.deliver_notices()?;
        while let Some(((at, _), action)) = self.agenda.pop_first().filter(|((at, _), _)| *at <= end) {
            while self.world.step(at) {
                self.deliver_notices()?;
            }
            self.world.pass(at);
            self.perform(action)?;
            self.deliver_notices()?;
        }
        Ok(())
    }

    fn perform(&mut self, action: Action) -> Checked {
        let now = self.world.now();
        match action {
            Action::Begin(outage, end) => {
                self.outages.record(now, &outage, true);
                let fault = self.begin(&outage);
                self.plan(end, Action::End(outage, fault));
            }
            Action::End(outage, fault) => {
                self.outages.record(now, &outage, false);
                fault.into_iter().for_each(|fault| self.world.end_fault(fault));
                if let Outage::Stop { agent, .. } = outage
                    && !self.outages.is_stopped(agent)
                {
                    self.restart(agent);
                }
            }
            Action::Ask => self.ask()?,
            Action::Change(cluster) => self.change(cluster, true),
            Action::ChangeAgain(cluster) => self.change(cluster, false),
            Action::Poll => {
                self.plan(now + POLL, Action::Poll);
                self.resume_watches()?;
                self.inspect()?;
            }
        }
        Ok(())
    }

    /// Starts an outage. Returns the ID of the corresponding fault in the world, if there is one.
    fn begin(&mut self, outage: &Outage) -> Option<usize> {
        let layout = &self.layout;
        let fault = match outage {
            Outage::Links { from, to, loss } => {
                let mut here: Vec<HostId> = layout.wan_hosts(*from).collect();
                let mut remote: Vec<HostId> =
                    to.iter().flat_map(|cluster| layout.wan_hosts(*cluster)).collect();
                if layout.control == Some(Control::SharedLink) {
                    here.extend(layout.agents(*from).skip(layout.gateways(*from).len()));
                    remote.extend(layout.gateways(*from));
                }
                let links = LinkPick { from: Pick::These(here), to: Pick::These(remote), both: true };
                match *loss {
                    Some(rate) => FaultKind::Loss { rate, links },
                    None => FaultKind::Block { datagrams: true, streams: true, links },
                }
            }
            Outage::Freeze { agent } => {
                FaultKind::Freeze { members: Pick::These(layout.hosts(*agent).collect()) }
            }
            Outage::Stop { agent, powered } => {
                layout.hosts(*agent).for_each(|host| self.world.stop(host, *powered));
                self.clients.disconnect(*agent);
                return None;
            }
        };
        Some(self.world.begin(fault))
    }

    fn restart(&mut self, agent: HostId) {
        self.layout.hosts(agent).for_each(|host| self.world.start(host, Start::Fresh));
        self.agents[agent] = Agent::new(&self.layout, agent, self.local_time(agent));
        let local: Vec<HostId> = self.layout.agents(self.layout.cluster_of(agent)).collect();
        self.world.join(agent, &local);
    }

    pub(super) fn local_time(&self, agent: HostId) -> Time {
        self.world.host(agent).clock().local(self.world.now())
    }

    fn deliver_notices(&mut self) -> Checked {
        loop {
            if let Some(violation) = self.world.violations().first() {
                return Err(violation.clone());
            }
            let Some((host, notice)) = self.notices.borrow_mut().pop_front() else { return Ok(()) };
            let agent = self.layout.agent_of(host);
            let pool = if host == agent { Pool::Lan } else { Pool::Wan };
            if let (Notice::Failed(members), Pool::Lan) = (&notice, pool) {
                self.check_failures(agent, members)?;
            }
            let Some(lan) = self.world.host(agent).node() else { continue };
            let wan = self.layout.wan_host(agent).and_then(|host| self.world.host(host).node());
            let now = self.local_time(agent);
            self.agents[agent].handle(now, (lan, wan), pool, notice);
            self.settle(agent)?;
        }
    }

    /// Hands an agent's replies to its clients, and its commands and its deadline to its hosts.
    pub(super) fn settle(&mut self, agent: HostId) -> Checked {
        let deadline = loop {
            let deadline = self.agents[agent].settle();
            let replies = std::mem::take(&mut self.agents[agent].replies);
            if replies.is_empty() {
                break deadline;
            }
            replies.into_iter().try_for_each(|(client, reply)| self.on_reply(client, reply))?;
        };
        for (pool, token, command) in self.agents[agent].commands.pending.drain(..) {
            let host = self.layout.wan_host(agent).filter(|_| pool == Pool::Wan).unwrap_or(agent);
            self.world.host_mut(host).rider.outputs.push_back(RiderOutput::Command { token, command });
        }
        let has_moved =
            std::mem::replace(&mut self.world.host_mut(agent).rider.deadline, deadline) != deadline;
        for host in self.layout.hosts(agent) {
            if !self.world.host(host).rider.outputs.is_empty() || host == agent && has_moved {
                // Any input makes the world collect a rider's outputs and its deadline.
                self.world.deliver(host, HostInput::Call);
            }
        }
        Ok(())
    }
}
