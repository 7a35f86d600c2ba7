//! Derives what every client must see, and by when, from what the drill did. It never asks an agent.
//!
//! The deadlines are those of `docs/faults.md` and `docs/timings.md`.

use std::collections::BTreeMap;
use std::time::Duration;

use super::counts::Exemption;
use super::fault::{Binding, Fault};
use super::ledger::{Duty, Expect, Expectations, Instance, Period};
use crate::support::sandbox::Cut;

/// For a failed check or maintenance mode.
pub(super) const DEADLINE: Duration = Duration::from_secs(3);
/// For a registration, a recovery or a deregistration, and for a host that starts or resumes.
pub(super) const REGISTRATION: Duration = Duration::from_secs(10);
/// The deadlines apply from this long after a fault begins.
const ONSET: Duration = Duration::from_secs(5);
/// Added to all deadlines for each agent that stutters.
const STUTTER: Duration = Duration::from_millis(2600);
const CRASH: Duration = Duration::from_secs(3);
const SILENCE: Duration = Duration::from_secs(6);
/// For a host's failure while another fault slows down its detection.
const DETECTION_MAX: Duration = Duration::from_secs(30);
/// For a host to become unreachable or reachable at its advertised address.
const REACHABILITY: Duration = Duration::from_secs(20);
/// For a resumed host to agree with its peers.
const RESUME: Duration = Duration::from_secs(3);
/// For a host that is cut off to drop the other hosts.
const CUT_OFF: Duration = Duration::from_secs(60);
/// For a healed partition: `reconnect_interval`, and the time for a recovery.
const RECONNECT: Duration = Duration::from_secs(40);

/// How a host is connected to the cluster, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Link {
    Down,
    /// No packet passes.
    Isolated,
    /// Some packets pass, but the agent has neither UDP in both directions nor working outgoing TCP.
    NoPath,
    /// It can call out, but nothing reaches its advertised address.
    Unreachable,
    /// It can call out, and its instances are reachable, but its agent is not.
    GossipBlocked,
    Working,
}

#[derive(Clone, Default)]
struct Host {
    faults: Vec<Fault>,
    /// The deadline for others to notice the latest change of its link, and the deadline for its own answers.
    owner_due: Duration,
    reader_due: Duration,
    /// When it last lost its path to the cluster.
    lost_at: Duration,
    /// Why it may not have caught up with the cluster.
    unsynced: Option<Exemption>,
    has_restarted_on_failed_disk: bool,
}

impl Host {
    fn has(&self, fault: Fault) -> bool {
        self.faults.contains(&fault)
    }

    fn is_unreachable(&self) -> bool {
        let is_unreachable = |fault: &Fault| {
            fault.is_from_start()
                || matches!(fault, Fault::NewAddress(_) | Fault::OutgoingOnly(_) | Fault::LostAddress)
        };
        self.faults.iter().any(is_unreachable)
    }

    fn has_outgoing_tcp(&self) -> bool {
        ![Fault::NoTcp(Cut::All), Fault::NoTcp(Cut::Sent), Fault::Tunnel].into_iter().any(|it| self.has(it))
    }

    fn accepts_tcp(&self) -> bool {
        let blocks =
            [Fault::NoTcp(Cut::All), Fault::NoTcp(Cut::Received), Fault::TcpRejected, Fault::GossipBlocked];
        !self.is_unreachable() && !blocks.into_iter().any(|it| self.has(it))
    }

    fn passes_large_records(&self) -> bool {
        self.has_outgoing_tcp() || (self.accepts_tcp() && !self.has(Fault::Tunnel))
    }

    fn link(&self) -> Link {
        if self.faults.iter().any(|it| it.is_outage()) {
            Link::Down
        } else if self.has(Fault::CutOff) || self.has(Fault::LostAddress) {
            Link::Isolated
        } else {
            self.link_if_connected()
        }
    }

