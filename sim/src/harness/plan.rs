//! The cluster builder.

use std::time::Duration;

use tidings_core::{Config, View};

use super::cluster::{Cluster, Invariant};
use crate::machine::host::Machine;
use crate::net::{HostId, Latency, address};
use crate::registry::RegistrySettings;
use crate::rider::Rider;
use crate::rng::{Purpose, SeededRng};
use crate::world::{Start, World};

/// Above this many hosts, events are stored only on request.
const KEEP_EVENTS_MAX: usize = 2000;

/// A builder for a simulated cluster. Get one from [`Cluster::lan`] or [`Cluster::wan`], and call [`Plan::start`] to
/// create the cluster.
///
/// By default the nodes start with complete member lists, as if they had joined long ago.
#[must_use = "a plan does nothing until it is started"]
pub struct Plan<R: Rider = ()> {
    pub(crate) configs: Vec<Config>,
    seed: u64,
    alone: bool,
    latency: Option<Latency>,
    zones: Vec<(u32, u32, Latency)>,
    zone_of: Vec<u32>,
    machine: Machine,
    keep_events: Option<bool>,
    shuffle_ties: bool,
    known: Option<f64>,
    rider: Box<dyn Fn(HostId) -> R>,
    invariants: Vec<Invariant<R>>,
}

/// The RNG stream that selects each host's initial members. It differs from the streams that variants use.
const KNOWN_STREAM: u64 = u64::MAX - 1;

impl Cluster<()> {
    /// Returns a builder for a cluster of `n` hosts, named `n0`, `n1` and so on, with the default LAN configuration.
    pub fn lan(n: usize) -> Plan {
        Plan::new((0..n).map(|host| Config::lan(format!("n{host}"), address(host))).collect())
    }

    /// Like [`Cluster::lan`], but with the node settings of [`Config::wan`] and a latency of 20 to 80 ms between hosts.
    pub fn wan(n: usize) -> Plan {
        let plan = Plan::new((0..n).map(|host| Config::wan(format!("n{host}"), address(host))).collect());
        let (min, max) = (Duration::from_millis(20), Duration::from_millis(80));
        plan.latency(Latency::Uniform { min, max })
    }
}

impl Plan<()> {
    pub(crate) fn new(configs: Vec<Config>) -> Self {
        Plan {
            configs,
            seed: 1,
            alone: false,
            latency: None,
            zones: Vec::new(),
            zone_of: Vec::new(),
            machine: Machine::default(),
            keep_events: None,
            shuffle_ties: false,
            known: None,
            rider: Box::new(|_| ()),
            invariants: Vec::new(),
        }
    }

    /// Runs a [`Rider`], your own state machine, on each host. `make` creates the rider each time a host's process
    /// starts.
    ///
    /// # Panics
    /// If [`invariant`](Plan::invariant) has already been called. Call `riding` first.
    #[track_caller]
    pub fn riding<R: Rider>(self, make: impl Fn(HostId) -> R + 'static) -> Plan<R> {
        assert!(self.invariants.is_empty(), "call `invariant` after `riding` or `actors`, not before");
        Plan {
            configs: self.configs,
            seed: self.seed,
            alone: self.alone,
            latency: self.latency,
            zones: self.zones,
            zone_of: self.zone_of,
            machine: self.machine,
            keep_events: self.keep_events,
            shuffle_ties: self.shuffle_ties,
            known: self.known,
            rider: Box::new(make),
            invariants: Vec::new(),
        }
    }
}

