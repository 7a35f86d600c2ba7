//! The deduplication window, and the result of a check for duplicates.

use crate::interface::lamport::LamportTime;

/// The result of offering a message to a buffer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum DedupResult<T> {
    /// It is new and now recorded: deliver and forward it.
    Fresh(T),
    /// It was received before.
    Duplicate,
    /// It is older than the window, or its time is implausible.
    TooOld,
    /// It predates this node's participation.
    BeforeMin,
    /// The buffer has no room for it. It must not be delivered, or each duplicate would be delivered too.
    Full,
}

#[doc(hidden)]
pub use self::DedupResult as Heard;

/// The Lamport times for which a buffer detects duplicates.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    /// Lamport times remembered.
    pub(super) size: u64,
    /// Earlier ones are not for this node.
    pub(super) min: LamportTime,
    /// Earlier ones were evicted and count as too old.
    pub(super) floor: LamportTime,
}

impl Window {
    pub(super) fn new(size: usize) -> Self {
        Window { size: (size as u64).max(1), min: LamportTime(0), floor: LamportTime(0) }
    }

    /// The oldest time to retain once `ltime` is added, or why it is refused.
    pub(super) fn admit<T>(
        &self,
        clock: LamportTime,
        ltime: LamportTime,
    ) -> Result<LamportTime, DedupResult<T>> {
        // A clock that has witnessed `ltime` is past it; tolerate callers that skipped that step.
        let oldest = self.oldest(clock.max(ltime.next()));
        if ltime < self.min {
            Err(DedupResult::BeforeMin)
        } else if ltime < oldest || !ltime.is_credible() {
            Err(DedupResult::TooOld)
        } else {
            Ok(oldest)
        }
    }

    /// The oldest time within the window.
    pub(super) fn oldest(&self, clock: LamportTime) -> LamportTime {
        self.floor.max(LamportTime(clock.0.saturating_sub(self.size)))
    }

    pub(super) fn raise_min(&mut self, min: LamportTime) {
        if min.is_credible() {
            self.min = self.min.max(min);
        }
    }
}

/// An outcome in a word, for the tables of tests.
#[cfg(test)]
pub(super) fn word<T>(result: DedupResult<T>) -> &'static str {
    match result {
        DedupResult::Fresh(_) => "fresh",
        DedupResult::Duplicate => "duplicate",
        DedupResult::TooOld => "too old",
        DedupResult::BeforeMin => "before min",
        DedupResult::Full => "full",
    }
}
