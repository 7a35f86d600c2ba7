//! How changes reach the other members: by gossip, or, if a record is too large for that, by notices of where
//! it can be fetched.

use alloc::boxed::Box;
use core::net::SocketAddr;

use bytes::Bytes;
use smallvec::SmallVec;

use super::batches::is_batchable;
use super::messages::{self, BATCH, Item, Notice, SUBMISSION, UPDATES};
use super::status;
use crate::cluster::Cluster;
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::gossip::broadcast::ChangeSource;
use crate::gossip::rings::{id_of_message, narrow_update_max};
use crate::interface::error::Refusal;
use crate::interface::event::Event;
use crate::interface::input::StreamId;
use crate::interface::trace::Decision;
use crate::members::member::Status;
use crate::members::table::Members;
use crate::registry::anti_entropy::sync::plan_sync;
use crate::registry::check::Health;
use crate::registry::record::{Key, Kind, Record, Update};
use crate::registry::service::Text;
use crate::registry::state::Registry;
use crate::registry::sync_session::SyncSession;
use crate::registry::table::MergeResult;
use crate::swim::Swim;
use crate::transport::Transport;
use crate::transport::streams::Purpose;
use crate::wire::message::malformed;

/// Maximum records of a session that are gossiped on. The rest spread by further sessions.
const FORWARDED_MAX: usize = 64;

impl Registry {
    /// Persists and gossips this node's own changes, and answers the agents that forwarded them.
    pub(crate) fn publish(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        self.update_reachability_check(cx, &cluster.members);
        self.save_changes(cx);
        if can_gossip(&cluster.members) {
            self.fetch_lost_writes(cx, cluster);
        }
        if let Some(orphans) = &mut self.orphans {
            orphans.follow(self.table.records());
        }
        if !self.own.outbox.is_empty() {
            self.send_outbox(cx, cluster);
        }
        self.push_if_udp_is_blocked(cx, &cluster.members, &cluster.transport);
        self.refill(cx);
        if cluster.gossip.rings.take_overflow() {
            self.plan_pushes(cx, &mut cluster.members);
        }
        // Peers still have the passing results, and serve them again as soon as they learn that this node is back.
        if !self.own.unannounced.is_empty() && can_gossip(&cluster.members) {
            let keys = core::mem::take(&mut self.own.unannounced);
            self.broadcast_latest(cx, cluster, keys);
        }
        self.send_results(cx, &mut cluster.transport);
    }

    fn send_outbox(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let is_urgent = self.own.has_new_failure;
        let updates = self.take_outbox();
        if updates.is_empty() {
            return;
        }
        if cx.config.trace {
            for update in &updates {
                let preview = status::preview(self.table.seed(), update);
                preview.iter().chain([update]).for_each(|it| cx.trace(|| written(it)));
            }
        }
        // Peers withhold an instance until they have its node record, which usually comes with the first session.
        if !self.sync.compared
            && !self.sync.has_sent_node
            && can_gossip(&cluster.members)
            && updates.iter().map(Update::key).any(|key| key.kind == Kind::Service && key.node == key.owner)
        {
            self.sync.has_sent_node = true;
            self.broadcast_latest(cx, cluster, [self.own.key(Kind::Node, "")]);
        }
        if is_urgent || !self.submit(cx, cluster, &updates) {
            // Earlier changes leave first.
            self.flush_batches(cx, cluster);
            updates.iter().for_each(|update| self.broadcast(cx, cluster, update, true));
        }
    }

    /// Gossips the current versions of these records, as their originator.
    pub(super) fn broadcast_latest(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        keys: impl IntoIterator<Item = Key>,
    ) {
        for key in keys {
            if let Some(update) = self.table.latest(&key) {
                self.broadcast(cx, cluster, &update, true);
            }
        }
    }

