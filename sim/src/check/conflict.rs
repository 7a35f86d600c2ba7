//! M15: two running members with one name (`core/docs/serf.md#name-conflicts`). A member that finds its name
//! claimed queries all others, and stops unless most responses have its address. The loser stays in the views
//! that had it until it is dead and forgotten.

use std::collections::BTreeMap;

use tidings_core::{Event, Node, Time};

use super::bounds;
use super::liveness::is_peace;
use super::place::CheckContext;
use super::scene::Scene;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Observation, Violation};
use crate::world::World;

const NAME: &str = "M15 conflict";

#[derive(Clone, Debug, Default)]
pub(super) struct Conflicts {
    /// The deadline for resolving each conflict.
    due: BTreeMap<String, Time>,
    /// The deadline for the winner to replace the loser in all views.
    told: BTreeMap<String, Time>,
}

impl Conflicts {
    pub(super) fn see<R: Rider>(
        &mut self,
        scene: &mut Scene<'_, R>,
        observed: &Observation<'_>,
    ) -> Option<Violation> {
        let Scene { world, place, .. } = *scene;
        match observed {
            Observation::Fault { .. } => *self = Conflicts::default(),
            // A process that starts with the name begins a new conflict.
            Observation::Started => {
                self.due.remove(place.name);
                self.told.remove(place.name);
            }
            Observation::Output(tidings_core::Output::Event(event)) => {
                return self.on_event(world, place, event);
            }
            _ => {}
        }
        if let Some(name) = take_due(&mut self.due, world.now()) {
            let config = world.host(place.host).config();
            if let Some(bound) = bounds::burial(config, world.hosts().len()) {
                self.told.insert(name.clone(), world.now() + bound);
            }
            return at_most_one(world, place, &name);
        }
        let name = take_due(&mut self.told, world.now())?;
        let lied = scene.lies.concern(scene.names.id(&name));
        if lied { None } else { held_there(world, place, &name) }
    }

    fn on_event<R: Rider>(
        &mut self,
        world: &World<R>,
        place: CheckContext<'_>,
        event: &Event,
    ) -> Option<Violation> {
        match event {
            Event::Conflict { existing, .. } => {
                let config = world.host(place.host).config();
                // A member that merely restarted at another address waits until its old entry is dead and
                // forgotten. That is no conflict.
                if running(world, existing.name()).count() < 2 {
                    return None;
                }
                let votes = world.hosts().iter().all(|host| host.config().members.resolve_conflicts);
                let bound = bounds::contest(config, world.hosts().len());
                if let (true, Some(bound)) = (votes && is_peace(world, config), bound) {
                    self.due.entry(existing.name().to_owned()).or_insert(world.now() + bound);
                }
                None
            }
            Event::NameLost { matching, responses } => {
                if *matching <= responses / 2 {
                    return None;
                }
                let what = format!("it gives its name up with {matching} of {responses} votes");
                place.violation(NAME, place.name, what)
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

/// The hosts that run with this name and know another member; an isolated one is unknown to all.
fn running<'w, R: Rider>(world: &'w World<R>, name: &'w str) -> impl Iterator<Item = HostId> + 'w {
    let known = move |node: &Node| node.members().iter().any(|member| member.name() != name);
    let named = move |host: &HostId| {
        let host = world.host(*host);
        host.name() == name && host.node().is_some_and(known)
    };
    (0..world.hosts().len()).filter(named)
}

/// M15 after the vote: at most one process has the name.
fn at_most_one<R: Rider>(world: &World<R>, place: CheckContext<'_>, name: &str) -> Option<Violation> {
    let mut left = running(world, name).map(|host| world.host(host).addr());
    let (one, other) = (left.next()?, left.next()?);
    place.violation(NAME, name, format!("it runs at {one} and at {other}"))
}

/// M15 later: every view with the name has the winner's address. A forged packet may have claimed an address
/// that no host had.
fn held_there<R: Rider>(world: &World<R>, place: CheckContext<'_>, name: &str) -> Option<Violation> {
    let winner = world.host(running(world, name).next()?).addr();
    let elsewhere = world.hosts().iter().find(|host| {
        let held = host.node().and_then(|node| node.members().get(name).map(|member| member.addr()));
        held.is_some_and(|held| held != winner)
    })?;
    let what = format!("it is left at {winner}, and {} holds it elsewhere", elsewhere.name());
    place.violation(NAME, name, what)
}
