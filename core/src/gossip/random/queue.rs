//! One queue of broadcasts: least sent first, then longest, then newest.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use bytes::Bytes;

/// What a broadcast is about; a newer one about the same replaces it.
#[derive(Clone, Debug)]
pub(super) enum Subject {
    Member(Arc<str>),
    /// A number that stands for a key of the registry.
    Topic(u64),
}

/// Names the wait for a broadcast, which ends when that was sent often enough or is dropped.
pub(crate) type Waiter = u64;

/// A message's sort key: least sent first, then longest, then newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    pub(super) transmits: u32,
    /// Messages fit a packet, so their lengths fit here.
    pub(super) len: Reverse<u32>,
    pub(super) id: Reverse<u64>,
}

const _: () = assert!(size_of::<Rank>() == 16, "a rank is moved with each transmission");

#[derive(Clone, Debug)]
pub(super) struct Broadcast {
    pub(super) rank: Rank,
    pub(super) bytes: Bytes,
    pub(super) about: Option<Subject>,
    pub(super) waiter: Option<Waiter>,
}

/// Which broadcast of a queue; stays the same from its first transmission to its last.
pub(super) type Slot = u32;

/// Broadcasts stay in their slots; a transmission changes only their rank.
#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    pub(super) order: BTreeMap<Rank, Slot>,
    slots: Vec<Option<Broadcast>>,
    free: Vec<Slot>,
}

impl Queue {
    /// The message to take next into `free` bytes: in the least sent tier that has one fitting,
    /// the longest that fits.
    pub(super) fn fitting(&self, free: usize, from_tier: u32) -> Option<(Rank, Slot)> {
        let free = u32::try_from(free).unwrap_or(u32::MAX);
        let mut tier = from_tier;
        loop {
            let start = Rank { transmits: tier, len: Reverse(free), id: Reverse(u64::MAX) };
            let (rank, slot) = self.order.range(start..).next()?;
            if rank.transmits == tier {
                return Some((*rank, *slot));
            }
            tier = rank.transmits;
        }
    }

    pub(super) fn awaits(&self, waiter: Waiter) -> bool {
        self.slots.iter().flatten().any(|broadcast| broadcast.waiter == Some(waiter))
    }

    pub(super) fn put(&mut self, broadcast: Broadcast) -> Slot {
        let rank = broadcast.rank;
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() as Slot - 1
        });
        self.slots[slot as usize] = Some(broadcast);
        self.order.insert(rank, slot);
        slot
    }

    /// A broadcast that is queued, whether it is in the order or not.
    pub(super) fn get_mut(&mut self, slot: Slot) -> Option<&mut Broadcast> {
        let broadcast = self.slots.get_mut(slot as usize).and_then(Option::as_mut);
        debug_assert!(broadcast.is_some(), "no reference to a slot outlives its broadcast");
        broadcast
    }

    /// Takes a broadcast out, whether it is in the order or not.
    pub(super) fn take(&mut self, slot: Slot) -> Option<Broadcast> {
        let rank = self.get_mut(slot)?.rank;
        self.order.remove(&rank);
        self.free.push(slot);
        let broadcast = self.slots[slot as usize].take();
        if self.free.len() == self.slots.len() {
            // Frees the memory of an empty queue.
            (self.slots, self.free) = (Vec::new(), Vec::new());
        }
        broadcast
    }
}
