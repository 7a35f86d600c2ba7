//! A queue of numbered items that is bounded in count, bytes and age, and knows from where on it is complete.

use std::collections::VecDeque;

/// The position of an item among all that an agent has recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) index: u64,
    /// Milliseconds since 1970.
    pub(super) time: u64,
}

pub(super) struct BoundedQueue<T> {
    /// Oldest first, each with the bytes of its texts.
    items: VecDeque<(Stamp, usize, T)>,
    bytes: usize,
    items_max: usize,
    bytes_max: usize,
    complete_after: Stamp,
}

impl<T> BoundedQueue<T> {
    pub(super) const fn new(start: Stamp, items_max: usize, bytes_max: usize) -> Self {
        BoundedQueue { items: VecDeque::new(), bytes: 0, items_max, bytes_max, complete_after: start }
    }

    /// Appends an item, and drops the oldest ones beyond the bounds.
    pub(super) fn push(&mut self, stamp: Stamp, bytes: usize, item: T) {
        // First, so that the buffer never doubles for one item too many.
        if self.items.len() == self.items_max {
            self.drop_oldest();
        }
        self.items.push_back((stamp, bytes, item));
        self.bytes += bytes;
        while self.bytes > self.bytes_max {
            self.drop_oldest();
        }
    }

    /// Drops the items from before this time.
    pub(super) fn expire(&mut self, time: u64) {
        while self.items.front().is_some_and(|(stamp, ..)| stamp.time < time) {
            self.drop_oldest();
        }
        self.complete_after.time = self.complete_after.time.max(time);
    }

    fn drop_oldest(&mut self) {
        if let Some((stamp, bytes, _)) = self.items.pop_front() {
            self.bytes -= bytes;
            self.complete_after = Stamp { time: stamp.time.max(self.complete_after.time), ..stamp };
        }
    }

    /// No item after this one has been dropped.
    pub(super) const fn complete_after(&self) -> Stamp {
        self.complete_after
    }

    /// The items with a higher index, oldest first.
    pub(super) fn after(&self, index: u64) -> impl Iterator<Item = (Stamp, &T)> {
        let first = self.items.partition_point(|(stamp, ..)| stamp.index <= index);
        self.items.range(first..).map(|(stamp, _, item)| (*stamp, item))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bound_drops_the_oldest_items() {
        let stamp = |n| Stamp { index: n, time: 10 * n };
        for (sizes, expired, retained, complete_after) in [
            (&[1, 1, 1][..], 0, &[1, 2, 3][..], stamp(0)),
            (&[1, 1, 1, 1, 1], 0, &[3, 4, 5], stamp(2)),
            (&[60, 40, 1], 0, &[2, 3], stamp(1)),
            (&[1, 101], 0, &[], stamp(2)),
            (&[1, 1, 1], 25, &[3], Stamp { index: 2, time: 25 }),
        ] {
            let mut queue = BoundedQueue::new(stamp(0), 3, 100);
            (1..).zip(sizes).for_each(|(n, bytes)| queue.push(stamp(n), *bytes, n));
            queue.expire(expired);
            assert_eq!(queue.after(0).map(|(_, n)| *n).collect::<Vec<_>>(), retained, "{sizes:?}");
            assert_eq!(queue.complete_after(), complete_after, "{sizes:?}");
        }
    }
}
