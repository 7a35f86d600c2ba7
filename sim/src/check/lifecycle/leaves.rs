//! L14 and R12: what a successful leave promises.

use std::collections::{BTreeMap, BTreeSet};

use tidings_core::registry::record::Record;
use tidings_core::{Command, Decision, Event, Input, Node, Output, Refusal, Status, Time, Token, View};

use super::has_namesake;
use crate::check::bounds;
use crate::check::context::CheckContext;
use crate::check::registry::of;
use crate::faults::Severity;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

#[derive(Clone, Debug, Default)]
pub(super) struct Leaves {
    by_name: BTreeMap<String, Leave>,
    /// Some registry has had no room for a record.
    is_registry_full: bool,
}

#[derive(Clone, Debug)]
struct Leave {
    token: Token,
    /// The member list when the leave began.
    view: View,
    /// No fault has been active since then.
    is_undisturbed: bool,
    /// A peer may have lost the records, because it has stopped or has pruned the member.
    is_excused: bool,
    /// The hosts that have marked the member as failed since then.
    accusers: BTreeSet<HostId>,
    /// When they must have corrected that.
    due: Time,
}

impl Leaves {
    pub(super) fn see<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        observed: &Observation<'_>,
        is_healing: impl Fn() -> bool,
    ) -> Option<Violation> {
        match observed {
            Observation::Input(Input::Command { token, command: Command::Leave })
                if !has_namesake(world, cx) =>
            {
                let node = world.host(cx.host).node()?;
                self.by_name.entry(cx.name.clone()).or_insert_with(|| Leave {
                    token: *token,
                    view: node.view(),
                    is_undisturbed: world.severity() == Severity::Negligible
                        && bounds::is_prompt(world.net(), node.config())
                        && !is_healing(),
                    is_excused: false,
                    accusers: BTreeSet::new(),
                    due: Time::MAX,
                });
            }
            Observation::Output(Output::Event(Event::Refused(refused))) => {
                self.is_registry_full |= refused.reason == Refusal::Full("the registry");
            }
            _ if self.by_name.is_empty() => {}
            Observation::Started => drop(self.by_name.remove(cx.name)),
            Observation::Stopped => self.by_name.values_mut().for_each(|it| it.is_excused = true),
            Observation::Fault { .. } | Observation::Lost { .. } => {
                self.by_name.values_mut().for_each(|it| it.is_undisturbed = false);
            }
            Observation::Output(Output::Trace(trace)) => {
                let Decision::Status { member, before, after, .. } = &trace.decision else { return None };
                let leave = self.by_name.get_mut(&**member)?;
                leave.is_excused |= *after == Status::None;
                leave
                    .accusers
                    .extend(((*before, *after) == (Status::Alive, Status::Failed)).then_some(cx.host));
            }
            Observation::Output(Output::Reply { token, result: Ok(_) }) => {
                return self.on_left(world, cx, *token);
            }
            Observation::Input(Input::Timeout) => return self.overdue(world, cx),
            _ => {}
        }
        None
    }

    fn on_left<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        token: Token,
    ) -> Option<Violation> {
        let leave = self.by_name.get_mut(cx.name).filter(|it| it.token == token)?;
        let (host, node) = (world.host(cx.host), world.host(cx.host).node()?);
        // A run that has met nobody cannot speak for the one before it.
        if node.members().local()?.status() == Status::Left && (host.life() == 0 || leave.view.len() > 1) {
            let spread = bounds::spread(node.config(), world.hosts().len());
            leave.due = spread.map_or(Time::MAX, |spread| cx.world_time + 2 * spread);
        }
        let is_alive =
            |view: &View, name: &str| view.get(name).is_some_and(|it| it.status() == Status::Alive);
        let has_peer = leave.view.iter().any(|it| {
            it.identity().keeps_registry()
                && is_alive(&leave.view, it.name())
                && is_alive(node.members(), it.name())
        });
        if !has_peer || cx.exercised.excuses(invariant!(R12), leave.is_excused) || self.is_registry_full {
            return None;
        }
        let others = world.hosts().iter().filter(|it| it.name() != cx.name);
        let (own, others): (_, Vec<_>) =
            (node.registry(), others.filter_map(|it| it.node().map(Node::registry)).collect());
        // Checks and TTLs go on changing by themselves.
        let is_write =
            |it: &&Record| *it.key().owner == **cx.name && it.service().is_some() && it.ttl().is_none();
        let is_lost = |record: &&Record| others.iter().all(|peer| peer.get(record.key()) != Some(record));
        if own.records().iter().any(|it| is_write(&it)) {
            exercised!(cx, R12);
        }
        let lost = own.records().iter().filter(is_write).find(is_lost)?;
        cx.violation(invariant!(R12), "", format!("the leave succeeded, but no peer has {}", of(lost)))
    }

    fn overdue<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>) -> Option<Violation> {
        let name = self.by_name.iter().find(|(_, leave)| leave.due <= cx.world_time)?.0.clone();
        let leave = self
            .by_name
            .remove(&name)
            .filter(|it| !cx.exercised.excuses(invariant!(L14), !it.is_undisturbed))?;
        exercised!(cx, L14);
        let mut accusers = leave.accusers.iter().map(|host| world.host(*host));
        let host =
            accusers.find(|host| host.member(&name).is_some_and(|it| it.status() == Status::Failed))?;
        let what = format!("{name} has left successfully, but is listed as failed");
        CheckContext { name: &host.config().name, ..cx }.violation(invariant!(L14), &name, what)
    }
}
