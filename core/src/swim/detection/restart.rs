//! Planned restarts (`core/docs/gossip.md#planned-restarts`).
//!
//! The announcement is an alive message with a new incarnation and a flag. So it spreads like any other update, and the next
//! process of the member ends it by the incarnation that it has to claim.

use core::time::Duration;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::timers::Key;
use crate::members::table::Name;
use crate::swim::Swim;

/// For so long after an announcement fast detection does not apply to the member.
const EXEMPT_TIME: Duration = Duration::from_secs(30);

impl Swim {
    /// Announces that this process is about to be replaced by a new one.
    pub(crate) fn announce_restart(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        if cluster.members.has_fast_detection() && !cluster.members.local.is_leaving() {
            set_restarting(cx, &cluster.members.local.name, true);
            self.raise_incarnation(cx, cluster);
        }
    }
}

/// Whether the member has announced a restart, and has not come back yet.
pub(crate) fn is_restarting(cx: &Context, name: &Name) -> bool {
    cx.timers.has_keys() && cx.timers.is_set(&Key::Restart(name.clone()))
}

/// Records an announcement, or its end.
pub(crate) fn set_restarting(cx: &mut Context, name: &Name, is_restarting: bool) {
    let key = || Key::Restart(name.clone());
    if is_restarting {
        cx.timers.set(key(), cx.now + EXEMPT_TIME);
    } else if cx.timers.has_keys() {
        cx.timers.cancel(&key());
    }
}
