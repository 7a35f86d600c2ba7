//! Sends messages to single members, one stream each, with bounded concurrency and retries.

use alloc::collections::BTreeMap;
use core::time::Duration;

use bytes::Bytes;

use crate::collections::id_map::IdMap;
use crate::context::Context;
use crate::context::timers::Key;
use crate::interface::event::QueryId;
use crate::interface::holdings::ResourceUsage;
use crate::interface::input::StreamId;
use crate::interface::time::Time;
use crate::members::member::Status;
use crate::members::table::{Members, Name};
use crate::serf::Serf;
use crate::transport::Transport;
use crate::transport::streams::Purpose;

/// Messages that wait or are under way, at most.
pub(crate) const TRANSFERS_MAX: usize = 4096;
/// Streams at the same time.
const AT_ONCE_MAX: usize = 16;
/// Bytes of the answers among them.
const ANSWER_BYTES_MAX: usize = 16 << 20;
/// How often a message is sent.
const TRIES_MAX: u32 = 3;
/// Time before it is sent again, doubled each time.
const PAUSE: Duration = Duration::from_millis(250);

/// A message for one member.
#[derive(Clone, Debug)]
pub(crate) struct Transfer {
    pub(crate) to: Name,
    /// The unencrypted stream frame.
    pub(crate) message: Bytes,
    /// When it expires.
    pub(crate) until: Time,
    /// The offer that the member answers if it has the message already.
    pub(crate) offer: Option<QueryId>,
    /// The query that the message carries.
    pub(crate) query: Option<QueryId>,
    /// It is a response, whose memory is not shared.
    pub(crate) is_answer: bool,
    pub(crate) tries: u32,
}

impl Transfer {
    pub(crate) const fn new(to: Name, message: Bytes, until: Time) -> Self {
        Transfer { to, message, until, offer: None, query: None, is_answer: false, tries: 0 }
    }

    /// The bytes that count against the limit on answers.
    fn answer_len(&self) -> usize {
        if self.is_answer { self.message.len() } else { 0 }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Transfers {
    /// By earliest send time, then in order of insertion.
    waiting: BTreeMap<(Time, u64), Transfer>,
    next: u64,
    under_way: IdMap<StreamId, Transfer>,
    answer_bytes: usize,
}

impl Transfers {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len() + self.under_way.len()
    }

    pub(crate) const fn answers(&self) -> ResourceUsage {
        ResourceUsage::new("bytes of answers for streams", self.answer_bytes, ANSWER_BYTES_MAX)
    }

    /// Whether there is room for an answer of so many bytes.
    pub(crate) fn has_room(&self, answer: usize) -> bool {
        self.len() < TRANSFERS_MAX && self.answer_bytes + answer <= ANSWER_BYTES_MAX
    }

    /// Queues a transfer; returns whether there was room.
    pub(crate) fn push(&mut self, at: Time, transfer: Transfer) -> bool {
        if self.len() >= TRANSFERS_MAX {
            return false;
        }
        self.answer_bytes += transfer.answer_len();
        self.waiting.insert((at, self.next), transfer);
        self.next += 1;
        true
    }

    /// Requeues a failed transfer, up to the limit of tries.
    fn again(&mut self, cx: &mut Context, mut transfer: Transfer) {
        transfer.tries += 1;
        if transfer.tries < TRIES_MAX {
            let pause = PAUSE * (1 << transfer.tries);
            self.push(cx.now + pause + cx.rng.part_of(pause), transfer);
        }
    }
}

impl Serf {
    /// Whether a response to a query waits for a stream, or is on one.
    pub(crate) fn is_responding(&self) -> bool {
        self.large.as_ref().is_some_and(|large| large.transfers.answer_bytes > 0)
    }

    /// Sends a message on a stream, now or when others are done. Without room it is dropped.
    pub(crate) fn transfer(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        transfer: Transfer,
    ) {
        if !self.large.get_or_insert_default().transfers.push(cx.now, transfer) {
            cx.metrics.broadcasts_dropped += 1;
        }
        self.send_transfers(cx, members, transport);
    }

    /// Opens streams for the due transfers.
    pub(crate) fn send_transfers(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        let Serf { large: Some(large), open, .. } = self else { return };
        let transfers = &mut large.transfers;
        while transfers.under_way.len() < AT_ONCE_MAX {
            let Some(first) = transfers.waiting.first_entry() else { return };
            let at = first.key().0;
            if at > cx.now {
                return cx.timers.set(Key::Transfers, at);
            }
            let transfer = first.remove();
            transfers.answer_bytes -= transfer.answer_len();
            let has_it = |id| open.get(&id).is_some_and(|open| open.responses.contains(&transfer.to));
            if cx.now >= transfer.until || transfer.offer.is_some_and(has_it) {
                continue;
            }
            let member = members.get(&transfer.to).filter(|member| member.status == Status::Alive);
            let Some(addr) = member.map(|member| member.addr()) else { continue };
            match transport.dial(cx, addr, Purpose::Transfer) {
                Ok(id) => {
                    transfers.answer_bytes += transfer.answer_len();
                    transfers.under_way.insert(id, transfer);
                }
                Err(_) => transfers.again(cx, transfer),
            }
        }
    }

    /// The message for a stream that has connected.
    pub(crate) fn transferred(&self, id: StreamId) -> Option<Bytes> {
        Some(self.large.as_ref()?.transfers.under_way.get(&id)?.message.clone())
    }

    /// The receiver has closed a transfer's stream, or the stream has failed.
    pub(crate) fn on_transfer_over(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        id: StreamId,
        failed: bool,
    ) {
        let Some(large) = &mut self.large else { return };
        let Some(transfer) = large.transfers.under_way.remove(&id) else { return };
        large.transfers.answer_bytes -= transfer.answer_len();
        if failed {
            large.transfers.again(cx, transfer);
        } else if let Some(open) = transfer.query.and_then(|query| self.open.get_mut(&query)) {
            open.unreached.remove(&transfer.to);
        }
        self.send_transfers(cx, members, transport);
        self.release_large();
    }
}
