//! Packs the catalog changes of many members together while they keep coming (`core/docs/registry.md#batches`).
//!
//! Waking up for a packet costs an agent more than merging its records, and ring gossip takes about ten wake-ups per
//! change. So owners *submit* their changes to the root of a [tree](Tree), which sends everyone one copy of each batch.
//! A tree has no redundancy. It is used only while nothing suggests a fault, and a submission that does not come back
//! in a batch goes on the rings.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use super::messages::{self, BATCH, HEADER_LEN, SUBMISSION, UPDATES};
use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::timers::Key as Timer;
use crate::gossip::rings::tree::batch_max;
use crate::gossip::rings::{Tree, id_of_message};
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::registry::record::{Key, Kind, Update};
use crate::registry::state::Registry;
use crate::transport::Transport;

/// Batching starts after this many changes, each within [`PAUSE`] of the last. Those of one round count as one.
const STREAK_MIN: u8 = 8;
const PAUSE: Duration = Duration::from_secs(1);
/// Owner and root each need this many timely acks in a row. At 10% packet loss, both have them 0.0003% of the time.
const ACKS_MIN: u8 = 30;
/// How long the member list must stay the same before it is likely to be the same everywhere. The tree is rebuilt no
/// more often than this.
const STABLE_FOR: Duration = Duration::from_secs(1);
/// The root sends at most once in this many rounds of `gossip.eager_gap`.
const GAP_ROUNDS: u32 = 3;
/// The root does not wait once it has this many batches, because more could overflow a receiver's socket.
const COLLECTED_MAX: usize = 8;
/// Maximum entries of [`Expected`]. An owner with more submissions in flight fills packets by itself.
const EXPECTED_MAX: usize = 64;

/// Encoded updates that fit one packet.
#[derive(Clone, Debug, Default)]
struct Changes {
    bytes: Vec<u8>,
    /// The records to gossip if the tree cannot deliver them.
    keys: Vec<Key>,
}

impl Changes {
    fn push(&mut self, update: &Update) {
        update.encode(&mut self.bytes);
        self.keys.push(update.key().clone());
    }
}

/// Changes that go on the rings unless they arrive in a batch first.
#[derive(Clone, Debug)]
struct Expected {
    changes: Changes,
    deadline: Time,
    is_submission: bool,
}

#[derive(Clone, Debug, Default)]
pub(in crate::registry) struct Batches {
    streak: u8,
    last_change: Time,
    tree: Option<Tree>,
    /// The digest of the member list that `tree` is for, and when it was built.
    built: Option<(u64, Time)>,
    expected: VecDeque<Expected>,
    /// When the last batch passed this node.
    last_seen: Option<Time>,
    /// At the root, the batches to send next.
    collected: Vec<Changes>,
    last_sent: Time,
}

impl Batches {
    /// Counts a change of the catalog, by any member.
    pub(super) fn on_change(&mut self, cx: &Context) {
        let pause = cx.now.since(self.last_change);
        if pause >= cx.config.gossip.eager_gap {
            self.streak = if pause > PAUSE { 0 } else { self.streak.saturating_add(1) };
            self.last_change = cx.now;
        }
    }

    /// The tree of the current member list.
    fn tree(&mut self, now: Time, members: &Members) -> Option<&mut Tree> {
        let digest = members.trie().digest();
        match self.built {
            Some((known, _)) if known == digest => {}
            Some((_, at)) if now.since(at) < STABLE_FOR => return None,
            _ => (self.tree, self.built) = (Tree::of(members.view()), Some((digest, now))),
        }
        self.tree.as_mut()
    }

    /// The same, if this node has seen no sign of a fault.
    fn trusted_tree(&mut self, now: Time, members: &Members, transport: &Transport) -> Option<&Tree> {
        if transport.probe_history.timely_acks < ACKS_MIN
            || members.local.is_leaving()
            || members.local.is_name_in_doubt()
        {
            return None;
        }
        self.tree(now, members)?;
        self.tree.as_ref().filter(|_| self.built.is_some_and(|(_, at)| now.since(at) >= STABLE_FOR))
    }

    /// Builds the tree ahead of its first use, so that it counts as stable by then.
    pub(super) fn prepare(&mut self, now: Time, members: &Members, transport: &Transport) {
        if self.streak >= STREAK_MIN / 2 {
            self.trusted_tree(now, members, transport);
        }
    }

    /// Keeps a submission in one packet, so that an instance arrives together with its checks.
    fn collect(&mut self, cx: &mut Context, members: &Members, transport: &Transport, mut changes: Changes) {
        let round = cx.config.gossip.eager_gap;
        let room = batch_max(cx, members, transport).saturating_sub(HEADER_LEN);
        if self.collected.is_empty() {
            cx.timers.set(Timer::Batch, (cx.now + round).max(self.last_sent + round * GAP_ROUNDS));
        }
        match self.collected.last_mut().filter(|last| last.bytes.len() + changes.bytes.len() <= room) {
            Some(last) => {
                last.bytes.append(&mut changes.bytes);
                last.keys.append(&mut changes.keys);
            }
            None => self.collected.push(changes),
        }
    }

