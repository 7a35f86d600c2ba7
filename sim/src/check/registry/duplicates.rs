//! R10: a host that starts with the name of a running member does not get its records into other hosts' catalogs.
//!
//! The rule ends when the duplicate has reason to take itself for a replacement: the member stops, fails or does not
//! respond to the duplicate, or some host lists the name at the duplicate's address.

use tidings_core::{Node, Status};

use super::issued::of;
use crate::check::context::CheckContext;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::{Violation, exercised};
use crate::world::World;

#[derive(Clone, Debug, Default)]
pub(super) struct Duplicates(Vec<Duplicate>);

#[derive(Clone, Debug)]
struct Duplicate {
    host: HostId,
    holder: HostId,
    /// The generation in the stamps of the duplicate's records.
    generation: u64,
}

impl Duplicates {
    pub(super) fn contains(&self, host: HostId) -> bool {
        self.0.iter().any(|it| it.host == host)
    }

    pub(super) fn started<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>) {
        let generation_of = |host| world.host(host).config().registry.generation;
        let generation = generation_of(cx.host);
        let holds_name = |host: &HostId| {
            generation_of(*host) != generation
                && world.host(*host).name() == cx.name
                && world.host(*host).node().is_some()
        };
        self.0.extend((0..world.hosts().len()).find(holds_name).map(|holder| Duplicate {
            host: cx.host,
            holder,
            generation,
        }));
    }

    pub(super) fn stopped(&mut self, host: HostId) {
        self.0.retain(|it| it.holder != host);
    }

    /// This host got no response from the other address with its name.
    pub(super) fn found_silent(&mut self, host: HostId) {
        self.0.retain(|it| it.host != host);
    }

    pub(super) fn verify<R: Rider>(
        &mut self,
        world: &World<R>,
        cx: CheckContext<'_>,
        node: &Node,
    ) -> Option<Violation> {
        self.0.retain(|it| {
            let (name, addr) = (world.host(it.host).name(), world.host(it.host).addr());
            name == cx.name
                || node
                    .members()
                    .get(name)
                    .is_none_or(|member| member.addr() != addr && member.status() == Status::Alive)
        });
        self.0.iter().find_map(|it| {
            exercised!(cx, R10);
            let (name, view) = (world.host(it.host).name(), node.registry());
            let mut records =
                view.records().iter().filter(|record| name != cx.name && *record.key().owner == *name);
            let record = records.find(|record| record.stamp().generation == it.generation)?;
            let what = format!(
                "the node stored a record from a duplicate of the running member {name}: {}",
                of(record)
            );
            cx.violation(invariant!(R10), name, what)
        })
    }
}
