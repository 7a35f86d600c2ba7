//! Received queries: delivery, acks, responses and relays (`core/docs/serf.md#queries`).

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::command::{CommandError, Reply};
use crate::interface::error::{Malformed, Refusal};
use crate::interface::event::{Event, Query, QueryId};
use crate::interface::time::Time;
use crate::members::member::{Member, Status};
use crate::members::table::Members;
use crate::serf::events::dedup::DedupResult;
use crate::serf::queries::internal::is_key_change;
use crate::serf::queries::open_queries::{EXPRESSIONS_MAX, INTERNAL_PREFIX, PendingQuery, ReturnAddress};
use crate::serf::queries::transfer::Transfer;
use crate::serf::queries::{evidence, filter, large_messages, tidings_only};
use crate::serf::{Serf, user_message};
use crate::swim::Swim;
use crate::transport::Transport;
use crate::wire::limits::USER_EVENT_MAX;
use crate::wire::serf_message::{self as serf, SerfType};

/// Peers relay for others from this gossip protocol on.
const RELAY_SINCE: u8 = 5;
/// In larger clusters, large responses are staggered.
const AT_ONCE: usize = 100;
/// Time between two of them.
const APART: Duration = Duration::from_millis(2);

impl Serf {
    /// Handles a query from a peer. Returns whether to forward it.
    pub(crate) fn on_query(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &mut Swim,
        from: SocketAddr,
        query: &serf::Query<'_>,
    ) -> bool {
        let (forwards, unanswered) = self.receive_query(cx, cluster, from, query);
        match unanswered {
            Some(back) if query.name == evidence::QUERY => self.answer_evidence(cx, cluster, swim, &back),
            Some(back) => self.on_offer(cx, cluster, swim, from, &back, query.payload),
            None => {}
        }
        forwards
    }

    /// Handles a query from any member, and returns whether to forward it. Evidence queries and offers need SWIM, so it leaves
    /// them to the caller, and returns where they came from.
    pub(super) fn receive_query(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        from: SocketAddr,
        query: &serf::Query<'_>,
    ) -> (bool, Option<ReturnAddress>) {
        if query.name == large_messages::REQUEST && !tidings_only::emulates_serf(&cx.config) {
            // Addressed to this node alone: neither recorded nor forwarded.
            self.on_message_request(cx, &cluster.members, &mut cluster.transport, from, query);
            return (false, None);
        }
        if let Some(refusal) = fatal_to_peers(query) {
            cx.refuse(from, refusal);
            return (false, None);
        }
        if !cx.witness(&mut self.clocks.query, query.ltime) {
            return (false, None);
        }
        match self.queries.offer(self.clocks.query.now(), query.ltime, query.id) {
            DedupResult::Fresh(()) => {}
            DedupResult::TooOld => {
                cx.metrics.too_old += 1;
                return (false, None);
            }
            _ => return (false, None),
        }
        if cluster.gossip.rings.age(cx) > cx.now.since(self.joined) {
            // Digests brought a query from before the join. It could undo a later change, such as the removal of a key.
            return (false, None);
        }
        cx.metrics.queries += 1;
        self.update_snapshot(cx, |snapshot, now| snapshot.query(now, query.ltime));
        // Members that the filters exclude forward it too: they may be on its path.
        let pass_on = query.flags & serf::Query::NO_BROADCAST == 0;
        let mut expressions = 0;
        let meant = query.filters.iter().all(|condition| {
            let by_tag = matches!(condition, Ok(serf::Filter::Tag { .. }));
            expressions += usize::from(by_tag);
            if expressions > EXPRESSIONS_MAX {
                return false;
            }
            condition.as_ref().is_ok_and(|it| tidings_only::is_meant(&cx.config, it))
                || filter::passes(condition, &cluster.members.local.name, &cluster.members.local.tags)
        });
        if !meant && !bug!(cx, IgnoresFilters) {
            return (pass_on, None);
        }
        let id = QueryId { ltime: query.ltime, id: query.id };
        let back = ReturnAddress {
            id,
            to: SocketAddr::new(query.addr, query.port),
            node: query.source_node.into(),
            relay_factor: query.relay_factor,
        };
        if query.flags & serf::Query::ACK != 0 {
            // An ack is small; it always fits.
            let _ = self.send_response(cx, cluster, &back, None);
        }
        if matches!(query.name, evidence::QUERY | large_messages::OFFER) {
            return (pass_on, Some(back));
        }
        if query.name.starts_with(INTERNAL_PREFIX) {
            self.answer_internal(cx, cluster, from, &back, query);
            return (pass_on, None);
        }
        self.deliver_query(cx, back, query);
        (pass_on, None)
    }

