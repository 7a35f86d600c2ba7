//! Sending and merging full states, which involves both SWIM and Serf (`core/docs/gossip.md#pushpull`).

use alloc::vec::Vec;
use core::net::SocketAddr;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::interface::error::{Malformed, Refusal};
use crate::interface::input::StreamId;
use crate::interface::output::StreamAction;
use crate::members::member::{Member, State};
use crate::node::Node;
use crate::node::state_cache::{CacheKey, Counts, SentState};
use crate::registry::anti_entropy::sync::{PeerDigests, plan_sync};
use crate::serf::departures::{departed_digest, shares_departures};
use crate::swim::claims::admission::datacenter_refusal;
use crate::swim::claims::verification::may_list_reaped_members;
use crate::swim::joining::first_attempt::shorten_first_attempt;
use crate::swim::joining::push_pull::{exchange_after_join, start_push_pull, verify_versions};
use crate::swim::joining::reconnect::{is_established, is_for_predecessor, is_own_cluster};
use crate::transport::streams::{JoinId, Purpose};
use crate::wire::frame::{self, PushPull, Side, StreamRefusal};
use crate::wire::message::PushNode;
use crate::wire::serf_message::{self, Departures, Digests, SerfType};

const ADDRESS_REUSED: Refusal =
    Refusal::Other("the address of a former member now belongs to a node that is not in the same cluster");

/// The size of a member's record with a few tags.
const RECORD_BYTES: usize = 128;

impl Node {
    /// Sends this node's full state as a push/pull. `theirs` comes from the push/pull that this one replies to.
    pub(super) fn send_state(&mut self, id: StreamId, join: bool, side: Side, theirs: Option<Digests>) {
        let extension = self.extension(theirs);
        // Each encrypted state is unique, so it cannot be cached.
        let is_cached = self.state_cache.is_some() && self.cluster.transport.packets.keyring().is_empty();
        let bytes = if is_cached && !self.swim.has_uncertain_members() {
            self.shared_state(id, join, side, &extension)
        } else {
            let (message, sealed) = (self.own_state(id, join, None, &extension), self.is_encrypted(id));
            self.cluster.transport.packets.close_frame(&mut self.cx, &message, side, sealed)
        };
        self.cx.stream(id, StreamAction::Send(bytes));
    }

    /// The digest of this node's registry; empty without one.
    fn registry_digest(&self) -> Vec<u8> {
        self.registry.as_ref().map_or_else(Vec::new, |registry| registry.digest().to_vec())
    }

    /// What follows Serf's state: the former members.
    fn extension(&mut self, theirs: Option<Digests>) -> Vec<u8> {
        if !shares_departures(&self.cx.config) {
            return Vec::new();
        }
        let records = self.registry.as_ref().and_then(|registry| registry.table.absent_digest());
        self.serf.encode_departures(&mut self.cx, &self.cluster.members, records, theirs)
    }

    /// The encoded state for this stream; `first` precedes all members.
    pub(super) fn own_state(
        &self,
        id: StreamId,
        join: bool,
        first: Option<&Member>,
        extension: &[u8],
    ) -> Vec<u8> {
        let mut user_state = Vec::new();
        self.serf.encode_state(self.cluster.members.trie().iter(), &self.registry_digest(), &mut user_state);
        user_state.extend_from_slice(extension);
        let mut message =
            Vec::with_capacity(user_state.len() + self.cluster.members.known_len() * RECORD_BYTES);
        let Cluster { members, transport, .. } = &self.cluster;
        let dialed = transport.streams.open.get(&id).filter(|_| !id.is_accepted()).map(|it| it.peer);
        let listed = members.trie().iter().filter(|it| self.swim.is_certain_of(members, it, dialed));
        let nodes = first.into_iter().chain(listed).filter_map(PushNode::of);
        frame::encode_push_pull(join, nodes, &user_state, &mut message);
        message
    }

