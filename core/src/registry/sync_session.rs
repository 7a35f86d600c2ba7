//! An anti-entropy session: two members find the difference of their registries on a stream, and exchange it.
//!
//! The dialling side sends coded symbols of its records until the other side has decoded the difference. That side then
//! requests the records it lacks, and sends those that the dialler lacks:
//!
//! ```text
//! dialled                      accepted
//!    |--- hello, symbols --------->|
//!    |<-- more --------------------|   until the difference is known
//!    |--- symbols ---------------->|
//!    |<-- need --------------------|
//!    |--- updates ---------------->|   what was needed
//!    |<-- updates -----------------|   what else differs, and newer versions of what was sent
//!    |--- updates ---------------->|   newer versions of what was sent
//! ```
//!
//! Where one side has next to nothing, or the difference is very large, both send everything. The side
//! that has nothing left to send closes. Updates travel in frames of bounded size; only a few may be on
//! their way before the other side has confirmed one.

mod outgoing;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use self::outgoing::Outgoing;
use super::anti_entropy::baseline::Baseline;
use super::anti_entropy::frames::{Frame, NEED_PER_FRAME, read_timed_updates, read_updates};
use super::anti_entropy::receipt::Receipt;
use super::interner::Interner;
use super::record::{Record, Update};
use super::sketch::{Decoder, Difference, Sketch, SketchError};
use super::table::{FULL_KEY, SHARED_KEY, Table};
use crate::interface::error::{Malformed, Refusal};
use crate::interface::time::Time;
use crate::wire::message::malformed;

/// Symbols sent with the hello: enough to find one changed record, mostly.
const SYMBOLS_FIRST: usize = 4;
/// Symbols in one frame at most.
const SYMBOLS_PER_FRAME: usize = 4096;
/// Symbols in one session at most. For a difference that needs more, both sides send everything.
const SYMBOLS_MAX: usize = 1 << 17;
/// Digests that may be requested in one session: no more than the symbols can reveal.
const NEED_MAX: usize = SYMBOLS_MAX;
/// Both sides send everything where one has so many times the records of the other.
const UNEVEN: usize = 8;
/// A session that may bring this many records is a large transfer.
const LARGE: usize = 1024;
/// Frames of updates that may be on their way before the other side has confirmed one.
const WINDOW: usize = 4;

/// Returns how long a record has left, if it is a property with a TTL.
pub(crate) type TimeLeft<'a> = &'a dyn Fn(&Record) -> Option<Duration>;

/// One side of a session.
#[derive(Clone, Debug)]
pub(crate) struct SyncSession {
    role: Role,
    phase: Phase,
    baseline: Baseline,
    outgoing: Outgoing,
    /// Newer versions of records that the other side sent.
    replies: Vec<Update>,
    /// How many of the received updates were new.
    pub(crate) applied: usize,
    /// There were too many of those to gossip.
    pub(crate) exceeds_gossip: bool,
    /// How many more records this side has than the dialing side. Zero on that side.
    surplus: isize,
    /// Symbols sent or received so far.
    symbols: usize,
    /// When the last frame arrived.
    pub(crate) last_frame: Time,
    /// When the session is cut off; `None` until the first frame has arrived.
    pub(crate) until: Option<Time>,
    /// The other side waits for a frame of updates, even if it is empty.
    awaited: bool,
    /// The other side has sent some of its updates, and not yet the last.
    halfway: bool,
    /// The peer opened this session to compare all records, not to fetch some.
    pub(crate) has_accepted_comparison: bool,
    /// This side dialed to compare the records of absent owners too.
    pub(crate) includes_absent: bool,
    /// The peer's address, once it has sent a frame.
    pub(crate) peer: Option<SocketAddr>,
    /// The peer has not finished its own first sync. If it dialed, only the number of its records shows that.
    pub(crate) is_peer_incomplete: bool,
    /// The first message, until the stream is connected.
    opening: Option<Vec<u8>>,
    /// Only on the dialing side of a handover, and only if the peer can confirm it.
    pub(crate) receipt: Option<Receipt>,
    /// How long the properties in the last frame have left, by digest.
    pub(crate) times_left: BTreeMap<u64, Duration>,
}