    /// Makes room for a query with this deadline, if possible. A full table evicts an answered query, or the one with
    /// the latest deadline: originators choose deadlines, and a thousand queries that last for years must not block all
    /// others.
    pub(crate) fn has_room(&mut self, cx: &mut Context, deadline: Time) -> bool {
        if self.pending.len() < cx.config.queries.pending_max {
            return true;
        }
        let last = self.pending.iter().map(|(id, it)| (it.responded, it.deadline, *id)).max();
        let Some((.., id)) = last.filter(|(done, until, _)| *done || *until > deadline) else { return false };
        self.pending.remove(&id);
        cx.timers.cancel(&Key::PendingQuery(id));
        true
    }

    fn deliver_query(&mut self, cx: &mut Context, back: ReturnAddress, query: &serf::Query<'_>) {
        let deadline = cx.now + Duration::from_nanos(u64::try_from(query.timeout).unwrap_or(0));
        if !self.has_room(cx, deadline) || rare!(cx, QueryRefused) {
            return cx.refuse(back.to, Refusal::Full("the table of queries to answer"));
        }
        let (id, source) = (back.id, back.node.clone());
        self.pending.insert(id, PendingQuery { back, deadline, responded: false });
        cx.timers.set(Key::PendingQuery(id), deadline);
        cx.event(Event::Query(Box::new(Query {
            id,
            name: Arc::from(query.name),
            payload: Bytes::copy_from_slice(query.payload),
            source,
            deadline,
        })));
    }

    /// A received query may no longer be answered.
    pub(crate) fn on_pending_over(&mut self, id: QueryId) {
        self.pending.remove(&id);
    }

    /// The application answers a query.
    pub(crate) fn respond(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        id: QueryId,
        payload: &[u8],
    ) -> Result<Reply, CommandError> {
        let pending = self
            .pending
            .get(&id)
            .filter(|pending| pending.deadline > cx.now)
            .ok_or(CommandError::PastDeadline)?;
        if pending.responded {
            return Err(CommandError::AlreadyResponded);
        }
        let back = pending.back.clone();
        self.send_response(cx, cluster, &back, Some(payload))?;
        if let Some(pending) = self.pending.get_mut(&id) {
            pending.responded = true;
        }
        Ok(Reply::Done)
    }

    /// Bytes of an answer that a datagram carries.
    fn datagram_max(cx: &Context, transport: &Transport) -> usize {
        transport.message_max(cx) - 1
    }

    /// Size limit of an encoded response. It exceeds a datagram only for alive members at their known address, so that
    /// a forged query cannot direct streams elsewhere.
    pub(crate) fn answer_max(
        cx: &Context,
        members: &Members,
        transport: &Transport,
        back: &ReturnAddress,
    ) -> usize {
        let limit = cx.config.queries.response_size_limit;
        let is_there = |member: &Member| member.status == Status::Alive && member.addr() == back.to;
        if back.to == members.local.addr || members.get(&back.node).is_some_and(is_there) {
            limit
        } else {
            limit.min(Self::datagram_max(cx, transport))
        }
    }

    /// Sends a response (`Some`) or an ack (`None`) to the originator, directly and through relays.
    pub(crate) fn send_response(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        back: &ReturnAddress,
        payload: Option<&[u8]>,
    ) -> Result<(), CommandError> {
        let me = cluster.members.local.name.clone();
        let response = serf::QueryResponse {
            ltime: back.id.ltime,
            id: back.id.id,
            from: &me,
            flags: if payload.is_none() { serf::QueryResponse::ACK } else { 0 },
            payload: payload.unwrap_or_default(),
        };
        let bytes = user_message(|out| response.encode(out));
        let limit = Self::answer_max(cx, &cluster.members, &cluster.transport, back);
        if bytes.len() - 1 > limit {
            return Err(CommandError::ResponseTooLarge(limit));
        }
        if back.to == cluster.members.local.addr {
            self.on_response(cx, cluster, &response);
        } else if bytes.len() - 1 > Self::datagram_max(cx, &cluster.transport) {
            return self.respond_on_stream(cx, &cluster.members, &mut cluster.transport, back, &bytes);
        } else {
            cluster.transport.packets.send_direct(cx, back.to, &bytes);
        }
        self.relay(cx, &cluster.members, &mut cluster.transport, back, &bytes);
        Ok(())
    }

