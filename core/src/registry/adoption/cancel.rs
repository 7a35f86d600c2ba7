//! Cancels the adoption of an external node that a client has deregistered.
//!
//! Members find out at different times that an owner is gone, and the deregistering agent may have no record left to
//! delete. So it gossips a *cancellation*: the deletion of a check that never existed, whose ID names the adopted claim.
//! Earlier versions pass that on like any other deletion.
//!
//! For three minutes after a cancellation, members drop their copies of that claim and undo its adoption.
//!
//! If a member misses the cancellation and adopts the node, the node is visible until the agent has repeated the
//! cancellation.

use alloc::format;

use crate::context::Context;
use crate::interface::lamport::LamportTime;
use crate::registry::orphans::{ORPHAN_TIMEOUT, Orphans};
use crate::registry::record::{Key, Kind, Record, Update};
use crate::registry::service::Text;
use crate::registry::state::Registry;

/// Followed by the time of the provisional claim, in decimal.
const ID_PREFIX: &str = "\0canceled/";

impl Registry {
    /// Cancels the adoption of a node that this agent is deregistering, if other members may still attempt one.
    pub(super) fn cancel_adoption(&mut self, cx: &mut Context, node: &Text) {
        let orphaned = self.orphans.as_ref().and_then(|it| Some(it.nodes().get(node)?.adopted));
        if let Some(adopted) = orphaned.max(self.provisional_claim(&self.own.me, node)) {
            let key = self.cancellation(node, adopted);
            self.own.announce_deletion(cx, &mut self.table, key);
            self.on_canceled(cx, node, adopted);
        }
    }

    /// Repeats this agent's cancellation if the owner of a new claim has missed it.
    pub(super) fn repeat_cancellation(&mut self, cx: &Context, claim: &Key) {
        let Some(adopted) = self.provisional_claim(&claim.owner, &claim.node) else { return };
        let key = self.cancellation(&claim.node, adopted);
        if self.orphans.as_ref().is_some_and(|it| it.is_canceled(&claim.node, adopted))
            && self.table.latest(&key).is_some()
        {
            self.own.announce_deletion(cx, &mut self.table, key);
        }
    }

    /// Applies a gossiped update if it is a cancellation. One that anti-entropy delivers does not count, because it may
    /// be days old, and the node may have been registered again.
    pub(in crate::registry) fn apply_cancellation(&mut self, cx: &mut Context, update: &Update) {
        if let Update::Delete(key, _) = update
            && key.kind == Kind::Check
            && let Some(adopted) =
                key.id.strip_prefix(ID_PREFIX).and_then(|it| it.parse().ok()).map(LamportTime)
            && adopted.is_credible()
        {
            self.on_canceled(cx, &key.node, adopted);
        }
    }

    fn on_canceled(&mut self, cx: &mut Context, node: &Text, adopted: LamportTime) {
        // A new registration of the node must get a later claim than the one that was adopted.
        self.clock.witness(LamportTime(adopted.0.saturating_add(1)));
        if self.provisional_claim(&self.own.me, node) == Some(adopted) {
            self.own.release_node(cx, &mut self.table, node);
        }
        let orphans = Orphans::under_review(&mut self.orphans, cx, self.table.records());
        orphans.cancel(node, adopted, cx.now + ORPHAN_TIMEOUT, cx.config.registry.records_max);
    }

    fn provisional_claim(&self, owner: &str, node: &str) -> Option<LamportTime> {
        let claim =
            self.table.claim(owner, node).filter(|it| it.key().is_external()).and_then(Record::node)?;
        claim.is_provisional().then_some(claim.claimed)
    }

    fn cancellation(&self, node: &Text, adopted: LamportTime) -> Key {
        Key::new(&self.own.me, node, Kind::Check, &format!("{ID_PREFIX}{}", adopted.0).into())
    }
}