    /// As [`own_state`](Self::own_state), but framed, and taken from the state cache if possible.
    fn shared_state(&mut self, id: StreamId, join: bool, side: Side, extension: &[u8]) -> Bytes {
        let config = self.cx.config.clone();
        let mut serf_state = Vec::new();
        self.serf.encode_clocks(&self.registry_digest(), &mut serf_state);
        serf_state.extend_from_slice(extension);
        let key = CacheKey { join, side, config: &config, serf_state };
        let view = self.cluster.members.view();
        if let Some(bytes) = self.state_cache.as_mut().and_then(|states| states.sent(view, &key)) {
            return bytes;
        }
        let message = self.own_state(id, join, None, extension);
        let bytes = self.cluster.transport.packets.close_frame(&mut self.cx, &message, side, false);
        if let Some(states) = &mut self.state_cache {
            states.insert(SentState::new(bytes.clone(), message.len(), self.cluster.members.view(), key));
        }
        bytes
    }

    /// Merges a cached state without decoding it. Returns `false` if it has to be decoded.
    pub(super) fn on_shared_state(&mut self, id: StreamId, data: &[u8]) -> bool {
        let Some(sent) = self.state_cache.as_mut().and_then(|states| states.received(data)) else {
            return false;
        };
        let Some(stream) = self.cluster.transport.streams.current(id) else { return false };
        let side = stream.decoder.side();
        let first = stream.decoder.is_unused() && !matches!(stream.purpose, Purpose::Ping { .. });
        let plain = self.cluster.transport.packets.keyring().is_empty();
        let view = self.cluster.members.view();
        // A node whose name is in doubt needs its own entry even if that is unchanged, and a catch-up needs all entries.
        if !first
            || !plain
            || self.cluster.members.local.is_name_in_doubt()
            || self.swim.is_catching_up()
            || !sent.is_compatible(side, &self.cx.config, view)
        {
            return false;
        }
        let members = &self.cluster.members;
        // With a registry, it matters whether the state lists this node, and how many members it has in all.
        let me = self.registry.as_ref().map(|_| &*members.local.name);
        let relevant = sent.relevant_members(view, self.swim.suspects().chain(me));
        let lists_me = relevant.iter().any(|it| Some(it.name()) == me && it.state != State::Forgotten);
        if me.is_some()
            && is_established(&self.cx, members)
            && (!lists_me || relevant.iter().any(|it| members.get(it.name()).is_none()))
        {
            return false;
        }
        if verify_versions(&self.cluster.members, relevant.iter().filter_map(PushNode::of)).is_err() {
            // The refusal must name the first incompatible member of the full state.
            return false;
        }
        let Some(frame) = sent.with_members(&relevant) else { return false };
        self.on_frame(id, &frame);
        let known = sent.counts().minus(Counts::of(&relevant));
        self.cx.metrics.alive_in += known.alive;
        self.cx.metrics.suspect_in += known.suspect;
        self.cx.metrics.dead_in += known.left;
        self.serf.clocks.member.witness(sent.latest());
        true
    }

    /// Replies with this node's current state, then merges the peer's.
    pub(super) fn answer_push_pull(&mut self, id: StreamId, state: &PushPull<'_>) {
        let nodes = state.nodes.clone().filter_map(Result::ok);
        let is_misdirected = !state.join
            && is_for_predecessor(&self.cluster.members, nodes)
            && !bug!(self.cx, MergesStrangers);
        if let Some(refusal) = self.other_cluster(state).or(is_misdirected.then_some(ADDRESS_REUSED)) {
            return self.refuse_stream(id, StreamRefusal { refusal, reply: true });
        }
        // Most clusters have no former members, and need not decode the state twice.
        let theirs = self
            .serf
            .has_departures(&self.cluster.members)
            .then(|| decode_state(state.user_state).ok()?.1)
            .flatten();
        self.send_state(id, state.join, Side::Accepted, theirs.map(|it| it.digests));
        match self.merge(id, state, None) {
            Ok(_) => self.cluster.transport.drop_stream(&mut self.cx, id),
            Err(refusal) => self.refuse_stream(id, StreamRefusal { refusal, reply: false }),
        }
    }