    /// Sends a response that fits no datagram. Serf agents accept it too.
    fn respond_on_stream(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        back: &ReturnAddress,
        bytes: &[u8],
    ) -> Result<(), CommandError> {
        let frame = large_messages::frame_of(bytes);
        let transfers = &mut self.large.get_or_insert_default().transfers;
        if !transfers.has_room(frame.len()) {
            return Err(CommandError::TooManyResponses);
        }
        let until = self.pending.get(&back.id).map_or(cx.now + cx.config.stream.timeout, |it| it.deadline);
        let others = members.with_status(Status::Alive).saturating_sub(AT_ONCE);
        let at = cx.now + cx.rng.part_of(APART.saturating_mul(others as u32));
        let answer = Transfer::new(back.node.clone(), frame, until);
        transfers.push(at, Transfer { is_answer: true, ..answer });
        self.send_transfers(cx, members, transport);
        Ok(())
    }

    /// Sends a copy of a response through other members, in case the direct way is blocked.
    fn relay(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        back: &ReturnAddress,
        bytes: &Bytes,
    ) {
        let count = usize::from(back.relay_factor);
        if count == 0 || members.serf_len() < count + 1 {
            return;
        }
        let (addr, port) = (back.to.ip(), back.to.port());
        let relay = serf::Relay { addr, port, dest_name: &back.node, inner: &bytes[1..] };
        let message = user_message(|out| relay.encode(out));
        if message.len() - 1 > cx.config.queries.response_size_limit.min(Self::datagram_max(cx, transport)) {
            return;
        }
        let me = members.local.name.clone();
        let relays = members.random(&mut cx.rng, count, |member| {
            member.status == Status::Alive
                && member.identity.versions.protocol_max >= RELAY_SINCE
                && *member.name() != *me
        });
        for relay in relays {
            transport.packets.send_direct(cx, relay.identity.addr, &message);
        }
    }

    /// Forwards a response for a member that may not reach the originator directly.
    pub(crate) fn on_relay(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        from: SocketAddr,
        relay: &serf::Relay<'_>,
    ) {
        let to = SocketAddr::new(relay.addr, relay.port);
        let most =
            cx.config.queries.response_size_limit.min(USER_EVENT_MAX).max(cluster.transport.message_max(cx));
        if relay.inner.len() > most {
            return cx.refuse(from, Refusal::Other("a relayed query response exceeds the size limit"));
        }
        if relay.inner.first() != Some(&(SerfType::QueryResponse as u8)) {
            // Only responses are relayed; anything else would seem to come from this node.
            return cx.refuse(from, Refusal::Other("a relayed message is not a query response"));
        }
        if to != cluster.members.local.addr {
            if relay.inner.len() > Self::datagram_max(cx, &cluster.transport) {
                return cx.refuse(
                    from,
                    Refusal::Other("a relayed query response does not fit this node's packets"),
                );
            }
            let message = user_message(|out| out.extend_from_slice(relay.inner));
            return cluster.transport.packets.send_direct(cx, to, &message);
        }
        if let Ok(response) = serf::QueryResponse::decode(&relay.inner[1..]) {
            self.on_response(cx, cluster, &response);
        }
    }
}

/// Refuses queries that crash Serf agents (`core/docs/serf.md#limits`). No agent sends them, and forwarding one would
/// crash all Serf members that it reaches.
fn fatal_to_peers(query: &serf::Query<'_>) -> Option<Refusal> {
    if is_key_change(query.name) && query.payload.is_empty() {
        return Some(Refusal::Other("a key request without a key"));
    }
    let is_empty = |filter: Result<_, Malformed>| matches!(filter, Err(Malformed::Empty));
    query
        .filters
        .iter()
        .any(is_empty)
        .then_some(Refusal::Malformed { what: "filter", error: Malformed::Empty })
}
