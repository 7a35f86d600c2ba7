//! A register on a majority of three members. A call first reads a majority, and then writes to a majority.

use std::collections::BTreeMap;

use tidings_core::actor::{CallId, RequestId, Token};

use crate::bug::Bug;
use crate::service::{Call, Cx, MEMBERS, Service, TIMEOUT, encode, load, save};

/// Values are unique, and below this number. A version ends in its value, so versions are unique too.
const VALUES: u64 = 1000;

pub(crate) struct Register {
    bug: Option<Bug>,
    rounds: BTreeMap<CallId, Round>,
}

struct Round {
    /// `None` in the second round.
    call: Option<Call>,
    /// A version and a value.
    newest: [u64; 2],
    awaited: Vec<Token>,
    responses: usize,
}

impl Register {
    pub(crate) const fn new(bug: Option<Bug>) -> Self {
        Register { bug, rounds: BTreeMap::new() }
    }

    fn start_round(&mut self, cx: &mut Cx<'_>, id: CallId, call: Option<Call>, newest: [u64; 2]) {
        let body = encode(if call.is_some() { &[] } else { &newest });
        let awaited = MEMBERS.map(|member| cx.request(member, body.clone(), TIMEOUT)).into();
        self.rounds.insert(id, Round { call, newest, awaited, responses: 0 });
    }
}

impl Service for Register {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, call: Call) {
        self.start_round(cx, id, Some(call), [0, 0]);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]) {
        let stored = match self.bug {
            Some(Bug::UsesTwoKeys) => ["version", "value"].map(|key| load::<1>(cx, key)[0]),
            _ => load(cx, "register"),
        };
        match self.bug {
            _ if body.is_empty() => return cx.respond(id, encode(&stored)),
            _ if body[0] <= stored[0] && self.bug != Some(Bug::OverwritesNewer) => {}
            Some(Bug::AcknowledgesFirst) => {
                cx.respond(id, "");
                return save(cx, "register", body);
            }
            Some(Bug::UsesTwoKeys) => {
                save(cx, "version", &body[..1]);
                save(cx, "value", &body[1..]);
            }
            _ => save(cx, "register", body),
        }
        cx.respond(id, "");
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        let Some((&id, round)) = self.rounds.iter_mut().find(|(_, it)| it.awaited.contains(&request)) else {
            return;
        };
        round.awaited.retain(|it| *it != request);
        round.responses += usize::from(body.is_some() || self.bug == Some(Bug::CountsFailures));
        if let Some(&[version, value]) = body
            && round.call.is_some()
            && version > round.newest[0]
        {
            round.newest = [version, value];
        }
        let quorum = match (self.bug, round.call) {
            (Some(Bug::ReadsOneReplica), Some(_)) | (Some(Bug::WritesOneReplica), None) => 1,
            _ => 2,
        };
        if round.responses < quorum && !round.awaited.is_empty() {
            return;
        }
        let Round { call, newest, responses, awaited } = self.rounds.remove(&id).unwrap();
        match call {
            _ if responses < quorum => cx.reply(id, None),
            Some(Call::Write(value)) => {
                let tiebreaker = if self.bug == Some(Bug::TiesVersions) { 0 } else { value };
                let newest =
                    if self.bug == Some(Bug::NumbersLocally) { load(cx, "register") } else { newest };
                self.start_round(cx, id, None, [(newest[0] / VALUES + 1) * VALUES + tiebreaker, value])
            }
            Some(_) if self.bug != Some(Bug::SkipsWriteBack) => self.start_round(cx, id, None, newest),
            _ => cx.reply(id, Some(newest[1])),
        }
        if let (Some(Bug::MixesRounds), Some(next)) = (self.bug, self.rounds.get_mut(&id)) {
            next.awaited.extend(awaited);
        }
    }
}
