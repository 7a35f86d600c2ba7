//! Drives the hosts' processes: feeds them inputs, and performs their nodes' outputs.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::serf::told::DeliveredEvents;
use tidings_core::{Command, Config, Event, Input, Node, Output, Persist, Restored, Time, Token};

use super::World;
use super::riders::RIDER_TOKEN;
use crate::events::schedule::SimEvent;
use crate::events::ties::Cause;
use crate::faults::Trigger;
use crate::machine::host::HostInput;
use crate::machine::wake::Wake;
use crate::net::stream::StreamName;
use crate::net::{HostId, LostTo};
use crate::registry::checks;
use crate::rider::{Rider, RiderInput};
use crate::traffic::Loss;
use crate::watch::Observation;

/// How long a name lookup takes.
const LOOKUP_TIME: Duration = Duration::from_millis(1);
/// The wall-clock time at the start of a run, since the Unix epoch.
const FIRST_DAY: Duration = Duration::from_secs(1_000_000_000);
/// Timeouts allowed per host while time does not advance. More than this counts as a hang.
const WAKES_AT_ONCE: u64 = 1000;

impl<R: Rider> World<R> {
    /// Delivers an input to a host, which handles, queues or drops it.
    pub(crate) fn deliver(&mut self, host: HostId, input: HostInput) {
        let (now, machine) = (self.now(), &mut self.hosts[host]);
        if machine.node.is_none() {
            return self.lose_arrived(host, &input, LostTo::NoProcess);
        }
        if machine.must_wait(now, &input) {
            if let Some(dropped) = machine.wait(input) {
                machine.stalls.add_wait(now, Duration::MAX);
                self.lose_arrived(host, &dropped, LostTo::SocketBuffer);
            }
        } else {
            self.feed(host, &input);
        }
    }

    /// The fast path of [`deliver`](Self::deliver) for datagrams.
    pub(super) fn deliver_datagram(&mut self, from: SocketAddr, host: HostId, payload: Bytes) {
        let (now, machine) = (self.now(), &self.hosts[host]);
        if !machine.is_free(now) {
            return self.deliver(host, HostInput::Datagram { from, payload });
        }
        let local = machine.clock.local(now);
        self.input(host, local, Input::Datagram { from, payload: &payload });
        self.arm(host);
    }

    /// Schedules an input for the host's current process.
    pub(super) fn deliver_later(&mut self, after: Duration, host: HostId, input: HostInput) {
        let (life, input) = (self.hosts[host].life, Box::new(input));
        let event = SimEvent::Input { host: host as u32, life, input };
        self.schedule.push(self.now() + after, Cause::Host(host as u32), event);
    }

    /// Schedules a command after the events of the current time.
    pub(super) fn command_later(&mut self, host: HostId, command: Command) {
        let token = self.token();
        self.deliver_later(Duration::ZERO, host, HostInput::Command { token, command: Box::new(command) });
    }

    /// Handles queued inputs for as long as the host is able to.
    pub(super) fn resume(&mut self, host: HostId) {
        let now = self.now();
        while self.hosts[host].node.is_some()
            && let Some(input) = self.hosts[host].next_waiting(now)
        {
            self.feed(host, &input);
        }
        let machine = &mut self.hosts[host];
        if machine.node.is_some() && machine.frozen == 0 {
            // An input that skips the queue can have made the host busy for longer.
            self.resume_when_idle(host);
            self.rearm(host);
        }
    }

    /// Makes a busy host look at its queue once it has finished.
    fn resume_when_idle(&mut self, host: HostId) {
        let (now, machine) = (self.now(), &mut self.hosts[host]);
        if machine.busy_until > now && !machine.resuming {
            machine.resuming = true;
            let (at, host) = (machine.busy_until, host as u32);
            self.schedule.push(at, Cause::Host(host), SimEvent::Resume { host });
        }
    }

    /// Handles a host's queued wake-up.
    pub(super) fn wake(&mut self, host: HostId) {
        let now = self.now();
        match self.slots[host].wake(now) {
            Wake::Void => return,
            Wake::Later(due) => return self.wake_at(due, host),
            Wake::Now => {}
        }
        let Some(local) = self.begin_wake(host) else { return };
        if self.hosts[host].node().and_then(Node::poll_timeout).is_some_and(|due| due <= local) {
            self.input(host, local, Input::Timeout);
        }
        self.arm(host);
    }

    /// Counts a wake-up and returns the host's local time, or `None` if its process cannot handle a wake-up now.
    pub(super) fn begin_wake(&mut self, host: HostId) -> Option<Time> {
        let (now, machine) = (self.now(), &self.hosts[host]);
        if machine.node.is_none() || machine.frozen > 0 || machine.busy_until > now {
            return None;
        }
        self.wakes_at_once += 1;
        let most = WAKES_AT_ONCE * (self.hosts.len() as u64 + 1);
        assert!(
            self.wakes_at_once < most,
            "{} keeps setting timers that fire immediately, so virtual time is stuck at {now}",
            machine.config.name
        );
        Some(machine.clock.local(now))
    }

