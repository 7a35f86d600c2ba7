//! Drives the hosts' riders: their inputs, outputs and wake-ups.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::time::Duration;

use tidings_core::{Command, PersistId, Time, Token};

use super::World;
use crate::events::schedule::SimEvent;
use crate::events::ties::Cause;
use crate::faults::Trigger;
use crate::machine::host::{Host, HostInput};
use crate::machine::wake::Wake;
use crate::net::HostId;
use crate::net::stream::StreamName;
use crate::rider::{Rider, RiderInput, RiderOutput};
use crate::timeline::{ActorStep, TimelineRecorder};

/// This bit is set in the tokens of a rider's commands, to tell them apart from the test's commands.
pub(super) const RIDER_TOKEN: u64 = 1 << 63;

/// What the riders of a run have done.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RiderActivity {
    /// Number of inputs delivered to riders.
    pub(crate) inputs: u64,
    /// When a rider last affected the membership protocol, by issuing a command other than a request or
    /// by ending its process.
    pub(crate) intervened_at: Option<Time>,
}

impl<R: Rider> World<R> {
    /// Passes an input to a host's rider. All rider inputs go through this function.
    pub(super) fn notify_rider(&mut self, host: HostId, input: RiderInput<'_>) {
        let (now, machine) = (self.now(), &mut self.hosts[host]);
        let Some(node) = &machine.node else { return };
        self.script_clock.host_acts(now);
        self.riders.inputs += u64::from(Self::has_riders());
        let handled = catch_unwind(AssertUnwindSafe(|| {
            machine.rider.handle_input(machine.clock.local(now), node, input)
        }));
        while (handled.is_ok() || R::HAS_TIMELINE)
            && let Some(output) = self.hosts[host].rider.poll_output()
        {
            // If an actor panics, its last steps still belong in the timeline.
            if handled.is_err() && !matches!(output, RiderOutput::Step(_)) {
                break;
            }
            self.perform_for_rider(host, output);
        }
        handled.unwrap_or_else(|panic| resume_unwind(panic));
    }

    /// Whether the hosts have riders other than `()`.
    pub(crate) fn has_riders() -> bool {
        std::any::TypeId::of::<R>() != std::any::TypeId::of::<()>()
    }

    fn perform_for_rider(&mut self, host: HostId, output: RiderOutput) {
        match output {
            RiderOutput::Command { token, command } => {
                if !matches!(command, Command::Request(_)) {
                    self.riders.intervened_at = Some(self.now());
                }
                let (token, command) = (Token(token.0 | RIDER_TOKEN), Box::new(command));
                self.deliver_for_rider(Duration::ZERO, host, HostInput::Command { token, command });
            }
            RiderOutput::Send { to, payload } => {
                let loss = self.carrier().send_message(host, to, payload);
                self.see_lost(loss);
            }
            RiderOutput::Stream { id, action } => {
                self.carrier().stream_action(host, StreamName::Rider(id), action);
            }
            RiderOutput::Persist { token, bytes, replace } => {
                self.digest.bytes(&bytes);
                let time = self.begin_write(host);
                let machine = &mut self.hosts[host];
                machine.application.writes += 1;
                let id = PersistId(machine.application.writes);
                let result = machine.disk.write_rider(id, &bytes, replace);
                self.deliver_for_rider(time, host, HostInput::RiderPersisted { id, token, result });
            }
            RiderOutput::Stop => {
                self.riders.intervened_at = Some(self.now());
                self.deliver_for_rider(Duration::ZERO, host, HostInput::Stop);
            }
            RiderOutput::Record(digest) => self.digest.word(digest.get()),
            RiderOutput::Step(step) => {
                if matches!(step, ActorStep::Reply { .. } | ActorStep::Respond { .. }) {
                    self.aim(host, Trigger::Reply);
                }
                self.record(host, |timeline, now, machine| timeline.on_step(now, host, machine, step));
            }
        }
    }

    /// Adds to the timeline, if the run has one.
    pub(crate) fn record<T>(
        &mut self,
        host: HostId,
        add: impl FnOnce(&mut TimelineRecorder, Time, &Host<R>) -> T,
    ) -> Option<T> {
        let now = self.now();
        Some(add(self.timeline.as_mut()?, now, &self.hosts[host]))
    }

    /// Schedules an input that the host's rider has caused.
    fn deliver_for_rider(&mut self, after: Duration, host: HostId, input: HostInput) {
        let (life, input) = (self.hosts[host].life, Box::new(input));
        let event = SimEvent::Input { host: host as u32, life, input };
        self.schedule.push(self.now() + after, Cause::Application(host as u32), event);
    }

    /// Handles a rider's queued wake-up.
    pub(super) fn wake_rider(&mut self, host: HostId) {
        let now = self.now();
        match self.hosts[host].application.wake.wake(now) {
            Wake::Void => return,
            Wake::Later(due) => return self.wake_rider_at(due, host),
            Wake::Now => {}
        }
        let Some(local) = self.begin_wake(host) else { return };
        if self.hosts[host].rider.poll_timeout().is_some_and(|due| due <= local) {
            self.notify_rider(host, RiderInput::Timeout);
        }
        self.arm(host);
    }

    pub(super) fn wake_rider_at(&mut self, due: Time, host: HostId) {
        let host = host as u32;
        self.schedule.push(due, Cause::Application(host), SimEvent::WakeRider { host });
    }
}
