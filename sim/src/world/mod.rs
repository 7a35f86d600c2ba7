//! The world: hosts, the network between them, and one clock. The event loop is [`World::step`].
//!
//! Each event is handled by the component that owns the relevant state: [`Traffic`] for packets, [`Faults`] for faults,
//! and [`Jobs`] for applications. The world feeds inputs to nodes, notifies watchers, and performs the effects that
//! those three cannot perform themselves.

mod actions;
mod fork;
mod inspect;
mod outsider;
mod prefetch;
mod process;
mod riders;

use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use tidings_core::{Command, Config, Node, Time, Token, View, ViewPool};

pub use self::inspect::Disagreement;
pub(crate) use self::inspect::describe_tags;
use self::riders::RiderActivity;
use crate::digest::Digest;
use crate::events::schedule::{Schedule, SimEvent};
use crate::events::ties::Ties;
use crate::faults::Faults;
use crate::harness::action_log::ScriptClock;
use crate::machine::host::{Host, HostInput, Machine};
use crate::machine::wake::WakeSlot;
use crate::net::{HostId, Net};
use crate::registry::CheckLuck;
use crate::rider::{Rider, RiderInput};
use crate::rng::{Purpose, SeededRng};
use crate::timeline::TimelineRecorder;
use crate::traffic::{Carrier, Traffic};
use crate::watch::{Exercised, Observation, Violation};
use crate::workload::Jobs;

/// Counts how much a simulation has processed so far. Returned by [`World::tally`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Total number of inputs, such as datagrams, timeouts and commands, that the nodes have handled.
    pub inputs: u64,
}

/// A cluster of hosts on a virtual network, in virtual time.
///
/// The simulation is deterministic: the same random seed and the same method calls always produce the same run. For
/// tests, use [`Cluster`](crate::Cluster), which wraps a `World` and adds convenience methods.
pub struct World<R: Rider = ()> {
    seed: u64,
    schedule: Schedule,
    hosts: Vec<Host<R>>,
    slots: Vec<WakeSlot>,
    traffic: Traffic,
    faults: Faults,
    jobs: Jobs,
    check_luck: CheckLuck,
    /// Whether hosts store delivered events for inspection.
    keep_events: bool,
    /// Whether applications respond to every query with their host's name.
    answer_queries: bool,
    watchers: Vec<Box<dyn Watcher<R>>>,
    violations: Vec<Violation>,
    make_rider: Rc<dyn Fn(HostId) -> R>,
    /// Deduplicates data that is equal across the nodes' views.
    pool: ViewPool,
    digest: Digest,
    tally: Tally,
    /// The most recently issued command token.
    tokens: u64,
    /// Timeouts handled since time last advanced.
    wakes_at_once: u64,
    pub(crate) exercised: Exercised,
    pub(crate) riders: RiderActivity,
    pub(crate) script_clock: ScriptClock,
    /// `None` unless the hosts run actors.
    pub(crate) timeline: Option<Box<TimelineRecorder>>,
}

/// The state that a host's node starts with, passed to [`World::start`].
#[derive(Clone, Copy, Debug)]
pub enum Start<'a> {
    /// The node starts without knowing any other member.
    Fresh,
    /// The node starts with the given member list, as if it had joined long ago.
    Converged(&'a View),
    /// The node restores the state saved on its host's disk.
    Restored,
}

impl<R: Rider> World<R> {
    /// Creates a simulation without any hosts. `make_rider` creates each host's [`Rider`], the application code that
    /// runs alongside the node; pass `|_| ()` if you need none.
    #[must_use]
    pub fn new(seed: u64, make_rider: impl Fn(HostId) -> R + 'static) -> Self {
        World {
            seed,
            schedule: Schedule::default(),
            hosts: Vec::new(),
            slots: Vec::new(),
            traffic: Traffic::new(Net::new(seed)),
            faults: Faults::new(seed),
            jobs: Jobs::default(),
            check_luck: CheckLuck::default(),
            keep_events: true,
            answer_queries: true,
            watchers: Vec::new(),
            violations: Vec::new(),
            make_rider: Rc::new(make_rider),
            pool: ViewPool::new(),
            digest: Digest::default(),
            tally: Tally::default(),
            tokens: 0,
            wakes_at_once: 0,
            exercised: Exercised::default(),
            riders: RiderActivity::default(),
            script_clock: ScriptClock::default(),
            timeline: R::HAS_TIMELINE.then(|| Box::new(TimelineRecorder::new(seed))),
        }
    }