    /// Gossips an update to the members with a registry; `first`: this node is the originator.
    pub(in crate::registry) fn broadcast(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        update: &Update,
        first: bool,
    ) {
        if !can_gossip(&cluster.members) || self.table.withholds(update) {
            return;
        }
        let (max, topic) = (cluster.transport.message_max(cx), update.key().topic(self.table.seed()));
        let bytes = cluster.transport.packets.encode(|out| messages::encode_update(update, out));
        // Health must not depend on a packet that a tunnel drops, or on a fetch.
        let is_large = bytes.len() > narrow_update_max(cx, &cluster.transport);
        if is_large && let Some(preview) = status::preview(self.table.seed(), update) {
            self.broadcast(cx, cluster, &preview, first);
        }
        // A notice names the member that sends it; the update is the same.
        let id = id_of_message(&bytes);
        // What the first sync brings is old to everyone else.
        let source = match (first, self.sync.is_catching_up()) {
            (true, _) => ChangeSource::ThisNode,
            (false, false) => ChangeSource::Peer,
            (false, true) => ChangeSource::FirstSync,
        };
        let mut spread = |topic, id, bytes: Bytes| {
            bytes.len() <= max
                && cluster.gossip.spread_change(cx, &cluster.members, topic, id, bytes, source) == 0
        };
        let mut is_spread = true;
        if !is_large {
            is_spread = spread(topic, id, bytes);
        } else {
            if let Update::Put(record) = update
                && status::can_describe(record)
            {
                let status = cluster.transport.packets.encode(|out| messages::encode_status(record, out));
                is_spread = spread(topic, id_of_message(&status), status);
            }
            // The record or its notice has its own topic, so that it does not replace the status in the queue.
            if bytes.len() <= max {
                is_spread &= spread(!topic, id, bytes);
            } else if !self.table.lacks_output(update.key()) {
                let notice = cluster
                    .transport
                    .packets
                    .encode(|out| messages::encode_notice(&self.own.me, update, bytes.len(), out));
                is_spread &= spread(!topic, id, notice);
            }
        }
        if !is_spread {
            // Some members will miss this update, or one that it displaced.
            self.plan_pushes(cx, &mut cluster.members);
        }
    }

    pub(crate) fn on_gossip(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &Swim,
        from: SocketAddr,
        body: &[u8],
    ) {
        let mut items: SmallVec<[Item; 4]> = SmallVec::new();
        let read = messages::decode(body, &self.table, &mut self.texts, |item| items.push(item));
        let is_batched = match read {
            Ok(count) => self.pass_to_tree(cx, cluster, body, count, &items),
            Err(error) => {
                cx.refuse(from, malformed("registry gossip", error));
                false
            }
        };
        for item in items {
            match item {
                Item::Update(update) => {
                    let evicted = self.table.dropped().stamp_of(update.key());
                    let merged = self.on_update(cx, &cluster.members, swim, from, &update);
                    self.repeat_missed_deletion(cx, cluster, &update, &merged);
                    // Other members may still have the previous version.
                    let is_relayed =
                        merged == MergeResult::Full && evicted.is_some_and(|it| it < update.stamp());
                    if is_relayed || matches!(merged, MergeResult::Applied(_)) {
                        self.apply_cancellation(cx, &update);
                        if is_batchable(update.key()) {
                            self.batches.on_change(cx);
                            self.batches.prepare(cx.now, &cluster.members, &cluster.transport);
                        }
                        if !is_batched {
                            self.broadcast(cx, cluster, &update, false);
                        }
                    }
                }
                Item::Notice(notice) => self.on_notice(cx, cluster, notice),
                Item::Callback(peer) => {
                    if peer != cluster.members.local.name && cluster.members.with_registry(&peer).is_some() {
                        self.fallback.add_peer(cx, peer);
                    }
                }
            }
        }
        self.fetch(cx, &cluster.members, &mut cluster.transport);
        self.publish(cx, cluster);
    }

    /// Returns whether the tree spreads this valid message of `count` items, so that the rings need not.
    fn pass_to_tree(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        body: &[u8],
        count: usize,
        items: &[Item],
    ) -> bool {
        let Some((&kind, updates)) = body.split_first() else { return false };
        match (kind, count) {
            (SUBMISSION, 1..) => {
                let key = |item: &Item| {
                    if let Item::Update(update) = item { Some(update.key().clone()) } else { None }
                };
                self.on_submission(cx, cluster, updates.to_vec(), items.iter().filter_map(key).collect())
            }
            // Several updates in one message are a batch that this node has requested. Its children lack it too.
            (BATCH, 1..) | (UPDATES, 2..) => self.batches.forward(cx, cluster, updates),
            _ => false,
        }
    }

