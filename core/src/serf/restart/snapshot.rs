//! The snapshot, which saves the live members and Lamport clocks so that a node can rejoin after a restart
//! (`core/docs/serf.md#snapshot`).
//!
//! The snapshot is an append-only text file that is compacted when it grows too long. This module only produces the
//! lines. The program that runs the node writes them to disk, and [`restore`](crate::serf::restart::restore) parses
//! them after a restart.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt::Write as _;
use core::net::SocketAddr;
use core::time::Duration;

use bytes::Bytes;

use crate::collections::shared_code::InsertAll as _;
use crate::interface::lamport::LamportTime;
use crate::interface::output::Persist;
use crate::interface::time::Time;
use crate::serf::events::delivered::{DeliveredEvents, EventId, write_note};
use crate::serf::restart::restore::Restored;

/// Time between writes of the member clock, and between flushes.
const INTERVAL: Duration = Duration::from_millis(500);
/// A file up to this size is never compacted.
const SIZE_MIN: u64 = 128 << 10;
/// File size per alive member that triggers compaction: twice a generous line.
const SIZE_PER_MEMBER: u64 = 256;
/// Maximum number of failed members that are kept. The next run keeps dialing them.
const FAILED_MAX: usize = 16;
/// Shows that a node without ordered delivery has been in a cluster, even if no event has advanced its clock.
const PARTICIPATION: &str = "# events-from: 1";

/// Produces the contents of a node's snapshot file, which saves the live members and Lamport clocks so that the node
/// can rejoin after a restart.
///
/// This type does no I/O. After recording a change, call [`poll`](Self::poll) to get the data to write. Memory use
/// grows with the number of live members, up to the limit passed to [`new`](Self::new).
#[derive(Clone, Debug)]
pub struct Snapshot {
    alive: BTreeMap<Arc<str>, SocketAddr>,
    /// The members in `alive` that have failed, oldest first.
    failed: Vec<Arc<str>>,
    members_max: usize,
    /// Remember the members across a leave.
    rejoin: bool,
    /// The last values written.
    clock: LamportTime,
    event_clock: LamportTime,
    query_clock: LamportTime,
    /// `None`: only the time of the last event is recorded.
    delivered: Option<DeliveredEvents>,
    /// Members are not recorded after a leave. Events are, if the node will rejoin.
    left: bool,
    /// When the members from earlier runs were last compared with those of the cluster.
    pub(crate) pruned_at: Option<Time>,
    /// An earlier run was in a cluster, and has recorded which events it skipped.
    pub(crate) was_member: bool,
    /// This run or an earlier one has been in a cluster without ordered delivery.
    pub(crate) is_participating: bool,
    /// Lines not handed out yet.
    pending: String,
    /// Bytes of the file, with the pending ones.
    size: u64,
    last_flush: Time,
    flush: bool,
    /// The file must be rewritten, whatever its size.
    rewrite: bool,
    /// When to write the member clock; set while it has moved on.
    clock_due: Option<Time>,
}

impl Snapshot {
    /// Creates a writer that appends to the file that `restored` was read from, and records at most `members_max`
    /// members. If `rejoin` is set, the file keeps its member list when this node leaves the cluster, so that the node
    /// can rejoin after a restart.
    #[must_use]
    pub fn new(restored: &Restored, rejoin: bool, members_max: usize, now: Time) -> Self {
        Snapshot {
            alive: restored.alive.iter().map(|(name, addr)| (Arc::from(name.as_str()), *addr)).insert_all(),
            failed: Vec::new(),
            members_max,
            rejoin,
            clock: restored.clock,
            event_clock: restored.event_clock,
            query_clock: restored.query_clock,
            delivered: None,
            left: false,
            pruned_at: None,
            was_member: false,
            is_participating: false,
            pending: String::new(),
            size: restored.size,
            last_flush: now,
            flush: false,
            rewrite: restored.torn,
            clock_due: None,
        }
    }

    /// Records that a member joined or came back. `clock` is the current Lamport time for joins and leaves.
    pub fn joined(&mut self, now: Time, clock: LamportTime, name: &Arc<str>, addr: SocketAddr) {
        // A name with a line break would be read as something else.
        let recordable =
            !name.contains('\n') && (self.alive.len() < self.members_max || self.alive.contains_key(name));
        if !self.left && recordable {
            self.alive.insert(name.clone(), addr);
            self.failed.retain(|it| it != name);
            self.line(now, format_args!("alive: {name} {addr}"));
        }
        self.write_clock(now, clock);
    }

