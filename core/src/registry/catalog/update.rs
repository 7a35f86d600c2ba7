//! Bringing a catalog up to date with the members and records of its node.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use smallvec::SmallVec;

use super::index::{HasSortKey, Sorted, set, within};
use super::{Catalog, CatalogEntry, Claim, Node, ServiceIndex, lower};
use crate::collections::btree::{Map, Set};
use crate::collections::trie::Trie;
use crate::interface::lamport::LamportTime;
use crate::interface::view::View;
use crate::members::member::{Member, Status};
use crate::registry::orphans::NOBODY;
use crate::registry::record::{Body, Key, Kind, Record};
use crate::registry::service::Text;

/// The changes made by one call to [`Catalog::update`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Names of the nodes that were added, removed or changed, including changes to their instances or checks.
    pub nodes: BTreeSet<Text>,
    /// Lower-case names of the services for which an instance, its node or its checks changed.
    pub services: BTreeSet<Text>,
    /// Whether any node was added, removed or changed.
    pub any_node: bool,
    /// Whether any service instance was added, removed or changed.
    pub any_service: bool,
    /// Whether any check was added, removed or changed.
    pub any_check: bool,
}

impl Changes {
    /// Returns whether nothing changed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.services.is_empty()
    }
}

impl Catalog {
    /// Brings the catalog up to date and returns what changed. `view` is the current member list, and `records` holds
    /// all current registry records. Runs in time proportional to the number of changes since the previous call.
    pub fn update(&mut self, view: &View, records: &Trie<Record>) -> Changes {
        let mut update = Update::new(self.index + 1);
        let before = core::mem::replace(&mut self.view, view.clone());
        before.all().diff(view.all(), |old, new| {
            if let Some(member) = new.or(old) {
                update.member(self, &member.identity().name, new.cloned());
            }
        });
        let before = core::mem::replace(&mut self.records, records.clone());
        before.diff(records, |old, new| update.record(self, old, new));
        for subject in core::mem::take(&mut update.affected) {
            for (old, new) in self.outdated_placeholders(&subject) {
                update.record(self, old.as_ref(), new.as_ref());
            }
        }
        update.finish(self)
    }

    /// Whether the records of an agent are shown.
    fn is_visible_owner(&self, owner: &str) -> bool {
        let member = self.nodes.get(owner).and_then(|node| node.member.as_ref());
        owner == NOBODY || member.is_some_and(Member::can_own_nodes)
    }
}

/// An update under way.
struct Update {
    /// The [index](Catalog::index) of the update.
    at: u64,
    changes: Changes,
    /// The instances and nodes whose placeholder checks may have to change.
    affected: BTreeSet<Key>,
}

impl Update {
    fn new(at: u64) -> Self {
        Update { at, changes: Changes::default(), affected: BTreeSet::new() }
    }

    fn finish(self, catalog: &mut Catalog) -> Changes {
        if !self.changes.is_empty() {
            catalog.index = self.at;
        }
        for name in &self.changes.nodes {
            if let Some(node) = catalog.nodes.get_mut(name).map(Arc::make_mut) {
                node.touched = self.at;
            }
        }
        for name in &self.changes.services {
            let Some(named) = catalog.services.get_mut(name) else {
                continue;
            };
            named.modified = self.at;
            if named.instances.is_empty() {
                catalog.services.remove(name);
                catalog.removed = self.at;
            }
        }
        for (changed, index) in [
            (self.changes.any_node, &mut catalog.nodes_modified),
            (self.changes.any_service, &mut catalog.services_modified),
            (self.changes.any_check, &mut catalog.checks_modified),
        ] {
            if changed {
                *index = self.at;
            }
        }
        self.changes
    }