    /// Merges a received update, or holds it back until its owner is known.
    fn on_update(
        &mut self,
        cx: &mut Context,
        members: &Members,
        swim: &Swim,
        from: SocketAddr,
        update: &Update,
    ) -> MergeResult {
        let owner = &update.key().owner;
        if members.local.is_name_in_doubt() && *owner == members.local.name {
            // This is probably a record of the name's holder, which must not be corrected.
            return MergeResult::Known;
        }
        if is_held_back(members, swim, owner) {
            self.held_back.push(cx.now, update.clone());
            return MergeResult::Known;
        }
        let merged = self.merge(cx, update.clone());
        match &merged {
            MergeResult::Full => cx.refuse(from, Refusal::Full("the registry")),
            MergeResult::Applied(old) if update.key().is_external() => {
                self.on_external_changed(cx, members, update.key(), old.as_ref());
            }
            MergeResult::Applied(old) if is_restart(old.as_ref(), update) => {
                cx.event(Event::Restarted { member: owner.clone(), generation: update.stamp().generation });
            }
            _ => {}
        }
        if let MergeResult::Applied(old) = &merged {
            self.awaited.on_applied(cx.now, update);
            if let (Update::Delete(..), Some(old)) = (update, old) {
                self.drop_instance_older_than_failure(cx, old);
            }
        }
        self.fetches.arrived(update.key(), update.stamp());
        merged
    }

    /// A member advertises a record that is too large to gossip.
    fn on_notice(&mut self, cx: &mut Context, cluster: &mut Cluster, notice: Notice) {
        let is_evicted = self.table.dropped().stamp_of(&notice.key).is_some_and(|it| it < notice.stamp);
        if is_evicted && notice.key.kind == Kind::Service && notice.stamp.health() == Some(Health::Critical) {
            return self.withdraw_outdated(cx, cluster, notice.key, notice.stamp);
        }
        let known = !self.table.lacks(&notice.key, notice.stamp);
        let of_others =
            notice.key.owner != cluster.members.local.name && notice.holder != cluster.members.local.name;
        let holder = cluster.members.get(&notice.holder);
        if known || !of_others || !holder.is_some_and(|member| member.marked()) {
            return;
        }
        self.awaited.add(cx, notice.clone());
        if !is_member(&cluster.members, &notice.key.owner) || !self.fetches.add(notice) {
            plan_sync(cx);
        }
    }

    /// Opens streams for records to be fetched, as far as there may be more.
    fn fetch(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        while let Some(request) = self.fetches.next() {
            let holder = members.get(&request.holder).map(|member| member.addr());
            let Some(id) = holder.and_then(|addr| transport.dial(cx, addr, Purpose::Registry).ok()) else {
                // Other holders are tried. Anti-entropy finds the records that have none.
                if self.fetches.not_opened(&request) {
                    plan_sync(cx);
                }
                continue;
            };
            self.fetches.opened(id, &request);
            self.sync.sessions.insert(id, SyncSession::fetch(&request.pending));
        }
    }

    /// A stream has ended on which records may have been fetched.
    pub(crate) fn on_fetch_ended(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        id: StreamId,
    ) {
        if self.fetches.ended(id) {
            plan_sync(cx);
        }
        self.fetch(cx, members, transport);
    }

    /// Merges a session's updates, and gossips the first of them. The session counts those that were new,
    /// and replies to the stale ones with newer versions.
    pub(crate) fn on_session_updates(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &Swim,
        from: SocketAddr,
        updates: &[Update],
        session: &mut SyncSession,
    ) {
        // Of hundreds of updates at once, no state between them is worth sharing.
        let pool = self.table.pool.take();
        let mut has_aged = false;
        // Gossiping the start of a large transfer would save no session.
        let forwarded_max =
            if session.is_large() && updates.len() > FORWARDED_MAX { 0 } else { FORWARDED_MAX };
        for update in updates {
            let left = match update {
                Update::Put(record) => session.times_left.get(&record.digest()).map(|left| (record, *left)),
                Update::Delete(..) => None,
            };
            // Neither gossip nor the held-back updates carry the time left, so they would restart the TTL.
            let is_aged = left.is_some_and(|(record, left)| record.has_aged(left));
            if is_aged && is_held_back(&cluster.members, swim, &update.key().owner) {
                self.held_back.miss(update.key().owner.clone());
                continue;
            }
            match self.on_update(cx, &cluster.members, swim, from, update) {
                MergeResult::Applied(old) => {
                    session.applied += 1;
                    if let Some((record, left)) = left {
                        self.expire_after(cx, record, left);
                    }
                    if is_aged {
                        has_aged = true;
                    } else if is_new_failure(old.as_ref(), update)
                        || session.applied <= forwarded_max
                            && !self.batches.expect_synced(cx, &cluster.members, &cluster.transport, update)
                        || is_restart(old.as_ref(), update)
                    {
                        self.broadcast(cx, cluster, update, false);
                    }
                    if session.applied > forwarded_max
                        && !core::mem::replace(&mut session.exceeds_gossip, true)
                    {
                        self.plan_follow_ups(cx);
                    }
                }
                MergeResult::Stale(latest) => session.reply(latest),
                MergeResult::Known | MergeResult::Full => {}
            }
        }
        if has_aged {
            self.plan_follow_ups(cx);
        }
        self.table.share(pool);
        self.publish(cx, cluster);
    }

