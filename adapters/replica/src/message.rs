//! The messages between replicas.
//!
//! A request is a sequence of MessagePack values: the format version, the store's ID, the IDs of the sending and the
//! receiving replica, a kind, and the fields of that kind. A response has only a kind and fields. The kinds are numbered in
//! the order of [`Request`] and [`Response`], and `codec` describes the fields.
//!
//! Version 2 has a [`Stamp`] before the kind. Replicas send version 1 to those that run 0.4.0 or earlier.

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest, VoteResponse};
use tidings_core::Malformed;
use tidings_core::wire::msgpack::Reader;

use crate::codec::{
    Out, decode, encode, read_counter, read_entry, read_list, read_log_id, read_name, read_vote, require,
    write_entry, write_log_id, write_vote,
};
use crate::evidence::history::History;
use crate::evidence::notes::Name;
use crate::evidence::report::Report;
use crate::snapshot::PREDECESSORS_MAX;
use crate::types::{LogId, Types, Vote, next_position, term_of};

/// Maximum bytes of a request.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// Maximum number of entries in a request.
pub(crate) const ENTRIES_MAX: usize = 1024;

/// Who sends a request to whom. A node's name is not enough, because it outlives a wiped disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Envelope {
    pub(crate) store: String,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) stamp: Option<Stamp>,
}

/// What the receiver checks before it passes a request to the library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// That of the sender's node name.
    pub(crate) generation: u64,
    /// That of the name under which the sender knows the receiver.
    pub(crate) receiver_generation: u64,
    pub(crate) history: History,
}

#[derive(Debug)]
pub(crate) enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    PreVote(VoteRequest<Types>),
    TransferLeader(TransferLeaderRequest<Types>),
    /// Asks the receiver to fetch the snapshot at this position from the leader on `node`, and to install it.
    OfferSnapshot {
        vote: Vote,
        position: LogId,
        node: String,
    },
    FetchSnapshot,
    /// Asks a spare to join the store.
    Invite {
        predecessors: Vec<String>,
    },
    /// Asks the leader whether the sender still belongs to the store.
    IsMember,
    /// Asks the leader to let the sender leave. The sender repeats it until there is a decision.
    Leave,
    /// Asks for a [`Report`].
    Report,
    /// Asks a voter to accept the sender's new name. The response has the voter's vote and last entry.
    Claim(Name),
    /// Takes back a claim that will never complete. Version 0.5.0 does not know this request.
    Withdraw {
        claim: Name,
        /// The sender's last complete name.
        before: Name,
    },
}

impl Request {
    /// Whether this request takes part in replication or in an election.
    pub(crate) const fn is_consensus(&self) -> bool {
        use Request::{Append, FetchSnapshot, OfferSnapshot, PreVote, TransferLeader, Vote};
        matches!(
            self,
            Append(_) | Vote(_) | PreVote(_) | TransferLeader(_) | OfferSnapshot { .. } | FetchSnapshot
        )
    }
}

#[derive(Debug)]
pub(crate) enum Response {
    Append(Appended),
    Vote(VoteResponse<Types>),
    /// The receiver's vote after an offer of a snapshot.
    Installed(Vote),
    /// The response to a transfer, an invitation, a withdrawal or [`Request::IsMember`].
    Decision(bool),
    Leave(LeaveStep),
    Report(Box<Report>),
}

/// The leader's response to [`Request::Leave`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LeaveStep {
    /// What the sender has to wait for.
    Wait(String),
    /// The sender is no longer a voter.
    Replaced,
    /// There is no spare, but the other voters have a quorum.
    Unreplaced,
    NoQuorum,
    /// Why no spare could take the sender's place.
    Failed(String),
}

#[derive(Debug)]
pub(crate) enum Appended {
    Success,
    /// The receiver lacks the entry that precedes those of the request.
    Conflict,
    HigherVote(Vote),
}