    /// Passes a batch to this node's children, once. Returns `false` if that is not possible.
    pub(super) fn forward(&mut self, cx: &mut Context, cluster: &mut Cluster, updates: &[u8]) -> bool {
        let fits = HEADER_LEN + updates.len() <= cluster.transport.message_max(cx)
            && !cluster.members.local.is_name_in_doubt();
        let Some(tree) = self.tree(cx.now, &cluster.members).filter(|_| fits) else { return false };
        // A member of an earlier release may join and request it.
        let stored = messages::wrap(UPDATES, updates);
        let id = id_of_message(&stored);
        if !cluster.gossip.rings.has_content(id) {
            cluster.gossip.store_batch(cx, id, stored.into());
            cluster.gossip.send_down(
                cx,
                &cluster.members,
                &mut cluster.transport,
                tree,
                id,
                &messages::wrap(BATCH, updates),
            );
        }
        self.last_seen = Some(cx.now);
        self.confirm(cx, updates);
        true
    }

    fn expect(&mut self, cx: &mut Context, changes: Changes, is_submission: bool) {
        let deadline = cx.now + cx.config.gossip.interval + cx.config.gossip.eager_gap * GAP_ROUNDS;
        self.expected.push_back(Expected { changes, deadline, is_submission });
        self.set_timeout(cx);
    }

    /// Returns whether an update from a session can wait. During a deploy, sessions mostly find what the next batch would
    /// have brought, and gossiping that would cost every member three more copies.
    pub(super) fn expect_synced(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &Transport,
        update: &Update,
    ) -> bool {
        let is_likely = self.last_seen.is_some_and(|at| cx.now.since(at) < PAUSE)
            && self.expected.len() < EXPECTED_MAX
            && is_batchable(update.key())
            && update.encoded_len() < batch_max(cx, members, transport)
            && self.trusted_tree(cx.now, members, transport).is_some();
        if is_likely {
            let mut changes = Changes::default();
            changes.push(update);
            self.expect(cx, changes, false);
        }
        is_likely
    }

    /// Stops waiting for the changes that are among these received updates.
    fn confirm(&mut self, cx: &mut Context, updates: &[u8]) {
        if !self.expected.is_empty() {
            self.expected.retain(|Expected { changes: it, .. }| {
                !updates.windows(it.bytes.len()).any(|part| *part == it.bytes)
            });
            self.set_timeout(cx);
        }
    }

    fn set_timeout(&self, cx: &mut Context) {
        match self.expected.front() {
            Some(first) => cx.timers.set(Timer::ExpectedBatch, first.deadline),
            None => cx.timers.cancel(&Timer::ExpectedBatch),
        }
    }
}

impl Registry {
    /// Hands this node's own changes to the root. Returns `false` if they must go on the rings.
    pub(super) fn submit(&mut self, cx: &mut Context, cluster: &mut Cluster, updates: &[Update]) -> bool {
        if !updates.iter().all(|it| is_batchable(it.key())) {
            return false;
        }
        let batches = &mut self.batches;
        batches.on_change(cx);
        if batches.streak < STREAK_MIN || batches.expected.len() == EXPECTED_MAX {
            return false;
        }
        let Some(root) =
            batches.trusted_tree(cx.now, &cluster.members, &cluster.transport).map(|tree| tree.root.clone())
        else {
            return false;
        };
        let mut changes = Changes::default();
        for update in updates {
            changes.push(update);
            if HEADER_LEN + changes.bytes.len() > batch_max(cx, &cluster.members, &cluster.transport) {
                return false;
            }
        }
        let Some(root) = root else { return self.on_submission(cx, cluster, changes.bytes, changes.keys) };
        cluster.transport.send_to_member(cx, &root, &messages::wrap(SUBMISSION, &changes.bytes));
        batches.expect(cx, changes, true);
        true
    }

    /// Adds encoded updates to the next batch. Returns `false` if they must go on the rings.
    pub(super) fn on_submission(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        bytes: Vec<u8>,
        keys: Vec<Key>,
    ) -> bool {
        let is_root = self
            .batches
            .trusted_tree(cx.now, &cluster.members, &cluster.transport)
            .is_some_and(|tree| tree.root.is_none());
        if !is_root || HEADER_LEN + bytes.len() > cluster.transport.message_max(cx) {
            return false;
        }
        self.batches.collect(cx, &cluster.members, &cluster.transport, Changes { bytes, keys });
        if self.batches.collected.len() == COLLECTED_MAX {
            self.send_batches(cx, cluster);
        }
        true
    }

    pub(crate) fn send_batches(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        for batch in core::mem::take(&mut self.batches.collected) {
            self.batches.last_sent = cx.now;
            if !self.batches.forward(cx, cluster, &batch.bytes) {
                self.broadcast_latest(cx, cluster, batch.keys);
            }
        }
    }

    pub(crate) fn on_batch_overdue(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        if self.batches.expected.front().is_some_and(|it| it.is_submission) {
            cluster.transport.probe_history.timely_acks = 0;
        }
        self.flush_batches(cx, cluster);
    }

    /// Sends what is waiting for the tree right away.
    pub(crate) fn flush_batches(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        self.send_batches(cx, cluster);
        while let Some(Expected { changes, .. }) = self.batches.expected.pop_front() {
            self.batches.set_timeout(cx);
            self.broadcast_latest(cx, cluster, changes.keys);
        }
    }
}

/// Whether a record is an instance or a check. Nodes and properties decide about leaders and owners, so they never wait.
pub(super) fn is_batchable(key: &Key) -> bool {
    key.kind != Kind::Node && !key.is_property()
}
