//! A counter behind a lock that expires. A client takes the lock, reads the count, and writes the next one.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::actor::{CallId, RequestId, Token};

use crate::bug::Bug;
use crate::service::{Call, Cx, MEMBERS, Service, TIMEOUT, encode, load, save};

const LEASE: Duration = Duration::from_millis(300);

#[derive(Default)]
pub(crate) struct Lock {
    pub(crate) bug: Option<Bug>,
    /// The last fencing token that this process has issued.
    pub(crate) issued: u64,
    pub(crate) held_until: Time,
    pub(crate) calls: BTreeMap<Token, CallId>,
}

impl Service for Lock {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, _: Call) {
        self.calls.insert(cx.request(MEMBERS[0], "", TIMEOUT), id);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]) {
        let [token, count] = load(cx, "lock");
        let token = if self.bug == Some(Bug::ReusesTokens) { self.issued } else { token };
        let may_write = |held| match self.bug {
            Some(Bug::SkipsFencing) => true,
            Some(Bug::IgnoresHolder) => cx.now() < self.held_until,
            _ => held == token,
        };
        match *body {
            [] if cx.now() >= self.held_until => {
                self.held_until = cx.now() + LEASE;
                self.issued = token + 1;
                save(cx, "lock", &[token + 1, count]);
                cx.respond(id, encode(&[token + 1, count]));
            }
            [held, next] if may_write(held) => {
                self.held_until = cx.now();
                save(cx, "lock", &[token, next]);
                cx.respond(id, encode(&[next]));
            }
            _ => cx.reject(id, "another client has the lock"),
        }
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        let id = self.calls.remove(&request).unwrap();
        match body {
            Some(&[token, count]) => {
                _ = self.calls.insert(cx.request(MEMBERS[0], encode(&[token, count + 1]), TIMEOUT), id)
            }
            _ => cx.reply(id, body.map(|count| count[0])),
        }
    }
}
