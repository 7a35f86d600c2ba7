//! Placeholder checks, which stand for the failing checks that have not arrived (`core/docs/registry.md#health-in-stamps`).
//!
//! Many clients work out an instance's health from its list of checks. A placeholder gives them the right result, and the
//! instance stays in the catalog.

use alloc::vec::Vec;

use super::{Catalog, CatalogEntry, Claim};
use crate::registry::check::Health;
use crate::registry::record::{Body, Key, Kind, LentKey, PLACEHOLDER_PREFIX, Record, Stamp, placeholder_id};
use crate::registry::service::Text;

/// A placeholder that the catalog has, and the one that it should have.
type Replacement = (Option<Record>, Option<Record>);

impl CatalogEntry {
    /// The ID of an instance's placeholder check.
    #[doc(hidden)]
    #[must_use]
    pub fn placeholder_id(instance: &str) -> Text {
        placeholder_id(instance)
    }

    /// Whether this check exists only in this catalog, in place of checks that have not arrived.
    #[doc(hidden)]
    #[must_use]
    pub fn is_placeholder(&self) -> bool {
        self.record.stamp() == Stamp::default() && self.id().starts_with(PLACEHOLDER_PREFIX)
    }
}

impl Claim {
    /// The instance or node whose placeholder may change when this record is added or removed.
    pub(super) fn affected_by(&self, record: &Record) -> Option<Key> {
        let (key, stated) = (record.key(), record.stamp().health());
        match record.body() {
            Body::Node(_) => Some(key.clone()),
            Body::Service(_) if self.info.is_none() => stated.map(|_| key.of_node()),
            Body::Service(_) => {
                (self.had_placeholders || stated > Some(Health::Passing)).then(|| key.clone())
            }
            Body::Check(check) if check.status == Health::Passing => None,
            Body::Check(_) => record.subject(),
        }
    }

    /// The worst status among the real checks of an instance, or of the node if the ID is empty.
    fn known_health(&self, id: &str) -> Health {
        let checks = self.checks_of(id).filter(|it| !it.is_placeholder()).filter_map(|it| it.record.check());
        checks.map(|check| check.status).max().unwrap_or(Health::Passing)
    }
}

impl Catalog {
    /// The placeholders to change for an instance, or for a node and all of its instances.
    pub(super) fn outdated_placeholders(&self, subject: &Key) -> Vec<Replacement> {
        let claims = self.nodes.get(&subject.node).map(|node| &node.claims);
        let Some(claim) = claims.into_iter().flatten().find(|claim| claim.owner == subject.owner) else {
            return Vec::new();
        };
        let mut ids = Vec::from([&*subject.id]);
        if subject.kind == Kind::Node {
            ids.extend(claim.services.keys().map(|it| &**it.0.id()));
            let placeholders = claim.checks.keys().filter(|it| it.0.is_placeholder());
            ids.extend(placeholders.filter_map(|it| Some(&*it.0.record.check()?.service_id)));
            ids.sort_unstable();
            ids.dedup();
        }
        let ignored_until = self.last_generation_without_health(&subject.owner);
        let stated =
            |it: &Record| it.stamp().health().filter(|_| Some(it.stamp().generation) > ignored_until);
        let node_health = claim.known_health("");
        let needed = |id: &str| {
            let record = if id.is_empty() { claim.info.as_ref()? } else { &claim.service(id)?.record };
            // Without the node's record, nothing is known about the node's checks.
            let status = stated(record).map(|it| if claim.info.is_some() { it } else { Health::Critical })?;
            (status > node_health && status > claim.known_health(id))
                .then(|| self.placeholder(record, status))
        };
        let replacement = |id: &str| {
            let old = claim.checks_of(id).find(|it| it.id().strip_prefix(PLACEHOLDER_PREFIX) == Some(id));
            // A client may have given a real check this ID.
            let is_taken = old.is_some_and(|it| !it.is_placeholder());
            let (old, new) = (old.map(|it| it.record.clone()), needed(id));
            (old != new && !is_taken).then_some((old, new))
        };
        ids.into_iter().filter_map(replacement).collect()
    }

    /// An owner that was rolled back to 0.5.0 keeps its saved stamps, but does not update the health in them. Its node
    /// record shows that, because each run writes it again.
    fn last_generation_without_health(&self, owner: &str) -> Option<u64> {
        let stamp = self.find(LentKey { owner, node: owner, kind: Kind::Node, id: "" })?.stamp();
        stamp.health().is_none().then_some(stamp.generation)
    }

    fn placeholder(&self, subject: &Record, status: Health) -> Record {
        let (key, check) =
            subject.placeholder(status, "Waiting for the current check results to reach this agent");
        Record::of(self.view.hash_seed(), key, Stamp::default(), Body::Check(check.into()))
    }
}
