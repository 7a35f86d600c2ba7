//! A counter on one member. The others retry their increments, so the owner must recognize repeated requests.

use std::collections::BTreeMap;

use tidings_core::actor::{CallId, RequestId, Token};

use crate::service::{Call, Cx, MEMBERS, Service, TIMEOUT, encode, load, save};

const ATTEMPTS: u32 = 4;

#[derive(Default)]
pub(crate) struct Counter {
    /// The bug: a retry gets a new ID, so it can be counted twice.
    pub(crate) renumbers_retries: bool,
    /// The call, the increment's ID and the number of the attempt.
    pub(crate) requests: BTreeMap<Token, (CallId, u64, u32)>,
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
        self.send(cx, id, None, 1);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]) {
        let (key, next) = (encode(body), cx.storage().len() as u64 + 1);
        if load(cx, &key) == [0] {
            save(cx, &key, &[next]);
        }
        cx.respond(id, encode(&load::<1>(cx, &key)));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        let (call, increment, attempt) = self.requests.remove(&request).unwrap();
        match body {
            None if attempt < ATTEMPTS => {
                self.send(cx, call, (!self.renumbers_retries).then_some(increment), attempt + 1)
            }
            _ => cx.reply(call, body.map(|count| count[0])),
        }
    }
}
