//! Performs the actions of faults, workloads and applications.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tidings_core::registry::command::RegistryCommand;
use tidings_core::{Command, CommandError, Seeds, Time, Token};

use super::{Start, World};
use crate::events::schedule::SimEvent;
use crate::events::ties::Cause;
use crate::faults::{
    Core, Effect, Fault, FaultKind, Injector, MISSING_SEED, Replacement, Severity, is_stranger, stranger_name,
};
use crate::machine::host::{HostInput, Machine};
use crate::net::{HostId, LostTo, address};
use crate::registry::CheckLuck;
use crate::rider::Rider;
use crate::selector::Selector;
use crate::watch::Observation;
use crate::workload::{Action, LEAVE_TIME, Task, Work};

impl Core {
    /// Returns two lists of host IDs: the hosts that this `Core` selects to recover, and all other hosts.
    #[must_use]
    pub fn split<R: Rider>(&self, world: &World<R>) -> (Vec<HostId>, Vec<HostId>) {
        self.among(world.hosts.len(), world.net(), world.seed)
    }
}

impl<R: Rider> World<R> {
    /// Schedules a fault. If its start time has already passed, it begins immediately.
    pub fn plan(&mut self, fault: Fault) {
        let (start, lasts) = (Time::ZERO + fault.at, fault.lasts);
        let number = self.faults.add(fault);
        let cause = Cause::Fault(self.faults.stream(number));
        self.schedule.push(start, cause, SimEvent::FaultStarts(number as u32));
        if let Some(lasts) = lasts {
            self.schedule.push(start + lasts, cause, SimEvent::FaultEnds(number as u32));
        }
    }

    /// Sets when faults without a duration end.
    pub(crate) const fn faults_end_by(&mut self, end: Time) {
        self.faults.end_by(end);
    }

    /// All faults, with the times and RNG streams that a script needs to reproduce them.
    pub(crate) fn faults_for_script(&self) -> impl Iterator<Item = Fault> {
        self.faults.for_script()
    }

    /// Whether each fault has had an effect, in the order in which they were scheduled.
    pub(crate) fn faults_fired(&self) -> Vec<bool> {
        self.faults.fired(self.net())
    }

    /// The script time of the first fault that was not negligible.
    pub(crate) fn first_notable_fault(&self) -> Option<Duration> {
        self.faults.first_notable()
    }

    /// Iterates over the active faults, with random host selections replaced by the hosts that were chosen.
    pub fn faults_under_way(&self) -> impl Iterator<Item = &FaultKind> {
        self.faults.under_way(Severity::Negligible)
    }

    /// Returns whether no fault is active. The cluster may still be recovering.
    #[must_use]
    pub const fn is_peaceful(&self) -> bool {
        self.faults.are_over()
    }

    /// The active faults, except for the negligible ones.
    pub(crate) fn significant_faults(&self) -> impl Iterator<Item = &FaultKind> {
        self.faults.under_way(Severity::Lossy)
    }

    /// What the active faults can explain.
    pub(crate) const fn severity(&self) -> Severity {
        self.faults.severity()
    }

    /// What an observed fault or loss can explain.
    #[inline]
    pub(crate) const fn severity_of(&self, observed: &Observation<'_>) -> Severity {
        match observed {
            Observation::Fault { .. } => self.faults.last_change(),
            Observation::Lost { why: LostTo::NoAddress | LostTo::NoProcess, .. } => Severity::Negligible,
            Observation::Lost { .. } => Severity::Lossy,
            _ => Severity::Negligible,
        }
    }

    /// Ends all active faults and cancels future ones, so that the cluster can recover.
    pub fn end_faults(&mut self) {
        for number in 0..self.faults.len() {
            self.end_fault(number);
        }
    }

    /// Lets only part of the cluster recover from faults. `core` selects the hosts that recover, and the method returns
    /// their IDs.
    ///
    /// Faults on and between the selected hosts end, and selected hosts that crashed restart. All other hosts keep
    /// their faults, and also get the permanent fault set in [`Core::others`]. Faults that have not begun are canceled.
    pub fn heal_core(&mut self, core: &Core) -> Vec<HostId> {
        let (inside, outside) = core.split(self);
        let members: Rc<BTreeSet<HostId>> = Rc::new(inside.iter().copied().collect());
        self.traffic.net.spare(&members);
        for number in 0..self.faults.len() {
            self.inject_fault(number, |injector| injector.undo_within(&members));
        }
        for fault_kind in core.partings(&inside, outside, self.seed) {
            self.begin(fault_kind);
        }
        inside
    }

    /// Starts a fault without a duration; returns its number.
    pub(crate) fn begin(&mut self, what: FaultKind) -> usize {
        let at = self.now().since(Time::ZERO);
        let number = self.faults.add(Fault { at, lasts: None, stream: None, what });
        self.start_fault(number);
        number
    }

