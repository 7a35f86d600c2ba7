//! The times that are told apart, and what comes of offering something to a buffer.

use crate::lamport::LamportTime;

/// What came of offering something to a buffer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum DedupResult<T> {
    /// It is new and now remembered: deliver it and pass it on.
    Fresh(T),
    /// It was heard already.
    Duplicate,
    /// It is older than what is remembered, or its time cannot be true.
    TooOld,
    /// It is from before the time this node takes part in.
    BeforeMin,
    /// It could not be remembered within the bounds, so it must not be delivered either: it would
    /// be delivered again with each repetition.
    Full,
}

#[doc(hidden)]
pub use self::DedupResult as Heard;

/// The times a buffer still tells apart.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window {
    /// Lamport times remembered.
    pub(super) size: u64,
    /// Earlier ones are not for this node.
    pub(super) min: LamportTime,
    /// Earlier ones were dropped for their memory and count as too old.
    pub(super) floor: LamportTime,
}

impl Window {
    pub(super) fn new(size: usize) -> Self {
        Window { size: (size as u64).max(1), min: LamportTime(0), floor: LamportTime(0) }
    }

    /// The oldest time to keep once `ltime` is in, or why it is not let in.
    pub(super) fn admit<T>(
        &self,
        clock: LamportTime,
        ltime: LamportTime,
    ) -> Result<LamportTime, DedupResult<T>> {
        // A clock that has witnessed `ltime` stands behind it; hold with callers that forgot to.
        let oldest = self.oldest(clock.max(ltime.next()));
        if ltime < self.min {
            Err(DedupResult::BeforeMin)
        } else if ltime < oldest || !ltime.is_credible() {
            Err(DedupResult::TooOld)
        } else {
            Ok(oldest)
        }
    }

    /// The oldest time that is not too old.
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
pub(super) fn word<T>(heard: DedupResult<T>) -> &'static str {
    match heard {
        DedupResult::Fresh(_) => "fresh",
        DedupResult::Duplicate => "duplicate",
        DedupResult::TooOld => "too old",
        DedupResult::BeforeMin => "before min",
        DedupResult::Full => "full",
    }
}
