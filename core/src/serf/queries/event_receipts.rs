//! Receipts: the originator of a user event queries all members until they have it or the time is up
//! (`core/docs/serf.md#receipts-which-members-have-received-an-event`).
//!
//! Serf members ignore that query, but acknowledge a ping. That is how they are recognised.
//!
//! The query's payload is the event's Lamport time and the fingerprint of its name and payload, 8 bytes each. The
//! response is one byte.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use core::time::Duration;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::collections::shared_code::InsertAll as _;
use crate::context::timers::Key;
use crate::context::{Context, reply};
use crate::gossip::random::Waiter;
use crate::gossip::retransmit_limit::decades;
use crate::interface::command::{EventReceipts, QueryParams, Reply, Token};
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::members::member::Status;
use crate::members::table::{Members, Name};
use crate::serf::events::delivered::{EventId, fingerprint};
use crate::serf::queries::open_queries::{PING_QUERY, QueryPurpose, ReturnAddress};
use crate::serf::queries::send::retry_filter;
use crate::serf::queries::tidings_only;
use crate::serf::{Serf, Wait};

pub(crate) const QUERY: &str = "_serf_tidings-heard";

/// Applies if the command has no time-out.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest time between two queries.
const GAP_MAX: Duration = Duration::from_secs(2);
/// Gossip intervals for a query to reach all members, per decimal digit of the cluster's size.
const SPREAD: u32 = 2;
/// A response counts for this many gaps, since members may be slow.
const LATE: u32 = 4;
/// Acked pings without a receipt that identify a Serf member. One response may be lost.
const PINGS: u8 = 2;

/// Answers.
const NOT_YET: u8 = 0;
/// The member joined later, or the event is too old for it.
const NEVER: u8 = 1;
const HAS: u8 = 2;

#[derive(Clone, Debug)]
pub(crate) struct ReceiptTally {
    token: Token,
    event: EventId,
    /// The command is answered by then.
    deadline: Time,
    /// Time until the next query.
    gap: Duration,
    /// The next query is a ping.
    pings: bool,
    /// Queried members without a final response.
    awaited: BTreeSet<Name>,
    /// Each member's greatest response: a received event stays received, and responses may be reordered.
    answers: BTreeMap<Name, u8>,
    /// Pings that others have acknowledged.
    acks: BTreeMap<Name, u8>,
}

impl ReceiptTally {
    /// Whether a member's response may still change.
    fn awaits(&self, name: &str) -> bool {
        match self.answers.get(name) {
            Some(answer) => *answer == NOT_YET,
            None => self.acks.get(name).is_none_or(|acks| *acks < PINGS),
        }
    }

    fn report(&self, members: &Members) -> EventReceipts {
        let mut report = EventReceipts { ltime: self.event.0, ..EventReceipts::default() };
        for name in alive(members) {
            match self.answers.get(name) {
                Some(&HAS) => report.have += 1,
                Some(&NOT_YET) => report.lack.push(name.clone()),
                Some(_) => {}
                None if self.acks.contains_key(name) => report.cannot_say.push(name.clone()),
                None if self.awaited.contains(name) => report.silent.push(name.clone()),
                // It has just joined.
                None => {}
            }
        }
        for names in [&mut report.lack, &mut report.silent, &mut report.cannot_say] {
            names.sort_unstable();
        }
        report
    }
}

fn alive(members: &Members) -> impl Iterator<Item = &Name> {
    let alive = members.trie().iter().filter(|member| member.status == Status::Alive);
    alive.map(|member| &member.identity.name)
}