    fn link_if_connected(&self) -> Link {
        let blocks_udp =
            |it: &Fault| matches!(it, Fault::NoUdp(_) | Fault::NoUdpOnAnyHost | Fault::GossipBlocked);
        if !self.is_unreachable() && !self.faults.iter().any(blocks_udp) {
            Link::Working
        } else if !self.has_outgoing_tcp() {
            Link::NoPath
        } else if self.is_unreachable() {
            Link::Unreachable
        } else if self.accepts_tcp() {
            Link::Working
        } else {
            Link::GossipBlocked
        }
    }

    fn duty(&self) -> Duty {
        match self.unsynced {
            _ if self.link() == Link::Down => Duty::Off,
            Some(exemption @ Exemption::RestartWithoutTcp) => Duty::Exempt(exemption),
            // An agent does not start without a writable data directory.
            _ if self.has_restarted_on_failed_disk && self.has(Fault::ReadOnlyDisk) => {
                Duty::Exempt(Exemption::RestartOnFailedDisk)
            }
            _ => Duty::Answer,
        }
    }
}

#[derive(Clone, Copy, Default)]
struct State {
    is_healthy: bool,
    is_large: bool,
    /// Why it may be missing although it is healthy.
    doubt: Option<Exemption>,
    due: Duration,
}

pub(super) struct Truth {
    hosts: Vec<Host>,
    instances: BTreeMap<Instance, State>,
    /// All faults of the run, including those that begin later.
    planned: Vec<Fault>,
    /// When the latest fault has lasted for the [`ONSET`].
    steady_at: Duration,
    pub(super) expected: Expectations,
}

impl Truth {
    pub(super) fn new(hosts: usize, planned: Vec<Fault>) -> Truth {
        let (begin, cause) = (Duration::ZERO, "start".to_owned());
        let duty = Period { expect: Duty::Answer, begin, due: begin, is_direct: false, cause };
        let duties = (0..hosts).map(|host| (host, vec![duty.clone()])).collect();
        let expected = Expectations { instances: BTreeMap::new(), duties };
        Truth {
            hosts: vec![Host::default(); hosts],
            instances: BTreeMap::new(),
            planned,
            steady_at: begin,
            expected,
        }
    }

    /// The latest deadline so far.
    pub(super) fn last_due(&self) -> Duration {
        self.expected.instances.values().flatten().map(|it| it.due).max().unwrap_or_default()
    }

    /// Whether an instance is healthy, and the deadline of its latest change.
    pub(super) fn health(&self, instance: Instance) -> Option<(bool, Duration)> {
        self.instances.get(&instance).map(|it| (it.is_healthy, it.due))
    }

    /// Records a change that clients must see `within` this time.
    pub(super) fn set_health(
        &mut self,
        now: Duration,
        instance: Instance,
        is_healthy: bool,
        within: Duration,
        cause: &str,
    ) {
        let due = now.max(self.steady_at) + within + self.slack();
        let state = self.instances.entry(instance).or_default();
        (state.is_healthy, state.due) = (is_healthy, due);
        self.update_instance(now, instance, cause);
    }

    /// Records what limits a registration. Call it before [`set_health`](Self::set_health).
    pub(super) fn prepare_registration(&mut self, instance: Instance, is_large: bool) {
        let is_full = self.hosts[instance.owner].has(Fault::FullCatalog);
        let state = self.instances.entry(instance).or_default();
        state.is_large = is_large;
        state.doubt = state.doubt.or(is_full.then_some(Exemption::FullCatalog));
    }

    /// Records that an agent did not confirm a change to healthy. That excuses it only if one of its faults is a reason.
    pub(super) fn note_rejection(&mut self, now: Duration, instance: Instance) {
        let is_reason = |it: &Fault| it.is_of_disk() || matches!(it, Fault::Leak | Fault::FullCatalog);
        if self.hosts[instance.owner].faults.iter().any(is_reason) {
            self.instances.entry(instance).or_default().doubt = Some(Exemption::RejectedWrite);
            self.update_instance(now, instance, "rejected write");
        }
    }

