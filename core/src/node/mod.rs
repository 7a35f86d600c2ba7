//! The node: dispatches each input to its layer, and owns the output queue and the deadline.

mod catalog_report;
mod commands;
mod datagram;
mod deferred;
mod exchange;
mod leave;
mod notices;
mod registry;
pub(crate) mod state_cache;
mod timers;

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use crate::cluster::Cluster;
use crate::config::Config;
use crate::context::Context;
use crate::gossip::random::Class;
use crate::interface::command::Command;
use crate::interface::error::{ConfigError, Misuse};
use crate::interface::input::{Input, StreamEvent, WriteId};
use crate::interface::metrics::{Metrics, Stats};
use crate::interface::output::Output;
use crate::interface::time::Time;
use crate::interface::view::View;
use crate::members::member::Status;
use crate::node::deferred::Deferred;
use crate::node::state_cache::StateCache;
use crate::registry::Registry;
use crate::requests::Requests;
use crate::serf::Serf;
use crate::serf::coordinates::coordinate::Coordinate;
use crate::serf::restart::restore::Restored;
use crate::swim::Swim;

/// One member of a cluster, as a state machine without I/O.
///
/// The *driver* is the code that runs the node and performs its I/O. It passes each input to
/// [`handle_input`](Self::handle_input), then calls [`poll_output`](Self::poll_output) until that returns `None`. At
/// the deadline from [`poll_timeout`](Self::poll_timeout), it passes [`Input::Timeout`]. The driver may pass several
/// inputs before draining the outputs, and extra timeouts are harmless.
///
/// A clone has the same state and RNG, so a simulator can try different inputs from one starting point. If gossip is
/// encrypted, never let two clones send to a real network: they would use the same nonces.
// The fields that every input uses are adjacent: in a simulation of thousands of nodes, each input finds its node
// outside the CPU cache.
#[repr(C)]
#[derive(Clone, Debug)]
pub struct Node {
    pub(crate) registry: Option<Box<Registry>>,
    /// Lent by the caller for the length of one input, so that equal states are encoded once.
    pub(crate) state_cache: Option<Box<StateCache>>,
    pub(crate) cx: Context,
    pub(crate) cluster: Cluster,
    pub(crate) swim: Swim,
    pub(crate) serf: Serf,
    pub(crate) requests: Option<Box<Requests>>,
    deferred: Deferred,
    /// The node's own configuration; that of `cx` may be shared.
    pub(crate) config: Arc<Config>,
}

impl Node {
    /// Creates a node, alone in its cluster.
    ///
    /// `seed` initializes the node's RNG. The same configuration, seed and inputs always give the same outputs. If
    /// gossip is encrypted, the seed must be securely random and never reused, since nonces derive from it.
    ///
    /// # Errors
    /// Fails if `config` does not pass [`Config::validate`].
    pub fn new(config: impl Into<Arc<Config>>, seed: [u8; 32], now: Time) -> Result<Node, ConfigError> {
        Self::restore(config, seed, now, &Restored::default())
    }

    /// Creates a node from the state that an earlier run saved in its snapshot file. Its Lamport clocks start after the
    /// recorded ones, so it does not mistake old events for new ones. To rejoin the cluster, pass [`Command::Rejoin`]
    /// with the snapshot's members.
    ///
    /// # Errors
    /// Fails if `config` does not pass [`Config::validate`].
    pub fn restore(
        config: impl Into<Arc<Config>>,
        seed: [u8; 32],
        now: Time,
        snapshot: &Restored,
    ) -> Result<Node, ConfigError> {
        let mut config = config.into();
        config.validate()?;
        if config.requests.enabled && !config.registry.enabled {
            Arc::make_mut(&mut config).registry.enabled = true;
        }
        let mut cx = Context::new(config.clone(), seed, now);
        let drawn = cx.rng.u64();
        let hash_seed = cx.config.hash_seed.unwrap_or(drawn);
        let mut cluster = Cluster::new(&mut cx, hash_seed)?;
        let swim = Swim::new(&mut cx, &mut cluster.members, hash_seed);
        let mut serf = Serf::new(&mut cx, hash_seed, snapshot);
        if serf.resume_membership(&cx, snapshot) {
            cluster.members.local.mark_joined();
        }
        let registry = cx.config.registry.enabled.then(|| {
            Box::new(Registry::new(
                &mut cx,
                cluster.members.local.name.clone(),
                hash_seed,
                &snapshot.registrations,
            ))
        });
        let requests =
            (config.requests.enabled || config.requests.send_only).then(|| Box::new(Requests::new(&cx)));
        let deferred = Deferred::default();
        let mut node =
            Node { cx, config, cluster, swim, serf, registry, requests, deferred, state_cache: None };
        node.deliver_notices();
        Ok(node)
    }

