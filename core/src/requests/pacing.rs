//! Limits how many new streams to one member wait for admission.
//!
//! Until a server has read a stream's first message, the stream counts toward `push_pull.concurrent_max`. A burst of
//! requests would exceed that limit long before it reaches `requests.per_member_max`.

use super::SILENCE_MAX;
use super::open::Stage;
use super::state::Requests;
use crate::context::Context;
use crate::context::timers::Key;
use crate::transport::Transport;

const OPENING_MAX: usize = 32;

impl Requests {
    /// Dials the oldest queued request to a member, if the limit allows it.
    pub(super) fn dial_next(&mut self, cx: &mut Context, transport: &mut Transport, peer: &str) {
        let opening =
            self.open.values().filter(|it| matches!(it.stage, Stage::Opening { .. }) && *it.peer == *peer);
        if opening.count() >= OPENING_MAX {
            return;
        }
        for open in self.open.values_mut() {
            if let Stage::Queued { body, addr } = &mut open.stage
                && *open.peer == *peer
            {
                cx.timers.cancel(&Key::KeepAlive(open.id.stream));
                transport.dial_request(cx, open.id.stream, *addr, open.until.min(cx.now + SILENCE_MAX));
                open.stage = Stage::Opening { body: core::mem::take(body) };
                return;
            }
        }
    }
}