    /// Applies an added, removed or changed member.
    fn member(&mut self, catalog: &mut Catalog, name: &Text, member: Option<Member>) {
        let was_visible = catalog.is_visible_owner(name);
        let node = node_or_new(&mut catalog.nodes, name, self.at);
        let standing = |member: &Option<Member>| {
            member.as_ref().map(|m| (m.status(), m.addr(), m.identity().lacks_registry()))
        };
        let (before, after) = (standing(&node.member), standing(&member));
        node.member = member;
        if before == after {
            return;
        }
        if before.map(|(status, ..)| status) != after.map(|(status, ..)| status) {
            node.status_modified = self.at;
            self.changes.any_check |= node.shown;
        }
        self.update_visibility(catalog, name);
        if catalog.node(name).is_some() {
            self.node_changed(catalog, name);
        }
        if was_visible != catalog.is_visible_owner(name) {
            let others: Vec<Text> =
                catalog.external_nodes.get(name).into_iter().flat_map(Set::keys).cloned().collect();
            for other in others {
                self.update_visibility(catalog, &other);
            }
        }
        self.drop_if_empty(catalog, name);
    }

    /// Applies an added, removed or changed record.
    fn record(&mut self, catalog: &mut Catalog, old: Option<&Record>, new: Option<&Record>) {
        let key = new.or(old).map(Record::key);
        debug_assert!(key.is_some(), "what differs is there on one side at least");
        let Some(key) = key.filter(|key| !key.is_property()) else { return };
        let at = self.at;
        let node = node_or_new(&mut catalog.nodes, &key.node, at);
        let slot = match node.claims.iter().position(|claim| claim.owner == key.owner) {
            Some(slot) => slot,
            None => {
                node.claims.push(Claim::new(key.owner.clone()));
                if key.owner != key.node {
                    catalog
                        .external_nodes
                        .get_or_insert_with(&key.owner, Set::new)
                        .insert(key.node.clone(), ());
                }
                node.claims.len() - 1
            }
        };
        let shown = node.shows(slot);
        let claim = &mut node.claims[slot];
        self.affected.extend(old.into_iter().chain(new).filter_map(|it| claim.affected_by(it)));
        let is_restamped = old.zip(new).is_some_and(|(old, new)| differ_only_in_version(old, new));
        let records = match key.kind {
            Kind::Node => {
                claim.info = new.cloned();
                if is_restamped {
                    return;
                }
                if key.node == key.owner {
                    // This record decides whether the owner's stamps carry health.
                    let external = catalog.external_nodes.get(&key.owner).into_iter().flat_map(Set::keys);
                    self.affected.extend(external.map(|node| Key { node: node.clone(), ..key.clone() }));
                }
                self.update_visibility(catalog, &key.node);
                if catalog.node(&key.node).is_some() {
                    self.node_changed(catalog, &key.node);
                }
                return self.drop_if_empty(catalog, &key.node);
            }
            Kind::Service => &mut claim.services,
            Kind::Check => &mut claim.checks,
        };
        let before =
            old.and_then(|old| records.remove::<Sorted<dyn HasSortKey>>(&Sorted(within(old.entry()))));
        if let Some(record) = new.cloned() {
            let (created, modified) = before.map_or((at, at), |(it, ())| (it.0.created, it.0.modified));
            let entry = CatalogEntry { record, created, modified: if is_restamped { modified } else { at } };
            claim.had_placeholders |= entry.is_placeholder();
            records.insert(Sorted(entry), ());
        }
        if shown && is_restamped {
            // The indexes must point to the new version, but no client needs to wake up.
            Update::new(at).reindex(catalog, old, new);
        } else if shown {
            self.reindex(catalog, old, new);
        }
        self.drop_if_empty(catalog, &key.node);
    }

    /// Replaces an instance or a check in all indexes.
    fn reindex(&mut self, catalog: &mut Catalog, old: Option<&Record>, new: Option<&Record>) {
        // A version with the same sort keys replaces the old one by itself.
        let moved = old.filter(|old| !new.is_some_and(|new| together(old, new)));
        let changed = moved.map(|old| (old, false)).into_iter().chain(new.map(|new| (new, true)));
        for (record, found) in changed {
            let node = &record.key().node;
            self.changes.nodes.insert(node.clone());
            self.list(catalog, record, found);
            if let Some(check) = record.check() {
                self.touch(catalog, node, &check.service_id);
            }
        }
    }

