//! Internal queries whose responses are counted: the [`Tally`] trait, and the tallies of Serf's own queries.
//!
//! To add such a query, implement [`Tally`], pass it to [`Serf::send_query`], and answer it in
//! [`Serf::answer_internal`].

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use core::fmt::Debug;
use core::net::SocketAddr;
use core::panic::{RefUnwindSafe, UnwindSafe};

use crate::cluster::Cluster;
use crate::context::{Context, reply};
use crate::interface::command::{CommandError, KeyReport, Reply, Token};
use crate::interface::event::Event;
use crate::interface::time::Time;
use crate::members::member::Status;
use crate::members::table::{Members, Name};
use crate::serf::Serf;
use crate::serf::queries::keys::{self, KeyTally};
use crate::wire::serf_message::{self as serf, SerfType};

/// Counts the responses to one internal query. The bounds preserve the auto traits of `Node`.
pub(crate) trait Tally: CloneTally + Debug + Send + Sync + UnwindSafe + RefUnwindSafe {
    /// Counts a member's first response. Returns `true` to close the query before its deadline.
    fn count(&mut self, now: Time, members: &Members, from: &Name, payload: &[u8]) -> bool;

    /// Acts on the result when the query closes.
    fn finish(self: Box<Self>, serf: &mut Serf, cx: &mut Context, cluster: &mut Cluster);
}

pub(crate) trait CloneTally {
    fn clone_tally(&self) -> Box<dyn Tally>;
}

impl<T: Tally + Clone + 'static> CloneTally for T {
    fn clone_tally(&self) -> Box<dyn Tally> {
        Box::new(self.clone())
    }
}

impl Clone for Box<dyn Tally> {
    fn clone(&self) -> Self {
        (**self).clone_tally()
    }
}

/// A cluster-wide key operation.
#[derive(Clone, Debug)]
pub(crate) struct KeyVote {
    pub(crate) token: Token,
    pub(crate) tally: KeyTally,
}

impl Tally for KeyVote {
    fn count(&mut self, _: Time, _: &Members, from: &Name, payload: &[u8]) -> bool {
        match body(payload, SerfType::KeyResponse).and_then(|body| serf::KeyResponse::decode(body).ok()) {
            Some(serf::KeyResponse { result, message, keys, primary_key: primary }) => {
                self.tally.record(from, keys::KeyAnswer { result, message, keys, primary });
            }
            None => self.tally.record_failure(from, "cannot decode the member's response"),
        }
        self.tally.is_complete()
    }

    fn finish(self: Box<Self>, _: &mut Serf, cx: &mut Context, _: &mut Cluster) {
        let report: Box<KeyReport> = Box::new(self.tally.into_report());
        let result = if report.failure().is_some() {
            Err(CommandError::Keys(report))
        } else {
            Ok(Reply::Keys(report))
        };
        reply(cx, self.token, result);
    }
}

/// The vote on this node's name.
#[derive(Clone, Debug, Default)]
pub(crate) struct NameVote {
    responses: usize,
    matching: usize,
}

impl Tally for NameVote {
    fn count(&mut self, _: Time, members: &Members, _: &Name, payload: &[u8]) -> bool {
        self.responses += 1;
        let known = known_member(payload).and_then(|answer| answer.member);
        self.matching += usize::from(
            known.is_some_and(|known| SocketAddr::new(known.addr, known.port) == members.local.addr),
        );
        false
    }

    fn finish(self: Box<Self>, _: &mut Serf, cx: &mut Context, cluster: &mut Cluster) {
        cluster.members.local.end_name_vote();
        let NameVote { responses, matching } = *self;
        if matching < responses / 2 + 1 && !bug!(cx, NeverYields) {
            cluster.members.lose_own_name(cx);
            cx.event(Event::NameLost { matching, responses });
        } else {
            cluster.members.confirm_own_name(cx);
        }
    }
}

/// The status that each member reports for a member that is being removed.
#[derive(Clone, Debug)]
pub(crate) struct RemovalTally {
    pub(crate) name: Name,
    pub(crate) expected: usize,
    pub(crate) answers: BTreeMap<Name, Status>,
}

impl Tally for RemovalTally {
    fn count(&mut self, _: Time, _: &Members, from: &Name, payload: &[u8]) -> bool {
        if let Some(answer) = known_member(payload) {
            self.answers.insert(from.clone(), answer.member.map_or(Status::None, |member| member.status));
        }
        self.answers.len() >= self.expected
    }

    fn finish(self: Box<Self>, serf: &mut Serf, cx: &mut Context, cluster: &mut Cluster) {
        serf.on_removal_tally(cx, cluster, *self);
    }
}

fn known_member(payload: &[u8]) -> Option<serf::ConflictResponse<'_>> {
    body(payload, SerfType::ConflictResponse).and_then(|body| serf::ConflictResponse::decode(body).ok())
}

/// The body of a message that must have this type.
fn body(message: &[u8], kind: SerfType) -> Option<&[u8]> {
    message.split_first().filter(|(first, _)| **first == kind as u8).map(|(_, body)| body)
}