    pub(super) fn begin(&mut self, now: Duration, host: usize, fault: Fault) {
        self.steady_at = now + ONSET;
        let affected = match fault {
            Fault::NoUdpOnAnyHost | Fault::FullCatalog => 0..self.hosts.len(),
            _ => host..host + 1,
        };
        for host in affected {
            self.change_host(now, host, fault, true);
        }
        // Unless its address is a literal, the agent must move to the new one.
        if matches!(fault, Fault::NewAddress(Binding::Template | Binding::Default)) {
            self.end(now, host, fault);
        }
    }

    pub(super) fn end(&mut self, now: Duration, host: usize, fault: Fault) {
        self.change_host(now, host, fault, false);
    }

    fn slack(&self) -> Duration {
        STUTTER * self.hosts.iter().filter(|it| it.has(Fault::Stutter)).count() as u32
    }

    /// The time in which others must notice that a host has failed.
    fn detection(&self, fault: Fault) -> Duration {
        let slowing = self.planned.iter().filter(|it| it.slows_detection()).count();
        match fault {
            _ if slowing > usize::from(fault.slows_detection()) => DETECTION_MAX,
            Fault::LostAddress => REACHABILITY,
            // Several failures at once can double the time.
            _ if self.planned.iter().filter(|it| it.is_outage() || it.slows_detection()).count() > 1 => {
                2 * SILENCE
            }
            Fault::Crash => CRASH,
            _ => SILENCE,
        }
    }

    fn change_host(&mut self, now: Duration, at: usize, fault: Fault, begins: bool) {
        let (old, detection) = (self.hosts[at].clone(), self.detection(fault));
        self.hosts[at].faults.retain(|it| *it != fault);
        self.hosts[at].faults.extend(begins.then_some(fault));
        let (start, host) = (now + self.slack(), &mut self.hosts[at]);
        let (from, to) = (old.link(), host.link());
        let (restarts, returns) = (!begins && fault.restarts_agent(), from <= Link::NoPath && to > from);

        let can_join = host.has_outgoing_tcp() && to > Link::Isolated;
        host.unsynced = match old.unsynced {
            _ if can_join => None,
            _ if restarts => Some(Exemption::RestartWithoutTcp),
            None if returns && !host.passes_large_records() => Some(Exemption::ReturnWithoutTcp),
            unsynced => unsynced,
        };
        host.has_restarted_on_failed_disk |= restarts && host.faults.iter().any(|it| it.is_of_disk());
        if from > Link::NoPath && to <= Link::NoPath {
            host.lost_at = now;
        }
        let (as_owner, as_reader) = match (from, to) {
            _ if from == to && old.link_if_connected() == host.link_if_connected() => {
                (Duration::ZERO, Duration::ZERO)
            }
            (_, Link::Down) => (detection, Duration::ZERO),
            (_, Link::Isolated) => (detection, CUT_OFF),
            (Link::Down, Link::Working) => (REGISTRATION, if restarts { REGISTRATION } else { RESUME }),
            (Link::Down, _) => (REACHABILITY, if restarts { REGISTRATION } else { RESUME }),
            _ if returns => (RECONNECT, RECONNECT),
            (_, Link::NoPath) => (DETECTION_MAX, Duration::ZERO),
            _ => (REACHABILITY, Duration::ZERO),
        };
        // The deadline for noticing an outage ends with the outage.
        let pending = if from == Link::Down && to > from { host.reader_due } else { host.owner_due };
        host.owner_due = pending.max(start + as_owner);
        host.reader_due = host.reader_due.max(start + as_reader);

        let is_move = matches!(fault, Fault::NewAddress(_));
        let cause = format!("{fault:?} {} on h{at}", if begins || is_move { "begins" } else { "ends" });
        let (expect, due, lost_at) = (host.duty(), host.reader_due, host.lost_at);
        let duties = self.expected.duties.get_mut(&at).unwrap();
        if duties.last().is_some_and(|it| it.expect != expect) {
            duties.push(Period { expect, begin: now, due, is_direct: false, cause: cause.clone() });
        }
        for (instance, state) in self.instances.clone() {
            for reader in 0..self.hosts.len() {
                // A change that could not pass gets a new deadline when the path returns.
                let was_held_up = (reader == at) != (instance.owner == at) && returns && state.due > lost_at;
                let is_seen_there = reader == at && instance.owner != at;
                let cause = format!("{cause}{}", if is_seen_there { ", seen from there" } else { "" });
                self.update(now, reader, instance, &cause, was_held_up, false);
            }
        }
    }

