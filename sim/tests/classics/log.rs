//! A counter on one member, which logs each increment, and regularly replaces the log with a snapshot.

use std::collections::BTreeMap;

use tidings_core::actor::{CallId, RequestId, Token};

use crate::bug::Bug;
use crate::service::{Call, Cx, MEMBERS, Service, TIMEOUT, encode, load, save};

/// The keys of the log. Each entry holds its index, counting from 1.
const SLOTS: [&str; 4] = ["a", "b", "c", "d"];

#[derive(Default)]
pub(crate) struct Log {
    pub(crate) bug: Option<Bug>,
    pub(crate) calls: BTreeMap<Token, CallId>,
}

impl Service for Log {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, _: Call) {
        self.calls.insert(cx.request(MEMBERS[1], "", TIMEOUT), id);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, _: &[u64]) {
        let [snapshot] = load(cx, "snapshot");
        let applied = if self.bug == Some(Bug::ReplaysTwice) { 0 } else { snapshot };
        let entries = SLOTS.iter().filter(|slot| load(cx, slot) > [applied]).count();
        let count = snapshot + entries as u64 + 1;
        let truncate = |cx: &mut Cx<'_>| SLOTS.iter().for_each(|slot| save(cx, slot, &[0]));
        if let Some(slot) = SLOTS.get(entries) {
            save(cx, slot, &[count]);
        } else if self.bug == Some(Bug::TruncatesFirst) {
            truncate(cx);
            save(cx, "snapshot", &[count]);
        } else {
            save(cx, "snapshot", &[count]);
            truncate(cx);
        }
        cx.respond(id, encode(&[count]));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        cx.reply(self.calls.remove(&request).unwrap(), body.map(|count| count[0]));
    }
}