    pub(super) fn on_push_pull_reply(&mut self, id: StreamId, state: &PushPull<'_>) {
        let Some(stream) = self.cluster.transport.streams.current(id) else { return };
        let (peer, join) = (stream.peer, stream.purpose.join());
        let expected = match &stream.purpose {
            Purpose::Identify(member) => Some(member.name.clone()),
            _ => None,
        };
        let itself = join.is_some() && self.is_itself(state);
        let merged = match &expected {
            Some(name) if !self.is_expected_peer(state, name, peer) => {
                Err(self.other_cluster(state).unwrap_or(ADDRESS_REUSED))
            }
            _ => self.merge(id, state, join),
        };
        let digest = match merged {
            Ok(digest) => digest,
            Err(refusal) => return self.refuse_stream(id, StreamRefusal { refusal, reply: false }),
        };
        let Node { cx, cluster, swim, registry, .. } = self;
        swim.stream_done(cx, &mut cluster.transport, id, itself);
        if let Some(registry) = registry {
            registry.on_push_pull_answered(cx);
        }
        if join.is_some() && !itself {
            exchange_after_join(cx);
        }
        if expected.is_none() {
            if let Some(registry) = registry {
                registry.on_peer_digest(cx, &mut cluster.members, &mut cluster.transport, peer, digest);
            }
        } else if !itself {
            // The peer has not seen this node's state yet. If the stream table is full, a periodic push/pull brings it.
            let _ = cluster.transport.dial(cx, peer, Purpose::Reconnect);
        }
    }

    /// Whether the node that answered at the address of the former member `name` belongs to this cluster.
    fn is_expected_peer(&self, state: &PushPull<'_>, name: &str, addr: SocketAddr) -> bool {
        let remembered =
            |other: &str| if other == name { Some(addr) } else { self.serf.remembered_addr(other) };
        is_own_cluster(&self.cluster.members, state.nodes.clone().filter_map(Result::ok), remembered)
            || bug!(self.cx, MergesStrangers)
    }