/// Why this side takes part.
#[derive(Clone, Debug)]
enum Role {
    /// Dialled to compare all records.
    Dialler {
        sketch: Sketch,
        /// Digests of the records that the other side has requested so far.
        needed: Vec<u64>,
    },
    /// Was dialled.
    Accepter { decoder: Option<Decoder>, lacking: MissingRecords },
    /// Dialled to fetch some records.
    Fetcher,
    /// Dialled to deliver one update.
    Pusher(Update),
}

/// What the dialling side lacks.
#[derive(Clone, Debug)]
enum MissingRecords {
    /// The records with these digests, in ascending order.
    These(Vec<u64>),
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The difference is being found.
    Comparing,
    /// This side sends updates, and closes after them if `last`.
    Sending {
        last: bool,
    },
    /// The other side sends updates, and this one closes after them if `last`.
    Receiving {
        last: bool,
    },
    /// The other side has sent everything; now this one may.
    ReadyToSend,
    Over,
}

impl SyncSession {
    fn new(role: Role, phase: Phase, baseline: Baseline) -> Self {
        SyncSession {
            role,
            phase,
            baseline,
            outgoing: Outgoing::default(),
            replies: Vec::new(),
            applied: 0,
            exceeds_gossip: false,
            surplus: 0,
            symbols: 0,
            last_frame: Time::ZERO,
            until: None,
            awaited: false,
            halfway: false,
            has_accepted_comparison: false,
            includes_absent: false,
            peer: None,
            is_peer_incomplete: false,
            opening: None,
            receipt: None,
            times_left: BTreeMap::new(),
        }
    }

    /// The dialling side of a session that compares all records, with sketches of this key.
    pub(crate) fn compare(table: &mut Table, key: u32) -> Self {
        Self::compare_eagerly(table, key, SYMBOLS_FIRST)
    }

    /// The same, with `count` symbols in the hello. More symbols save round trips.
    pub(crate) fn compare_eagerly(table: &mut Table, key: u32, count: usize) -> Self {
        let baseline = Baseline::new(table, key);
        let mut sketch = table.sketch(key);
        sketch.grow(count, baseline.digests());
        let mut symbols = Vec::new();
        sketch.encode(0..count, &mut symbols);
        let records = u32::try_from(baseline.len()).unwrap_or(u32::MAX);
        let hello = Frame::Hello { key, records, symbols: &symbols }.encode();
        let role = Role::Dialler { sketch, needed: Vec::new() };
        SyncSession {
            opening: Some(hello),
            includes_absent: key == FULL_KEY,
            symbols: count,
            ..Self::new(role, Phase::Comparing, baseline)
        }
    }

    /// The dialling side of a session that fetches the records of these deletions' keys.
    pub(crate) fn fetch(pending: &[Update]) -> Self {
        let mut keys = Vec::new();
        pending.iter().for_each(|update| update.encode(&mut keys));
        let session = Self::new(Role::Fetcher, Phase::Receiving { last: true }, Baseline::default());
        SyncSession { opening: Some(Frame::Fetch(&keys).encode()), ..session }
    }

    /// The dialling side of a session that delivers one update in small messages. It claims to have no records, so that the
    /// peer asks for all of them.
    pub(crate) fn push(update: Update) -> Self {
        let hello = Frame::Hello { key: SHARED_KEY, records: 0, symbols: &[] }.encode();
        SyncSession {
            opening: Some(hello),
            ..Self::new(Role::Pusher(update), Phase::Comparing, Baseline::default())
        }
    }

    /// The side that was dialled.
    pub(crate) fn accept() -> Self {
        let role = Role::Accepter { decoder: None, lacking: MissingRecords::These(Vec::new()) };
        Self::new(role, Phase::Comparing, Baseline::default())
    }

