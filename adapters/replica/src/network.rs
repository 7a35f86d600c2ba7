//! Sends the library's requests to other replicas.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use tokio::time::Instant;

use crate::doubt::{Bound, Doubt};
use crate::host::{Host, Lane, Level, lock};
use crate::links::Link;
use crate::machine::SnapshotData;
use crate::message::{Appended, Envelope, Request, Response};
use crate::snapshot::Identity;
use crate::types::{Types, Vote};

pub(crate) const IN_DOUBT: &str = "the last record of its log was damaged";

/// The sending side of one replica.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) identity: Identity,
    pub(crate) doubt: Arc<Mutex<Doubt>>,
    /// By replica ID.
    pub(crate) links: Arc<Mutex<BTreeMap<u64, Link>>>,
}

/// Sends requests to one other replica.
pub(crate) struct Client {
    network: Network,
    envelope: Envelope,
    node: String,
    lane: Lane,
}

impl Network {
    pub(crate) fn new(host: Arc<dyn Host>, identity: Identity) -> Network {
        Network { host, identity, doubt: Arc::default(), links: Arc::default() }
    }

    pub(crate) fn client(&self, replica: u64, node: &str, lane: Lane) -> Client {
        let envelope =
            Envelope { store: self.identity.store.id.clone(), from: self.identity.replica, to: replica };
        Client { network: self.clone(), envelope, node: node.to_owned(), lane }
    }
}

impl Client {
    pub(crate) async fn exchange(&self, lane: Lane, request: &Request) -> io::Result<Bytes> {
        self.network.host.call(&self.node, lane, request.encode(&self.envelope)).await
    }

    pub(crate) async fn call(&self, lane: Lane, request: Request) -> io::Result<Response> {
        Response::decode(&self.exchange(lane, &request).await?).map_err(io::Error::other)
    }

    /// Sends a request whose response is yes or no.
    pub(crate) async fn ask(&self, request: Request) -> io::Result<bool> {
        match self.call(Lane::Control, request).await? {
            Response::Decision(decision) => Ok(decision),
            _ => Err(io::Error::other("unexpected response")),
        }
    }

    /// Sends a heartbeat, entries or the offer of a snapshot, and records how that went.
    async fn replicate(&self, request: Request) -> io::Result<Response> {
        let sent = Instant::now();
        let result = self.call(self.lane, request).await;
        let mut links = lock(&self.network.links);
        let link = links.entry(self.envelope.to).or_default();
        match (self.lane, &result) {
            (Lane::Control, Ok(_)) => link.round_trips.record(sent.elapsed()),
            (Lane::Log, Err(error)) => link.on_failure(error.to_string()),
            _ => {}
        }
        result
    }

    /// The other replica's term and last entry. A pre-vote changes nothing, and its response has both.
    pub(crate) async fn probe(&self) -> Option<Bound> {
        let request = Request::PreVote(VoteRequest::new(Vote::new(0, self.envelope.from), None));
        let response = self.call_for_vote(request).await.ok()?;
        Some(Bound { term: response.vote.leader_id.term, last: response.last_log_id })
    }

    async fn call_for_vote(&self, request: Request) -> Result<VoteResponse<Types>, RPCError<Types>> {
        match self.call(Lane::Control, request).await {
            Ok(Response::Vote(response)) => Ok(response),
            other => Err(unreachable(other).into()),
        }
    }
}

/// Every failure makes the library back off before it retries.
fn unreachable(result: io::Result<Response>) -> Unreachable<Types> {
    Unreachable::new(&result.err().unwrap_or_else(|| io::Error::other("unexpected response")))
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Client;

    async fn new_client(&mut self, replica: u64, node: &String) -> Client {
        self.client(replica, node, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, replica: u64, node: &String) -> Client {
        self.client(replica, node, Lane::Control)
    }
}

// The library's suggested timeouts are too short for a full batch or a snapshot. The host detects a silent peer instead.
impl RaftNetworkV2<Types> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let (previous, last) = (request.prev_log_id, request.entries.last().map(|entry| entry.log_id));
        match (self.replicate(Request::Append(request)).await, previous) {
            (Ok(Response::Append(Appended::Success)), _) => Ok(Ok(last.or(previous))),
            (Ok(Response::Append(Appended::HigherVote(vote))), _) => Ok(Err(AppendError::HigherVote(vote))),
            (Ok(Response::Append(Appended::Conflict)), Some(log_id)) => {
                // A heartbeat names the last entry that the follower has acknowledged.
                if self.lane == Lane::Control {
                    let text = "has lost log entries that it had acknowledged. Its disk is damaged or was rolled back";
                    self.network.host.log(Level::Warn, &format!("{} {text}", self.node));
                }
                Ok(Err(AppendError::Conflict { log_id, hint: None }))
            }
            (other, _) => Err(unreachable(other).into()),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        if !lock(&self.network.doubt).allows(&request.vote, request.last_log_id) {
            return Err(Unreachable::from_string(IN_DOUBT).into());
        }
        self.call_for_vote(Request::Vote(request)).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        if !lock(&self.network.doubt).allows_log(request.last_log_id) {
            return Err(Unreachable::from_string(IN_DOUBT).into());
        }
        self.call_for_vote(Request::PreVote(request)).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotData>,
        canceled: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let position =
            snapshot.meta.last_log_id.ok_or_else(|| Unreachable::from_string("the snapshot is empty"))?;
        let offer = Request::OfferSnapshot { vote, position, node: self.network.identity.node.clone() };
        tokio::select! {
            biased;
            closed = canceled => Err(closed.into()),
            result = self.replicate(offer) => match result {
                Ok(Response::Installed(vote)) => Ok(SnapshotResponse::new(vote)),
                other => Err(unreachable(other).into()),
            },
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        match self.call(Lane::Control, Request::TransferLeader(request)).await {
            Ok(Response::Decision(true)) => Ok(Ok(())),
            other => Err(unreachable(other).into()),
        }
    }
}