    /// Whether a state must be this node's own: any other node would list itself. Always `false` once this node knows
    /// live members.
    fn is_itself(&self, state: &PushPull<'_>) -> bool {
        if self.cluster.members.others_alive() {
            return false;
        }
        let own = |node: Result<PushNode<'_>, _>| {
            node.is_ok_and(|node| {
                *node.name == *self.cluster.members.local.name
                    && node.addr == self.cluster.members.local.addr.ip()
            })
        };
        state.nodes.clone().next().is_some() && state.nodes.clone().all(own)
    }

    /// Why a state is that of another cluster, if it is.
    fn other_cluster(&self, state: &PushPull<'_>) -> Option<Refusal> {
        if self.cx.config.members.datacenter.is_empty() {
            return None;
        }
        let mut alive = state.nodes.clone().filter_map(Result::ok).filter(|node| node.state == State::Alive);
        alive.find_map(|node| datacenter_refusal(&self.cx, node.name, node.meta))
    }

    /// Merges a peer's members, then its Serf state. Returns the digests of its registry.
    pub(super) fn merge<'a>(
        &mut self,
        id: StreamId,
        state: &PushPull<'a>,
        join: Option<JoinId>,
    ) -> Result<PeerDigests<'a>, Refusal> {
        let Some(stream) = self.cluster.transport.streams.current(id) else {
            return Ok(PeerDigests::default());
        };
        let peer = stream.peer;
        let is_periodic = matches!(stream.purpose, Purpose::Sync);
        if state.nodes.clone().next().is_none() && state.user_state.is_empty() {
            // The peer only wants to know who is at this address.
            return Ok(PeerDigests::default());
        }
        let ignore_old = self.swim.skips_old_events(&self.cx, &self.cluster.members, join);
        let (mut listed, mut odd) = (0, 0);
        for node in state.nodes.clone() {
            listed += 1;
            odd += usize::from(node.is_err());
        }
        for _ in 0..odd.min(8) {
            self.cx.refuse(peer, Refusal::Other("a member record that cannot be decoded"));
        }
        let nodes = || state.nodes.clone().filter_map(Result::ok);
        self.other_cluster(state).map_or(Ok(()), Err)?;
        verify_versions(&self.cluster.members, nodes())?;
        self.cx.metrics.push_pulls += 1;
        let Node { cx, cluster, swim, .. } = self;
        let was_catching_up = swim.is_catching_up();
        if !(join.is_some() && bug!(cx, LearnsNothing)) {
            let is_pushed = id.is_accepted() && !state.join;
            let verifies_unknown = is_pushed && may_list_reaped_members(cx, &cluster.members, listed);
            swim.merge_nodes(cx, cluster, peer, nodes(), verifies_unknown);
        }
        if is_periodic {
            swim.on_periodic_response(cx, &cluster.members, id, nodes(), was_catching_up);
        }
        self.deliver_notices();
        shorten_first_attempt(&mut self.cx, &self.cluster.members);
        if state.user_state.is_empty() {
            return Ok(PeerDigests::default());
        }
        let registry = match decode_state(state.user_state) {
            Ok((state, departures)) => {
                let departures = departures.filter(|_| shares_departures(&self.cx.config));
                let absent = departures.and_then(|it| self.merge_departures(&it, id));
                self.serf.merge_state(&mut self.cx, &mut self.cluster, &state, ignore_old);
                self.serf.resend_prunes(
                    &mut self.cx,
                    &self.cluster.members,
                    &mut self.cluster.transport,
                    (peer, id.is_accepted()),
                    &state,
                );
                self.serf.notify_hidden_members(&mut self.cx, &mut self.cluster, nodes(), &state);
                PeerDigests { present: state.registry, absent }
            }
            Err(refusal) => {
                self.cx.refuse(peer, refusal);
                PeerDigests::default()
            }
        };
        self.deliver_notices();
        Ok(registry)
    }

    /// Returns the peer's digest of absent owners' records, if both nodes now know the same former members. Otherwise,
    /// comparing those records would transfer the same ones at every push/pull.
    fn merge_departures(&mut self, theirs: &Departures<'_>, id: StreamId) -> Option<u64> {
        let Node { cx, cluster, swim, serf, registry, .. } = self;
        serf.merge_departures(cx, cluster, swim, theirs);
        let agree = theirs.digests.departed == departed_digest(&cluster.members);
        if !agree && id.is_accepted() && cx.metrics.push_pulls == 1 && cx.config.push_pull.interval.is_some()
        {
            // The cluster has found this node first, and only replies list former members.
            start_push_pull(cx, &cluster.members, &mut cluster.transport);
            exchange_after_join(cx);
            if let Some(registry) = registry {
                registry.expect_absent_records();
                // In case both push/pulls fail.
                plan_sync(cx);
            }
        }
        theirs.digests.records.filter(|_| agree)
    }
}

fn decode_state(bytes: &[u8]) -> Result<(serf_message::PushPull<'_>, Option<Departures<'_>>), Refusal> {
    match bytes.split_first() {
        Some((&kind, body)) if kind == SerfType::PushPull as u8 => {
            serf_message::PushPull::decode_with_extension(body)
                .and_then(|(state, extension)| Ok((state, Departures::decode(extension)?)))
                .map_err(|error| Refusal::Malformed { what: SerfType::PushPull.as_str(), error })
        }
        Some((&kind, _)) => Err(Refusal::UnknownSerfType(kind)),
        None => Err(Refusal::Malformed { what: SerfType::PushPull.as_str(), error: Malformed::Empty }),
    }
}
