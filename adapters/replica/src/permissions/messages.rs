//! Applies a replica's permissions to its messages.

use openraft::raft::AppendEntriesRequest;

use super::{Permissions, Standing};
use crate::evidence::history::History;
use crate::message::{Envelope, Request};
use crate::types::LogId;

const IN_DOUBT: &str = "its log may lack records that it has acknowledged";
const EXCLUDED: &str = "it differs from other replicas, or its node name has changed";
const FENCED: &str = "one of the two replicas was renamed, and the voters have not all accepted that name";

impl Permissions {
    /// # Errors
    /// Why the request must not be sent.
    pub(crate) fn check_outgoing(&self, request: &Request) -> Result<(), &'static str> {
        match request {
            _ if request.is_consensus() && self.standing == Standing::Excluded => Err(EXCLUDED),
            Request::Vote(it) if !self.doubt.allows(&it.vote, it.last_log_id) => Err(IN_DOUBT),
            // In term 0, it only asks how far the other log goes.
            Request::PreVote(it) if it.vote.leader_id.term > 0 && !self.doubt.allows_log(it.last_log_id) => {
                Err(IN_DOUBT)
            }
            _ => Ok(()),
        }
    }

    /// `own` and `last` describe this replica's log, which changes with every write. `sender` is a node.
    ///
    /// # Errors
    /// Why the request must not be handled.
    pub(crate) fn check_incoming(
        &self,
        (own, last): (&History, Option<LogId>),
        sender: &str,
        envelope: &Envelope,
        request: &Request,
    ) -> Result<(), &'static str> {
        let (would_prevail, is_beyond_doubt) = match request {
            Request::Report => return Ok(()),
            // A delayed message of the current leader describes a shorter log.
            Request::Append(AppendEntriesRequest { vote, .. }) | Request::OfferSnapshot { vote, .. } => {
                (vote.leader_id.term > own.committed_term(), self.doubt.allows_vote(vote))
            }
            Request::Vote(it) => (it.last_log_id >= last, self.doubt.allows(&it.vote, it.last_log_id)),
            Request::PreVote(it) => (it.last_log_id >= last, true),
            _ => (false, true),
        };
        let needs_standing = request.is_consensus() || matches!(request, Request::IsMember);
        match envelope.stamp.as_ref().map(|stamp| &stamp.history) {
            Some(other) if own.contradicts(other) => Err("its history contradicts the sender's"),
            // The library takes for granted that no leader or winning candidate lacks a committed entry.
            Some(other) if would_prevail && own.would_lose_commits_to(other) => {
                Err("it has committed entries that the sender lacks")
            }
            _ if needs_standing && self.standing == Standing::Excluded => Err(EXCLUDED),
            _ if request.is_consensus() && self.is_fenced(sender, envelope) => Err(FENCED),
            _ if !is_beyond_doubt => Err(IN_DOUBT),
            _ => Ok(()),
        }
    }

    /// Whether the sender or this replica has been replaced by a later claim to its ID, which may be its own unfinished one.
    fn is_fenced(&self, sender: &str, Envelope { from, to, stamp, .. }: &Envelope) -> bool {
        let known = self.names.get(from);
        let Some(stamp) = stamp else { return known.is_some_and(|name| name.node != sender) };
        self.names.get(to).map_or(0, |name| name.generation) < stamp.receiver_generation
            || known.is_some_and(|name| name.next_generation(sender) > stamp.generation)
    }
}