    fn wake_at(&mut self, due: Time, host: HostId) {
        let host = host as u32;
        self.schedule.push(due, Cause::Host(host), SimEvent::Wake { host });
    }

    /// Dispatches an external input to the host's node or rider.
    fn feed(&mut self, host: HostId, input: &HostInput) {
        let (now, machine) = (self.now(), &mut self.hosts[host]);
        if let HostInput::Stream { name, event } = input
            && !machine.accepts(*name, event)
        {
            return;
        }
        if let HostInput::Persisted { id, result: Ok(()) } = input {
            machine.disk.synced(*id);
        }
        let local = machine.clock.local(now);
        match (input, input.as_input()) {
            (_, Some(input)) => self.input(host, local, input),
            (HostInput::Message { from, payload }, _) => {
                self.notify_rider(host, RiderInput::Message { from: *from, payload });
            }
            (HostInput::Stream { name: StreamName::Rider(id), event }, _) => {
                self.notify_rider(host, RiderInput::Stream { id: *id, event: event.as_event() });
            }
            (HostInput::RiderPersisted { id, token, result }, _) => {
                if result.is_ok() {
                    machine.disk.synced_rider(*id);
                }
                self.notify_rider(host, RiderInput::Persisted { token: *token, result });
            }
            (HostInput::Call, _) => self.notify_rider(host, RiderInput::Call),
            _ => return self.stop(host, true),
        }
        let machine = &mut self.hosts[host];
        if machine.machine.service > Duration::ZERO {
            machine.busy_until = now + machine.machine.service;
            let wait = machine.machine.service.saturating_mul(machine.backlog() as u32 + 1);
            machine.stalls.add_wait(now, wait);
            machine.stalls.add_delay(now, machine.machine.service);
            self.resume_when_idle(host);
        }
        self.arm(host);
    }

    /// Passes an input to a host's node. All node inputs go through this function.
    fn input(&mut self, host: HostId, local: Time, input: Input<'_>) {
        self.tally.inputs += 1;
        self.script_clock.host_acts(self.now());
        if !self.watchers.is_empty() {
            self.notify(host, &Observation::Input(&input));
        }
        let Some(node) = self.hosts[host].node.as_mut() else { return };
        node.handle_input_with(local, input, &mut self.pool).expect("the simulator gives valid inputs");
        self.drain(host);
    }

    /// Schedules wake-ups for the next deadlines of the node and the rider.
    pub(super) fn arm(&mut self, host: HostId) {
        let (now, machine) = (self.now(), &self.hosts[host]);
        let Some(node) = &machine.node else { return };
        let in_world = |due| Some(machine.clock.world(due)?.max(now).max(machine.busy_until));
        let due = node.poll_timeout().and_then(in_world).unwrap_or(Time::MAX);
        let rider_due = machine.rider.poll_timeout().and_then(in_world);
        if self.slots[host].set_deadline(due) {
            self.wake_at(due, host);
        }
        if let Some(due) = rider_due
            && self.hosts[host].application.wake.set_deadline(due)
        {
            self.wake_rider_at(due, host);
        }
    }

    /// Reschedules the wake-up after the host's clock or node has changed.
    pub(crate) fn rearm(&mut self, host: HostId) {
        self.slots[host].disarm();
        self.hosts[host].application.wake.disarm();
        self.arm(host);
    }

    /// Performs all outputs of a node.
    pub(crate) fn drain(&mut self, host: HostId) {
        while let Some(node) = &mut self.hosts[host].node
            && let Some(output) = node.poll_output_with(&mut self.pool)
        {
            self.digest.output(self.now(), host, &output);
            if !self.watchers.is_empty() {
                self.notify(host, &Observation::Output(&output));
            }
            if self.faults.awaits_outputs()
                && let Some((fault, step)) = self.faults.strike(host, self.hosts[host].name(), &output)
            {
                // The other outputs of this step are still sent.
                self.step_fault_later(Duration::ZERO, fault, step);
            }
            self.perform(host, output);
        }
    }

