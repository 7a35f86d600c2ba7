//! Records the history of a test's calls to actors.

use tidings_core::Time;
use tidings_core::actor::{Actor, CallId};

use super::History;
use crate::actor::ActorRider;
use crate::harness::cluster::Cluster;

/// Copies of all calls, in order. The first one has the ID 1.
pub(crate) struct RecordedCalls<C> {
    /// Calls need not be `Clone` unless they are recorded.
    clone: fn(&C) -> C,
    /// The member, time and content of each call. `None` if no process received the call.
    calls: Vec<Option<(String, Time, C)>>,
}

impl<C> RecordedCalls<C> {
    pub(crate) fn add(&mut self, member: &str, at: Time, call: &C, is_received: bool) {
        self.calls.push(is_received.then(|| (member.to_owned(), at, (self.clone)(call))));
    }
}

impl<A: Actor<Call: Clone, CallReply: Clone>> Cluster<ActorRider<A>> {
    /// Starts recording every [call](Self::call) that the test makes to an actor, and its reply. Retrieve them with
    /// [`history`](Self::history).
    ///
    /// # Panics
    /// If the test has already made a call, because a check of an incomplete history would give wrong results.
    #[track_caller]
    pub fn record_history(&mut self) -> &mut Self {
        let has_calls = self.world.timeline.as_ref().is_some_and(|timeline| timeline.has_calls());
        assert!(!has_calls, "call `record_history` before the first `call`");
        self.calls = Some(Box::new(RecordedCalls { clone: A::Call::clone, calls: Vec::new() }));
        self
    }

    /// Returns the test's [calls](Self::call) to actors so far, with their replies, ready for a [linearizability
    /// check](History::check). Calls have the same IDs as in the [timeline](Self::timeline). A call to a process that
    /// was not running is left out.
    ///
    /// # Panics
    /// If the test did not call [`record_history`](Self::record_history).
    #[must_use]
    #[track_caller]
    pub fn history(&self) -> History<A::Call, A::CallReply> {
        let recorded = self.calls.as_ref().and_then(|calls| calls.downcast_ref::<RecordedCalls<A::Call>>());
        let (Some(recorded), Some(timeline)) = (recorded, &self.world.timeline) else {
            panic!("there is no history: call `record_history` before the first `call`")
        };
        let ids = || (1..).map(CallId).zip(&recorded.calls);
        // Many calls and replies happen at the same virtual time, so replies are ordered by the number of earlier calls.
        let reply = |(id, _)| Some((timeline.reply_of(id)?, id, self.reply(id)?));
        let mut replies: Vec<_> = ids().filter(|(_, call)| call.is_some()).filter_map(reply).collect();
        replies.sort_by_key(|((at, calls_before), ..)| (*calls_before, *at));
        let (mut replies, mut history) = (replies.into_iter().peekable(), History::new());
        for (id, call) in ids() {
            if let Some((member, at, call)) = call {
                history.start_as(id, member.clone(), *at, call.clone());
            }
            while let Some(((at, _), replied, reply)) =
                replies.next_if(|((_, calls_before), ..)| *calls_before == id.0)
            {
                history.finish(replied, at.since(Time::ZERO), reply.clone());
            }
        }
        History { cluster: Some(timeline.history_check.clone()), ..history }
    }
}
