//! M15: two running members with the same name (`core/docs/serf.md#name-conflicts`). A member that finds its name
//! claimed by another queries all members, and stops unless most responses give its address. Views that contained the
//! loser keep it until it is declared dead and forgotten.

use std::collections::BTreeMap;

use tidings_core::{Event, Member, Node, Time};

use super::bounds;
use super::context::CheckContext;
use super::scene::Scene;
use crate::faults::Severity;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation, exercised};
use crate::world::World;

const NAME: &str = invariant!(M15);

#[derive(Clone, Debug, Default)]
pub(super) struct Conflicts {
    /// The deadline for resolving each conflict.
    due: BTreeMap<String, Time>,
    /// The deadline for the winner to replace the loser in all views.
    replacement_due: BTreeMap<String, Time>,
}

impl Conflicts {
    pub(super) fn see<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        let Scene { world, cx, .. } = *scene;
        match observed {
            Observation::Fault { .. } | Observation::Lost { .. } => {
                cx.exercised.excuse(NAME, self.due.len() + self.replacement_due.len());
                *self = Conflicts::default();
            }
            // A process that starts under this name begins a new conflict.
            Observation::Started => {
                self.due.remove(cx.name);
                self.replacement_due.remove(cx.name);
            }
            Observation::Output(tidings_core::Output::Event(event)) => {
                return self.on_event(world, cx, event);
            }
            _ => {}
        }
        if self.due.is_empty() && self.replacement_due.is_empty() {
            return None;
        }
        if let Some(name) = take_due(&mut self.due, world.now()) {
            let config = world.host(cx.host).config();
            if let Some(bound) = bounds::replacement(config, world.hosts().len()) {
                self.replacement_due.insert(name.clone(), world.now() + bound);
            }
            exercised!(cx, M15);
            return at_most_one(world, cx, &name);
        }
        let name = take_due(&mut self.replacement_due, world.now())?;
        let is_tainted = scene.tainted.concern(scene.names.id(&name));
        if cx.exercised.excuses(NAME, is_tainted) { None } else { held_there(world, cx, &name) }
    }

    fn on_event<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        event: &Event,
    ) -> Option<Violation> {
        match event {
            Event::Conflict { existing, .. } => {
                let config = world.host(cx.host).config();
                // A member that merely restarted at another address waits until its old entry is dead and forgotten.
                // That is not a conflict.
                if running(world, existing.name()).count() < 2 {
                    return None;
                }
                let votes = world.hosts().iter().all(|host| host.config().members.resolve_conflicts);
                let bound = bounds::conflict_vote(config, world.hosts().len());
                if let (true, Some(bound)) =
                    (votes && bounds::apply(world, config, NAME, Severity::Negligible), bound)
                {
                    self.due.entry(existing.name().to_owned()).or_insert(world.now() + bound);
                }
                None
            }
            Event::NameLost { matching, responses } if *matching > responses / 2 => {
                let what = format!(
                    "the node gave up its name in a name conflict, although it won the vote ({matching} of \
                         {responses} responses)"
                );
                cx.violation(NAME, cx.name, what)
            }
            _ => None,
        }
    }
}

/// Removes a name whose deadline has passed.
fn take_due(due: &mut BTreeMap<String, Time>, now: Time) -> Option<String> {
    let (name, _) = due.iter().find(|(_, due)| **due <= now)?;
    let name = name.clone();
    due.remove(&name);
    Some(name)
}

/// The running hosts that have this name and know another member. Isolated hosts are excluded, since no member knows
/// them.
fn running<'w, R: Rider>(world: &'w World<R>, name: &'w str) -> impl Iterator<Item = HostId> + 'w {
    let known = move |node: &Node| node.members().iter().any(|member| member.name() != name);
    let named = move |host: &HostId| {
        let host = world.host(*host);
        host.name() == name && host.node().is_some_and(known)
    };
    (0..world.hosts().len()).filter(named)
}

/// M15 after the vote: at most one process has the name.
fn at_most_one<R: Rider>(world: &World<R>, cx: CheckContext<'_>, name: &str) -> Option<Violation> {
    let mut left = running(world, name).map(|host| world.host(host).addr());
    let (one, other) = (left.next()?, left.next()?);
    cx.violation(NAME, name, format!(
        "the vote on the name conflict is over, but the nodes at {one} and {other} are both still named {name}"
    ))
}

/// M15 after the replacement deadline: every view that contains the name has the winner's address. This may not hold
/// for a tainted name, since a forged packet may have claimed an address that no host had.
fn held_there<R: Rider>(world: &World<R>, cx: CheckContext<'_>, name: &str) -> Option<Violation> {
    let winner = world.host(running(world, name).next()?).addr();
    let is_stale = |held: &Member| held.addr() != winner;
    let elsewhere = world.hosts().iter().find(|host| host.member(name).is_some_and(is_stale))?;
    let what = format!(
        "the node at {winner} won the conflict over the name {name}, but {} still maps that name to a different \
         address",
        elsewhere.name()
    );
    cx.violation(NAME, name, what)
}