    /// Returns the node's configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Handles one input that occurred at `now`.
    ///
    /// Afterward, drain [`poll_output`](Self::poll_output) and get the new deadline from
    /// [`poll_timeout`](Self::poll_timeout).
    ///
    /// # Errors
    /// Returns [`Misuse`] if `now` is earlier than the previous input's time, or if an incoming stream has an invalid
    /// ID. The node is unchanged.
    pub fn handle_input(&mut self, now: Time, input: Input<'_>) -> Result<(), Misuse> {
        if now < self.cx.now {
            return Err(Misuse::TimeWentBack);
        }
        if let Input::Stream { id, event: StreamEvent::Accepted { .. } } = input {
            self.cluster.transport.streams.check_new(id)?;
        }
        self.cx.now = now;
        if self.cx.timers.is_due(now) {
            self.note_stall();
            self.run_due();
        }
        // Requests and their time-outs must not shift the rare branches of the protocol.
        let is_counted = match &input {
            Input::Timeout | Input::Command { command: Command::Request(_), .. } => false,
            Input::Stream { id, .. } => !id.is_request(),
            _ => true,
        };
        match input {
            Input::Timeout => {}
            Input::Datagram { from, payload } => self.on_datagram(from, payload),
            Input::Stream { id, event } => self.on_stream(id, event),
            Input::Stalled(stalled) => {
                self.swim.set_stalled(&mut self.cx, &mut self.cluster.transport, stalled)
            }
            Input::Command { token, command } => self.on_command(token, command),
            Input::Resolved { id, result } => self.swim.on_resolved(
                &mut self.cx,
                &self.cluster.members,
                &mut self.cluster.transport,
                id,
                result,
            ),
            Input::Persisted { id, result } => {
                let Node { cx, cluster, serf, registry, .. } = self;
                match (WriteId::from(id), registry) {
                    (WriteId::Keyring(_), _) => serf.on_persisted(cx, cluster, id, result),
                    (WriteId::Events(number), _) => serf.on_events_noted(cx, number),
                    (WriteId::Registrations(number), Some(registry)) => {
                        registry.on_persisted(cx, number, &result);
                    }
                    (WriteId::Registrations(_), None) => {}
                }
            }
            Input::Clock(time) => {
                self.swim.on_clock(&self.cx, time);
                if let Some(registry) = &mut self.registry {
                    registry.on_clock(&self.cx, time);
                }
            }
            Input::Network(network) => {
                if let Some(registry) = &mut self.registry {
                    registry.on_network(&network);
                }
                self.swim.on_network(network);
            }
            Input::CheckResult { id, status, output } => {
                if let Some(registry) = &mut self.registry {
                    registry.on_result(&mut self.cx, id, status, &output);
                }
            }
        }
        self.deliver_notices();
        loop {
            if self.serf.leaving.is_in_progress() {
                self.advance_leave();
                self.deliver_notices();
            }
            if !self.deferred.is_empty() {
                self.release_held_commands();
            }
            if let Some(requests) = &mut self.requests {
                requests.start_waiting(&mut self.cx, &self.cluster.members, &mut self.cluster.transport);
            }
            if !self.cx.timers.is_due(now) {
                break;
            }
            self.run_due();
        }
        if !self.deferred.is_empty() {
            self.deferred.settle(&mut self.cx, &self.cluster, &self.swim);
        }
        if is_counted && rare!(self.cx, MemoryReleased) {
            self.release_memory();
        }
        Ok(())
    }

    /// Returns the next output for the driver to handle, or `None` if there are no more until the next input.
    #[inline]
    pub fn poll_output(&mut self) -> Option<Output> {
        self.cx.poll_output()
    }