    /// Adds an instance or a check to all indexes, or removes it.
    fn list(&mut self, catalog: &mut Catalog, record: &Record, found: bool) {
        match record.body() {
            Body::Node(_) => {}
            Body::Service(service) => {
                let name = lower(&service.name);
                let named = catalog.services.get_or_insert_with(&name, ServiceIndex::default);
                set(&mut named.instances, Sorted(record.entry().clone()), found);
                catalog.addresses.set_instance(record, found);
                self.changes.any_service = true;
                self.changes.services.insert(name);
            }
            Body::Check(check) => {
                let checks = &mut catalog.by_health[check.status as usize];
                set(checks, Sorted(record.entry().clone()), found);
                self.changes.any_check = true;
            }
        }
    }

    /// Notes that the look-up of an instance's service has changed; for an empty ID, that of all instances on the
    /// node.
    fn touch(&mut self, catalog: &Catalog, node: &str, id: &str) {
        let Some(node) = catalog.node(node) else { return };
        let mut touch = |shown: &CatalogEntry| {
            let name = shown.record.service().map(|service| lower(&service.name));
            self.changes.services.extend(name);
        };
        if id.is_empty() {
            node.services().for_each(touch);
        } else if let Some(shown) = node.service(id) {
            touch(shown);
        }
    }

    /// Decides whether a node is shown, and with which agent's records.
    fn update_visibility(&mut self, catalog: &mut Catalog, name: &Text) {
        let Some(node) = catalog.nodes.get(name) else { return };
        let best = match &node.member {
            // A member owns its own node.
            Some(member) if member.status() != Status::None => member.is_in_catalog().then(|| {
                let visible_owner = node.visible_owner();
                node.claims.iter().position(|claim| claim.owner == visible_owner)
            }),
            _ => {
                let claim = |claim: &Claim| -> Option<(LamportTime, Text)> {
                    Some((claim.info.as_ref()?.node()?.claimed, claim.owner.clone()))
                };
                let valid = node.claims.iter().enumerate().filter(|(_, claim)| {
                    claim.owner != *name && claim.info.is_some() && catalog.is_visible_owner(&claim.owner)
                });
                valid.max_by_key(|(_, it)| claim(it)).map(|(slot, _)| Some(slot))
            }
        };
        let same = match best {
            None => !node.shown,
            Some(slot) => node.shown && slot.unwrap_or(0) == 0 && (slot.is_some() || node.claims.is_empty()),
        };
        if same {
            return;
        }
        self.hide(catalog, name);
        if let Some(slot) = best {
            self.show(catalog, name, slot);
        }
    }

    /// Shows a node as one of its claims has it, or without any.
    fn show(&mut self, catalog: &mut Catalog, name: &Text, slot: Option<usize>) {
        let Some(node) = catalog.nodes.get_mut(name).map(Arc::make_mut) else { return };
        match slot {
            Some(slot) => node.claims.swap(0, slot),
            // The member's own records have not come yet, and those of others do not count.
            None => node.claims.insert(0, Claim::new(node.visible_owner())),
        }
        node.shown = true;
        node.created = self.at;
        catalog.addresses.spell(name, true);
        // `serfHealth` comes with a member.
        self.changes.any_check |= node.member.is_some();
        self.node_changed(catalog, name);
        for record in listed(catalog, name) {
            self.list(catalog, &record, true);
        }
    }

