//! A counter that runs one round of Paxos for each increment.

use std::collections::BTreeMap;

use tidings_core::actor::{CallId, RequestId, Token};

use crate::bug::Bug;
use crate::service::{Call, Cx, MEMBERS, Service, TIMEOUT, encode, load, save};

#[derive(Default)]
pub(crate) struct Paxos {
    pub(crate) bug: Option<Bug>,
    /// The promise and the vote, if they are not saved.
    pub(crate) promised: u64,
    pub(crate) accepted: [u64; 2],
    pub(crate) phases: BTreeMap<CallId, Phase>,
}

pub(crate) struct Phase {
    /// The ballot, and in the second phase also the proposed count.
    message: Vec<u64>,
    awaited: Vec<Token>,
    /// The ballot and count that each willing acceptor has accepted last.
    votes: Vec<[u64; 2]>,
}

impl Paxos {
    fn start_phase(&mut self, cx: &mut Cx<'_>, id: CallId, message: Vec<u64>) {
        let awaited = MEMBERS.map(|member| cx.request(member, encode(&message), TIMEOUT)).into();
        self.phases.insert(id, Phase { message, awaited, votes: Vec::new() });
    }
}

impl Service for Paxos {
    fn on_call(&mut self, cx: &mut Cx<'_>, id: CallId, _: Call) {
        // The simulator numbers the calls of all members in one sequence, so the ballot is unique.
        let ballot =
            if self.bug == Some(Bug::SharesBallots) { load::<1>(cx, "promised")[0] + 1 } else { id.0 };
        self.start_phase(cx, id, vec![ballot]);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, id: RequestId, body: &[u64]) {
        let ([promised], accepted) = (load(cx, "promised"), self.accepted.max(load(cx, "accepted")));
        let ignores_promise = body.len() == 2 && self.bug == Some(Bug::BreaksPromises);
        let promised = if ignores_promise { 0 } else { self.promised.max(promised) };
        if body[0] < promised.max(accepted[0]) {
            return cx.reject(id, "the ballot is too low");
        }
        match *body {
            [ballot] if self.bug == Some(Bug::ForgetsPromises) => self.promised = ballot,
            [_] => save(cx, "promised", body),
            [ballot, count] if self.bug == Some(Bug::ForgetsVotes) => self.accepted = [ballot, count],
            _ => save(cx, "accepted", body),
        }
        cx.respond(id, encode(&accepted));
    }

    fn on_response(&mut self, cx: &mut Cx<'_>, request: Token, body: Option<&[u64]>) {
        let Some((&id, phase)) = self.phases.iter_mut().find(|(_, it)| it.awaited.contains(&request)) else {
            return;
        };
        phase.awaited.retain(|it| *it != request);
        phase.votes.extend(body.map(|vote| [vote[0], vote[1]]));
        if phase.votes.len() < 2 && !phase.awaited.is_empty() {
            return;
        }
        let Phase { message, votes, .. } = self.phases.remove(&id).unwrap();
        match (&message[..], &votes[..]) {
            (&[ballot], &[a, b]) => {
                let [_, count] = if self.bug == Some(Bug::AdoptsLastVote) { b } else { a.max(b) };
                self.start_phase(cx, id, vec![ballot, count + 1]);
            }
            (&[_, count], [_, _]) => cx.reply(id, Some(count)),
            _ => cx.reply(id, None),
        }
    }
}
