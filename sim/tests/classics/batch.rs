//! A register on one member, which collects writes for a moment and then saves and acknowledges them together.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::actor::{CallId, RequestId, Timer, Token};

use crate::bug::Bug;
use crate::service::{Call, Cx, MEMBERS, Service, TIMEOUT, encode, load, save};

#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) bug: Option<Bug>,
    pub(crate) writes: Vec<(RequestId, u64)>,
    /// The last value that this process has saved.
    pub(crate) cached: u64,
    pub(crate) calls: BTreeMap<Token, CallId>,
}

impl Service for Batch {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, call: Call) {
        let body = if let Call::Write(value) = call { encode(&[value]) } else { String::new() };
        self.calls.insert(cx.request(MEMBERS[0], body, TIMEOUT), id);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]) {
        let &[value] = body else {
            let value = match (self.bug, self.writes.last()) {
                (Some(Bug::ReadsUncommitted | Bug::AcknowledgesBuffered), Some((_, value))) => [*value],
                (Some(Bug::SkipsRecovery), _) => [self.cached],
                _ => load(cx, "value"),
            };
            return cx.respond(id, encode(&value));
        };
        if self.writes.is_empty() {
            cx.set_timer(Timer(0), Duration::from_millis(5));
        }
        self.writes.push((id, value));
        if self.bug == Some(Bug::AcknowledgesBuffered) {
            cx.respond(id, encode(&[value]));
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>) {
        self.cached = self.writes.last().unwrap().1;
        save(cx, "value", &[self.cached]);
        if self.bug == Some(Bug::AcknowledgesBuffered) {
            self.writes.clear();
        }
        self.writes.drain(..).for_each(|(id, value)| cx.respond(id, encode(&[value])));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        cx.reply(self.calls.remove(&request).unwrap(), body.map(|value| value[0]));
    }
}