impl Request {
    pub(crate) fn encode(&self, envelope: &Envelope) -> Bytes {
        let vote_request = |w: &mut Out<'_>, request: &VoteRequest<Types>| {
            write_vote(w, &request.vote);
            write_log_id(w, request.last_log_id.as_ref());
            w.bool(request.leadership_transfer_from.is_some());
        };
        let bytes = encode(|w| {
            let version = if envelope.stamp.is_some() { 2 } else { 1 };
            w.uint(version).str(&envelope.store).uint(envelope.from).uint(envelope.to);
            envelope.stamp.iter().for_each(|stamp| {
                stamp.history.write(w.uint(stamp.generation).uint(stamp.receiver_generation))
            });
            match self {
                Request::Append(request) => {
                    write_vote(w.uint(0), &request.vote);
                    write_log_id(w, request.prev_log_id.as_ref());
                    write_log_id(w, request.leader_commit.as_ref());
                    w.array(request.entries.len());
                    request.entries.iter().for_each(|entry| write_entry(w, entry));
                }
                Request::Vote(request) => vote_request(w.uint(1), request),
                Request::PreVote(request) => vote_request(w.uint(2), request),
                Request::TransferLeader(request) => {
                    write_vote(w.uint(3), request.from_leader());
                    write_log_id(w.uint(*request.to_node_id()), request.last_log_id());
                }
                Request::OfferSnapshot { vote, position, node } => {
                    write_vote(w.uint(4), vote);
                    write_log_id(w, Some(position));
                    w.str(node);
                }
                Request::FetchSnapshot => _ = w.uint(5),
                Request::Invite { predecessors } => {
                    w.uint(6).array(predecessors.len());
                    predecessors.iter().for_each(|id| _ = w.str(id));
                }
                Request::IsMember => _ = w.uint(7),
                Request::Leave => _ = w.uint(8),
                Request::Report => _ = w.uint(9),
                Request::Claim(name) => name.write(w.uint(10)),
                Request::Withdraw { claim, before } => {
                    claim.write(w.uint(11));
                    before.write(w);
                }
            }
        });
        bytes.into()
    }

    /// Also checks what the library takes for granted, because it panics on a request that no correct replica sends.
    pub(crate) fn decode(bytes: &[u8]) -> Result<(Envelope, Request), Malformed> {
        if bytes.len() > REQUEST_BYTES_MAX {
            return Err(Malformed::TooLarge);
        }
        decode(bytes, |r| {
            let (version, store, from, to) = (r.u64()?, read_name(r)?, r.u64()?, r.u64()?);
            let stamp = match version {
                1 => None,
                2 => Some(Stamp {
                    generation: read_counter(r)?,
                    receiver_generation: read_counter(r)?,
                    history: History::read(r)?,
                }),
                _ => return Err(Malformed::Range),
            };
            let envelope = Envelope { store, from, to, stamp };
            let sender_vote = |r: &mut Reader<'_>, is_leader: bool| {
                let vote = read_vote(r)?;
                require(vote.leader_id.voted_for == envelope.from && vote.committed == is_leader)
                    .map(|()| vote)
            };
            let vote_request = |r: &mut Reader<'_>| -> Result<_, Malformed> {
                let (vote, last_log_id) = (sender_vote(r, false)?, read_log_id(r)?);
                // The message does not name the previous leader. The server fills it in.
                Ok(VoteRequest { vote, last_log_id, leadership_transfer_from: r.bool()?.then_some(vote) })
            };
            let request = match r.u64()? {
                0 => {
                    let (vote, prev_log_id, leader_commit) =
                        (sender_vote(r, true)?, read_log_id(r)?, read_log_id(r)?);
                    let entries = read_list(r, ENTRIES_MAX, read_entry)?;
                    let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
                    require(is_in_order(&request))?;
                    Request::Append(request)
                }
                1 => Request::Vote(vote_request(r)?),
                2 => Request::PreVote(vote_request(r)?),
                3 => Request::TransferLeader(TransferLeaderRequest::new(
                    sender_vote(r, true)?,
                    r.u64()?,
                    read_log_id(r)?,
                )),
                4 => {
                    let (vote, position) = (sender_vote(r, true)?, read_log_id(r)?.ok_or(Malformed::Type)?);
                    require(term_of(&position) <= vote.leader_id.term)?;
                    Request::OfferSnapshot { vote, position, node: read_name(r)? }
                }
                5 => Request::FetchSnapshot,
                6 => Request::Invite { predecessors: read_list(r, PREDECESSORS_MAX, read_name)? },
                7 => Request::IsMember,
                8 => Request::Leave,
                9 => Request::Report,
                10 => Request::Claim(Name::read(r)?),
                11 => Request::Withdraw { claim: Name::read(r)?, before: Name::read(r)? },
                _ => return Err(Malformed::Type),
            };
            Ok((envelope, request))
        })
    }
}