    /// Returns the deadline for the next [`Input::Timeout`], or `None` if no timer is set. Any input may change the
    /// deadline.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.cx.timers.next()
    }

    /// Returns the node's counters.
    #[must_use]
    pub fn metrics(&self) -> &Metrics {
        &self.cx.metrics
    }

    /// Returns an immutable snapshot of the current member list, in O(1) time.
    #[must_use]
    pub fn view(&self) -> View {
        self.cluster.members.view().clone()
    }

    /// Returns a reference to the current member list. Use [`view`](Self::view) for an owned snapshot.
    #[must_use]
    pub const fn members(&self) -> &View {
        self.cluster.members.view()
    }

    /// Returns whether `view` is still up to date, meaning that the member list has not changed since [`Node::view`]
    /// returned it.
    #[must_use]
    pub fn shows(&self, view: &View) -> bool {
        self.cluster.members.view().same(view)
    }

    /// Estimates how many members this node can reach, including itself. The estimate is 1 + *n* × *f*, where *n* is
    /// the number of other members listed as alive. *f* is the fraction of this node's failure detection probes that
    /// were acknowledged in the last five probe intervals, or 0 if the node sent none.
    ///
    /// The estimate drops within seconds of a partition, long before the member list changes. Do not rely on it for
    /// mutual exclusion, which needs a lease (`core/docs/actor-reference.md#leases`).
    #[must_use]
    pub fn reachable_members(&self, now: Time) -> usize {
        let others = self.cluster.members.with_status(Status::Alive).saturating_sub(1);
        let (answered, probes) =
            self.cluster.transport.probe_history.totals(now, self.cx.config.probe.interval);
        1 + others * answered / probes.max(1)
    }

    /// How long a failed member had been missing at the last input, if its process may have crashed on a host that still
    /// runs. `None` for other members, including those whose host has stopped responding.
    #[doc(hidden)]
    #[must_use]
    pub fn time_since_crash(&self, name: &str) -> Option<Duration> {
        self.cluster.members.get(name).filter(|member| member.status == Status::Failed)?;
        Some(self.cx.now.since(self.cluster.members.departed(name)?.crashed_at?))
    }

    /// Returns the values of this node's three Lamport clocks (logical counters that order messages). The first clock
    /// orders joins and leaves, the second user events, and the third queries.
    #[must_use]
    pub const fn clocks(&self) -> [u64; 3] {
        let clocks = &self.serf.clocks;
        [clocks.member.now().0, clocks.event.now().0, clocks.query.now().0]
    }

    /// Returns the current member counts, Lamport clock values and gossip queue lengths.
    #[must_use]
    pub fn stats(&self) -> Stats {
        let Node { cluster, swim, serf, .. } = self;
        Stats {
            members: cluster.members.serf_len(),
            failed: cluster.members.with_status(Status::Failed),
            left: cluster.members.with_status(Status::Left),
            health_score: swim.health_score(),
            member_time: serf.clocks.member.now().0,
            event_time: serf.clocks.event.now().0,
            query_time: serf.clocks.query.now().0,
            member_queue: cluster.gossip.waiting(Class::Member),
            intent_queue: cluster.gossip.waiting(Class::Intent),
            event_queue: cluster.gossip.waiting(Class::Event),
            query_queue: cluster.gossip.waiting(Class::Query),
            encrypted: !cluster.transport.packets.keyring().is_empty(),
            coordinate_resets: serf.coordinates.as_ref().map(|client| client.resets()),
        }
    }

    /// Whether the application has given a response that is not completely sent. A driver waits for it before it stops.
    #[doc(hidden)]
    #[must_use]
    pub fn is_responding(&self) -> bool {
        self.requests.as_ref().is_some_and(|it| it.is_responding()) || self.serf.is_responding()
    }

    /// Returns the address peers reach this node at.
    #[must_use]
    pub fn advertised(&self) -> SocketAddr {
        self.cluster.members.local.addr
    }

    /// Returns the network coordinate of the named member, which may be this node. Returns `None` if the coordinate is
    /// unknown or coordinates are disabled.
    #[must_use]
    pub fn coordinate(&self, name: &str) -> Option<Coordinate> {
        let client = self.serf.coordinates.as_ref()?;
        if *name == *self.cluster.members.local.name {
            Some(client.coordinate())
        } else {
            client.peer(name).copied()
        }
    }

    /// Records a stall of the process if a timer is overdue by more than the probe time-out.
    fn note_stall(&mut self) {
        let late = self.cx.timers.next().map_or(Duration::ZERO, |due| self.cx.now.since(due));
        if late > self.cx.config.probe.timeout {
            self.cluster.transport.stall.on_awake(self.cx.now);
            self.cx.trouble_log.stalled(self.cx.now, late);
            self.swim.on_pause(&mut self.cx, &self.cluster.members, late);
        }
    }
}
