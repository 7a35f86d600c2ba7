//! Handles the requests of other replicas.

use std::io;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse};
use thiserror::Error;
use tidings_core::Malformed;

use crate::audit::rename;
use crate::evidence::history::History;
use crate::evidence::notes::Origin;
use crate::host::{BoxFuture, Lane, bug};
use crate::machine::SnapshotData;
use crate::member::Member;
use crate::membership::departure;
use crate::message::{Appended, Envelope, Request, Response};
use crate::types::{LogId, Types, Vote, term_of};

/// Why a message was not handled.
#[derive(Debug, Error)]
pub enum Rejected {
    #[error("the message is invalid: {0}")]
    Malformed(#[from] Malformed),
    #[error("the message is for another store")]
    OtherStore,
    /// This is normal after the node has lost its disk.
    #[error("the message is for a replica that this node does not hold")]
    OtherReplica,
    #[error("the replica cannot handle the message now: {0}")]
    Unavailable(#[from] io::Error),
}

impl Member {
    /// Boxed, so that it is compiled in this crate.
    #[inline(never)]
    pub(crate) fn handle<'a>(
        &'a self,
        sender: &'a str,
        envelope: &'a Envelope,
        request: Request,
    ) -> BoxFuture<'a, Result<Bytes, Rejected>> {
        Box::pin(async move {
            let identity = self.machine.identity();
            if envelope.store != identity.store.id {
                return Err(Rejected::OtherStore);
            }
            if envelope.to != identity.replica {
                return Err(Rejected::OtherReplica);
            }
            if matches!(&request, Request::Append(it) if !it.entries.is_empty()) && self.space().is_crowded(0)
            {
                self.make_room().await;
            }
            // Nothing may be awaited between this check and passing the request to the library.
            self.admit(sender, envelope, &request)?;
            let response = match request {
                Request::Append(request) => Response::Append(self.append(request).await?),
                Request::Vote(request) => Response::Vote(self.vote(request).await?),
                Request::PreVote(request) => Response::Vote(self.pre_vote(request).await?),
                Request::TransferLeader(request) => Response::Decision(
                    self.raft.handle_transfer_leader(request).await.map_err(io::Error::other)?.is_ok(),
                ),
                Request::OfferSnapshot { vote, position, ref node } => {
                    let admit = || self.admit(sender, envelope, &request);
                    Response::Installed(self.install(vote, position, node, admit).await?)
                }
                Request::FetchSnapshot if self.knows(envelope.from) => {
                    // One read at a time bounds the memory.
                    let _only_one = self.snapshots.lock().await;
                    return Ok(self.read_snapshot().await?);
                }
                Request::FetchSnapshot => {
                    return Err(io::Error::other("the sender is not a member of the store").into());
                }
                // The leader did not receive the response to its first invitation.
                Request::Invite { .. } => Response::Decision(true),
                Request::Leave => Response::Leave(departure::decide(self, envelope.from)?),
                Request::Report => Response::Report(Box::new(self.report(Some(envelope.from)))),
                Request::Claim(name) => Response::Vote(rename::accept(self, envelope.from, name).await?),
                Request::Withdraw { claim, before } => Response::Decision(
                    self.update_notes(|notes| notes.withdraw_claim(envelope.from, &claim, &before)).await?,
                ),
                Request::IsMember => {
                    self.confirm_leadership()
                        .await
                        .ok_or_else(|| io::Error::other("it is not the leader"))?;
                    Response::Decision(self.knows(envelope.from))
                }
            };
            Ok(response.encode())
        })
    }

    fn admit(&self, sender: &str, envelope: &Envelope, request: &Request) -> io::Result<()> {
        let history =
            if bug!(self.shared.host, NoHistoryCheck) { History::default() } else { self.network.history() };
        self.permissions()
            .check_incoming((&history, self.log.last()), sender, envelope, request)
            .map_err(io::Error::other)
    }

    async fn append(&self, request: AppendEntriesRequest<Types>) -> io::Result<Appended> {
        // A leader knows what is committed only after it has committed an entry in the current term.
        let committed = request.leader_commit.filter(|id| term_of(id) == request.vote.leader_id.term);
        let response = match self.raft.append_entries(request).await.map_err(io::Error::other)? {
            Ok(_) => Appended::Success,
            Err(AppendError::Conflict { .. }) => Appended::Conflict,
            Err(AppendError::HigherVote(vote)) => return Ok(Appended::HigherVote(vote)),
        };
        self.on_leader_contact(committed);
        Ok(response)
    }

    async fn vote(&self, mut request: VoteRequest<Types>) -> io::Result<VoteResponse<Types>> {
        // A transfer overrides only the lease of the leader that has started it.
        let previous = self.log.vote().filter(|it| it.leader_id.term + 1 == request.vote.leader_id.term);
        request.leadership_transfer_from = request.leadership_transfer_from.and(previous);
        self.raft.vote(request).await.map_err(io::Error::other)
    }

    async fn pre_vote(&self, request: VoteRequest<Types>) -> io::Result<VoteResponse<Types>> {
        let is_allowed = self.permissions().doubt.allows_log(request.last_log_id);
        let mut response = self.raft.pre_vote(request).await.map_err(io::Error::other)?;
        response.vote_granted &= is_allowed && !self.log.is_election_running();
        Ok(response)
    }

    /// Fetches a snapshot from the leader, and installs it. That takes so long that the leader may be fenced meanwhile, so
    /// `admit` is asked again before the snapshot is installed, and before it is acknowledged.
    async fn install(
        &self,
        vote: Vote,
        position: LogId,
        node: &str,
        admit: impl Fn() -> io::Result<()>,
    ) -> io::Result<Vote> {
        // One at a time bounds the memory.
        let mut fetched =
            self.snapshots.try_lock().map_err(|_| io::Error::other("it is busy with another snapshot"))?;
        let leader = self.network.client(vote.leader_id.voted_for, node, Lane::Snapshot);
        // The leader repeats its offer, but a file that did not fit is not fetched again until it does.
        self.check_room(fetched.filter(|it| it.0 == position).map_or(0, |it| it.1))?;
        let file = leader.exchange(Lane::Snapshot, &Request::FetchSnapshot).await?;
        *fetched = Some((position, file.len() as u64));
        self.check_room(file.len() as u64)?;
        let (snapshot, body) = self.machine.decode(file).await?;
        let meta = snapshot.progress.meta.clone();
        if meta.last_log_id != Some(position)
            || snapshot.identity.store.id != self.machine.identity().store.id
        {
            return Err(io::Error::other("the leader's snapshot is not the one that it has offered"));
        }
        let origin = Origin { source: Some(vote.leader_id.voted_for), confirmed_by: Vec::new() };
        self.update_notes(|notes| notes.origin = origin).await?;
        let snapshot = openraft::Snapshot { meta, snapshot: SnapshotData::Decoded(snapshot, body) };
        admit()?;
        let response =
            self.raft.install_full_snapshot(vote, snapshot).await.map_err(|it| self.machine.explain(it))?;
        admit().map(|()| response.vote)
    }
}
