//! Sending and receiving user events (`core/docs/serf.md#user-events`).

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::gossip::random::Class;
use crate::interface::command::CommandError;
use crate::interface::event::UserEvent;
use crate::interface::lamport::LamportTime;
use crate::serf::events::dedup::DedupResult;
use crate::serf::{Serf, user_message};
use crate::wire::limits::LARGE_MAX;
use crate::wire::serf_message as serf;

impl Serf {
    /// Sends an event to all members, this node included; returns its Lamport time.
    pub(crate) fn issue_event(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        name: &str,
        payload: &Bytes,
        coalesce: bool,
    ) -> Result<LamportTime, CommandError> {
        let mut limit = cx.config.events.size_limit.min(LARGE_MAX);
        if bug!(cx, DoublesLimits) {
            limit *= 2;
        }
        if name.len() + payload.len() > limit {
            return Err(CommandError::EventTooLarge(limit));
        }
        let message = serf::UserEvent { ltime: self.clocks.event.now(), name, payload, coalesce };
        let bytes = user_message(|out| message.encode(out));
        // The type byte of user data does not count towards the limit.
        if bytes.len() - 1 > limit {
            return Err(CommandError::EncodedEventTooLarge(limit));
        }
        self.clocks.event.increment();
        self.on_user_event(cx, &message);
        if !cluster.members.others_alive() {
            self.flush_events(cx);
        }
        let ltime = message.ltime;
        self.broadcast(cx, cluster, Class::Event, bytes, None);
        Ok(ltime)
    }

    /// Handles a received event. Returns whether to forward it.
    pub(crate) fn on_user_event(&mut self, cx: &mut Context, message: &serf::UserEvent<'_>) -> bool {
        if !cx.witness(&mut self.clocks.event, message.ltime) {
            return false;
        }
        match self.events.offer(self.clocks.event.now(), message.ltime, message.name, message.payload) {
            DedupResult::Fresh(body) => {
                let snapshot = self.snapshot.as_ref();
                if snapshot.is_some_and(|it| it.was_delivered(message.ltime, &body.name, &body.payload)) {
                    // An earlier run delivered it. It stays buffered for members that lack it.
                    return false;
                }
                cx.metrics.events += 1;
                let event = UserEvent {
                    ltime: message.ltime,
                    name: body.name,
                    payload: body.payload,
                    coalesce: message.coalesce,
                };
                self.update_snapshot(cx, |snapshot, now| snapshot.event(now, message.ltime));
                self.deliver(cx, event);
                true
            }
            DedupResult::TooOld => {
                cx.metrics.too_old += 1;
                false
            }
            _ => false,
        }
    }
}
