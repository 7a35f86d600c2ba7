//! Tracks which user events a node has delivered to its application. The record is saved in the node's snapshot file,
//! so that a restart does not deliver them again (`core/docs/serf.md#snapshot`).

use alloc::collections::BTreeSet;
use alloc::string::String;
use core::fmt::Write as _;

use crate::collections::hash;
use crate::interface::lamport::LamportTime;

/// Limit of individually recorded events. Beyond it the oldest time is dropped, and all events up to that time count as
/// delivered.
const NOTES_MAX: usize = 4096;
/// Maximum size of a record in the file.
const NOTE_BYTES: u64 = 48;

/// An event's Lamport time, and the fingerprint of its name and payload.
pub(crate) type EventId = (LamportTime, u64);

/// Distinguishes events of one time, on disk and between members. The same on all platforms.
pub(crate) fn fingerprint(name: &str, payload: &[u8]) -> u64 {
    hash::mix(hash::bytes(0, name.as_bytes()), hash::bytes(0, payload))
}

/// The user events that a node delivered to its application before a restart, and must not deliver again.
///
/// Before restarting a node, [read](Self::read) this value from the node's snapshot file, which also holds the
/// [`Restored`](crate::Restored) state. Pass the value in [`config.events.told`](crate::config::Events::told).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeliveredEvents {
    /// Earlier events were delivered, or predate this node's participation. Zero: it has not participated.
    from: LamportTime,
    /// The latest time received or sent.
    last_received: LamportTime,
    /// The events delivered since `from`.
    notes: BTreeSet<EventId>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `DeliveredEvents`")]
pub type Told = DeliveredEvents;

impl DeliveredEvents {
    /// Reads the delivered events from the contents of a snapshot file. Unrelated lines and an incomplete last line are
    /// skipped.
    ///
    /// `rejoin` is the node's [`rejoin_after_leave`](crate::Config::rejoin_after_leave) setting. If it is `false`,
    /// events recorded before the node last left the cluster are discarded.
    ///
    /// If the file records only the Lamport time of the latest event, as Serf's snapshots do, all events up to that
    /// time count as delivered.
    #[must_use]
    pub fn read(file: &[u8], rejoin: bool) -> DeliveredEvents {
        let mut delivered = DeliveredEvents::default();
        for line in file.split_inclusive(|byte| *byte == b'\n').filter_map(|line| line.strip_suffix(b"\n")) {
            if line != b"leave" {
                let _ = core::str::from_utf8(line).ok().and_then(|line| delivered.take(line));
            } else if !rejoin {
                delivered = DeliveredEvents::default();
            }
        }
        delivered
    }

    /// Applies a line; `None` if it is not about events.
    fn take(&mut self, line: &str) -> Option<()> {
        let time = |text: &str| text.parse().ok().map(LamportTime).filter(|time| time.is_credible());
        let (word, rest) = line.split_once(": ")?;
        match word {
            "# events-from" => self.advance_to(time(rest)?),
            "# heard" => self.on_received(time(rest)?),
            "# told" => {
                let (ltime, print) = rest.split_once(' ')?;
                self.note((time(ltime)?, u64::from_str_radix(print, 16).ok()?));
            }
            "event-clock" => {
                let ltime = time(rest)?;
                self.on_received(ltime);
                if ltime.0 > 0 && self.notes.range((ltime, 0)..=(ltime, u64::MAX)).next().is_none() {
                    self.advance_to(ltime.next());
                }
            }
            _ => return None,
        }
        Some(())
    }

    /// Returns whether the user event with this Lamport time, name and payload counts as already delivered. Events sent
    /// before this node first joined the cluster also count.
    #[must_use]
    pub fn contains(&self, ltime: LamportTime, name: &str, payload: &[u8]) -> bool {
        ltime < self.from || self.is_noted((ltime, fingerprint(name, payload)))
    }

    /// Returns the number of recent events that are recorded individually, at most 4096. Older events are not counted,
    /// because they are recorded only as "everything before this Lamport time was delivered".
    #[must_use]
    pub fn len(&self) -> usize {
        self.notes.len()
    }

    /// Returns whether no events are recorded individually. Older events may still count as delivered; see
    /// [`len`](Self::len).
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.notes.is_empty()
    }

    pub(crate) fn is_noted(&self, note: EventId) -> bool {
        self.notes.contains(&note)
    }

    /// The first time whose events this node delivers; zero before it participates.
    pub(crate) const fn from(&self) -> LamportTime {
        self.from
    }

    pub(crate) const fn last_received(&self) -> LamportTime {
        self.last_received
    }

    /// A time after all delivered events.
    pub(crate) fn next(&self) -> LamportTime {
        self.notes.last().map_or(self.from, |(last, _)| last.next().max(self.from))
    }

    pub(crate) fn on_received(&mut self, ltime: LamportTime) {
        self.last_received = self.last_received.max(ltime);
    }

    /// Treats all earlier events as delivered.
    pub(crate) fn advance_to(&mut self, from: LamportTime) {
        if from > self.from {
            self.from = from;
            self.notes = self.notes.split_off(&(from, 0));
        }
    }

    pub(crate) fn note(&mut self, note: EventId) {
        if note.0 < self.from {
            return;
        }
        self.on_received(note.0);
        self.notes.insert(note);
        if self.notes.len() > NOTES_MAX
            && let Some((oldest, _)) = self.notes.first()
        {
            self.advance_to(oldest.next());
        }
    }

    /// Maximum size of all records in the file.
    pub(crate) fn size(&self) -> u64 {
        self.notes.len() as u64 * NOTE_BYTES
    }

    /// Writes all records. The caller appends the latest delivered time.
    pub(crate) fn write(&self, out: &mut String) {
        if self.from.0 > 0 {
            let _ = writeln!(out, "# events-from: {}", self.from);
        }
        if self.last_received.0 > 0 {
            let _ = writeln!(out, "# heard: {}", self.last_received);
        }
        for note in &self.notes {
            write_note(*note, out);
        }
    }
}

