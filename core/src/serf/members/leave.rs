//! The announcements of a graceful leave: a leave intent, then SWIM's dead message. `node/leave.rs` decides when they may
//! be sent (`core/docs/serf.md#leaving`).

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::timers::{Key, Tick};
use crate::gossip::random::Class;
use crate::interface::command::{CommandError, Reply, Token};
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::serf::departures::shares_departures;
use crate::serf::{LeaveOutcome, Leaving, Serf, Wait, reply, user_message};
use crate::swim::Swim;
use crate::wire::serf_message::Leave;

impl Serf {
    pub(crate) fn announce_leave(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &mut Swim,
        token: Token,
    ) {
        self.leaving = Leaving::Intent(token);
        self.update_snapshot(cx, |snapshot, now| snapshot.leave(now));
        if !self.send_leave_intent(cx, cluster, Some(Wait::Leave)) {
            self.leave_on(cx, cluster, swim);
        }
    }

    /// Returns whether there was a member to send it to.
    fn send_leave_intent(&mut self, cx: &mut Context, cluster: &mut Cluster, wait: Option<Wait>) -> bool {
        let me = cluster.members.local.name.clone();
        let leave = Leave { ltime: self.clocks.member.now(), node: &me, prune: false };
        self.clocks.member.increment();
        self.on_leave_intent(cx, cluster, &leave);
        if !cluster.members.others_alive() {
            return false;
        }
        let waiter = wait.map(|wait| self.wait(cx, wait));
        self.broadcast(cx, cluster, Class::Intent, user_message(|out| leave.encode(out)), waiter);
        true
    }

    /// The intent of a node that has just returned can overtake its alive message, which then cancels the intent.
    pub(crate) fn repeat_leave_intent(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        self.send_leave_intent(cx, cluster, None);
    }

    pub(crate) fn announce_dead(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &mut Swim,
        token: Token,
    ) {
        self.leaving = Leaving::Dead(token);
        let others = cluster.members.others_alive();
        let waiter = others.then(|| self.wait(cx, Wait::Leave));
        swim.leave(cx, cluster, waiter);
        if !others {
            self.leave_on(cx, cluster, swim);
        }
    }

    /// Advances the leave when a broadcast is done or its timer has expired.
    pub(crate) fn leave_on(&mut self, cx: &mut Context, cluster: &mut Cluster, swim: &mut Swim) {
        let has_registry = cx.config.registry.enabled;
        match self.leaving {
            Leaving::Joining(token) => {
                self.leave_unannounced(cx, &mut cluster.members, token, LeaveOutcome::Unconfirmed);
                if !cluster.members.local.is_name_in_doubt() {
                    self.send_leave_intent(cx, cluster, None);
                    swim.leave(cx, cluster, None);
                }
            }
            Leaving::Intent(token) if has_registry => self.leaving = Leaving::HandingOver(token),
            Leaving::Intent(token) => self.announce_dead(cx, cluster, swim, token),
            Leaving::Dead(token) => {
                self.leaving = Leaving::Settling(token);
                let delay = cx.config.leave.propagate_delay;
                cx.timers.set_tick(Tick::Leave, cx.now + delay);
                let is_new = cx.timers.is_set(&Key::Young) || cx.timers.tick(Tick::AfterJoin) != Time::MAX;
                if is_new && cluster.members.others_alive() && shares_departures(&cx.config) {
                    cx.timers.set(Key::RepeatLeave, cx.now + delay / 2);
                }
            }
            Leaving::Settling(token) if has_registry => self.leaving = Leaving::Closing(token),
            Leaving::Settling(token) => self.finish_leave(cx, token, LeaveOutcome::Done),
            Leaving::No | Leaving::HandingOver(_) | Leaving::Closing(_) | Leaving::Left(_) => {}
        }
    }

    pub(crate) fn leave_unannounced(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        token: Token,
        outcome: LeaveOutcome,
    ) {
        members.local.mark_leaving();
        self.update_snapshot(cx, |snapshot, now| snapshot.leave(now));
        self.finish_leave(cx, token, outcome);
    }

    pub(crate) fn finish_leave(&mut self, cx: &mut Context, token: Token, outcome: LeaveOutcome) {
        self.leaving = Leaving::Left(outcome);
        let is_done = outcome == LeaveOutcome::Done;
        reply(cx, token, if is_done { Ok(Reply::Done) } else { Err(CommandError::LeaveUnconfirmed) });
    }
}
