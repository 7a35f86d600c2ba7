//! Keeps external nodes in the catalog when their owner is gone (`core/docs/registry.md#adoption-of-external-nodes`).
//!
//! Members take turns to adopt an [orphan](super::orphans), so usually only one does. An adopter's claim is
//! *provisional* until a client writes to the node. A provisional claim loses to the former owner's, because that owner
//! may only have been cut off, and may have newer records.
//!
//! A provisional claim is one step earlier than the former owner's claim, and has the floor 1.
//!
//! Members are ranked by a hash of their names, and those without `registry.durable` go last. The first usually acts at
//! once.

mod cancel;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use super::command::{Erased, RegistryCommand, RegistryError};
use super::forward::agent;
use super::orphans::{NOBODY, ORPHAN_TIMEOUT, Orphan, Orphans};
use super::record::{Key, Kind, Record, Update};
use super::remote_write::subject;
use super::service::Text;
use super::state::Registry;
use super::table::Table;
use crate::collections::hash;
use crate::collections::shared_code::InsertAll as _;
use crate::collections::trie::Record as _;
use crate::context::{Context, timers};
use crate::interface::event::Event;
use crate::interface::lamport::LamportTime;
use crate::members::member::{Member, Status};
use crate::members::table::Members;

/// Interval between reviews of the orphans. Each review reads all records once.
const REVIEW_INTERVAL: Duration = Duration::from_millis(250);
/// Time between the turns of the first and the second member. It covers the gossip of an adoption.
const TURN: Duration = Duration::from_secs(2);

impl Registry {
    /// Makes orphans of the external nodes that `owner` wrote before `generation`.
    pub(crate) fn orphan_nodes_of(&mut self, cx: &mut Context, owner: &str, generation: u64) {
        if *owner == *self.own.me {
            return;
        }
        let mut nodes: BTreeMap<&Text, Vec<&Record>> = BTreeMap::new();
        let external = self.table.of_owner(owner).filter(|record| record.key().is_external());
        for record in external.filter(|record| record.stamp().generation < generation) {
            nodes.entry(&record.key().node).or_default().push(record);
        }
        let (nobody, seed) = (Text::from(NOBODY), self.table.seed());
        for (node, records) in nodes {
            let Some(info) = records.iter().find_map(|record| record.node()) else { continue };
            let orphans = Orphans::under_review(&mut self.orphans, cx, self.table.records());
            if orphans.records() + records.len() > cx.config.registry.records_max {
                continue;
            }
            let copy = |record: &&Record| {
                let key = Key { owner: nobody.clone(), ..record.key().clone() };
                let (body, time) = (record.body().clone(), record.registered_at());
                Record::with_registration_time(seed, key, record.stamp(), body, time)
            };
            let (claimed, adopted) = (info.claimed, info.adopted().claimed);
            let records = records.iter().map(copy).collect();
            orphans.insert(
                node.clone(),
                Orphan { former_owner: owner.into(), claimed, adopted, since: cx.now, records },
            );
        }
    }

    /// A member that runs without a registry cannot own the external nodes of its earlier runs.
    pub(crate) fn orphan_if_without_registry(&mut self, cx: &mut Context, members: &Members, name: &str) {
        if members.get(name).is_some_and(|member| member.identity().lacks_registry()) {
            self.orphan_nodes_of(cx, name, u64::MAX);
        }
    }

    /// Drops the orphans that have a new owner, and adopts the others if it is this member's turn.
    pub(crate) fn review_orphans(&mut self, cx: &mut Context, members: &Members) {
        let Some(mut orphans) = self.orphans.take() else { return };
        if !orphans.nodes().is_empty() {
            self.settle_orphans(cx, members, &mut orphans);
        }
        orphans.expire_cancellations(cx.now);
        if !orphans.nodes().is_empty() || orphans.cancellations() > 0 {
            cx.timers.set(timers::Key::Orphans, cx.now + REVIEW_INTERVAL);
            self.orphans = Some(orphans);
        }
    }

    fn settle_orphans(&mut self, cx: &Context, members: &Members, orphans: &mut Orphans) {
        let successors = successors(&self.table, members, orphans);
        let wait = self.time_until_turn(cx, members, orphans);
        let mut settled = Vec::new();
        for (node, orphan) in orphans.nodes() {
            let age = cx.now.since(orphan.since);
            let is_settled = match successors.get(node) {
                // A later claim hides the orphan anyway.
                Some((claimed, owner)) => *claimed > orphan.claimed || has_all(&self.table, owner, orphan),
                None if agent(members, node).is_some() => true,
                None if wait.is_some_and(|wait| age >= wait) => {
                    self.own.adopt(cx, &mut self.table, &orphan.records).is_ok()
                }
                None => false,
            };
            if is_settled || age >= ORPHAN_TIMEOUT {
                settled.push(node.clone());
            }
        }
        settled.iter().for_each(|node| orphans.remove(node));
    }

    /// How long this member leaves an orphan to others. `None` if it must not adopt any.
    ///
    /// The wait grows with the logarithm of the member's rank, so a large cluster soon gets past the members that cannot
    /// adopt. Members without a disk wait until all others have had their turn.
    fn time_until_turn(&self, cx: &Context, members: &Members, orphans: &Orphans) -> Option<Duration> {
        // A former owner that is back without its log has no records to copy.
        let former: BTreeSet<&str> =
            orphans.nodes().values().map(|orphan| &*orphan.former_owner).insert_all();
        let is_candidate =
            |it: &&Member| it.status == Status::Alive && it.marked() && !former.contains(it.name());
        members.get(&members.local.name).filter(|me| me.status == Status::Alive)?;
        if members.local.is_name_in_doubt()
            || self.table.is_withholding
            || !self.has_compared() && members.others_with_registry() > 0
        {
            return None;
        }
        let position = |name: &str| hash::bytes(0, name.as_bytes());
        let (own, candidates) =
            (position(&members.local.name), || members.trie().iter().filter(is_candidate));
        let turn = |rank: usize| TURN.mul_f64(libm::log2(rank as f64 + 1.0));
        let rank = candidates().filter(|member| position(member.name()) < own).count();
        Some(
            turn(rank) + if cx.config.registry.durable { Duration::ZERO } else { turn(candidates().count()) },
        )
    }