    /// The first message, to be sent as soon as the stream is connected.
    pub(crate) fn take_opening(&mut self) -> Option<Vec<u8>> {
        self.opening.take()
    }

    /// Whether the session compares all records with a peer that has the catalog, so that its end proves this side current.
    pub(crate) const fn brings_whole_catalog(&self) -> bool {
        (self.has_accepted_comparison || matches!(self.role, Role::Dialler { .. }))
            && !self.is_peer_incomplete
    }

    pub(crate) const fn has_connected(&self) -> bool {
        self.opening.is_none()
    }

    /// Whether this side may be about to receive many records. Each record that only this side has explains up to two
    /// symbols.
    pub(crate) fn is_large(&self) -> bool {
        self.applied >= LARGE
            || (self.symbols / 2).saturating_add_signed(self.surplus.saturating_neg()) >= LARGE
    }

    /// Whether nothing is lost if the stream ends now.
    pub(crate) fn is_over(&self) -> bool {
        match self.phase {
            Phase::Over | Phase::Sending { last: true } => true,
            // This side has requested records, and none has arrived.
            Phase::Receiving { last: false } if matches!(self.role, Role::Accepter { .. }) => false,
            // The other side closes when it has nothing to send.
            Phase::Receiving { .. } => !self.halfway && !matches!(self.role, Role::Fetcher),
            Phase::Comparing | Phase::ReadyToSend | Phase::Sending { last: false } => false,
        }
    }

    /// Handles a frame of the other side. The updates in it are returned, to be merged before the next
    /// call of [`advance`](Self::advance); newer versions of them go to [`reply`](Self::reply).
    ///
    /// # Errors
    /// Why the session cannot go on.
    pub(crate) fn on_frame(
        &mut self,
        bytes: &[u8],
        table: &mut Table,
        texts: &mut Interner,
        out: &mut Vec<Vec<u8>>,
    ) -> Result<Vec<Update>, Refusal> {
        let frame = Frame::decode(bytes).map_err(fault)?;
        if matches!((&frame, &self.role), (Frame::Updates { .. }, Role::Dialler { .. }))
            && self.phase == Phase::Comparing
        {
            // The other side lacks nothing.
            self.phase = Phase::Receiving { last: false };
        }
        match (frame, self.phase) {
            (Frame::Updates { updates, last }, Phase::Receiving { last: then_over }) => {
                let (updates, times_left) =
                    read_timed_updates(updates, table.seed(), texts).map_err(fault)?;
                self.times_left = times_left;
                self.receipt.iter_mut().for_each(|it| it.on_received(&updates));
                self.halfway = !last;
                if last {
                    self.phase = if then_over { Phase::Over } else { Phase::ReadyToSend };
                } else {
                    out.push(Frame::Credit.encode());
                }
                return Ok(updates);
            }
            (Frame::Credit, Phase::Sending { .. }) => {
                self.outgoing.credit = (self.outgoing.credit + 1).min(WINDOW);
            }
            // The credit crossed the last frame on its way.
            (Frame::Credit, _) => {}
            (Frame::Incomplete, _) => self.is_peer_incomplete = true,
            (Frame::Full, _) => self.receipt = None,
            (frame, Phase::Comparing) => self.on_comparing(frame, table, texts, out)?,
            _ => return Err(UNEXPECTED),
        }
        Ok(Vec::new())
    }