    pub(super) fn start_fault(&mut self, number: usize) {
        let script_time = self.script_clock.time_after_hosts(self.now());
        let Some((what, lasts)) = self.faults.begin(number, &self.hosts, &self.traffic.net, script_time)
        else {
            return;
        };
        self.notify(0, &Observation::Fault { begins: true, what: &what, lasts });
        self.record(0, |timeline, now, _| timeline.on_fault(now, true, &what));
        self.inject_fault(number, |injector| injector.start());
    }

    pub(crate) fn end_fault(&mut self, number: usize) {
        let now = self.now();
        if let Some(what) = self.faults.end(number, now, &mut self.script_clock) {
            self.notify(0, &Observation::Fault { begins: false, what: &what, lasts: None });
            self.record(0, |timeline, now, _| timeline.on_fault(now, false, &what));
            self.inject_fault(number, |injector| {
                // A process may have started during the fault.
                injector.note_fired();
                injector.undo_all();
            });
        }
    }

    pub(super) fn step_fault(&mut self, number: usize, step: u32) {
        self.inject_fault(number, |injector| injector.step(step));
    }

    pub(super) fn step_fault_later(&mut self, after: Duration, number: usize, step: u32) {
        let cause = Cause::Fault(self.faults.stream(number));
        self.schedule.push(self.now() + after, cause, SimEvent::FaultStep(number as u32, step));
    }

    /// Runs a fault's injector, and applies its effects.
    fn inject_fault(&mut self, number: usize, act: impl FnOnce(&mut Injector<'_, R>)) {
        let now = self.now();
        let (faults, hosts, net) = (&mut self.faults, &mut self.hosts, &mut self.traffic.net);
        let mut injector = Injector { faults, number, now, hosts, net, effects: Vec::new() };
        act(&mut injector);
        injector.note_fired();
        for effect in injector.effects {
            self.apply(number, effect);
        }
    }

    fn apply(&mut self, fault: usize, effect: Effect) {
        match effect {
            Effect::Stop { host, powered } => self.stop(host, powered),
            Effect::Leave(host) => _ = self.perform_action(Action::Leave(host)),
            Effect::Join { host, contacts } => _ = self.join(host, &contacts),
            Effect::Command(host, command) => _ = self.command(host, command),
            Effect::Input(host, input) => self.deliver(host, input),
            Effect::Flush(host) => {
                for (to, payload) in std::mem::take(&mut self.hosts[host].outbox) {
                    let loss = self.carrier().send_datagram(host, to, payload);
                    self.see_lost(loss);
                }
            }
            Effect::Resume(host) => self.resume(host),
            Effect::Rearm(host) => self.rearm(host),
            Effect::Restart { host, contacts } => {
                let (machine, contacts) = (&self.hosts[host], contacts.into_boxed_slice());
                self.slots[host].addr = machine.addr();
                let (life, host) = (machine.life, host as u32);
                let event = SimEvent::Restart { host, life, contacts };
                self.schedule.push(self.now(), Cause::Host(host), event);
            }
            Effect::Replace(host, replacement) => self.replace(host, replacement),
            Effect::ResetStreams(host) => {
                for connection in self.traffic.connections_of(host) {
                    self.cut(connection);
                }
            }
            Effect::Lift(condition) => {
                self.traffic.net.lift(condition);
                let losses = self.carrier().release(condition, None);
                self.see_lost(losses);
            }
            Effect::Release(condition, core) => {
                let losses = self.carrier().release(condition, Some(&core));
                self.see_lost(losses);
            }
            Effect::Datagram { from, to, after, payload } => {
                let (from, to) = (from as u32, to as u32);
                let event = SimEvent::Datagram { from, to, for_rider: false, payload };
                self.schedule.push(self.now() + after, Cause::Host(from), event);
            }
            Effect::Stream { from, to, id, parts } => self.carrier().forge(from, to, id, parts),
            Effect::Step(after, step) => self.step_fault_later(after, fault, step),
        }
    }

    /// Restarts a host, unless it has already been restarted. The host restores any state on its disk, and joins
    /// through `contacts` if there are any.
    pub(super) fn restart(&mut self, host: HostId, life: u32, contacts: &[HostId]) {
        if self.hosts[host].life != life || self.hosts[host].node.is_some() {
            return;
        }
        let remembers = self.hosts[host].disk.remembers();
        self.start(host, if remembers { Start::Restored } else { Start::Fresh });
        if !contacts.is_empty() {
            self.join(host, contacts);
        }
    }

    /// Starts a process with an empty disk on a host, unless something else has restarted the host meanwhile.
    fn replace(&mut self, host: HostId, replacement: Replacement) {
        if is_stranger(&self.hosts[host]) && matches!(replacement, Replacement::Original { .. }) {
            self.stop(host, true);
        }
        let machine = &mut self.hosts[host];
        if machine.node.is_some() {
            return;
        }
        machine.disk.wipe();
        let name = match &replacement {
            Replacement::Alone { .. } => {
                machine.lone_life = Some(machine.life);
                machine.name().to_owned()
            }
            Replacement::Stranger => stranger_name(machine),
            Replacement::Original { name, .. } => name.clone(),
        };
        Arc::make_mut(&mut machine.config).name = name;
        self.start(host, Start::Fresh);
        match replacement {
            Replacement::Alone { retry: Some(interval) } => {
                self.command(host, Command::Seek(Seeds::new([MISSING_SEED], interval)));
            }
            Replacement::Original { contacts, .. } => _ = self.join(host, &contacts),
            Replacement::Alone { retry: None } | Replacement::Stranger => {}
        }
    }

    /// Schedules a workload: an application task, such as sending a user event, that runs once or repeatedly.
    pub fn plan_work(&mut self, work: Work) {
        let at = Time::ZERO + work.at;
        let number = self.jobs.add(work);
        self.work_at(at, number);
    }

    fn work_at(&mut self, at: Time, number: usize) {
        let cause = Cause::Work(self.jobs.stream(number));
        self.schedule.push(at, cause, SimEvent::Work(number as u32));
    }

    /// All work, as it was scheduled.
    pub(crate) fn works(&self) -> impl Iterator<Item = &Work> {
        self.jobs.all()
    }

    /// For each job, whether any of its commands has succeeded, or else the first error, if there was a reply.
    pub(crate) fn work_results(&self) -> Vec<Result<(), Option<CommandError>>> {
        let result = |(work, commands): (&Work, &[(HostId, Token)])| {
            // A duplicate has done its job even if the cluster rejects it.
            let has_doubled = matches!(work.what, Task::Double { .. }) && !commands.is_empty();
            let mut replies = commands.iter().filter_map(|(host, token)| self.reply(*host, *token));
            if has_doubled || replies.clone().any(Result::is_ok) {
                Ok(())
            } else {
                Err(replies.find_map(|it| it.clone().err()))
            }
        };
        self.works().zip(self.jobs.commands()).map(result).collect()
    }

    /// Cancels the application tasks that are still scheduled (see [`plan_work`](Self::plan_work)). Also turns off the
    /// random health probe failures and hangs set with [`set_check_luck`](Self::set_check_luck).
    pub fn end_work(&mut self) {
        self.jobs.end();
        self.set_check_luck(CheckLuck::default());
    }

    /// Runs one repetition of a job, and schedules the next.
    pub(super) fn work(&mut self, number: usize) {
        let Some(occurrence) = self.jobs.next(number, self.seed) else { return };
        let selector = self.selector();
        for action in occurrence.what.actions(occurrence.repetition, &selector, occurrence.draw) {
            if let Some(command) = self.perform_action(action) {
                self.jobs.note_command(number, command);
            }
        }
        if let Some(every) = occurrence.again {
            self.work_at(self.now() + every, number);
        }
    }

    fn selector(&self) -> Selector<'_, R> {
        Selector { now: self.now(), hosts: &self.hosts, net: &self.traffic.net }
    }

