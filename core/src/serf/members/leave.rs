//! Graceful leave: gossips a leave intent, then SWIM's dead message, and waits for each to spread
//! (`core/docs/serf.md#leaving`).

use crate::command::{CommandError, Reply, Token};
use crate::context::Context;
use crate::serf::{Leaving, Serf, Wait, reply, user_message};
use crate::swim::Swim;
use crate::swim::spreading::gossip::Class;
use crate::timers::Tick;
use crate::wire::serf_message::Leave;

impl Serf {
    pub(crate) fn leave(&mut self, cx: &mut Context, swim: &mut Swim, token: Token) {
        match self.leaving {
            Leaving::No => {}
            Leaving::Left => return reply(cx, token, Ok(Reply::Done)),
            _ => return reply(cx, token, Err(CommandError::LeaveInProgress)),
        }
        if swim.own_name.is_in_doubt() {
            // Peers would apply the leave to the member that holds the name.
            (self.leaving, swim.leaving) = (Leaving::Left, true);
            self.update_snapshot(cx, |snapshot, now| snapshot.leave(now));
            return reply(cx, token, Ok(Reply::Done));
        }
        self.leaving = Leaving::Intent(token);
        self.update_snapshot(cx, |snapshot, now| snapshot.leave(now));
        let me = swim.me.clone();
        let leave = Leave { ltime: self.clocks.member.now(), node: &me, prune: false };
        self.clocks.member.increment();
        self.on_leave_intent(cx, swim, &leave);
        if !swim.others_alive() {
            return self.leave_on(cx, swim);
        }
        let waiter = self.wait(cx, Wait::Leave);
        self.broadcast(cx, swim, Class::Intent, user_message(|out| leave.encode(out)), Some(waiter));
    }

    /// Advances the leave to its next stage.
    pub(crate) fn leave_on(&mut self, cx: &mut Context, swim: &mut Swim) {
        match self.leaving {
            Leaving::Intent(token) => {
                self.leaving = Leaving::Dead(token);
                let others = swim.others_alive();
                let waiter = others.then(|| self.wait(cx, Wait::Leave));
                swim.leave(cx, waiter);
                if !others {
                    self.leave_on(cx, swim);
                }
            }
            Leaving::Dead(token) => {
                self.leaving = Leaving::Settling(token);
                cx.timers.set_tick(Tick::Leave, cx.now + cx.config.leave.propagate_delay);
            }
            Leaving::Settling(token) => {
                self.leaving = Leaving::Left;
                reply(cx, token, Ok(Reply::Done));
            }
            Leaving::No | Leaving::Left => {}
        }
    }
}