    /// Records that a member left or failed. `clock` is the current Lamport time for joins and leaves.
    pub fn gone(&mut self, now: Time, clock: LamportTime, name: &str) {
        if !self.left && !name.contains('\n') {
            self.alive.remove(name);
            self.failed.retain(|it| **it != *name);
            self.line(now, format_args!("not-alive: {name}"));
        }
        self.write_clock(now, clock);
    }

    /// Keeps a member that has failed, because it may be this node that is cut off. Drops the one that failed longest ago.
    pub(crate) fn keep_failed(&mut self, now: Time, clock: LamportTime, name: &Arc<str>) {
        if !self.left && self.alive.contains_key(name) && !self.failed.contains(name) {
            self.failed.push(name.clone());
        }
        if self.failed.len() > FAILED_MAX {
            let oldest = self.failed.remove(0);
            self.gone(now, clock, &oldest);
        }
        self.write_clock(now, clock);
    }

    /// The members that the next run would try to rejoin.
    pub(crate) const fn members(&self) -> &BTreeMap<Arc<str>, SocketAddr> {
        &self.alive
    }

    /// Makes the snapshot track delivered user events individually, instead of only the latest event's Lamport time.
    /// Call this at startup, so that a restarted node can tell the events that it missed from those it already
    /// delivered.
    ///
    /// `earlier` is the record [read](DeliveredEvents::read) from the existing file. The snapshot adds to that record,
    /// and preserves it when the file is compacted.
    pub fn note_events(&mut self, earlier: DeliveredEvents) {
        self.delivered = Some(earlier);
    }

    /// Records the Lamport time of a received user event, so that the node's event clock resumes from there after a
    /// restart.
    pub fn event(&mut self, now: Time, ltime: LamportTime) {
        match &mut self.delivered {
            _ if self.left && !self.rejoin => {}
            // It is delivered later. Record its time now, in case this node sent it.
            Some(delivered) if ltime > delivered.last_received() => {
                delivered.on_received(ltime);
                self.line(now, format_args!("# heard: {ltime}"));
            }
            None if ltime > self.event_clock => {
                self.event_clock = ltime;
                self.line(now, format_args!("event-clock: {ltime}"));
            }
            _ => {}
        }
    }

    /// Records the first time whose events this node delivers.
    pub(crate) fn start_participating(&mut self, now: Time, from: LamportTime) {
        let Some(delivered) =
            self.delivered.as_mut().filter(|delivered| !self.left && from > delivered.from())
        else {
            return;
        };
        delivered.advance_to(from);
        self.line(now, format_args!("# events-from: {from}"));
        let last = last_seen(from);
        if last > self.event_clock {
            self.event_clock = last;
            self.line(now, format_args!("event-clock: {last}"));
        }
    }

    /// Without ordered delivery, records that this node is in a cluster and has skipped the events before `from`.
    pub(crate) fn note_participation(&mut self, now: Time, from: LamportTime) {
        self.event(now, last_seen(from));
        if !self.left && !core::mem::replace(&mut self.is_participating, true) && self.event_clock.0 == 0 {
            self.line(now, format_args!("{PARTICIPATION}"));
        }
    }

    /// Whether an earlier run has delivered an event.
    pub(crate) fn was_delivered(&self, ltime: LamportTime, name: &str, payload: &[u8]) -> bool {
        self.delivered
            .as_ref()
            .is_some_and(|delivered| !delivered.is_empty() && delivered.contains(ltime, name, payload))
    }

    /// Whether an event is individually recorded as delivered.
    pub(crate) fn has_recorded(&self, note: EventId) -> bool {
        self.delivered.as_ref().is_some_and(|delivered| delivered.is_noted(note))
    }

    /// Records events as delivered, and returns the lines that must be on disk before delivery. Events before `oldest`
    /// cannot arrive again. `None`: deliveries are not recorded.
    pub(crate) fn record_delivery(&mut self, oldest: LamportTime, notes: &[EventId]) -> Option<Bytes> {
        // After a leave without rejoin, the next run starts empty.
        let delivered = self.delivered.as_mut().filter(|_| !self.left || self.rejoin)?;
        let (mut lines, before) = (String::new(), self.event_clock);
        for note in notes {
            delivered.note(*note);
            write_note(*note, &mut lines);
            self.event_clock = self.event_clock.max(note.0);
        }
        delivered.advance_to(oldest);
        // For Serf and older versions: events up to this time are old.
        if self.event_clock > before {
            let _ = writeln!(lines, "event-clock: {}", self.event_clock);
        }
        self.size += lines.len() as u64;
        Some(lines.into())
    }

    /// Records the Lamport time of a received query, so that the node does not handle the query again after a restart.
    /// Call this for every query, including internal ones that the application never sees.
    pub fn query(&mut self, now: Time, ltime: LamportTime) {
        if !self.left && ltime > self.query_clock {
            self.query_clock = ltime;
            self.line(now, format_args!("query-clock: {ltime}"));
        }
    }

