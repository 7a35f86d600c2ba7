//! Queues the outgoing requests that exceed the limits, so that a burst is slowed down instead of rejected.
//!
//! A request gets its ID only when its turn comes, so that it can reuse the stream that has just become idle.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use super::outgoing::Unsent;
use super::state::Requests;
use super::{REQUEST_TIME_MAX, RequestError};
use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::interface::command::CommandError;
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::transport::Transport;

/// Maximum number of waiting requests, as a multiple of `requests.open_max`.
const WAITING_FACTOR: usize = 4;
const BYTES_MAX: usize = 64 << 20;

#[derive(Clone, Debug, Default)]
pub(super) struct WaitingRequests {
    /// In order of arrival.
    queue: BTreeMap<u64, Waiting>,
    next: u64,
    bytes: usize,
    /// An outgoing request has ended since the queue was last checked.
    pub(super) may_have_room: bool,
}

#[derive(Clone, Debug)]
struct Waiting {
    request: Unsent,
    until: Time,
}

impl WaitingRequests {
    fn remove(&mut self, cx: &mut Context, number: u64) -> Option<Waiting> {
        cx.timers.cancel(&Key::WaitingRequest(number));
        self.queue.remove(&number).inspect(|it| self.bytes -= it.request.body.len())
    }
}

impl Requests {
    pub(super) fn send_or_wait(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        request: Unsent,
        timeout: Duration,
    ) {
        let Err(error) = self.send(cx, members, transport, &request, timeout) else {
            return;
        };
        let waiting = &mut self.waiting;
        let has_room = waiting.queue.len() < WAITING_FACTOR * usize::from(cx.config.requests.open_max)
            && waiting.bytes + request.body.len() <= BYTES_MAX;
        if !has_room || !matches!(error, RequestError::Refused { .. }) {
            return reply(cx, request.token, Err(CommandError::Request(error)));
        }
        let until = cx.now + timeout.min(REQUEST_TIME_MAX);
        cx.timers.set(Key::WaitingRequest(waiting.next), until);
        waiting.bytes += request.body.len();
        waiting.queue.insert(waiting.next, Waiting { request, until });
        waiting.next += 1;
    }

    /// Starts the oldest requests that have room now.
    pub(crate) fn start_waiting(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        if !core::mem::take(&mut self.waiting.may_have_room) {
            return;
        }
        // If more members than this are busy, it is the total that is at its limit.
        let busy_max = usize::from(cx.config.requests.open_max / cx.config.requests.per_member_max.max(1));
        let (mut busy, mut from) = (Vec::new(), 0);
        while busy.len() <= busy_max
            && let Some((&number, next)) =
                self.waiting.queue.range(from..).find(|(_, it)| !busy.contains(&it.request.member))
        {
            from = number + 1;
            let Waiting { request, until } = next.clone();
            match self.send(cx, members, transport, &request, until.since(cx.now)) {
                Ok(()) => {}
                Err(RequestError::Refused { .. }) => {
                    busy.push(request.member);
                    continue;
                }
                Err(error) => reply(cx, request.token, Err(CommandError::Request(error))),
            }
            self.waiting.remove(cx, number);
        }
    }

    pub(crate) fn on_wait_over(&mut self, cx: &mut Context, number: u64) {
        if let Some(Waiting { request, .. }) = self.waiting.remove(cx, number) {
            let reason = "it timed out while too many other requests were in progress".into();
            reply(
                cx,
                request.token,
                Err(CommandError::Request(RequestError::Refused { member: request.member, reason })),
            );
        }
    }
}
