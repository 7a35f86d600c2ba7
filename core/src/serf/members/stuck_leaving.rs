//! Repairs members that are stuck in the status `leaving`.
//!
//! A live member refutes a forced or aborted leave by a newer join intent. A node that misses this intent shows the
//! member as `leaving`, and push/pull cannot repair that, since both sides may have the same status time. (In Serf it
//! lasts until the member restarts.) So if the member outlasts any leave, this node sends it a newer leave intent,
//! which it refutes to all. A member that is leaving ignores it. Serf agents react in the same way.

use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::lamport::LamportTime;
use crate::members::member::{Member, State, Status};
use crate::members::table::Members;
use crate::serf::{Serf, user_message};
use crate::transport::Transport;
use crate::wire::serf_message::Leave;

impl Serf {
    /// Schedules a check of a member that is leaving, or was pruned and is reported alive.
    pub(crate) fn schedule_leave_check(&mut self, cx: &mut Context, member: &Member) {
        let leave = &cx.config.leave;
        // The broadcasts of its intent and its dead message, and their propagation.
        let most = 2 * leave.broadcast_timeout + leave.propagate_delay;
        // Jitter, since several members may have missed the same intent.
        let at = cx.now + most + cx.rng.part_of(most);
        cx.timers.set(Key::StuckLeaving(member.identity.name.clone()), at);
    }

    /// Resends the leave intent to a member that should have departed by now.
    pub(crate) fn on_stuck_leaving(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        name: &str,
    ) {
        let doubtful = |member: &&Member| match member.status {
            Status::Leaving => true,
            // It was pruned, and so far only other members report it alive.
            Status::Alive => self.pruned(name).is_some(),
            Status::None | Status::Left | Status::Failed => false,
        };
        let Some(member) = members.get(name).filter(doubtful).cloned() else { return };
        if !matches!(member.state, State::Alive | State::Suspect) || *name == *members.local.name {
            return;
        }
        let newer = LamportTime(member.status_ltime.0.saturating_add(1));
        let leave = Leave { ltime: self.clocks.member.now().max(newer), node: name, prune: false };
        let bytes = user_message(|out| leave.encode(out));
        transport.packets.send_direct(cx, member.addr(), &bytes);
        self.schedule_leave_check(cx, &member);
    }
}
