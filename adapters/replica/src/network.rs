//! Sends the library's requests to other replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, OnceLock};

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

use crate::evidence::history::History;
use crate::evidence::notes::{Name, Notes};
use crate::evidence::report::Report;
use crate::host::{Host, Lane, Level, lock};
use crate::links::Link;
use crate::log_store::LogStore;
use crate::machine::{Machine, SnapshotData};
use crate::message::{Appended, Envelope, Request, Response, Stamp};
use crate::permissions::Permissions;
use crate::permissions::doubt::Bound;
use crate::snapshot::Identity;
use crate::status::Peer;
use crate::types::{Types, Vote};

type Condition = Box<dyn Fn() -> bool + Send + Sync>;

/// The sending side of one replica.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) identity: Identity,
    pub(crate) permissions: Arc<Mutex<Arc<Permissions>>>,
    /// By replica ID.
    pub(crate) links: Arc<Mutex<BTreeMap<u64, Link>>>,
    /// What `peers.log` holds.
    pub(crate) notes: Arc<Mutex<Notes>>,
    /// The replicas that read only version 1 of the messages, each with its node.
    old_replicas: Arc<Mutex<BTreeSet<(u64, String)>>>,
    /// Tells whether a quorum has acknowledged this replica within a leader's lease. It is set once the library runs.
    pub(crate) has_quorum: Arc<OnceLock<Condition>>,
    /// `None` if the replica is not running.
    storage: Option<(Machine, LogStore)>,
}

/// Sends requests to one other replica.
pub(crate) struct Client {
    network: Network,
    to: u64,
    node: String,
    /// The request goes to `node` even if the replica is known under another name.
    is_node_fixed: bool,
    lane: Lane,
}

impl Network {
    pub(crate) fn new(
        host: Arc<dyn Host>,
        identity: Identity,
        storage: Option<(Machine, LogStore)>,
    ) -> Network {
        let (permissions, links, notes, old_replicas, has_quorum) = Default::default();
        Network { host, identity, permissions, links, notes, old_replicas, has_quorum, storage }
    }

    /// A client for the replica that is on this node, unless it has been renamed.
    pub(crate) fn client(&self, replica: u64, node: &str, lane: Lane) -> Client {
        Client { network: self.clone(), to: replica, node: node.to_owned(), is_node_fixed: false, lane }
    }

    /// A client for the replica on exactly this node, which may be a clone.
    pub(crate) fn client_at(&self, replica: u64, node: &str, lane: Lane) -> Client {
        Client { is_node_fixed: true, ..self.client(replica, node, lane) }
    }

    /// `None` unless the replica has been renamed.
    pub(crate) fn name_of(&self, replica: u64) -> Option<Name> {
        lock(&self.notes).names.get(&replica).cloned()
    }

    pub(crate) fn generation_of(&self, replica: u64) -> u64 {
        lock(&self.notes).names.get(&replica).map_or(0, |name| name.generation)
    }

    /// The current node of a replica that the membership lists on `listed`.
    pub(crate) fn node_of(&self, replica: u64, listed: &str) -> String {
        self.name_of(replica).map_or_else(|| listed.to_owned(), |name| name.node)
    }

    /// A replica that gossip does not know yet counts as a current one, so that its messages are never unchecked by mistake.
    pub(crate) fn note_versions(&self, peers: &[Peer]) {
        let old = peers.iter().filter(|peer| !peer.advert.can_compare());
        *lock(&self.old_replicas) = old.map(|peer| (peer.advert.replica, peer.node.clone())).collect();
    }

    pub(crate) fn history(&self) -> History {
        let Some((machine, log)) = &self.storage else { return History::default() };
        let progress = &machine.contents().progress;
        log.history(progress.timeline.clone(), progress.meta.last_log_id)
    }
}

impl Client {
    pub(crate) async fn exchange(&self, lane: Lane, request: &Request) -> io::Result<Bytes> {
        let (network, from) = (&self.network, self.network.identity.replica);
        lock(&network.permissions).check_outgoing(request).map_err(io::Error::other)?;
        let node = if self.is_node_fixed { self.node.clone() } else { network.node_of(self.to, &self.node) };
        let is_old = lock(&network.old_replicas).iter().any(|it| it.0 == self.to && it.1 == node);
        let stamp = (!is_old && network.storage.is_some()).then(|| Stamp {
            generation: network.generation_of(from),
            receiver_generation: network.generation_of(self.to),
            history: network.history(),
        });
        let envelope = Envelope { store: network.identity.store.id.clone(), from, to: self.to, stamp };
        network.host.call(&node, lane, request.encode(&envelope)).await
    }

    pub(crate) async fn call(&self, lane: Lane, request: Request) -> io::Result<Response> {
        Response::decode(&self.exchange(lane, &request).await?).map_err(io::Error::other)
    }

    pub(crate) async fn report(&self) -> Option<Report> {
        match self.call(Lane::Control, Request::Report).await {
            Ok(Response::Report(report)) => Some(*report),
            _ => None,
        }
    }

    /// Asks a voter to accept this replica's new name. Returns the voter's term and last entry.
    pub(crate) async fn claim(&self, name: Name) -> Option<Bound> {
        self.call_for_bound(Request::Claim(name)).await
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
        let link = links.entry(self.to).or_default();
        match (self.lane, &result) {
            (Lane::Control, Ok(_)) => link.round_trips.record(sent.elapsed()),
            (Lane::Log, Err(error)) => link.on_failure(error.to_string()),
            _ => {}
        }
        result
    }

    /// The other replica's term and last entry. A pre-vote changes nothing, and its response has both.
    pub(crate) async fn probe(&self) -> Option<Bound> {
        let vote = Vote::new(0, self.network.identity.replica);
        self.call_for_bound(Request::PreVote(VoteRequest::new(vote, None))).await
    }

    async fn call_for_bound(&self, request: Request) -> Option<Bound> {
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
        mut request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        // A follower that has applied the commit position considers itself up to date. The library keeps sending heartbeats
        // without a quorum, when another leader may have committed more.
        request.leader_commit.take_if(|_| !self.network.has_quorum.get().is_some_and(|holds| holds()));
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
        self.call_for_vote(Request::Vote(request)).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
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