    /// Records that this node left the cluster gracefully. The node will not rejoin when it restarts, unless the
    /// `rejoin` argument of [`new`](Self::new) was `true`.
    pub fn leave(&mut self, now: Time) {
        if self.left {
            return;
        }
        self.left = true;
        if !self.rejoin {
            self.alive.clear();
        }
        self.line(now, format_args!("leave"));
        self.flush = true;
    }

    /// Prepares the last write before the node stops. `clock` is the current Lamport time for joins and leaves, which
    /// is saved. Call [`poll`](Self::poll) afterward to get the data to write and flush.
    pub fn shutdown(&mut self, now: Time, clock: LamportTime) {
        self.write_clock(now, clock);
        self.flush = true;
    }

    /// Schedules the node's Lamport clock for joins and leaves to be saved within 500 ms, if the clock has advanced
    /// since it was last saved. `clock` is its current value. [`poll_timeout`](Self::poll_timeout) returns when the
    /// write is due.
    pub fn observe_clock(&mut self, now: Time, clock: LamportTime) {
        if self.clock_due.is_none() && last_seen(clock) > self.clock {
            self.clock_due = Some(now + INTERVAL);
        }
    }

    /// Returns when to call [`handle_timeout`](Self::handle_timeout), or `None` if no write is scheduled.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        self.clock_due
    }

    /// Saves the node's Lamport clock for joins and leaves, if the deadline from [`poll_timeout`](Self::poll_timeout)
    /// has been reached. `clock` is the clock's current value. Late and extra calls are harmless.
    pub fn handle_timeout(&mut self, now: Time, clock: LamportTime) {
        if self.clock_due.is_some_and(|due| due <= now) {
            self.write_clock(now, clock);
        }
    }

    /// Returns what the caller must write to the snapshot file, or `None` if nothing is pending. This is usually new
    /// lines to append. If the file has grown too long or ends with an incomplete line, it is a replacement for the
    /// whole file.
    #[must_use]
    pub fn poll(&mut self) -> Option<Persist> {
        if self.pending.is_empty() && !self.flush && !self.rewrite {
            return None;
        }
        let flush = core::mem::take(&mut self.flush);
        let lines = core::mem::take(&mut self.pending);
        let notes = self.delivered.as_ref().map_or(0, DeliveredEvents::size);
        let size_max = SIZE_MIN.max(self.alive.len() as u64 * SIZE_PER_MEMBER).max(2 * notes);
        if self.rewrite || self.size > size_max {
            self.rewrite = false;
            let lines = self.compact();
            self.size = lines.len() as u64;
            return Some(Persist::Replace { lines });
        }
        Some(Persist::Append { lines: lines.into(), flush })
    }

    /// Returns a compact replacement for the snapshot file, which holds the current state without the history of
    /// changes.
    ///
    /// The result never records that this node left the cluster. After [`leave`](Self::leave), the member list is empty
    /// unless the `rejoin` argument of [`new`](Self::new) was `true`.
    #[must_use]
    pub fn compact(&self) -> Bytes {
        let mut lines = String::new();
        for (name, addr) in &self.alive {
            let _ = writeln!(lines, "alive: {name} {addr}");
        }
        if let Some(delivered) = self.delivered.as_ref().filter(|_| !self.left || self.rejoin) {
            delivered.write(&mut lines);
        } else if self.is_participating && self.event_clock.0 == 0 && (!self.left || self.rejoin) {
            let _ = writeln!(lines, "{PARTICIPATION}");
        }
        let (clock, event, query) = (self.clock, self.event_clock, self.query_clock);
        let _ = writeln!(lines, "clock: {clock}\nevent-clock: {event}\nquery-clock: {query}");
        lines.into()
    }

    /// Writes the last time seen if it is greater than the one written last.
    fn write_clock(&mut self, now: Time, clock: LamportTime) {
        self.clock_due = None;
        let seen = last_seen(clock);
        if seen > self.clock {
            self.clock = seen;
            self.line(now, format_args!("clock: {seen}"));
        }
    }

    fn line(&mut self, now: Time, line: core::fmt::Arguments<'_>) {
        let before = self.pending.len();
        let _ = writeln!(self.pending, "{line}");
        self.size += (self.pending.len() - before) as u64;
        if now > self.last_flush + INTERVAL {
            self.last_flush = now;
            self.flush = true;
        }
    }
}

/// The greatest time that a clock has witnessed: one less than its value.
fn last_seen(clock: LamportTime) -> LamportTime {
    LamportTime(clock.0.saturating_sub(1))
}

#[cfg(test)]
mod tests;