    /// Returns the host and the token of the command whose reply shows whether the action succeeded.
    fn perform_action(&mut self, action: Action) -> Option<(HostId, Token)> {
        match action {
            Action::Command(host, command) => Some((host, self.command(host, command))),
            Action::Leave(host) => {
                let token = self.command(host, Command::Leave);
                self.deliver_later(LEAVE_TIME, host, HostInput::Stop);
                Some((host, token))
            }
            Action::Start(host, via) => self.hosts[host].node.is_none().then(|| {
                let registered = !self.hosts[host].disk.registrations().is_empty();
                self.start(host, if registered { Start::Restored } else { Start::Fresh });
                (host, self.join(host, &via))
            }),
            Action::Double(host, via) => {
                let mut config = self.hosts[host].config().clone();
                config.advertise = address(self.hosts.len());
                let double = self.add_machine(Arc::new(config), Machine::default());
                self.start(double, Start::Fresh);
                Some((double, self.join(double, &via)))
            }
        }
    }

    /// Tells `host` to join the cluster. `via` lists the hosts to contact. Pass the returned token to
    /// [`reply`](Self::reply) to get the result.
    pub fn join(&mut self, host: HostId, via: &[HostId]) -> Token {
        let command = self.selector().join(host, via);
        self.command(host, command)
    }

    /// Sets the probabilities that a simulated health probe hangs, or fails although the service is healthy.
    pub const fn set_check_luck(&mut self, luck: CheckLuck) {
        self.check_luck = luck;
    }

    pub(crate) const fn check_luck(&self) -> CheckLuck {
        self.check_luck
    }

    /// Sends a service registry command, such as registering a service, to a host's node. Pass the returned token to
    /// [`reply`](Self::reply) to get the result.
    pub fn ask_registry(&mut self, host: HostId, command: RegistryCommand) -> Token {
        self.command(host, Command::Registry(Box::new(command)))
    }
}