/// Whether positions are consecutive, and terms neither decrease nor exceed the leader's.
fn is_in_order(request: &AppendEntriesRequest<Types>) -> bool {
    let mut last = request.prev_log_id.as_ref();
    for entry in &request.entries {
        if entry.log_id.index != next_position(last) || Some(&entry.log_id) < last {
            return false;
        }
        last = Some(&entry.log_id);
    }
    last.into_iter().chain(&request.leader_commit).all(|id| term_of(id) <= request.vote.leader_id.term)
}

impl Response {
    pub(crate) fn encode(&self) -> Bytes {
        let bytes = encode(|w| match self {
            Response::Append(Appended::Success) => _ = w.uint(0).uint(0),
            Response::Append(Appended::Conflict) => _ = w.uint(0).uint(1),
            Response::Append(Appended::HigherVote(vote)) => write_vote(w.uint(0).uint(2), vote),
            Response::Vote(response) => {
                write_vote(w.uint(1), &response.vote);
                write_log_id(w.bool(response.vote_granted), response.last_log_id.as_ref());
            }
            Response::Installed(vote) => write_vote(w.uint(2), vote),
            Response::Decision(decision) => _ = w.uint(3).bool(*decision),
            Response::Leave(LeaveStep::Wait(what)) => _ = w.uint(4).uint(0).str(what),
            Response::Leave(LeaveStep::Replaced) => _ = w.uint(4).uint(1),
            Response::Leave(LeaveStep::Unreplaced) => _ = w.uint(4).uint(2),
            Response::Leave(LeaveStep::NoQuorum) => _ = w.uint(4).uint(3),
            Response::Leave(LeaveStep::Failed(why)) => _ = w.uint(4).uint(4).str(why),
            Response::Report(report) => report.write(w.uint(5)),
        });
        bytes.into()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Response, Malformed> {
        decode(bytes, |r| {
            Ok(match r.u64()? {
                0 => Response::Append(match r.u64()? {
                    0 => Appended::Success,
                    1 => Appended::Conflict,
                    2 => Appended::HigherVote(read_vote(r)?),
                    _ => return Err(Malformed::Type),
                }),
                1 => Response::Vote(VoteResponse {
                    vote: read_vote(r)?,
                    vote_granted: r.bool()?,
                    last_log_id: read_log_id(r)?,
                }),
                2 => Response::Installed(read_vote(r)?),
                3 => Response::Decision(r.bool()?),
                4 => Response::Leave(match r.u64()? {
                    0 => LeaveStep::Wait(r.str()?.to_owned()),
                    1 => LeaveStep::Replaced,
                    2 => LeaveStep::Unreplaced,
                    3 => LeaveStep::NoQuorum,
                    4 => LeaveStep::Failed(r.str()?.to_owned()),
                    _ => return Err(Malformed::Type),
                }),
                5 => Response::Report(Box::new(Report::read(r)?)),
                _ => return Err(Malformed::Type),
            })
        })
    }
}