    /// Returns the current virtual time (*world time*). A host's own clock may show a different time.
    #[must_use]
    pub const fn now(&self) -> Time {
        self.schedule.now()
    }

    /// Returns all hosts, indexed by [`HostId`].
    #[must_use]
    pub fn hosts(&self) -> &[Host<R>] {
        &self.hosts
    }

    /// Returns the simulated network.
    #[must_use]
    pub const fn net(&self) -> &Net {
        &self.traffic.net
    }

    /// Returns a hash of everything that the hosts have done so far. Identical runs have the same digest.
    #[must_use]
    pub const fn digest(&self) -> Digest {
        self.digest
    }

    /// Returns how much the simulation has processed so far, such as the number of inputs that nodes have handled.
    #[must_use]
    pub const fn tally(&self) -> Tally {
        self.tally
    }

    pub(crate) const fn seed(&self) -> u64 {
        self.seed
    }

    pub(crate) fn host_mut(&mut self, host: HostId) -> &mut Host<R> {
        &mut self.hosts[host]
    }

    pub(crate) const fn net_mut(&mut self) -> &mut Net {
        &mut self.traffic.net
    }

    pub(crate) const fn set_keep_events(&mut self, keep: bool) {
        self.keep_events = keep;
    }

    /// Sets whether every host automatically responds to each query that it receives, with its name as the payload.
    /// Default: `true`.
    pub const fn answer_queries(&mut self, answer: bool) {
        self.answer_queries = answer;
    }

    /// Makes simultaneous events run in a random order derived from the seed.
    pub(crate) fn shuffle_ties(&mut self) {
        self.schedule.shuffle(Ties::new(SeededRng::of(self.seed, Purpose::Ties, 0)));
    }

    /// Returns the invariant violations found so far by the observers added with [`watch`](Self::watch).
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Records a violation, which ends the run.
    pub(crate) fn report(&mut self, violation: Violation) {
        self.violations.push(violation);
    }

    /// Adds a watcher that observes every event from now on. A [fork](crate::Cluster::fork) gets a clone of the
    /// watcher.
    pub fn watch(&mut self, watcher: impl Watch<R> + Clone + 'static) {
        self.watchers.push(Box::new(watcher));
    }

    /// Removes all watchers.
    #[cfg(feature = "testing")]
    pub(crate) fn unwatch(&mut self) {
        self.watchers.clear();
    }

    /// Adds a watcher like [`watch`](Self::watch), but first sends it an [`Observation::Started`] for each host that is
    /// already running. Use this if the watcher needs to know about hosts that started before it was added.
    pub fn watch_from_now(&mut self, mut watcher: impl Watch<R> + Clone + 'static) {
        for host in 0..self.hosts.len() {
            if self.hosts[host].node.is_some() {
                self.violations.extend(watcher.see(self, host, &Observation::Started));
            }
        }
        self.watch(watcher);
    }

    /// Passes an observation to all watchers.
    fn notify(&mut self, host: HostId, observed: &Observation<'_>) {
        let mut watchers = std::mem::take(&mut self.watchers);
        for watcher in &mut watchers {
            if let Some(found) = watcher.see(self, host, observed) {
                self.violations.push(found);
            }
        }
        // Watchers that were added meanwhile come last.
        watchers.append(&mut self.watchers);
        self.watchers = watchers;
    }

    /// Adds a host without starting its process, and returns the host's ID.
    pub fn add(&mut self, config: impl Into<Arc<Config>>) -> HostId {
        self.add_machine(config.into(), Machine::default())
    }

