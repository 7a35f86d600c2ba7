//! Sending queries and collecting their responses (`core/docs/serf.md#queries`).

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::gossip::random::Class;
use crate::gossip::retransmit_limit::decades;
use crate::interface::command::{CommandError, QueryParams, Reply, Token};
use crate::interface::event::{Answer, AnswerKind, Event, QueryId};
use crate::members::member::Status;
use crate::members::table::{Members, Name};
use crate::serf::queries::decline::is_decline;
use crate::serf::queries::expected_replies::{ExpectedReplies, QUERIES_SINCE};
use crate::serf::queries::filter::check_expression;
use crate::serf::queries::open_queries::{
    EXPRESSIONS_MAX, INTERNAL_PREFIX, OpenQuery, PING_QUERY, QueryPurpose, ReturnAddress,
};
use crate::serf::{Serf, user_message};
use crate::wire::serf_message::{self as serf, Filters, encode_filters};

/// Bytes of member names that the node filter of a repeated query may take.
const NAMES_BYTES_MAX: usize = 512;

/// The node filter that repeats a query to some members. Empty, which selects all members, if the names are too long.
pub(crate) fn retry_filter<'a>(names: impl Iterator<Item = &'a Name> + Clone) -> Vec<String> {
    let fits = names.clone().map(|name| name.len()).sum::<usize>() <= NAMES_BYTES_MAX;
    if fits { names.map(|name| String::from(&**name)).collect() } else { Vec::new() }
}

impl Serf {
    /// Sends a query of the application.
    pub(crate) fn command_query(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        token: Token,
        params: &QueryParams,
    ) {
        let internal = params.name.starts_with(INTERNAL_PREFIX);
        if internal && !(params.name == PING_QUERY && params.payload.is_empty()) {
            return reply(cx, token, Err(CommandError::ReservedQuery));
        }
        if let Err(error) = self.send_query(cx, cluster, params, QueryPurpose::Application, Some(token)) {
            reply(cx, token, Err(error));
        }
    }

    /// Sends a query. With a token, the command's reply precedes the first response.
    pub(crate) fn send_query(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        params: &QueryParams,
        purpose: QueryPurpose,
        token: Option<Token>,
    ) -> Result<QueryId, CommandError> {
        self.start_query(cx, cluster, params, purpose, token).map(|(id, _)| id)
    }

    /// Like [`send_query`](Self::send_query), but also returns what [`receive_query`](Self::receive_query) has left unanswered
    /// on this node.
    pub(super) fn start_query(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        params: &QueryParams,
        purpose: QueryPurpose,
        token: Option<Token>,
    ) -> Result<(QueryId, Option<ReturnAddress>), CommandError> {
        if cx.config.protocol < QUERIES_SINCE {
            return Err(CommandError::NotSupported);
        }
        if self.open.len() >= cx.config.queries.open_max {
            return Err(CommandError::TooManyQueries);
        }
        if params.tags.len() > EXPRESSIONS_MAX {
            let count = params.tags.len();
            return Err(CommandError::Invalid(alloc::format!(
                "the query filters by {count} tags; at most {EXPRESSIONS_MAX} are allowed"
            )));
        }
        for (tag, expression) in &params.tags {
            if let Err(reason) = check_expression(expression) {
                return Err(CommandError::Invalid(alloc::format!(
                    "invalid regular expression {expression:?} for tag {tag:?}: {reason}"
                )));
            }
        }
        let timeout = if params.timeout.is_zero() {
            self.default_timeout(cx, &cluster.members)
        } else {
            params.timeout
        };
        let mut filters = Vec::new();
        encode_filters(&params.nodes, &params.tags, &mut filters);
        let me = cluster.members.local.name.clone();
        let message = serf::Query {
            ltime: self.clocks.query.now(),
            id: cx.rng.u32() & 0x7fff_ffff,
            addr: cluster.members.local.addr.ip(),
            port: cluster.members.local.addr.port(),
            filters: Filters::from_encoded(&filters).unwrap_or_default(),
            flags: if params.ack { serf::Query::ACK } else { 0 },
            relay_factor: params.relay_factor,
            timeout: i64::try_from(timeout.as_nanos()).unwrap_or(i64::MAX),
            name: &params.name,
            payload: &params.payload,
            source_node: &me,
        };
        let bytes = user_message(|out| message.encode(out));
        if bytes.len() - 1 > cx.config.queries.size_limit {
            return Err(CommandError::QueryTooLarge(cx.config.queries.size_limit));
        }
        if bytes.len() > cluster.transport.message_max(cx)
            && self.open.len() + 1 >= cx.config.queries.open_max
        {
            // The offer of a large one is a query itself.
            return Err(CommandError::TooManyQueries);
        }
        let id = QueryId { ltime: message.ltime, id: message.id };
        let deadline = cx.now + timeout;
        // An explicit time-out means waiting for unknown members too.
        let until_deadline = !params.timeout.is_zero() || !matches!(purpose, QueryPurpose::Application);
        let awaited = if until_deadline {
            ExpectedReplies::default()
        } else {
            ExpectedReplies::new(&cluster.members, params)
        };
        let (acks, responses) = (BTreeSet::new(), BTreeSet::new());
        let unreached = BTreeSet::new();
        self.open.insert(
            id,
            OpenQuery { started: cx.now, deadline, acks, responses, unreached, awaited, purpose },
        );
        cx.timers.set(Key::OpenQuery(id), deadline);
        if let Some(token) = token {
            reply(cx, token, Ok(Reply::QueryStarted { id, timeout }));
        }
        let (_, unanswered) = self.receive_query(cx, cluster, cluster.members.local.addr, &message);
        self.broadcast(cx, cluster, Class::Query, bytes, None);
        Ok((id, unanswered))
    }

