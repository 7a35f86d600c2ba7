//! A counter on one member. The others retry their increments, so the owner must recognize repeated requests.

use std::collections::BTreeMap;

use tidings_core::actor::{CallId, RequestId, Token};

use crate::bug::Bug;
use crate::service::{Call, Cx, MEMBERS, Service, TIMEOUT, encode, load, save};

const ATTEMPTS: u32 = 4;

#[derive(Default)]
pub(crate) struct Counter {
    pub(crate) bug: Option<Bug>,
    /// The call, the increment's ID and the number of the attempt.
    pub(crate) requests: BTreeMap<Token, (CallId, u64, u32)>,
    /// The count after each increment, if that is not saved.
    pub(crate) results: BTreeMap<u64, u64>,
    /// The number of calls that this process has received.
    pub(crate) calls: u64,
}

impl Counter {
    fn send(&mut self, cx: &mut Cx<'_>, call: CallId, increment: Option<u64>, attempt: u32) {
        let increment = increment.unwrap_or_else(|| cx.random());
        self.requests
            .insert(cx.request(MEMBERS[0], encode(&[increment]), TIMEOUT), (call, increment, attempt));
    }
}

impl Service for Counter {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, _: Call) {
        self.calls += 1;
        let member = MEMBERS.iter().position(|it| *it == cx.name()).unwrap() as u64;
        self.send(cx, id, (self.bug == Some(Bug::ReusesRequestIds)).then_some(3 * self.calls + member), 1);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]) {
        if self.bug == Some(Bug::ForgetsRequests) {
            let count = *self.results.entry(body[0]).or_insert_with(|| {
                let next = load::<1>(cx, "count")[0] + 1;
                save(cx, "count", &[next]);
                next
            });
            return cx.respond(id, encode(&[count]));
        }
        if self.bug == Some(Bug::RemembersOneRequest) {
            let [last, count] = load(cx, "last");
            let count = count + u64::from(last != body[0]);
            save(cx, "last", &[body[0], count]);
            return cx.respond(id, encode(&[count]));
        }
        let (key, next) = (encode(body), cx.storage().len() as u64 + 1);
        if load(cx, &key) == [0] {
            save(cx, &key, &[next]);
        }
        cx.respond(id, encode(&load::<1>(cx, &key)));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        let (call, increment, attempt) = self.requests.remove(&request).unwrap();
        match body {
            None if attempt < ATTEMPTS => self.send(
                cx,
                call,
                (self.bug != Some(Bug::RenumbersRetries)).then_some(increment),
                attempt + 1,
            ),
            _ => cx.reply(call, body.map(|count| count[0])),
        }
    }
}
