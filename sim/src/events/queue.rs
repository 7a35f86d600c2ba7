//! The event queue: a hierarchical timing wheel with a sorted front.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// Buckets per level. One bucket covers a full rotation of the level below.
const BUCKETS: usize = 1 << BUCKET_BITS;
const BUCKET_BITS: u32 = 10;
/// Log2 of the bucket width at the lowest level, in nanoseconds: 2^16 ns is 65.5 µs.
const FINE_BITS: u32 = 16;
/// Number of wheel levels. One rotation takes 67 ms, 69 s and 20 h respectively.
const LEVELS: usize = 3;

/// Maximum number of empty buckets cached for reuse, and their maximum capacity.
const SPARE_MAX: usize = BUCKETS;
const SPARE_ENTRIES_MAX: usize = 256;

#[derive(Clone, Debug)]
struct Entry<T> {
    at: u64,
    /// Breaks ties between entries with the same time.
    order: u64,
    what: T,
}

impl<T> Entry<T> {
    const fn rank(&self) -> (u64, u64) {
        (self.at, self.order)
    }
}

impl<T> PartialEq for Entry<T> {
    fn eq(&self, other: &Self) -> bool {
        self.rank() == other.rank()
    }
}

impl<T> Eq for Entry<T> {}

impl<T> PartialOrd for Entry<T> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> Ord for Entry<T> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.rank().cmp(&other.rank())
    }
}

/// One level of the wheel: unsorted buckets, and a bitmap of the non-empty ones.
#[derive(Clone, Debug)]
struct Level<T> {
    buckets: Vec<Vec<Entry<T>>>,
    full: [u64; BUCKETS / 64],
}

impl<T> Level<T> {
    fn new() -> Self {
        Level { buckets: (0..BUCKETS).map(|_| Vec::new()).collect(), full: [0; BUCKETS / 64] }
    }

    fn push(&mut self, bucket: usize, entry: Entry<T>, spare: &mut Vec<Vec<Entry<T>>>) {
        let entries = &mut self.buckets[bucket];
        if entries.capacity() == 0 {
            *entries = spare.pop().unwrap_or_default();
        }
        entries.push(entry);
        self.full[bucket / 64] |= 1 << (bucket % 64);
    }

    fn take(&mut self, bucket: usize) -> Vec<Entry<T>> {
        self.full[bucket / 64] &= !(1 << (bucket % 64));
        std::mem::take(&mut self.buckets[bucket])
    }

    /// The first non-empty bucket at or after `from` in this rotation.
    fn first(&self, from: usize) -> Option<usize> {
        let mut word = from / 64;
        let mut bits = self.full.get(word)? & (u64::MAX << (from % 64));
        while bits == 0 {
            word += 1;
            bits = *self.full.get(word)?;
        }
        Some(word * 64 + bits.trailing_zeros() as usize)
    }
}