    /// Like [`add`](Self::add), but also sets the machine's resource limits.
    pub(crate) fn add_machine(&mut self, config: Arc<Config>, machine: Machine) -> HostId {
        let host = self.hosts.len();
        self.traffic.net.addresses.insert(config.advertise, host);
        self.slots.push(WakeSlot::new(config.advertise));
        let rider = (self.make_rider)(host);
        self.hosts.push(Host::new(config, machine, rider));
        host
    }

    /// Starts a host's process.
    ///
    /// # Panics
    /// If the process is already running, or its configuration is invalid.
    pub fn start(&mut self, host: HostId, how: Start<'_>) {
        let (now, machine) = (self.now(), &mut self.hosts[host]);
        assert!(machine.node.is_none(), "{} is already running", machine.name());
        let how = if self.faults.install_successor(host, machine) { Start::Fresh } else { how };
        let seed = SeededRng::of(self.seed, Purpose::Node, host as u64).part(u64::from(machine.life)).seed();
        if machine.life > 0 {
            let previous = std::mem::replace(&mut machine.rider, (self.make_rider)(host));
            machine.rider.inherit(previous);
        }
        machine.number_run(now);
        if machine.config.hash_seed.is_none()
            && (machine.config.registry.enabled || machine.config.requests.enabled)
        {
            // The hosts share their records, which depend on this seed. A plan sets it, but a test can add hosts later.
            Arc::make_mut(&mut machine.config).hash_seed =
                Some(SeededRng::of(self.seed, Purpose::Views, 0).u64());
        }
        if !matches!(how, Start::Restored) {
            machine.disk.set_other(true);
        }
        machine.powered = true;
        let (config, local) = (machine.config.clone(), machine.clock.local(now));
        self.traffic.net.addresses.insert(config.advertise, host);
        self.slots[host].addr = config.advertise;
        let node = match how {
            Start::Fresh => Node::new(config, seed, local),
            Start::Converged(view) => Node::converged(config, seed, local, view),
            Start::Restored => {
                let (config, restored) = self.restored(host, config);
                Node::restore(config, seed, local, &restored)
            }
        };
        let mut node = node.unwrap_or_else(|error| panic!("invalid configuration for host {host}: {error}"));
        node.share_settings(&mut self.pool);
        self.hosts[host].node = Some(node);
        self.hosts[host].restored = matches!(how, Start::Restored);
        self.notify(host, &Observation::Started);
        if self.hosts[host].life > 0 {
            self.record(host, |timeline, now, machine| timeline.on_restart(now, host, machine));
        }
        self.hosts[host].disk.set_other(false);
        if self.hosts[host].blocked > 0 {
            self.deliver(host, HostInput::Stalled(true));
        }
        let kept = self.hosts[host].disk.kept_by_rider().to_vec();
        self.notify_rider(host, RiderInput::Started { kept: &kept });
        self.drain(host);
        self.arm(host);
    }

    /// Kills a host's process, if it is running. If `powered` is `true`, the machine stays up and resets the process's
    /// TCP connections. Otherwise, the machine stops responding, as in a power loss.
    pub fn stop(&mut self, host: HostId, powered: bool) {
        if self.hosts[host].node.is_none() {
            return;
        }
        self.notify(host, &Observation::Stopped);
        self.record(host, |timeline, now, machine| timeline.on_stop(now, host, machine, powered));
        self.hosts[host].clear();
        self.hosts[host].disk.closed();
        self.slots[host].disarm();
        self.hosts[host].powered = powered;
        self.carrier().drop_streams(host, powered);
    }

    /// Sends a command to a host's node, which handles it as soon as it can. Returns a token for looking up the
    /// [reply](Self::reply).
    pub fn command(&mut self, host: HostId, command: Command) -> Token {
        let token = self.token();
        self.deliver(host, HostInput::Command { token, command: Box::new(command) });
        token
    }

    const fn token(&mut self) -> Token {
        self.tokens += 1;
        Token(self.tokens)
    }

    /// Delivers a datagram to a host immediately. `from` is the source address that the host sees, and may be outside
    /// the cluster.
    pub fn inject(&mut self, from: SocketAddr, host: HostId, payload: &[u8]) {
        self.deliver(host, HostInput::Datagram { from, payload: Bytes::copy_from_slice(payload) });
    }

