//! Updates that are held back because they arrived before their owner's alive message.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use crate::interface::time::Time;
use crate::registry::record::Update;
use crate::registry::service::Text;

/// How long an update is held back: gossip about its owner is under way for no longer.
const HOLD_FOR: Duration = Duration::from_secs(10);
/// Maximum updates held back; the oldest are dropped first. When many members restart together, each receives the
/// records of the others before their alive messages.
pub(crate) const HELD_BACK_MAX: usize = 4096;
/// Encoded bytes of all of them.
const HELD_BACK_BYTES_MAX: usize = 1 << 20;
/// Maximum owners in [`Missed`].
const MISSED_MAX: usize = 1024;

#[derive(Clone, Debug)]
struct DelayedUpdate {
    until: Time,
    /// Bytes of the encoded update.
    size: usize,
    update: Update,
}

/// Owners with an update that was dropped before they became members, so that records are missing.
#[derive(Clone, Debug, Default)]
struct Missed {
    owners: BTreeSet<Text>,
    /// The set overflowed, so any owner may be affected.
    more: bool,
}

impl Missed {
    fn add(&mut self, owner: Text) {
        if self.owners.len() < MISSED_MAX {
            self.owners.insert(owner);
        } else {
            self.more |= !self.owners.contains(&owner);
        }
    }

    fn contains(&self, owner: &str) -> bool {
        self.more || self.owners.contains(owner)
    }
}

/// The updates held back, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct HeldBack {
    queue: VecDeque<DelayedUpdate>,
    bytes: usize,
    missed: Missed,
}

impl HeldBack {
    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    /// Holds an update back until its owner is a member.
    pub(crate) fn push(&mut self, now: Time, update: Update) {
        let size = update.encoded_len();
        self.queue.push_back(DelayedUpdate { until: now + HOLD_FOR, size, update });
        self.bytes += size;
        while let Some(first) = self.queue.front()
            && (self.queue.len() > HELD_BACK_MAX || self.bytes > HELD_BACK_BYTES_MAX || first.until <= now)
        {
            self.bytes -= first.size;
            self.missed.add(first.update.key().owner.clone());
            self.queue.pop_front();
        }
    }

    /// Records that an update of this owner was dropped instead of held back.
    pub(crate) fn miss(&mut self, owner: Text) {
        self.missed.add(owner);
    }

    /// Takes out the updates of an owner that is a member now. Returns them, and whether others of that owner
    /// were dropped or are too old.
    pub(crate) fn release(&mut self, now: Time, owner: &str) -> (Vec<Update>, bool) {
        let missed = self.missed.contains(owner);
        if self.queue.is_empty() {
            return (Vec::new(), missed);
        }
        let (released, kept): (VecDeque<_>, VecDeque<_>) =
            core::mem::take(&mut self.queue).into_iter().partition(|it| *it.update.key().owner == *owner);
        self.bytes = kept.iter().map(|it| it.size).sum();
        self.queue = kept;
        let count = released.len();
        let unexpired = released.into_iter().filter(|it| it.until > now);
        let unexpired: Vec<Update> = unexpired.map(|it| it.update).collect();
        let missed = missed || unexpired.len() < count;
        (unexpired, missed)
    }

    /// All records are about to be compared with another member's, which brings back what was dropped.
    pub(crate) fn forget_missed(&mut self) {
        self.missed = Missed::default();
    }
}

#[cfg(test)]
mod tests {
    use std::format;

    use super::*;
    use crate::registry::record::{Key, Kind, Stamp};

    fn deleted(owner: &str, id: &str) -> Update {
        let key = Key { owner: owner.into(), node: owner.into(), kind: Kind::Service, id: id.into() };
        Update::Delete(key, Stamp { generation: 1, version: 1 })
    }

    #[test]
    fn what_overtakes_its_owner_waits_for_a_while() {
        let mut held = HeldBack::default();
        let start = Time::ZERO;
        for (owner, id) in [("a", "1"), ("b", "1"), ("a", "2")] {
            held.push(start, deleted(owner, id));
        }
        let (updates, missed) = held.release(start + HOLD_FOR / 2, "a");
        assert_eq!((updates.len(), missed), (2, false));
        assert_eq!(held.release(start + HOLD_FOR / 2, "a"), (Vec::new(), false));
        assert_eq!(held.release(start + HOLD_FOR, "b"), (Vec::new(), true), "it has waited too long");
        for i in 0..2 * HELD_BACK_MAX {
            held.push(start, deleted("c", &format!("{i}")));
        }
        assert_eq!(held.len(), HELD_BACK_MAX);
        for i in 0..2 * HELD_BACK_MAX {
            held.push(start, deleted("c", &format!("{i:>1000}")));
        }
        assert!(held.bytes <= HELD_BACK_BYTES_MAX);
        let bytes: usize = held.queue.iter().map(|it| it.size).sum();
        assert_eq!(held.bytes, bytes);
    }

    #[test]
    fn whose_records_were_dropped_is_remembered_until_all_is_compared() {
        let mut held = HeldBack::default();
        for i in 0..=HELD_BACK_MAX {
            let owner = if i == 0 { "dropped" } else { "held" };
            held.push(Time::ZERO, deleted(owner, &format!("{i}")));
        }
        assert_eq!(held.release(Time::ZERO, "dropped"), (Vec::new(), true));
        let (updates, missed) = held.release(Time::ZERO, "held");
        assert_eq!((updates.len(), missed), (HELD_BACK_MAX, false));
        held.forget_missed();
        assert_eq!(held.release(Time::ZERO, "dropped"), (Vec::new(), false));
        // After an overflow, any owner counts as affected.
        for i in 0..=MISSED_MAX {
            held.missed.add(format!("{i}").as_str().into());
        }
        assert!(held.release(Time::ZERO, "who knows").1);
        assert_eq!(held.missed.owners.len(), MISSED_MAX);
    }
}