impl<R: Rider> Plan<R> {
    /// Sets the RNG seed; default: 1.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = seed;
        self
    }

    /// Starts each node without any knowledge of the others, so the test has to make the nodes join.
    pub fn alone(mut self) -> Self {
        self.alone = true;
        self
    }

    /// Customizes the node configurations. `edit` is called once per host, with the host's ID and configuration.
    /// Changes to `hash_seed` have no effect, because the simulator sets one value for the whole cluster.
    pub fn configure(mut self, mut edit: impl FnMut(HostId, &mut Config)) -> Self {
        for (host, config) in self.configs.iter_mut().enumerate() {
            edit(host, config);
        }
        self
    }

    /// Sets the network's one-way latency. Default: 0.2 to 0.7 ms, or 20 to 80 ms with [`Cluster::wan`].
    pub fn latency(mut self, latency: Latency) -> Self {
        self.latency = Some(latency);
        self
    }

    /// Assigns hosts to network zones: numbered groups, like racks or regions, that can have different latencies or be
    /// partitioned from each other. `zone` returns the zone for a host ID. By default, all hosts are in zone 0.
    pub fn zones(mut self, zone: impl FnMut(HostId) -> u32) -> Self {
        self.zone_of = (0..self.configs.len()).map(zone).collect();
        self
    }

    /// Sets the one-way latency between two zones, or within one zone if `a == b`.
    pub fn between_zones(mut self, a: u32, b: u32, latency: Latency) -> Self {
        self.zones.push((a, b, latency));
        self
    }

    /// Sets the resource limits of the machines.
    pub fn machine(mut self, machine: Machine) -> Self {
        self.machine = machine;
        self
    }

    /// Sets whether to store the events that each node delivers, for [`Host::events`](crate::Host::events). By default,
    /// events are stored only if the cluster has at most 2,000 hosts.
    pub fn keep_events(mut self, keep: bool) -> Self {
        self.keep_events = Some(keep);
        self
    }

    /// Makes nodes emit a trace of their protocol decisions, which [`Checks`](crate::Checks) and
    /// [`Recorder`](crate::Recorder) require.
    pub fn traced(self) -> Self {
        self.configure(|_, config| config.trace = true)
    }

    /// Enables the service registry on all hosts. A node saves each service registration to its simulated disk before
    /// it reports success.
    pub fn registry(self) -> Self {
        self.configure(|_, config| RegistrySettings::default().apply(config))
    }

    /// Randomizes the order of things that are due at the same virtual time, such as timers and packet arrivals. The
    /// order is determined by the seed.
    pub fn shuffle_ties(mut self) -> Self {
        self.shuffle_ties = true;
        self
    }

    /// Adds a condition that must hold throughout the run. `check` returns `None` if it holds, or else a description of
    /// the violation. Use this instead of [`Cluster::invariant`] where you only have the plan, as in
    /// [`run_with`](crate::run::run_with).
    pub fn invariant(
        mut self,
        name: impl Into<String>,
        check: impl FnMut(&Cluster<R>) -> Option<String> + Clone + 'static,
    ) -> Self {
        self.invariants.push(Invariant::new(name.into(), check));
        self
    }

    /// Starts each host knowing only a random fraction of the others. Each host always knows the next one, so that all
    /// hosts are reachable.
    pub(crate) fn knowing(mut self, share: f64) -> Self {
        self.known = Some(share);
        self
    }

    /// Starts the cluster.
    ///
    /// # Panics
    /// If a configuration is not valid: the message names the host and the field.
    #[must_use]
    pub fn start(self) -> Cluster<R> {
        let Plan { configs, seed, alone, .. } = self;
        let mut world = World::new(seed, self.rider);
        world.set_keep_events(self.keep_events.unwrap_or(configs.len() <= KEEP_EVENTS_MAX));
        let net = world.net_mut();
        net.zone_of = self.zone_of;
        net.zones = self.zones.into_iter().map(|(a, b, latency)| ((a, b), latency)).collect();
        if let Some(latency) = self.latency {
            net.latency = latency;
        }
        if self.shuffle_ties {
            world.shuffle_ties();
        }
        let hash_seed = SeededRng::of(seed, Purpose::Views, 0).u64();
        for mut config in configs {
            config.hash_seed = Some(hash_seed);
            world.add_machine(config.into(), self.machine.clone());
        }
        let view =
            (!alone).then(|| View::converged(hash_seed, world.hosts().iter().map(|host| host.config())));
        let n = world.hosts().len();
        for host in 0..n {
            let some = self.known.filter(|_| !alone).map(|share| {
                let mut draw = SeededRng::of(seed, Purpose::Settings, KNOWN_STREAM).part(host as u64);
                let knows = |other: &HostId| {
                    let drawn = draw.chance(share);
                    drawn || *other == host || *other == (host + 1) % n
                };
                let known: Vec<HostId> = (0..n).filter(knows).collect();
                View::converged(hash_seed, known.into_iter().map(|other| world.host(other).config()))
            });
            world.start(host, some.as_ref().or(view.as_ref()).map_or(Start::Fresh, Start::Converged));
        }
        let mut cluster = Cluster::of(world);
        cluster.invariants = self.invariants;
        cluster.action_log.alone = alone;
        cluster.action_log.shuffle_ties = self.shuffle_ties;
        if self.machine != Machine::default() {
            cluster.action_log.beyond.insert("the machines' resource settings");
        }
        if !cluster.net().zone_of.is_empty() || !cluster.net().zones.is_empty() {
            cluster.action_log.beyond.insert("zones");
        }
        cluster
    }
}