    /// Prepares a client's write about an external node that this agent will execute. If the node had another owner,
    /// this agent adopts it first, so that the write does not drop the node's other services.
    ///
    /// # Errors
    /// This agent has no room for the node's records.
    pub(super) fn prepare_external_write(
        &mut self,
        cx: &mut Context,
        members: &Members,
        command: &RegistryCommand,
    ) -> Result<(), RegistryError> {
        let Some(node) = subject(command).filter(|node| **node != self.own.me) else { return Ok(()) };
        if matches!(command, RegistryCommand::Erase(erase) if erase.what == Erased::Node) {
            self.revoke_claims(cx, members, node);
            self.cancel_adoption(cx, node);
        } else if let Some(records) = self.records_to_adopt(members, node) {
            self.own.adopt(cx, &mut self.table, &records)?;
        }
        self.orphans.iter_mut().for_each(|orphans| orphans.remove(node));
        Ok(())
    }

    /// The records that readers see for an external node, unless they are this agent's own.
    fn records_to_adopt(&self, members: &Members, node: &Text) -> Option<Vec<Record>> {
        let claimed = |owner: &str| Some(self.table.claim(owner, node)?.node()?.claimed);
        let orphan = self.orphans.as_ref().and_then(|orphans| orphans.nodes().get(node));
        let owner = self.external_owner(members, node).map(Member::name);
        match orphan {
            Some(orphan) if claimed(owner.unwrap_or(&members.local.name)) <= Some(orphan.claimed) => {
                Some(orphan.records.clone())
            }
            _ => Some(self.table.of_owner(owner?).filter(|it| it.key().node == *node).cloned().collect()),
        }
    }

    /// Deletes the node records that departed agents have for a node that is being deregistered. Otherwise, the node would
    /// come back with them. Each deletion has the stamp of its record, so it cannot undo a later write by that agent.
    fn revoke_claims(&mut self, cx: &Context, members: &Members, node: &Text) {
        let departed = members.trie().iter().filter(|member| member.status != Status::Alive);
        for member in departed.filter(|member| *member.name() != *members.local.name) {
            let Some(claim) = self.table.claim(member.name(), node) else { continue };
            let deletion = Update::Delete(claim.key().clone(), claim.stamp());
            self.table.merge(deletion.clone(), cx.now + cx.config.registry.tombstone_for);
            self.own.outbox.push(deletion);
        }
    }

    /// Handles a change to another agent's record about an external node. `old` is the record that it replaced.
    ///
    /// If this agent claims the node too, the later claim wins, and a tie goes to the greater name. After a former owner
    /// has come back, an adopter thus keeps its copy only for as long as the copy is accurate.
    pub(super) fn on_external_changed(
        &mut self,
        cx: &mut Context,
        members: &Members,
        key: &Key,
        old: Option<&Record>,
    ) {
        if key.kind == Kind::Node {
            self.repeat_cancellation(cx, key);
        }
        let theirs = self.table.claim(&key.owner, &key.node).and_then(Record::node);
        if key.kind == Kind::Node && theirs.is_none() {
            self.orphans.iter_mut().for_each(|orphans| orphans.remove(&key.node));
        }
        let Some(mine) = self.table.claim(&self.own.me, &key.node).and_then(Record::node) else { return };
        let is_lost = match theirs {
            // A restarted adopter receives the departed owner's records again, and must not yield to those.
            Some(theirs) => {
                (theirs.claimed, &key.owner) > (mine.claimed, &self.own.me)
                    && members.get(&key.owner).is_some_and(Member::can_own_nodes)
            }
            // The former owner is back, and has deregistered the node.
            None => {
                mine.is_provisional()
                    && old.and_then(Record::node).is_some_and(|it| it.claimed > mine.claimed)
            }
        };
        if is_lost && self.own.release_node(cx, &mut self.table, &key.node) {
            cx.event(Event::NodeClaimLost { node: key.node.clone(), to: key.owner.clone() });
        }
    }
}

/// For each orphan that has a successor: the time of the latest claim that the catalog shows, and its owner.
fn successors(table: &Table, members: &Members, orphans: &Orphans) -> BTreeMap<Text, (LamportTime, Text)> {
    let mut latest: BTreeMap<Text, (LamportTime, Text)> = BTreeMap::new();
    for record in table.records().iter().filter(|it| it.key().kind == Kind::Node && it.key().is_external()) {
        let (Key { owner, node, .. }, Some(info)) = (record.key(), record.node()) else { continue };
        let succeeds = orphans.nodes().get(node).is_some_and(|orphan| info.claimed >= orphan.adopted);
        if succeeds && members.get(owner).is_some_and(Member::can_own_nodes) {
            let claim = (info.claimed, owner.clone());
            let entry = latest.entry(node.clone()).or_insert_with(|| claim.clone());
            *entry = claim.max(entry.clone());
        }
    }
    latest
}

/// Whether every record of an orphan has arrived from its new owner, or has been deleted by that owner.
fn has_all(table: &Table, owner: &Text, orphan: &Orphan) -> bool {
    let has = |record: &Record| table.latest(&Key { owner: owner.clone(), ..record.key().clone() }).is_some();
    orphan.records.iter().all(has)
}