    /// Borrows the parts of the world that are needed to send traffic.
    fn carrier(&mut self) -> Carrier<'_, R> {
        let World { traffic, hosts, schedule, .. } = self;
        Carrier { traffic, hosts, schedule }
    }

    /// Processes the next scheduled simulation event, such as a packet arrival or a timer. `until` is a limit in
    /// virtual time. Returns `false` if no event is scheduled at or before that limit.
    pub fn step(&mut self, until: Time) -> bool {
        let before = self.now();
        let Some(event) = self.schedule.pop(until) else { return false };
        if self.now() > before {
            self.wakes_at_once = 0;
        }
        let next = self.prefetch_next_host();
        self.handle(event);
        if let Some(host) = next {
            self.prefetch_allocations(host);
        }
        true
    }

    fn handle(&mut self, event: SimEvent) {
        match event {
            SimEvent::Datagram { from, to, for_rider, payload } => {
                let from = self.net().source(from as usize, self.slots[from as usize].addr);
                if for_rider {
                    self.deliver(to as usize, HostInput::Message { from, payload });
                } else {
                    self.deliver_datagram(from, to as usize, payload);
                }
            }
            SimEvent::Wake { host } => self.wake(host as usize),
            SimEvent::WakeRider { host } => self.wake_rider(host as usize),
            SimEvent::Resume { host } => {
                self.hosts[host as usize].resuming = false;
                self.resume(host as usize);
            }
            SimEvent::Pump { connection, side } => self.carrier().pump_again(connection, side.into()),
            SimEvent::Segment { connection, side, part } => {
                if let Some((host, input)) = self.carrier().segment_arrives(connection, side.into(), *part) {
                    self.deliver(host, input);
                }
            }
            SimEvent::Cut { connection } => self.cut(connection),
            SimEvent::Input { host, life, input } => {
                if self.hosts[host as usize].life == life {
                    self.deliver(host as usize, *input);
                }
            }
            SimEvent::FaultStarts(fault) => self.start_fault(fault as usize),
            SimEvent::FaultEnds(fault) => self.end_fault(fault as usize),
            SimEvent::FaultStep(fault, step) => self.step_fault(fault as usize, step),
            SimEvent::Restart { host, life, contacts } => self.restart(host as usize, life, &contacts),
            SimEvent::Work(job) => self.work(job as usize),
        }
    }

    /// Resets both ends of a connection.
    fn cut(&mut self, connection: u64) {
        for (host, input) in self.carrier().cut(connection) {
            self.deliver(host, input);
        }
    }

    /// Runs the simulation. `until` is the virtual time at which to stop. Stops early if a [watcher](Self::watch)
    /// reports an invariant violation.
    pub fn run_until(&mut self, until: Time) {
        while self.violations.is_empty() && self.step(until) {}
        self.pass(until);
    }

    /// Advances time over a span without events, unless there is a violation.
    pub(crate) fn pass(&mut self, until: Time) {
        if self.violations.is_empty() {
            self.schedule.pass(until);
        }
    }
}

/// An observer that checks invariants or collects data during a simulation. It sees every [`Observation`] in order, and
/// cannot change the simulation. Add one with [`World::watch`].
pub trait Watch<R: Rider> {
    /// Called whenever something happens on a host. Return a [`Violation`] to report a broken invariant and end the
    /// run, or `None` to continue.
    fn see(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) -> Option<Violation>;
}

impl<R: Rider, F: FnMut(&World<R>, HostId, &Observation<'_>) -> Option<Violation>> Watch<R> for F {
    fn see(&mut self, world: &World<R>, host: HostId, observed: &Observation<'_>) -> Option<Violation> {
        self(world, host, observed)
    }
}

/// A watcher that can be cloned into a fork.
trait Watcher<R: Rider>: Watch<R> {
    fn fork(&self) -> Box<dyn Watcher<R>>;
}

impl<R: Rider, W: Watch<R> + Clone + 'static> Watcher<R> for W {
    fn fork(&self) -> Box<dyn Watcher<R>> {
        Box::new(self.clone())
    }
}