/// A priority queue of events, ordered by time, then by the order in which they were pushed.
///
/// The queue is a hierarchical timing wheel: events are grouped into buckets by time, and only the earliest bucket is
/// sorted. Push and pop therefore stay fast however many events are pending. To keep popped times in order, do not
/// schedule an event earlier than the last one popped.
///
/// ```
/// let mut queue = tidings_sim::Queue::new();
/// queue.push(20, "late");
/// queue.push(10, "first");
/// queue.push(10, "second");
/// assert_eq!(queue.pop(15), Some((10, "first")));
/// assert_eq!(queue.pop(15), Some((10, "second")));
/// assert_eq!(queue.pop(15), None, "nothing else is due by 15");
/// ```
#[derive(Clone, Debug)]
pub struct Queue<T> {
    levels: [Level<T>; LEVELS],
    /// Events too far in the future for any level.
    far: BinaryHeap<Reverse<Entry<T>>>,
    /// The lowest-level bucket that is being popped, sorted latest first.
    front: Vec<Entry<T>>,
    /// Allocations of emptied buckets, kept for reuse.
    spare: Vec<Vec<Entry<T>>>,
    /// Events pushed into the `front` bucket after it was sorted.
    newly_pushed: BinaryHeap<Reverse<Entry<T>>>,
    /// Number of the `front` bucket, counted from time 0.
    tick: u64,
    pushed: u64,
    len: usize,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Queue<T> {
    /// Creates an empty queue at time 0.
    #[must_use]
    pub fn new() -> Self {
        Queue {
            levels: std::array::from_fn(|_| Level::new()),
            far: BinaryHeap::new(),
            front: Vec::new(),
            spare: Vec::new(),
            newly_pushed: BinaryHeap::new(),
            tick: 0,
            pushed: 0,
            len: 0,
        }
    }

    /// Returns the number of events pending.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the queue has no pending events.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Schedules an event. `what` is the event, and `at` is the time at which it is due, in nanoseconds. An event in
    /// the past is due immediately.
    pub fn push(&mut self, at: u64, what: T) {
        let order = self.pushed;
        self.pushed += 1;
        self.push_ordered(at, order, what);
    }

    /// Like [`push`](Self::push), but among events with the same time, a lower `order` comes first.
    pub fn push_ordered(&mut self, at: u64, order: u64, what: T) {
        self.len += 1;
        self.enqueue(Entry { at, order, what });
    }

    fn enqueue(&mut self, entry: Entry<T>) {
        let tick = entry.at >> FINE_BITS;
        if tick <= self.tick {
            return self.newly_pushed.push(Reverse(entry));
        }
        // The highest bit in which the ticks differ selects the lowest level where both are in the same rotation.
        let level = (63 - (tick ^ self.tick).leading_zeros()) / BUCKET_BITS;
        match self.levels.get_mut(level as usize) {
            Some(wheel) => wheel.push(bucket(tick, level), entry, &mut self.spare),
            None => self.far.push(Reverse(entry)),
        }
    }

    /// Removes the earliest event, and returns it with its time in nanoseconds. Returns `None` if no event is due at or
    /// before `until`.
    pub fn pop(&mut self, until: u64) -> Option<(u64, T)> {
        while self.front.is_empty() && self.newly_pushed.is_empty() {
            if !self.advance(until) {
                return None;
            }
        }
        let newly_pushed = self.newly_pushed.peek().map(|Reverse(entry)| entry.rank());
        let front = self.front.last().map(Entry::rank);
        let (next, from_front) = match (front, newly_pushed) {
            (Some(front), Some(newly_pushed)) => (front.min(newly_pushed), front < newly_pushed),
            (Some(front), None) => (front, true),
            (None, newly_pushed) => (newly_pushed?, false),
        };
        if next.0 > until {
            return None;
        }
        let entry = if from_front { self.front.pop()? } else { self.newly_pushed.pop()?.0 };
        self.len -= 1;
        Some((entry.at, entry.what))
    }

    /// An event of the earliest bucket, which is usually the next one. It is only a hint for prefetching.
    pub(crate) fn likely_next(&self) -> Option<&T> {
        let in_next_bucket = || {
            let [lowest, ..] = &self.levels;
            lowest.buckets[lowest.first(bucket(self.tick, 0) + 1)?].iter().take(4).min()
        };
        self.front.last().or_else(in_next_bucket).map(|entry| &entry.what)
    }

    /// Advances to the next non-empty bucket. Returns `false` if none starts by `until`.
    fn advance(&mut self, until: u64) -> bool {
        let until = until >> FINE_BITS;
        for level in 0..LEVELS as u32 {
            let next = bucket(self.tick, level) + 1;
            let Some(found) = self.levels[level as usize].first(next) else { continue };
            let shift = level * BUCKET_BITS;
            let rotation = self.tick >> (shift + BUCKET_BITS) << BUCKET_BITS;
            let tick = (rotation | found as u64) << shift;
            if tick > until {
                return false;
            }
            self.tick = tick;
            let entries = self.levels[level as usize].take(found);
            self.spread(entries);
            return true;
        }
        let Some(Reverse(first)) = self.far.peek() else { return false };
        let tick = first.at >> FINE_BITS;
        if tick > until {
            return false;
        }
        self.tick = tick;
        let top = LEVELS as u32 * BUCKET_BITS;
        while let Some(Reverse(entry)) = self.far.peek()
            && entry.at >> FINE_BITS >> top == tick >> top
            && let Some(Reverse(entry)) = self.far.pop()
        {
            self.enqueue(entry);
        }
        true
    }

    /// Redistributes the entries of a bucket.
    fn spread(&mut self, mut entries: Vec<Entry<T>>) {
        if entries.iter().all(|entry| entry.at >> FINE_BITS == self.tick) {
            entries.sort_unstable_by_key(|entry| Reverse(entry.rank()));
            std::mem::swap(&mut self.front, &mut entries);
        } else {
            for entry in entries.drain(..) {
                self.enqueue(entry);
            }
        }
        if self.spare.len() < SPARE_MAX && entries.capacity() <= SPARE_ENTRIES_MAX {
            self.spare.push(entries);
        }
    }
}

const fn bucket(tick: u64, level: u32) -> usize {
    (tick >> (level * BUCKET_BITS)) as usize & (BUCKETS - 1)
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::*;

    /// Each step either pushes an event or pops up to some time. The delays are scaled to cover all levels.
    #[quickcheck]
    fn it_agrees_with_a_binary_heap(steps: Vec<(u8, u32, bool)>) -> bool {
        let mut queue = Queue::new();
        let mut model = BinaryHeap::new();
        let mut now = 0;
        for (number, (size, delay, push)) in steps.into_iter().enumerate() {
            let delay = u64::from(delay) >> (size % 32) << (size % 24);
            if push {
                queue.push(now + delay, number);
                model.push(Reverse((now + delay, number)));
            } else {
                let until = now + delay;
                while let Some(Reverse(next)) = model.peek().copied().filter(|next| next.0.0 <= until) {
                    model.pop();
                    if queue.pop(until) != Some(next) {
                        return false;
                    }
                }
                if queue.pop(until).is_some() || queue.len() != model.len() {
                    return false;
                }
                now = until;
            }
        }
        let rest = std::iter::from_fn(|| queue.pop(u64::MAX)).collect::<Vec<_>>();
        let expected: Vec<_> = std::iter::from_fn(|| model.pop().map(|Reverse(next)| next)).collect();
        rest == expected && queue.is_empty()
    }

    #[test]
    fn shuffled_ties_lose_nothing_and_keep_time() {
        let mut queue = Queue::new();
        for number in 0..1000u64 {
            queue.push_ordered(number / 10, number.wrapping_mul(0x9e37_79b9_7f4a_7c15), number);
        }
        let popped: Vec<_> = std::iter::from_fn(|| queue.pop(u64::MAX)).collect();
        assert!(popped.is_sorted_by_key(|(at, _)| *at));
        assert!(popped.iter().all(|(at, number)| number / 10 == *at));
        assert!(!popped.is_sorted(), "the order of ties changed");
        assert_eq!(popped.len(), 1000);
    }

    #[test]
    fn what_is_pushed_for_the_past_comes_next() {
        let mut queue = Queue::new();
        queue.push(1 << 40, "late");
        assert_eq!(queue.pop(1 << 40), Some((1 << 40, "late")));
        queue.push(5, "in the past");
        assert_eq!(queue.pop(1 << 40), Some((5, "in the past")));
    }
}