    fn perform(&mut self, host: HostId, output: Output) {
        match output {
            Output::Datagram { to, payload } => {
                let loss = self.carrier().send_datagram(host, to, payload);
                self.see_lost(loss);
            }
            Output::Stream { id, action } => {
                self.carrier().stream_action(host, StreamName::Node(id), action);
            }
            Output::Reply { token, result } => {
                if token.0 & RIDER_TOKEN != 0 {
                    let token = Token(token.0 & !RIDER_TOKEN);
                    self.notify_rider(host, RiderInput::Reply { token, result: &result });
                } else {
                    let now = self.now();
                    self.hosts[host].replies.insert(token, (now, result));
                    self.aim(host, Trigger::Reply);
                }
            }
            Output::Event(event) => self.on_event(host, event),
            Output::Resolve { id, host: name, port } => {
                let result = match self.net().names.get(&name) {
                    Some(found) => Ok(found.iter().map(|ip| SocketAddr::new(*ip, port)).collect()),
                    None => Err(format!("lookup {name}: no such host")),
                };
                self.deliver_later(LOOKUP_TIME, host, HostInput::Resolved { id, result });
            }
            Output::Persist(persist) => {
                let time = self.begin_write(host);
                let result = self.hosts[host].disk.write(&persist);
                if let Persist::Keyring { id, .. }
                | Persist::Registry { id, .. }
                | Persist::Events { id, .. } = persist
                {
                    self.deliver_later(time, host, HostInput::Persisted { id, result });
                }
            }
            Output::RunCheck { id, spec } => {
                let luck = (self.seed, self.check_luck);
                if let Some((after, result)) = checks::probe(luck, host, &mut self.hosts[host], id, &spec) {
                    self.deliver_later(after, host, result);
                }
            }
            Output::ReadClock => {
                let time = self.hosts[host].clock.time_of_day(self.now());
                // The run starts at an arbitrary, fixed wall-clock time.
                self.deliver_later(Duration::ZERO, host, HostInput::Clock(FIRST_DAY + time));
            }
            Output::Request { id, news } => self.notify_rider(host, RiderInput::Request { id, news: &news }),
            // The remaining outputs trace the node's decisions. They are only for watchers, which were
            // notified already.
            _ => {}
        }
    }

    /// Applies the faults to a write of the node or the rider, and returns how long the write takes.
    pub(super) fn begin_write(&mut self, host: HostId) -> Duration {
        if self.hosts[host].disk.has_fault() {
            self.faults.note_write(host);
        }
        self.aim(host, Trigger::Write);
        self.hosts[host].disk.write_time(self.schedule.now())
    }

    /// Schedules a crash if a fault is aimed at this write or reply.
    pub(super) fn aim(&mut self, host: HostId, trigger: Trigger) {
        let (now, machine) = (self.now(), &mut self.hosts[host]);
        if let Some(hit) = self.faults.aim(host, machine.life, trigger, now) {
            machine.disk.stall(now + hit.after);
            self.step_fault_later(hit.after, hit.fault, hit.step);
        }
    }

    fn on_event(&mut self, host: HostId, event: Event) {
        self.notify_rider(host, RiderInput::Event(&event));
        if matches!(event, Event::NameLost { .. }) {
            // Like the agent, a process that has lost its name stops without leaving the cluster.
            self.deliver_later(Duration::ZERO, host, HostInput::Stop);
        }
        if let (Event::Query(query), true) = (&event, self.answer_queries) {
            let payload = Bytes::from(self.hosts[host].config.name.clone());
            self.command_later(host, Command::Respond { id: query.id, payload });
        }
        if self.keep_events {
            let now = self.now();
            self.hosts[host].events.push((now, event));
        }
    }

    /// Reads the state that a process restores from its disk. If that state lists other members, schedules a rejoin.
    pub(super) fn restored(&mut self, host: HostId, mut config: Arc<Config>) -> (Arc<Config>, Restored) {
        let disk = &self.hosts[host].disk;
        let mut restored = Restored::read(disk.snapshot(), config.rejoin_after_leave, config.members.max);
        restored.registrations = Bytes::copy_from_slice(disk.registrations());
        if config.snapshot || !config.events.order_within.is_zero() {
            let told = DeliveredEvents::read(disk.snapshot(), config.rejoin_after_leave);
            Arc::make_mut(&mut config).events.told = Some(Arc::new(told));
        }
        if !disk.keyring().is_empty() {
            Arc::make_mut(&mut config).security.keys = disk.keyring().to_vec();
        }
        let addresses = restored.alive.iter().filter(|(name, _)| *name != config.name);
        let addresses: Vec<String> = addresses.map(|(name, addr)| format!("{name}/{addr}")).collect();
        if !addresses.is_empty() {
            self.command_later(host, Command::Rejoin { addresses });
        }
        (config, restored)
    }

    /// Notifies watchers that an input was lost at its destination.
    fn lose_arrived(&mut self, to: HostId, input: &HostInput, why: LostTo) {
        if let HostInput::Datagram { from, payload } = input
            && !self.watchers.is_empty()
            && let Some(&from) = self.net().addresses.get(from)
        {
            self.notify(from, &Observation::Lost { to: Some(to), payload, why });
        }
    }

    /// Notifies watchers of datagrams lost at their sender or in the network.
    pub(super) fn see_lost(&mut self, losses: impl IntoIterator<Item = Loss>) {
        for Loss { from, to, payload, why } in losses {
            if !self.watchers.is_empty() {
                self.notify(from, &Observation::Lost { to, payload: &payload, why });
            }
        }
    }
}
