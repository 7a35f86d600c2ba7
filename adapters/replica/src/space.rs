//! How much data a disk can hold, and when to compact. The single store uses the same rules.
//!
//! A compaction writes a second copy of the data before it frees anything. A store that has no room for that copy can
//! never shrink again, so its data must stay below half of the disk, and its log must stay within the rest.

use std::fmt;

/// The use of one disk, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// The free space plus the store's own files. Only other programs change it.
    pub capacity: u64,
    /// The last compacted copy of the data.
    pub snapshot: u64,
    /// The changes since then.
    pub log: u64,
    /// The size that the next compacted copy will have.
    pub data: u64,
}

/// What a store has room for, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Room {
    /// The size to which the data may grow.
    pub size_max: u64,
    /// The free space, less the writes that are on their way to the disk.
    pub free: u64,
}

impl Room {
    pub const UNLIMITED: Room = Room { size_max: Space::UNKNOWN, free: Space::UNKNOWN };
}

impl Space {
    /// The capacity of a disk that cannot be measured.
    pub const UNKNOWN: u64 = 1 << 52;

    /// The most data that fits twice, and leaves the log a quarter of the disk or `log_min`.
    #[must_use]
    pub fn size_max(capacity: u64, log_min: u64) -> u64 {
        capacity.saturating_sub(log_min.max(capacity / 4)) / 2
    }

    #[must_use]
    pub const fn free(&self) -> u64 {
        self.capacity.saturating_sub(self.snapshot + self.log)
    }

    /// What remains for the log during a compaction.
    pub(crate) fn log_max(&self) -> u64 {
        self.capacity.saturating_sub(self.snapshot.max(self.data) + self.data)
    }

    /// Whether writes must wait for a compaction, which also copies the end of the log.
    #[must_use]
    pub fn is_crowded(&self, queued: u64) -> bool {
        self.log + queued > self.log_max() / 2
    }

    /// Whether a compaction fits and is worthwhile. `outdated` counts the bytes that were logged or deleted since the last
    /// one. Unless the disk is small, they must exceed both the data and `bytes_min`.
    #[must_use]
    pub fn is_compaction_due(&self, outdated: u64, bytes_min: u64) -> bool {
        let usual = bytes_min.max(self.snapshot.min(self.data));
        self.data <= self.free() && outdated > usual.min(self.log_max() / 4).max(bytes_min / 256)
    }
}

/// Shows a number of bytes to people.
pub struct Size(pub u64);

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match [(30, "GiB"), (20, "MiB"), (10, "KiB")].into_iter().find(|(shift, _)| self.0 >> shift > 0) {
            Some((shift, unit)) => write!(f, "{:.1} {unit}", self.0 as f64 / f64::from(1 << shift)),
            None => write!(f, "{} bytes", self.0),
        }
    }
}
