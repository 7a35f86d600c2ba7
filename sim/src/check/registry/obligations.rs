//! R4 at other members, and L8 for records: without faults, a change reaches all members within the spread bound.
//!
//! Each change creates an obligation to reach the members that know its owner at that time. The obligation is checked
//! once, at its deadline. A severe fault that begins or ends cancels all obligations.

use std::collections::BTreeMap;

use tidings_core::registry::record::{Key, Record, Stamp};
use tidings_core::{Status, Time};

use super::issued::Issued;
use crate::check::context::CheckContext;
use crate::check::{bounds, liveness};
use crate::faults::Severity;
use crate::net::HostId;
use crate::rider::Rider;
use crate::watch::Violation;
use crate::world::World;

/// Maximum open obligations; further changes are not checked.
const OPEN_MAX: usize = 4096;

#[derive(Clone, Debug, Default)]
pub(super) struct Obligations {
    due: BTreeMap<(Time, u64), Obligation>,
    made: u64,
    /// When each host's process started, or `None` if it is not running.
    started: Vec<Option<Time>>,
}

#[derive(Clone, Debug)]
struct Obligation {
    made: Time,
    owner: HostId,
    key: Key,
    stamp: Stamp,
    /// The hosts that must receive the change.
    to: Vec<HostId>,
}

impl Obligations {
    pub(super) fn void(&mut self, cx: CheckContext<'_>) {
        cx.exercised.excuse(invariant!(L8), self.due.len());
        self.due.clear();
    }

    pub(super) fn started(&mut self, host: HostId, now: Time) {
        self.started.resize(self.started.len().max(host + 1), None);
        self.started[host] = Some(now);
    }

    pub(super) fn ended(&mut self, host: HostId) {
        if let Some(started) = self.started.get_mut(host) {
            *started = None;
        }
    }

    /// Creates the obligation for a write.
    pub(super) fn make<R: Rider>(&mut self, world: &World<R>, cx: CheckContext<'_>, key: &Key, stamp: Stamp) {
        let config = world.host(cx.host).config();
        let bound = bounds::spread(config, world.hosts().len());
        let (true, Some(bound)) = (bounds::apply(world, config, invariant!(L8), Severity::Lossy), bound)
        else {
            return;
        };
        if self.due.len() >= OPEN_MAX {
            return;
        }
        let knows = |to: &HostId| *to != cx.host && know_each_other(world, *to, cx.host);
        let to = (0..world.hosts().len()).filter(knows).collect();
        self.made += 1;
        let (made, owner) = (cx.world_time, cx.host);
        let obligation = Obligation { made, owner, key: key.clone(), stamp, to };
        self.due.insert((made + bound, self.made), obligation);
    }

    pub(super) fn verify<R: Rider>(&mut self, world: &World<R>, issued: &Issued) -> Option<Violation> {
        while let Some(first) = self.due.first_entry() {
            if first.key().0 > world.now() {
                return None;
            }
            let obligation = first.remove();
            let missed = obligation.to.iter().find(|to| !self.fulfilled(world, issued, &obligation, **to));
            if let Some(to) = missed {
                return broken(world, &obligation, *to);
            }
        }
        None
    }

    fn fulfilled<R: Rider>(
        &self,
        world: &World<R>,
        issued: &Issued,
        obligation: &Obligation,
        to: HostId,
    ) -> bool {
        let Obligation { made, owner, key, stamp, .. } = obligation;
        let there = |host: HostId| {
            let since = self.started.get(host).copied().flatten();
            since.is_some_and(|since| since <= *made) && !liveness::has_stalled_after(world, host, *made)
        };
        if !there(to) || !there(*owner) || !know_each_other(world, to, *owner) {
            return true;
        }
        let Some(node) = world.host(to).node() else { return true };
        match node.registry().get(key) {
            Some(record) => record.stamp() >= *stamp,
            None => issued.deleted_since(key, *stamp),
        }
    }
}

/// Whether two hosts are running, have a registry, share gossip keys and label, and consider each other alive.
fn know_each_other<R: Rider>(world: &World<R>, a: HostId, b: HostId) -> bool {
    let (a, b) = (world.host(a), world.host(b));
    let holds = |a: &crate::machine::host::Host<R>, b: &crate::machine::host::Host<R>| {
        a.member(b.name()).is_some_and(|held| held.status() == Status::Alive && held.addr() == b.addr())
    };
    a.config().registry.enabled
        && b.config().registry.enabled
        && a.config().security == b.config().security
        && holds(a, b)
        && holds(b, a)
}

fn broken<R: Rider>(world: &World<R>, obligation: &Obligation, to: HostId) -> Option<Violation> {
    let Obligation { made, owner, key, stamp, .. } = obligation;
    let node = world.host(*owner).node()?;
    let (by, at) = (world.host(*owner).name(), world.host(to).name());
    let record = node.registry().get(key).cloned();
    let expired =
        record.as_ref().and_then(Record::check).is_some_and(|it| it.output.starts_with("TTL expired"));
    let what = format!(
        "{by} wrote the record {:?} {} (node {}, version {stamp}) at {made}, but {at} has not received the record, \
         although no faults were active",
        key.kind, key.id, key.node
    );
    let invariant = if expired { invariant!(R4) } else { invariant!(L8) };
    let members = vec![at.to_owned(), by.to_owned()];
    Some(Violation { invariant: invariant.into(), at: world.now(), members, what })
}