impl Serf {
    /// Sends an event, and starts to collect its receipts.
    pub(crate) fn send_tracked_event(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        token: Token,
        (name, payload, coalesce): (&str, &Bytes, bool),
        within: Duration,
    ) {
        let ltime = match self.issue_event(cx, cluster, name, payload, coalesce) {
            Ok(ltime) => ltime,
            Err(error) => return reply(cx, token, Err(error)),
        };
        // Lets the event spread before the first query.
        let gap = cx.config.gossip.interval / 2;
        let tally = ReceiptTally {
            token,
            event: (ltime, fingerprint(name, payload)),
            deadline: cx.now + if within.is_zero() { DEFAULT_TIMEOUT } else { within },
            gap: cx.config.gossip.interval * SPREAD * decades(cluster.members.with_status(Status::Alive) + 1),
            pings: false,
            awaited: BTreeSet::new(),
            answers: BTreeMap::new(),
            acks: BTreeMap::new(),
        };
        self.wait_for(cx, Wait::Receipts(Box::new(tally)), gap);
    }

    /// Sends the next query, or replies with the result.
    pub(crate) fn request_receipts(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        waiter: Waiter,
        mut tally: Box<ReceiptTally>,
    ) {
        let awaited: BTreeSet<Name> =
            alive(&cluster.members).filter(|name| tally.awaits(name)).cloned().insert_all();
        if cx.now >= tally.deadline || awaited.is_empty() {
            return reply(cx, tally.token, Ok(Reply::Heard(Box::new(tally.report(&cluster.members)))));
        }
        tally.awaited = awaited;
        let gap = tally.gap;
        let silent = tally.awaited.iter().filter(|name| !tally.answers.contains_key(*name));
        let mut params = if tally.pings && silent.clone().next().is_some() {
            let nodes = retry_filter(silent);
            QueryParams { name: PING_QUERY.into(), ack: true, nodes, ..QueryParams::default() }
        } else {
            let (ltime, print) = tally.event;
            tidings_only::params(QUERY, [ltime.0.to_be_bytes(), print.to_be_bytes()].concat().into())
        };
        params.timeout = gap.saturating_mul(LATE);
        if tally.pings {
            tally.gap = (2 * gap).min(GAP_MAX.max(gap));
        }
        tally.pings = !tally.pings;
        cx.timers.set(Key::Wait(waiter), (cx.now + gap).min(tally.deadline));
        self.waits.insert(waiter, Wait::Receipts(tally));
        // If this fails, as with too many open queries, the next round retries.
        let _ = self.send_query(cx, cluster, &params, QueryPurpose::Receipts(waiter), None);
    }

    /// A member has answered, or acknowledged a ping (`None`).
    pub(crate) fn on_receipt(
        &mut self,
        cx: &mut Context,
        members: &Members,
        waiter: Waiter,
        from: &Name,
        payload: Option<&[u8]>,
    ) {
        let Some(Wait::Receipts(tally)) = self.waits.get_mut(&waiter) else { return };
        if !tally.awaited.contains(from) {
            return;
        }
        match payload {
            Some([answer @ (NOT_YET | NEVER | HAS), ..]) => {
                let best = tally.answers.entry(from.clone()).or_insert(*answer);
                *best = (*best).max(*answer);
            }
            Some(_) => return,
            None => *tally.acks.entry(from.clone()).or_default() += 1,
        }
        if !tally.awaits(from) {
            tally.awaited.remove(from);
        }
        if tally.awaited.is_empty() {
            reply(cx, tally.token, Ok(Reply::Heard(Box::new(tally.report(members)))));
            cx.timers.cancel(&Key::Wait(waiter));
            self.waits.remove(&waiter);
        }
    }

    /// Responds whether this node has received an event.
    pub(crate) fn answer_receipt_query(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        back: &ReturnAddress,
        payload: &[u8],
    ) {
        let Some(([ltime, print], _)) = payload.as_chunks().0.split_first_chunk() else { return };
        let event = (LamportTime(u64::from_be_bytes(*ltime)), u64::from_be_bytes(*print));
        let noted = self.snapshot.as_ref().is_some_and(|snapshot| snapshot.has_recorded(event));
        let answer = if noted || self.events.holds(event.0, event.1) {
            HAS
        } else if event.0 < self.events.min().max(self.events.oldest(self.clocks.event.now())) {
            NEVER
        } else {
            NOT_YET
        };
        let _ = self.send_response(cx, cluster, back, Some(&[answer]));
    }
}