    /// How long answers are awaited by default (`core/docs/serf.md#queries`).
    pub(crate) fn default_timeout(&self, cx: &Context, members: &Members) -> Duration {
        let alive = members.with_status(Status::Alive);
        let mult = cx.config.queries.timeout_mult.saturating_mul(decades(alive + 1));
        cx.config.gossip.interval.saturating_mul(mult)
    }

    /// An ack or a response came back.
    pub(crate) fn on_response(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        response: &serf::QueryResponse<'_>,
    ) {
        if is_decline(response) {
            return self.on_decline(cx, cluster, response);
        }
        let id = QueryId { ltime: response.ltime, id: response.id };
        // Bounds the responders, which can hardly outnumber the members.
        let most = 2 * cluster.members.len() + 64;
        let Some(open) = self.open.get_mut(&id) else { return };
        if cx.now > open.deadline {
            // The timer that closes it is late.
            return;
        }
        let metrics = &mut cx.metrics;
        let (repliers, received, duplicates) = if response.is_ack() {
            (&mut open.acks, &mut metrics.query_acks, &mut metrics.query_duplicate_acks)
        } else {
            (&mut open.responses, &mut metrics.query_responses, &mut metrics.query_duplicate_responses)
        };
        let counted = repliers.len() < most && !repliers.contains(response.from);
        if !counted {
            *duplicates += 1;
            return;
        }
        let from: Name = response.from.into();
        repliers.insert(from.clone());
        open.unreached.remove(&from);
        let payload = response.payload;
        *received += 1;
        match &mut open.purpose {
            QueryPurpose::Application => {
                let kind = if response.is_ack() {
                    AnswerKind::Ack { from }
                } else {
                    AnswerKind::Response { from, payload: Bytes::copy_from_slice(payload) }
                };
                let last = open.awaited.on_reply(response.from, response.is_ack());
                cx.event(Event::Answer(Answer { query: id, kind }));
                if last {
                    self.on_query_over(cx, cluster, id);
                }
            }
            QueryPurpose::Tally(tally) => {
                if !response.is_ack() && tally.count(cx.now, &cluster.members, &from, payload) {
                    self.on_query_over(cx, cluster, id);
                }
            }
            QueryPurpose::Receipts(waiter) => {
                let waiter = *waiter;
                self.on_receipt(cx, &cluster.members, waiter, &from, (!response.is_ack()).then_some(payload));
            }
            QueryPurpose::OneWay => {}
        }
    }

    /// Stops waiting for the replies of a departed member.
    pub(crate) fn stop_expecting(&mut self, cx: &mut Context, cluster: &mut Cluster, name: &str) {
        let over =
            self.open.iter_mut().filter_map(|(id, open)| open.awaited.drop_member(name).then_some(*id));
        for id in over.collect::<Vec<_>>() {
            self.on_query_over(cx, cluster, id);
        }
    }

    /// Closes a query, at its deadline or after its last expected reply.
    pub(crate) fn on_query_over(&mut self, cx: &mut Context, cluster: &mut Cluster, id: QueryId) {
        cx.timers.cancel(&Key::OpenQuery(id));
        let open = self.open.remove(&id);
        debug_assert!(open.is_some(), "a query is closed once, by its deadline or its last answer");
        let Some(open) = open else { return };
        match open.purpose {
            QueryPurpose::Application => {
                if !open.unreached.is_empty() {
                    let members = open.unreached.into_iter().collect();
                    cx.event(Event::Unasked { query: id, members });
                }
                let after = cx.now.min(open.deadline).since(open.started);
                cx.event(Event::Answer(Answer { query: id, kind: AnswerKind::Done { after } }));
            }
            QueryPurpose::Tally(tally) => tally.finish(self, cx, cluster),
            QueryPurpose::Receipts(_) | QueryPurpose::OneWay => {}
        }
    }
}