    fn on_comparing(
        &mut self,
        frame: Frame<'_>,
        table: &mut Table,
        texts: &mut Interner,
        out: &mut Vec<Vec<u8>>,
    ) -> Result<(), Refusal> {
        match (frame, &mut self.role) {
            (Frame::More(count), Role::Dialler { sketch, .. }) => {
                let end = self.symbols + usize::from(count).min(SYMBOLS_PER_FRAME);
                if end > SYMBOLS_MAX {
                    return Err(UNEXPECTED);
                }
                sketch.grow(end, self.baseline.digests());
                let mut symbols = Vec::new();
                sketch.encode(self.symbols..end, &mut symbols);
                self.symbols = end;
                out.push(Frame::Symbols(&symbols).encode());
                Ok(())
            }
            (Frame::Need { digests, last }, Role::Dialler { needed, .. }) => {
                needed.extend(digests.as_chunks().0.iter().map(|digest| u64::from_be_bytes(*digest)));
                if needed.len() > NEED_MAX {
                    return Err(Refusal::Full("the list of requested records"));
                }
                if last {
                    needed.sort_unstable();
                    let needed = core::mem::take(needed);
                    self.send(Outgoing::new(select(&self.baseline, &needed)), false);
                }
                Ok(())
            }
            (Frame::NeedAll, Role::Dialler { .. }) => {
                self.send(Outgoing::everything(self.baseline.clone(), table, []), false);
                Ok(())
            }
            (Frame::NeedAll, Role::Pusher(update)) => {
                let outgoing = Outgoing::new([update.clone()]);
                self.send(outgoing, true);
                Ok(())
            }
            (Frame::Hello { key, records, symbols }, Role::Accepter { decoder: None, .. }) => {
                // A peer that only pushes an update claims to have no records.
                self.has_accepted_comparison = records > 0;
                self.baseline = Baseline::new(table, key);
                let (here, there) = (self.baseline.len(), records as usize);
                self.surplus = here.wrapping_sub(there) as isize;
                self.is_peer_incomplete = UNEVEN * there <= here;
                if UNEVEN * here.min(there) <= here.max(there) {
                    self.need_all(out);
                    return Ok(());
                }
                let decoder = Decoder::new(table.sketch(key), SYMBOLS_MAX);
                self.decode(decoder, symbols, out)
            }
            (Frame::Symbols(symbols), Role::Accepter { decoder, .. }) => match decoder.take() {
                Some(decoder) => self.decode(decoder, symbols, out),
                None => Err(UNEXPECTED),
            },
            (Frame::Fetch(keys), Role::Accepter { decoder: None, .. }) => {
                let pending = read_updates(keys, table.seed(), texts).map_err(fault)?;
                let known = pending.iter().filter_map(|update| table.latest(update.key()));
                self.send(Outgoing::new(known), false);
                Ok(())
            }
            _ => Err(UNEXPECTED),
        }
    }

    /// Takes the next symbols of the other side's records.
    fn decode(
        &mut self,
        mut decoder: Decoder,
        symbols: &[u8],
        out: &mut Vec<Vec<u8>>,
    ) -> Result<(), Refusal> {
        match decoder.accept(symbols, self.baseline.digests()) {
            Ok(false) if symbols.is_empty() => return Err(UNEXPECTED),
            Ok(false) => {
                let had = decoder.received();
                self.symbols = had;
                // Small steps while symbols beyond the last one needed are the greater part of the cost,
                // larger ones later, which save round trips.
                let step = if had < 128 { had / 4 } else { had / 2 };
                let more = step.clamp(3, SYMBOLS_PER_FRAME).min(SYMBOLS_MAX - had);
                out.push(Frame::More(more as u16).encode());
                self.role =
                    Role::Accepter { decoder: Some(decoder), lacking: MissingRecords::These(Vec::new()) };
            }
            Ok(true) => self.need(decoder.into_difference().unwrap_or_default(), out),
            Err(SketchError::TooManySymbols) => self.need_all(out),
            Err(_) => return Err(Refusal::Other("the peer sent inconsistent catalog sync data")),
        }
        Ok(())
    }

