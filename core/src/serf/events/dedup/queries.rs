//! Deduplication of queries.

use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;

use smallvec::SmallVec;

use super::window::{DedupResult, Window};
use crate::interface::lamport::LamportTime;

/// Recent queries, by Lamport time and ID.
///
/// Bounded by the configured number of times and `per_time_max` IDs per time. Allocates nothing while empty.
#[derive(Clone, Debug)]
pub struct QueryBuffer {
    window: Window,
    times: BTreeMap<LamportTime, SmallVec<[u32; 2]>>,
    per_time_max: usize,
}

impl QueryBuffer {
    /// An empty buffer for `size` Lamport times (at least 1) and `per_time_max` queries under each.
    #[must_use]
    pub fn new(size: usize, per_time_max: usize) -> Self {
        QueryBuffer { window: Window::new(size), times: BTreeMap::new(), per_time_max }
    }

    /// Refuses queries before `min` from now on. Never goes back.
    pub fn raise_min(&mut self, min: LamportTime) {
        self.window.raise_min(min);
    }

    /// Remembers a query if it is new. `clock` is the query clock after it has witnessed `ltime`.
    pub fn offer(&mut self, clock: LamportTime, ltime: LamportTime, id: u32) -> DedupResult<()> {
        let oldest = match self.window.admit(clock, ltime) {
            Ok(oldest) => oldest,
            Err(refused) => return refused,
        };
        while let Some(entry) = self.times.first_entry().filter(|entry| *entry.key() < oldest) {
            entry.remove();
        }
        match self.times.entry(ltime) {
            Entry::Occupied(known) if known.get().contains(&id) => DedupResult::Duplicate,
            Entry::Occupied(known) if known.get().len() >= self.per_time_max => DedupResult::Full,
            entry => {
                entry.or_default().push(id);
                DedupResult::Fresh(())
            }
        }
    }

    /// Whether nothing is remembered.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    /// Number of Lamport times with entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.times.len()
    }
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::super::window::word;
    use super::{DedupResult, LamportTime, QueryBuffer};

    #[test]
    fn queries_are_distinguished_by_time_and_number() {
        let mut buffer = QueryBuffer::new(4, 3);
        let mut offer = |clock, ltime, id| word(buffer.offer(LamportTime(clock), LamportTime(ltime), id));
        for (clock, ltime, id, expected) in [
            (2, 1, 7, "fresh"),
            (2, 1, 7, "duplicate"),
            (2, 1, 8, "fresh"),
            (3, 2, 7, "fresh"),
            (3, 1, 9, "fresh"),
            (3, 1, 10, "full"),
            (3, 1, 9, "duplicate"),
            (6, 1, 7, "too old"),
            (6, 5, 7, "fresh"),
            (6, u64::MAX, 7, "too old"),
        ] {
            assert_eq!(offer(clock, ltime, id), expected, "query {id} at {ltime}, clock {clock}");
        }
        buffer.raise_min(LamportTime(9));
        assert_eq!(word(buffer.offer(LamportTime(6), LamportTime(5), 1)), "before min");
    }

    #[quickcheck]
    fn any_sequence_of_queries_keeps_the_bounds(steps: Vec<(u8, u8, u32)>) -> bool {
        let mut buffer = QueryBuffer::new(8, 4);
        let mut clock = 0;
        steps.into_iter().all(|(step, back, id)| {
            clock += u64::from(step);
            let ltime = clock.saturating_sub(u64::from(back));
            let first = buffer.offer(LamportTime(clock + 1), LamportTime(ltime), id);
            let again = buffer.offer(LamportTime(clock + 1), LamportTime(ltime), id);
            (!matches!(first, DedupResult::Fresh(())) || again == DedupResult::Duplicate)
                && buffer.times.len() <= 8
                && buffer.times.values().all(|ids| ids.len() <= 4)
        })
    }
}
