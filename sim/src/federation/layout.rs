//! Clusters, agents and their hosts.
//!
//! An agent is identified by the host ID of its LAN node. A gateway's WAN node runs on a separate host, and these hosts
//! are numbered after all the LAN hosts.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::federation::{GATEWAY_SERVICE, Limits, wan_config};
use tidings_core::{Config, Time};

use super::FederationScript;
use super::mailbox::Mailbox;
use crate::net::{HostId, Latency, address};
use crate::rng::{Purpose, SeededRng};
use crate::script::federation::{Control, Datacenter};
use crate::world::World;

/// The position of a cluster in its script.
pub(super) type ClusterId = usize;

#[derive(Clone, Debug)]
pub(super) struct Layout {
    pub(super) clusters: Vec<Datacenter>,
    pub(super) control: Option<Control>,
    /// The first agent of each cluster, followed by the total number of agents.
    first_agents: Vec<HostId>,
    /// The agent of each host.
    owners: Vec<HostId>,
    /// The host of each gateway's WAN node.
    wan_hosts: BTreeMap<HostId, HostId>,
    round_trips: BTreeMap<(ClusterId, ClusterId), Duration>,
}

/// The map key for the link between two clusters.
pub(super) fn link(a: ClusterId, b: ClusterId) -> (ClusterId, ClusterId) {
    (a.min(b), a.max(b))
}

impl Layout {
    pub(super) fn new(script: &FederationScript, seed: u64) -> Layout {
        let (mut first_agents, mut gateways) = (vec![0], Vec::new());
        for (number, cluster) in script.datacenter.iter().enumerate() {
            let first = first_agents[number];
            gateways.extend(first..first + cluster.gateways);
            first_agents.push(first + cluster.agents);
        }
        let (clusters, agents) = (script.datacenter.len(), first_agents[script.datacenter.len()]);
        let mut draw = SeededRng::of(seed, Purpose::Settings, 0);
        let links = (0..clusters).flat_map(|b| (0..b).map(move |a| (a, b)));
        Layout {
            clusters: script.datacenter.clone(),
            control: script.control,
            first_agents,
            wan_hosts: gateways.iter().copied().zip(agents..).collect(),
            owners: (0..agents).chain(gateways).collect(),
            round_trips: links
                .map(|it| (it, draw.between(script.round_trip.min, script.round_trip.max)))
                .collect(),
        }
    }

    pub(super) fn all_agents(&self) -> Range<HostId> {
        0..self.first_agents[self.clusters.len()]
    }

    pub(super) fn agents(&self, cluster: ClusterId) -> Range<HostId> {
        self.first_agents[cluster]..self.first_agents[cluster + 1]
    }

    /// The agents of a cluster that are gateways: the first ones.
    pub(super) fn gateways(&self, cluster: ClusterId) -> Range<HostId> {
        self.first_agents[cluster]..self.first_agents[cluster] + self.clusters[cluster].gateways
    }

    pub(super) fn wan_host(&self, agent: HostId) -> Option<HostId> {
        self.wan_hosts.get(&agent).copied()
    }

    pub(super) fn wan_hosts(&self, cluster: ClusterId) -> impl Iterator<Item = HostId> {
        self.gateways(cluster).filter_map(|agent| self.wan_host(agent))
    }

    /// The one or two hosts of an agent's process.
    pub(super) fn hosts(&self, agent: HostId) -> impl Iterator<Item = HostId> + use<> {
        [agent].into_iter().chain(self.wan_host(agent))
    }

    pub(super) fn agent_of(&self, host: HostId) -> HostId {
        self.owners[host]
    }

    pub(super) fn cluster_of(&self, host: HostId) -> ClusterId {
        self.first_agents.partition_point(|first| *first <= self.agent_of(host)) - 1
    }

