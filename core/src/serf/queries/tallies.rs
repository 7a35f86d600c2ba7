//! Answers that are counted: a key operation in the whole cluster, and the vote about a name.

use alloc::boxed::Box;
use core::net::SocketAddr;

use crate::command::{CommandError, KeyReport, Reply, Token};
use crate::context::{Context, reply};
use crate::event::Event;
use crate::serf::queries::keys::{self, KeyTally};
use crate::swim::table::member::Status;
use crate::wire::serf_message::{self as serf, SerfType};

/// A key operation in the whole cluster, while it is counted.
#[derive(Clone, Debug)]
pub(crate) struct KeyVote {
    pub(crate) token: Token,
    pub(crate) tally: KeyTally,
}

impl KeyVote {
    pub(crate) fn count(&mut self, from: &str, payload: &[u8]) {
        match body(payload, SerfType::KeyResponse).and_then(|body| serf::KeyResponse::decode(body).ok()) {
            Some(answer) => self.tally.record(
                from,
                keys::KeyAnswer {
                    result: answer.result,
                    message: answer.message,
                    keys: answer.keys,
                    primary: answer.primary_key,
                },
            ),
            None => self.tally.record_failure(from, "the answer cannot be understood"),
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.tally.is_complete()
    }

    pub(crate) fn finish(self, cx: &mut Context) {
        let report: Box<KeyReport> = Box::new(self.tally.into_report());
        let result = if report.failure().is_some() {
            Err(CommandError::Keys(report))
        } else {
            Ok(Reply::Keys(report))
        };
        reply(cx, self.token, result);
    }
}

/// The vote about the own name.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameVote {
    responses: usize,
    matching: usize,
}

impl NameVote {
    pub(crate) fn count(&mut self, own: SocketAddr, payload: &[u8]) {
        self.responses += 1;
        let known = known_member(payload).and_then(|answer| answer.member);
        self.matching +=
            usize::from(known.is_some_and(|known| SocketAddr::new(known.addr, known.port) == own));
    }

    pub(crate) fn finish(self, cx: &mut Context) {
        let NameVote { responses, matching } = self;
        if matching < responses / 2 + 1 && !bug!(cx, NeverYields) {
            cx.event(Event::NameLost { matching, responses });
        }
    }
}

fn known_member(payload: &[u8]) -> Option<serf::ConflictResponse<'_>> {
    body(payload, SerfType::ConflictResponse).and_then(|body| serf::ConflictResponse::decode(body).ok())
}

/// The status that such an answer gives the member asked about; `None`: it cannot be understood.
pub(crate) fn known_as(payload: &[u8]) -> Option<Status> {
    known_member(payload).map(|answer| answer.member.map_or(Status::None, |member| member.status))
}

/// The body of a message that must have this type.
fn body(message: &[u8], kind: SerfType) -> Option<&[u8]> {
    message.split_first().filter(|(first, _)| **first == kind as u8).map(|(_, body)| body)
}