    /// Merges the held-back updates of a live member, and releases an external node with its name.
    pub(crate) fn on_member_alive(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &Swim,
        name: &Text,
    ) {
        if *name != self.own.me {
            self.on_agent(cx, name);
            self.orphan_if_without_registry(cx, &cluster.members, name);
        }
        if self.table.restore_owner(name) {
            self.on_owner_returned(cx, &cluster.members, name);
        }
        self.on_name_settled(cx, cluster, swim, name);
    }

    /// Drops what was held back under a member's name, because the duplicate may have written it.
    pub(crate) fn on_duplicate_found(&mut self, cx: &mut Context, name: &Text) {
        if !self.held_back.release(cx.now, name).0.is_empty() {
            plan_sync(cx);
        }
    }

    /// What was held back of a member may be merged.
    pub(crate) fn on_name_settled(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &Swim,
        name: &Text,
    ) {
        let (released, missed) = self.held_back.release(cx.now, name);
        if missed {
            plan_sync(cx);
        }
        for update in released {
            let from = cluster.members.get(name).map(|member| member.addr());
            if let MergeResult::Applied(_) = self.on_update(
                cx,
                &cluster.members,
                swim,
                from.unwrap_or(cluster.members.local.addr),
                &update,
            ) {
                self.broadcast(cx, cluster, &update, false);
            }
        }
    }

    /// A peer has described a member that departed earlier, so its records are missing here.
    pub(crate) fn on_member_learned(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &Swim,
        name: &Text,
    ) {
        self.table.add_former_owner(name.clone());
        if cluster.members.get(name).is_some_and(|it| !it.identity.lacks_registry()) {
            self.expect_absent_records();
        }
        self.on_name_settled(cx, cluster, swim, name);
    }

    /// A member departed so long ago that new members of release 0.3.0 and earlier do not learn of it.
    pub(crate) fn on_member_forgotten(&mut self, name: Text) {
        self.table.hide_owner(name);
    }

    /// Drops the records of a reaped member.
    pub(crate) fn on_member_erased(&mut self, name: &str) {
        self.table.forget(name);
        self.fetches.forget(name);
    }
}

/// Whether an update replaces the node record of a member's earlier run.
fn is_restart(old: Option<&Record>, update: &Update) -> bool {
    let (Some(old), Update::Put(new)) = (old, update) else { return false };
    new.node().is_some() && !new.key().is_external() && old.stamp().generation < new.stamp().generation
}

/// Whether an update makes a known check, instance or node less healthy.
fn is_new_failure(old: Option<&Record>, update: &Update) -> bool {
    let (Some(old), Update::Put(new)) = (old, update) else { return false };
    let health =
        |it: &Record| it.check().map(|check| check.status).or(it.stamp().health()).unwrap_or(Health::Passing);
    health(new) > health(old)
}

fn can_gossip(members: &Members) -> bool {
    members.others_with_registry() > 0 && !members.local.is_name_in_doubt()
}

fn is_held_back(members: &Members, swim: &Swim, owner: &str) -> bool {
    // Of a name that is claimed at two addresses, these may be records of either host.
    !is_member(members, owner) || swim.has_conflict(owner)
}

/// Whether records of this owner are merged.
fn is_member(members: &Members, owner: &str) -> bool {
    members.get(owner).is_some_and(|member| member.status != Status::None)
}

fn written(update: &Update) -> Decision {
    let digest = if let Update::Put(record) = update { Some(record.digest()) } else { None };
    Decision::RecordWritten { key: Box::new(update.key().clone()), stamp: update.stamp(), digest }
}