    /// The maximum RTT between two clusters. Most round trips are slightly shorter.
    pub(super) fn round_trip(&self, a: ClusterId, b: ClusterId) -> Duration {
        self.round_trips[&link(a, b)]
    }

    /// The addresses of `-wan-join`: the first gateway of each cluster.
    pub(super) fn seeds(&self) -> Vec<String> {
        let first = (0..self.clusters.len()).filter_map(|cluster| self.wan_hosts(cluster).next());
        first.map(|host| address(host).to_string()).collect()
    }

    /// The names of the remote datacenters, without duplicates.
    pub(super) fn foreign_names(&self, local: ClusterId) -> Vec<&str> {
        let mut names: Vec<&str> = self.clusters.iter().map(|it| it.name.as_str()).collect();
        names.retain(|name| *name != self.clusters[local].name);
        names.sort_unstable();
        names.dedup();
        names
    }

    /// The clusters called `name` that have the same WAN key as `local`.
    pub(super) fn claimants(&self, local: ClusterId, name: &str) -> Vec<ClusterId> {
        let claims = |it: &Datacenter| it.name == name && it.key == self.clusters[local].key;
        (0..self.clusters.len()).filter(|cluster| claims(&self.clusters[*cluster])).collect()
    }

    /// The claimant that has a majority of all claimants' gateways, and so must respond.
    pub(super) fn responder(&self, local: ClusterId, name: &str) -> Option<ClusterId> {
        let claimants = self.claimants(local, name);
        let all: usize = claimants.iter().map(|it| self.clusters[*it].gateways).sum();
        claimants.into_iter().find(|it| 2 * self.clusters[*it].gateways > all)
    }

    /// Adds all hosts, with their clocks and latencies. No process runs yet.
    pub(super) fn populate(&self, world: &mut World<Mailbox>, hash_seed: u64) {
        for host in 0..self.owners.len() {
            let (agent, cluster) = (self.agent_of(host), self.cluster_of(host));
            let mut config = if host == agent { self.lan_config(agent) } else { self.wan_config(host) };
            config.hash_seed = Some(hash_seed);
            config.registry.durable = false;
            world.add(config);
            world.host_mut(host).clock.set_ahead(Time::ZERO, self.clusters[cluster].clock);
            // All LAN nodes share zone 0. The network does not separate their clusters, so that invariant D5 can check
            // that they stay apart.
            world.net_mut().zone_of.push(if host == agent { 0 } else { 1 + cluster as u32 });
        }
        for (&(a, b), round_trip) in &self.round_trips {
            let latency = Latency::Uniform { min: *round_trip * 19 / 40, max: *round_trip / 2 };
            world.net_mut().zones.insert((1 + a as u32, 1 + b as u32), latency);
        }
    }

    fn lan_config(&self, agent: HostId) -> Config {
        let mut config = Config::lan(format!("n{agent}"), address(agent));
        config.members.datacenter.clone_from(&self.clusters[self.cluster_of(agent)].name);
        config.registry.enabled = true;
        config.registry.reserved.push(GATEWAY_SERVICE.into());
        config.requests.enabled = true;
        // Raise the limits as the real agent does. With the defaults, the watches of cached responses would use up all
        // request slots, and local queries would be rejected.
        let share = 2 * Limits::AGENT.copies_max as u16;
        config.requests.per_member_max += share;
        config.requests.open_max += if self.wan_host(agent).is_some() { 16 * share } else { 3 * share };
        config
    }

    fn wan_config(&self, host: HostId) -> Config {
        let cluster = &self.clusters[self.cluster_of(host)];
        let mut config = wan_config(&format!("n{}", self.agent_of(host)), &cluster.name, address(host));
        config.security.keys = vec![Bytes::from(vec![cluster.key; 32])];
        match self.control {
            Some(Control::NoKeys) => config.security.keys.clear(),
            Some(Control::NoReconnect) => config.members.reconnect_interval = Duration::from_secs(3600),
            _ => {}
        }
        config
    }
}
