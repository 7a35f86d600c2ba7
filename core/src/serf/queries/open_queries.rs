//! State of running queries: those that this node sent, and those that it may answer.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::gossip::random::Waiter;
use crate::interface::event::QueryId;
use crate::interface::time::Time;
use crate::members::table::Name;
use crate::serf::queries::expected_replies::ExpectedReplies;
use crate::serf::queries::tallies::Tally;
use crate::wire::serf_message as serf;

/// Prefix of the queries that nodes answer by themselves.
pub(crate) const INTERNAL_PREFIX: &str = "_serf_";
/// The only internal query that applications may send.
pub(crate) const PING_QUERY: &str = "_serf_ping";
/// A query with more expressions matches no member. Each takes time to compile, and one packet could carry thousands.
pub(crate) const EXPRESSIONS_MAX: usize = 32;

#[derive(Clone, Debug)]
pub(crate) struct OpenQuery {
    pub(crate) started: Time,
    pub(crate) deadline: Time,
    /// Members that replied; only the first ack and the first response of each count.
    pub(crate) acks: BTreeSet<Name>,
    pub(crate) responses: BTreeSet<Name>,
    /// Members that a large query has not reached.
    pub(crate) unreached: BTreeSet<Name>,
    /// Empty: the query lasts until its deadline.
    pub(crate) awaited: ExpectedReplies,
    pub(crate) purpose: QueryPurpose,
}

/// The consumer of a query's responses.
#[derive(Clone, Debug)]
pub(crate) enum QueryPurpose {
    /// The application, through [`Event::Answer`](crate::Event::Answer).
    Application,
    /// A tally, which counts the responses.
    Tally(Box<dyn Tally>),
    /// The receipts of an event, which are collected over several queries.
    Receipts(Waiter),
    /// No response is expected.
    OneWay,
}

/// Where the answer to a query goes.
#[derive(Clone, Debug)]
pub(crate) struct ReturnAddress {
    pub(crate) id: QueryId,
    pub(crate) to: SocketAddr,
    pub(crate) node: Name,
    pub(crate) relay_factor: u8,
}

impl ReturnAddress {
    /// Bytes a response takes beside a payload of up to `payload_max` bytes.
    pub(crate) fn response_overhead(&self, me: &str, payload_max: usize) -> usize {
        let payload = alloc::vec![0; payload_max];
        let (ltime, id) = (self.id.ltime, self.id.id);
        let response = serf::QueryResponse { ltime, id, from: me, flags: 0, payload: &payload };
        let mut encoded = Vec::new();
        response.encode(&mut encoded);
        encoded.len() - payload_max
    }
}

/// A query this node may still answer.
#[derive(Clone, Debug)]
pub(crate) struct PendingQuery {
    pub(crate) back: ReturnAddress,
    pub(crate) deadline: Time,
    pub(crate) responded: bool,
}
