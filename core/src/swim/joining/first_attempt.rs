//! Tracks a lone node's attempt to join, during which its events and queries wait (`core/docs/serf.md#user-events`).
//!
//! Until the node has a member's state, its Lamport clocks are behind. The cluster would drop its events and queries as too
//! old, or as duplicates. The attempt lasts while [`Key::FirstJoin`] is set, and nothing moves that timer to a later time.

use crate::context::Context;
use crate::context::timers::Key;
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::joining::join_table::Join;

/// Maximum duration of the attempt, in stream timeouts: one for a DNS lookup, and one for a connection.
const TIMEOUTS_MAX: u32 = 2;

pub(crate) fn is_in_first_attempt(cx: &Context) -> bool {
    cx.timers.is_set(&Key::FirstJoin)
}

impl Swim {
    pub(super) fn on_join_over(&self, cx: &mut Context, join: &Join) {
        if join.first_only && join.contacted == 0 && is_in_first_attempt(cx) {
            // The agent sends a separate command for each member of its snapshot.
            cx.timers.set(Key::NextRejoin, cx.now + cx.config.gossip.interval);
        }
        self.end_first_attempt_if_idle(cx);
    }

    pub(crate) fn end_first_attempt_if_idle(&self, cx: &mut Context) {
        if self.joins.joins.is_empty() && !cx.timers.is_set(&Key::NextRejoin) {
            cx.timers.cancel(&Key::FirstJoin);
        }
    }
}

pub(super) fn begin_first_attempt(cx: &mut Context, members: &Members) {
    if !members.others_alive() && !is_in_first_attempt(cx) {
        cx.timers.set(Key::FirstJoin, cx.now + cx.config.stream.timeout.saturating_mul(TIMEOUTS_MAX));
    }
}

/// A peer's state has arrived. That peer may have just started too, so the other addresses get a moment to respond.
pub(crate) fn shorten_first_attempt(cx: &mut Context, members: &Members) {
    if let Some(end) = cx.timers.get(&Key::FirstJoin).filter(|_| members.others_alive()) {
        cx.timers.set(Key::FirstJoin, end.min(cx.now + cx.config.probe.timeout));
    }
}