pub(crate) fn write_note((ltime, print): EventId, out: &mut String) {
    let _ = writeln!(out, "# told: {ltime} {print:016x}");
}

#[cfg(test)]
mod tests {
    use std::string::{String, ToString};
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::{DeliveredEvents, LamportTime, NOTE_BYTES, NOTES_MAX, fingerprint, write_note};

    fn line(ltime: u64, name: &str) -> String {
        let mut line = String::new();
        write_note((LamportTime(ltime), fingerprint(name, b"")), &mut line);
        line
    }

    fn is_delivered(delivered: &DeliveredEvents, ltime: u64, name: &str) -> bool {
        delivered.contains(LamportTime(ltime), name, b"")
    }

    /// Computed by an independent implementation.
    #[test]
    fn fingerprints_are_the_same_everywhere() {
        for (name, payload, print) in
            [("", "", 0xf351_c696_1e93_55af), ("deploy", "v1", 0xd9be_088c_1901_d873)]
        {
            assert_eq!(fingerprint(name, payload.as_bytes()), print, "{name} {payload}");
        }
        assert_ne!(fingerprint("ab", b"c"), fingerprint("a", b"bc"));
    }

    #[test]
    fn the_rules_line_by_line() {
        let (a5, b5, a7) = (line(5, "a"), line(5, "b"), line(7, "a"));
        let noted = std::format!("# events-from: 3\n{a5}event-clock: 5\n# heard: 8\n{a7}event-clock: 7\n");
        for (file, rejoin, delivered, undelivered) in [
            (String::new(), false, &[][..], &[(0, "a"), (1, "a")][..]),
            // Of another program, or an older version.
            ("event-clock: 7\n".into(), false, &[(7, "a"), (7, "b"), (1, "a")], &[(8, "a")]),
            ("event-clock: 0\n".into(), false, &[], &[(0, "a"), (1, "a")]),
            (
                noted.clone(),
                false,
                &[(2, "x"), (5, "a"), (7, "a")],
                &[(3, "a"), (5, "b"), (6, "a"), (8, "a")],
            ),
            (std::format!("{noted}{b5}"), false, &[(5, "a"), (5, "b")], &[(6, "a")]),
            // The other program appended to the file.
            (std::format!("{noted}event-clock: 9\n"), false, &[(6, "a"), (9, "a")], &[(10, "a")]),
            (std::format!("{noted}leave\n"), false, &[], &[(2, "x"), (5, "a")]),
            (std::format!("{noted}leave\n"), true, &[(2, "x"), (5, "a")], &[(6, "a")]),
            // Torn.
            (std::format!("{noted}event-clock: 90"), false, &[(5, "a")], &[(6, "a"), (8, "a")]),
            (
                "# told: x 1\n# told: 1\n# told: 1 zz\n# heard: -1\n#\n# told\n".into(),
                false,
                &[],
                &[(1, "a")],
            ),
        ] {
            let read = DeliveredEvents::read(file.as_bytes(), rejoin);
            for (ltime, name) in delivered {
                assert!(is_delivered(&read, *ltime, name), "{name} at {ltime} is delivered in {file:?}");
            }
            for (ltime, name) in undelivered {
                assert!(!is_delivered(&read, *ltime, name), "{name} at {ltime} is not delivered in {file:?}");
            }
        }
    }

    #[test]
    fn notes_are_bounded_and_what_has_no_room_counts_as_delivered() {
        let mut delivered = DeliveredEvents::default();
        for ltime in 1..=NOTES_MAX as u64 + 10 {
            delivered.note((LamportTime(ltime), ltime));
        }
        assert_eq!((delivered.len(), delivered.from()), (NOTES_MAX, LamportTime(11)));
        assert!(is_delivered(&delivered, 10, "whatever"));
        let longest = (LamportTime::LAST_CREDIBLE, u64::MAX);
        let mut out = String::new();
        write_note(longest, &mut out);
        assert!(out.len() as u64 <= NOTE_BYTES, "{out:?}");
    }

    #[quickcheck]
    fn what_was_written_is_read_again(from: u8, events: Vec<(u8, u8)>) -> bool {
        let mut delivered = DeliveredEvents::default();
        delivered.advance_to(LamportTime(from.into()));
        for (ltime, name) in events {
            delivered.note((LamportTime(ltime.into()), fingerprint(&(name % 4).to_string(), b"")));
        }
        let mut file = String::new();
        delivered.write(&mut file);
        let latest = delivered.next().0.saturating_sub(1);
        let _ = core::fmt::Write::write_fmt(&mut file, format_args!("event-clock: {latest}\n"));
        let read = DeliveredEvents::read(file.as_bytes(), false);
        read.from() == delivered.from() && read.notes == delivered.notes && read.next() == delivered.next()
    }
}
