//! Records the detection of crashes.

use std::time::Duration;

use tidings_core::{Cause, Decision, Event, Member, MemberEventKind, State, Status, Time};

use super::alarm::{Alarm, AlarmClassifier, FailureEvent};
use super::names::Names;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// Maximum number of failure events stored. The rest are only counted.
const LISTED_MAX: usize = 20_000;

/// A member's crash (an exit without a graceful leave), and how long the other members took to detect it.
#[derive(Clone, Debug)]
pub struct Crash {
    /// The name of the member.
    pub member: String,
    /// When the process ended.
    pub at: Time,
    /// Time until the first other member detected the crash. `None` if the crashed member restarted, or the run ended,
    /// before then.
    pub first: Option<Duration>,
    /// Time until all running members knew of the crash, ignoring those that a fault had frozen, slowed or blocked.
    /// `None` if the crashed member restarted, or the run ended, before then.
    pub full: Option<Duration>,
    /// Time from the crash until the process restarted, or `None` if it never did.
    pub back: Option<Duration>,
    host: HostId,
    /// Where the scan resumes: no running, unhampered host with a lower index considered the member alive when checked.
    awaited: HostId,
}

/// Follows crashes and failure events.
#[derive(Debug, Default)]
pub(super) struct Detection {
    pub(super) crashes: Vec<Crash>,
    pub(super) failures: Vec<FailureEvent>,
    /// Number of failure events of each kind, in the order of [`Alarm::ALL`], including those not stored.
    pub(super) counts: [u64; 5],
    pub(super) refuted: u64,
    classifier: AlarmClassifier,
}

impl Detection {
    pub(super) fn on_start<R: Rider>(&mut self, world: &World<R>, host: HostId) {
        if world.hosts()[host].life() == 0 {
            return;
        }
        self.classifier.on_start(world, host);
        for crash in self.crashes.iter_mut().filter(|crash| crash.host == host && crash.back.is_none()) {
            crash.back = Some(world.now().since(crash.at));
        }
    }

    pub(super) fn on_stop<R: Rider>(&mut self, world: &World<R>, host: HostId) {
        self.classifier.on_stop(world.now(), host);
        let machine = &world.hosts()[host];
        let status = machine.node().and_then(|node| Some(node.view().local()?.status()));
        if matches!(status, Some(Status::Alive)) {
            self.crashes.push(Crash {
                member: machine.name().to_owned(),
                at: world.now(),
                first: None,
                full: None,
                back: None,
                host,
                awaited: 0,
            });
        }
    }

    pub(super) fn on_decision<R: Rider>(
        &mut self,
        world: &World<R>,
        names: &Names,
        host: HostId,
        (decision, cause): (&Decision, &Cause),
    ) {
        self.classifier.on_decision(world, names, host, (decision, cause));
        match decision {
            Decision::State { member, after: State::Dead, .. } => self.declared(world, member),
            Decision::Refuted { .. } => self.refuted += 1,
            _ => {}
        }
    }

    fn declared<R: Rider>(&mut self, world: &World<R>, member: &str) {
        let took = |crash: &Crash| world.now().since(crash.at);
        let open = self.crashes.iter_mut().rev().filter(|crash| crash.full.is_none() && crash.back.is_none());
        for crash in open.filter(|crash| crash.member == member) {
            crash.first = crash.first.or(Some(took(crash)));
            // Wait only for hosts that consider the member alive. One that restarted without state never knew it.
            let waits = |host: HostId| {
                let machine = &world.hosts()[host];
                let held = machine.member(member).map(Member::state);
                host != crash.host
                    && matches!(held, Some(State::Alive | State::Suspect))
                    && !machine.is_hampered()
            };
            match (crash.awaited..world.hosts().len()).find(|host| waits(*host)) {
                Some(host) => crash.awaited = host,
                // A host that the scan skipped earlier may have recovered since.
                None if (0..crash.awaited).any(waits) => {}
                None => crash.full = Some(took(crash)),
            }
        }
    }

    pub(super) fn on_event<R: Rider>(
        &mut self,
        world: &World<R>,
        names: &Names,
        host: HostId,
        event: &Event,
    ) {
        let Event::Members(member_event) = event else { return };
        if member_event.kind != MemberEventKind::Failed {
            return;
        }
        for member in &member_event.members {
            let about = (member.name(), member.incarnation());
            let (alarm, since) = self.classifier.classify(world, names, host, about);
            let kind = Alarm::ALL.iter().position(|kind| *kind == alarm).unwrap_or(0);
            self.counts[kind] += 1;
            if self.failures.len() < LISTED_MAX {
                let by = world.hosts()[host].name().to_owned();
                let about = member.name().to_owned();
                self.failures.push(FailureEvent { at: world.now(), by, about, since, alarm });
            }
        }
    }
}