    fn need(&mut self, difference: Difference, out: &mut Vec<Vec<u8>>) {
        let Difference { only_remote, only_local } = difference;
        self.role = Role::Accepter { decoder: None, lacking: MissingRecords::These(only_local) };
        if only_remote.is_empty() {
            self.awaited = true;
            self.phase = Phase::ReadyToSend;
            return;
        }
        self.phase = Phase::Receiving { last: false };
        let mut parts = only_remote.chunks(NEED_PER_FRAME).peekable();
        while let Some(part) = parts.next() {
            let digests: Vec<u8> = part.iter().flat_map(|digest| digest.to_be_bytes()).collect();
            out.push(Frame::Need { digests: &digests, last: parts.peek().is_none() }.encode());
        }
    }

    fn need_all(&mut self, out: &mut Vec<Vec<u8>>) {
        self.role = Role::Accepter { decoder: None, lacking: MissingRecords::All };
        self.phase = Phase::Receiving { last: false };
        out.push(Frame::NeedAll.encode());
    }

    fn send(&mut self, outgoing: Outgoing, last: bool) {
        match &mut self.receipt {
            Some(receipt) if outgoing.all.end() > 0 => receipt.on_full_exchange(&outgoing.all),
            Some(receipt) => receipt.on_needed(&outgoing.list),
            None => {}
        }
        self.outgoing = outgoing;
        self.phase = Phase::Sending { last };
    }

    /// Queues a newer version of a record that the other side sent.
    pub(crate) fn reply(&mut self, newer: Update) {
        self.replies.push(newer);
    }

    /// Sends what the window allows, and returns whether to close the stream.
    pub(crate) fn advance(&mut self, table: &Table, time_left: TimeLeft<'_>, out: &mut Vec<Vec<u8>>) -> bool {
        if self.phase == Phase::ReadyToSend {
            self.start_sending(table);
        }
        while let Phase::Sending { last } = self.phase
            && self.outgoing.credit > 0
        {
            self.outgoing.credit -= 1;
            let (updates, done) = self.outgoing.next_frame(table, time_left);
            out.push(Frame::Updates { updates: &updates, last: done }.encode());
            if done {
                self.outgoing = Outgoing::default();
                let close = matches!(self.role, Role::Accepter { .. });
                self.phase = if last { Phase::Over } else { Phase::Receiving { last: close } };
            }
        }
        self.phase == Phase::Over
    }

    /// Decides what to send, now that the other side has sent everything.
    fn start_sending(&mut self, table: &Table) {
        // A reply may have been queued before its owner stamped it with its current health.
        let replies =
            core::mem::take(&mut self.replies).into_iter().map(|it| table.newer_than(&it).unwrap_or(it));
        let (outgoing, last) = match &self.role {
            Role::Accepter { lacking: MissingRecords::All, .. } => {
                (Outgoing::everything(self.baseline.clone(), table, replies), false)
            }
            Role::Accepter { lacking: MissingRecords::These(digests), .. } => {
                // What the other side has just sent may have replaced some.
                let holds = |update: &Update| table.latest(update.key()).as_ref() == Some(update);
                let lacking = select(&self.baseline, digests).filter(holds);
                (Outgoing::new(lacking.chain(replies)), false)
            }
            Role::Dialler { .. } | Role::Fetcher | Role::Pusher(_) => (Outgoing::new(replies), true),
        };
        let awaited = core::mem::take(&mut self.awaited);
        if awaited || outgoing.peek().is_some() {
            self.send(outgoing, last)
        } else {
            self.phase = Phase::Over
        }
    }
}

const UNEXPECTED: Refusal = Refusal::Other("unexpected message during a catalog sync");

fn fault(error: Malformed) -> Refusal {
    malformed("registry message", error)
}

/// The records with these digests, which are in ascending order.
fn select<'a>(baseline: &'a Baseline, digests: &'a [u64]) -> impl Iterator<Item = Update> + 'a {
    let found = move |record: &&Record| digests.binary_search(&baseline.digest_of(record)).is_ok();
    // Without any digest, the pass over all records is spared.
    let records = (!digests.is_empty()).then(|| baseline.records()).into_iter().flatten();
    records.filter(found).map(|record| Update::Put(record.clone()))
}

#[cfg(test)]
mod tests;