    fn update_instance(&mut self, now: Duration, instance: Instance, cause: &str) {
        (0..self.hosts.len()).for_each(|reader| self.update(now, reader, instance, cause, false, true));
    }

    /// Begins a period if the expectation has changed or `is_forced`. Otherwise, may extend a deadline that is still ahead.
    fn update(
        &mut self,
        now: Duration,
        reader: usize,
        instance: Instance,
        cause: &str,
        is_forced: bool,
        is_own: bool,
    ) {
        let (expect, state) = (self.expectation(reader, instance), self.instances[&instance]);
        let hosts_due = self.hosts[instance.owner].owner_due.max(self.hosts[reader].reader_due);
        let (due, onset_due) = (state.due.max(hosts_due).max(now), self.steady_at + DEADLINE + self.slack());
        let periods = self.expected.instances.entry((reader, instance)).or_default();
        // An instance that comes and goes as the drill changes it does not flap.
        let is_forced = is_forced || (is_own && matches!(expect, Expect::Optional(_)));
        match periods.last_mut() {
            Some(last) if last.expect == expect && !is_forced => {
                if !is_own && last.due > now {
                    last.due = last.due.max(hosts_due).max(if last.is_direct { onset_due } else { now });
                    last.is_direct &= hosts_due <= now + STUTTER;
                }
            }
            last => {
                let was_settled = last.is_none_or(|it| {
                    it.due <= now && matches!(it.expect, Expect::Offered | Expect::Withheld)
                });
                let is_direct = is_own && was_settled && hosts_due <= now;
                // An instance that has never been healthy has no time in which it may be offered.
                let due = if periods.is_empty() && !state.is_healthy { now } else { due };
                periods.push(Period { expect, begin: now, due, is_direct, cause: cause.to_owned() });
            }
        }
    }

    fn expectation(&self, at: usize, instance: Instance) -> Expect {
        let (reader, owner, state) =
            (&self.hosts[at], &self.hosts[instance.owner], self.instances[&instance]);
        let is_local = at == instance.owner;
        // A host that is cut off keeps offering its own instances.
        let link = if is_local { owner.link_if_connected() } else { owner.link() };
        let works = state.is_healthy && link > Link::Isolated && !owner.is_unreachable();
        match (reader.link(), reader.unsynced) {
            (Link::Down, _) => return Expect::Nothing,
            _ if is_local => {}
            (_, Some(exemption)) => return Expect::Anything(exemption, works),
            (Link::Isolated, _) => return Expect::Withheld,
            (Link::NoPath, _) => return Expect::Anything(Exemption::ReaderWithoutPath, works),
            _ => {}
        }
        if !state.is_healthy || link <= Link::Isolated {
            // Through a tunnel without UDP, a host can answer probes while its changes do not pass.
            let is_stuck = link == Link::NoPath && owner.has(Fault::Tunnel) && state.due > owner.lost_at;
            return if is_stuck && !is_local {
                Expect::Anything(Exemption::OwnerWithoutPath, works)
            } else {
                Expect::Withheld
            };
        }
        let needs_tcp =
            state.is_large && !is_local && !(owner.passes_large_records() && reader.passes_large_records());
        let doubt = match link {
            _ if owner.is_unreachable() => return Expect::Optional(None),
            Link::NoPath => Some(Exemption::OwnerWithoutPath),
            Link::GossipBlocked => Some(Exemption::GossipBlocked),
            _ if owner.has_restarted_on_failed_disk => Some(Exemption::RestartOnFailedDisk),
            _ => owner.unsynced.or(state.doubt).or(needs_tcp.then_some(Exemption::LargeWithoutTcp)),
        };
        if doubt.is_some() { Expect::Optional(doubt) } else { Expect::Offered }
    }
}
