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
    pub(crate) calls: BTreeMap<Token, CallId>,
}

impl Service for Batch {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, call: Call) {
        let body = if let Call::Write(value) = call { encode(&[value]) } else { String::new() };
        self.calls.insert(cx.request(MEMBERS[0], body, TIMEOUT), id);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]) {
        let &[value] = body else {
            let uncommitted = self.writes.last().filter(|_| self.bug == Some(Bug::ReadsUncommitted));
            return cx.respond(id, encode(&uncommitted.map_or(load(cx, "value"), |(_, value)| [*value])));
        };
        if self.writes.is_empty() {
            cx.set_timer(Timer(0), Duration::from_millis(5));
        }
        self.writes.push((id, value));
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>) {
        save(cx, "value", &[self.writes.last().unwrap().1]);
        self.writes.drain(..).for_each(|(id, value)| cx.respond(id, encode(&[value])));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        cx.reply(self.calls.remove(&request).unwrap(), body.map(|value| value[0]));
    }
}
