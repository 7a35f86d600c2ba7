//! Orders the steps of a graceful leave that involve several layers (`core/docs/serf.md#leaving`).

use crate::context::reply;
use crate::context::timers::Tick;
use crate::interface::command::{CommandError, Token};
use crate::node::Node;
use crate::serf::{LeaveOutcome, Leaving};

impl Node {
    pub(super) fn leave(&mut self, token: Token) {
        let Node { cx, serf, .. } = self;
        match serf.leaving {
            Leaving::No => {
                serf.leaving = Leaving::Joining(token);
                cx.timers.set_tick(Tick::Leave, cx.now + cx.config.leave.broadcast_timeout);
                self.advance_leave();
            }
            Leaving::Left(outcome) => serf.finish_leave(cx, token, outcome),
            _ => reply(cx, token, Err(CommandError::LeaveInProgress)),
        }
    }

    /// Takes the steps that no longer have to wait. Called after each input during a leave.
    pub(super) fn advance_leave(&mut self) {
        let Node { cx, cluster, swim, serf, registry, .. } = self;
        if let Leaving::Joining(token) = serf.leaving {
            if swim.is_being_introduced(&cluster.members, &cluster.transport) && !bug!(cx, LeavesWhileJoining)
            {
                return;
            }
            cx.timers.clear_tick(Tick::Leave);
            if cluster.members.local.is_name_in_doubt() || cluster.members.local.has_lost_name() {
                // Peers would apply the leave to the member that holds the name.
                let loses_writes = registry.as_ref().is_some_and(|it| it.has_writes());
                let outcome = if loses_writes { LeaveOutcome::Unconfirmed } else { LeaveOutcome::Done };
                return serf.leave_unannounced(cx, &mut cluster.members, token, outcome);
            }
            serf.announce_leave(cx, cluster, swim, token);
            if let Some(registry) = registry {
                registry.start_handover(cx, &cluster.members, &mut cluster.transport);
            }
        }
        let Some(registry) = registry else { return };
        match serf.leaving {
            Leaving::HandingOver(token) if registry.handover_outcome().is_some() => {
                serf.announce_dead(cx, cluster, swim, token);
            }
            Leaving::Closing(token) => {
                if let Some(outcome) = registry.finish_handover(cx, &cluster.members, &mut cluster.transport)
                {
                    serf.finish_leave(cx, token, outcome);
                }
            }
            _ => {}
        }
    }
}