    fn hide(&mut self, catalog: &mut Catalog, name: &Text) {
        let listed = listed(catalog, name);
        let Some(node) = catalog.nodes.get_mut(name).map(Arc::make_mut).filter(|node| node.shown) else {
            return;
        };
        node.shown = false;
        catalog.addresses.spell(name, false);
        catalog.addresses.move_node(name, node.indexed_addr.take(), None);
        catalog.addresses.serve(name, false);
        self.changes.any_node = true;
        self.changes.any_check |= node.member.is_some();
        self.changes.nodes.insert(name.clone());
        for record in listed {
            self.list(catalog, &record, false);
        }
    }

    /// A node itself has changed.
    fn node_changed(&mut self, catalog: &mut Catalog, name: &Text) {
        if let Some(node) = catalog.nodes.get_mut(name).map(Arc::make_mut) {
            node.modified = self.at;
            let addr = node.address();
            catalog.addresses.move_node(name, core::mem::replace(&mut node.indexed_addr, addr), addr);
            catalog
                .addresses
                .serve(name, node.member.is_some() && node.info().is_some_and(|info| info.answers_dns));
        }
        self.changes.any_node = true;
        self.changes.nodes.insert(name.clone());
        self.touch(catalog, name, "");
    }

    fn drop_if_empty(&mut self, catalog: &mut Catalog, name: &Text) {
        let Some(node) = catalog.nodes.get_mut(name).map(Arc::make_mut) else { return };
        for claim in node.claims.iter().filter(|claim| claim.is_empty() && claim.owner != *name) {
            if let Some(others) = catalog.external_nodes.get_mut(&claim.owner) {
                others.remove(name);
                if others.is_empty() {
                    catalog.external_nodes.remove(&claim.owner);
                }
            }
        }
        let first = node.shown;
        let mut slot = 0;
        node.claims.retain(|claim| {
            slot += 1;
            !claim.is_empty() || (first && slot == 1)
        });
        if !node.shown && node.member.is_none() && node.claims.iter().all(Claim::is_empty) {
            catalog.nodes.remove(name);
        }
    }
}

impl Node {
    fn new(name: Text, at: u64) -> Self {
        Node {
            name,
            member: None,
            claims: SmallVec::new(),
            shown: false,
            indexed_addr: None,
            created: at,
            modified: at,
            status_modified: at,
            touched: at,
        }
    }

    /// The owner whose records are shown for a member: the member itself. Empty if it came back without a registry,
    /// since it will never delete its earlier registrations.
    fn visible_owner(&self) -> Text {
        let lacks = |member: &Member| member.identity().lacks_registry();
        if self.member.as_ref().is_some_and(lacks) { "".into() } else { self.name.clone() }
    }

    /// Whether the claim at this position is the visible one.
    const fn shows(&self, slot: usize) -> bool {
        self.shown && slot == 0
    }
}

fn node_or_new<'a>(nodes: &'a mut Map<Text, Arc<Node>>, name: &Text, at: u64) -> &'a mut Node {
    Arc::make_mut(nodes.get_or_insert_with(name, || Arc::new(Node::new(name.clone(), at))))
}

/// Whether the owner has written an instance or a node again without changing it, as it does when its health changes.
fn differ_only_in_version(old: &Record, new: &Record) -> bool {
    new.check().is_none()
        && new.stamp().health().is_some()
        && old.registered_at() == new.registered_at()
        && old.body() == new.body()
}

/// Whether two versions of a record have the same keys in all indexes.
fn together(old: &Record, new: &Record) -> bool {
    match (old.body(), new.body()) {
        (Body::Service(old), Body::Service(new)) => old.name == new.name && old.address == new.address,
        (Body::Check(old), Body::Check(new)) => old.status == new.status && old.service_id == new.service_id,
        _ => false,
    }
}

/// The instances and checks of a node that is shown.
fn listed(catalog: &Catalog, node: &str) -> Vec<Record> {
    let node = catalog.node(node).into_iter();
    node.flat_map(|node| node.services().chain(node.checks())).map(|shown| shown.record.clone()).collect()
}

#[cfg(test)]
mod tests;
