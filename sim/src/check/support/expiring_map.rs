//! A map that drops entries that were not written recently.

use std::hash::Hash;
use std::time::Duration;

use tidings_core::Time;

use crate::util::hash::FastMap;

/// Longer than any packet stays in flight, and than any probe lasts, including its indirect probes.
const RETENTION: Duration = Duration::from_secs(60);
/// Smaller maps are not swept.
const FEW: usize = 4096;

/// A map that stores the time of the last `put` with each value.
#[derive(Clone, Debug)]
pub(crate) struct ExpiringMap<K, V = ()> {
    entries: FastMap<K, (Time, V)>,
    /// The size that triggers the next sweep.
    most: usize,
    retention: Duration,
}

impl<K, V> Default for ExpiringMap<K, V> {
    fn default() -> Self {
        ExpiringMap::with_retention(RETENTION)
    }
}

impl<K, V> ExpiringMap<K, V> {
    pub(crate) fn with_retention(retention: Duration) -> Self {
        ExpiringMap { entries: FastMap::default(), most: FEW, retention }
    }
}

impl<K: Hash + Eq, V: Default> ExpiringMap<K, V> {
    /// Inserts or renews an entry, and returns its value. The amortized cost of sweeping is about that of inserting.
    pub(crate) fn put(&mut self, key: K, now: Time) -> &mut V {
        if self.entries.len() >= self.most {
            self.entries.retain(|_, (at, _)| now.since(*at) < self.retention);
            self.most = FEW.max(2 * self.entries.len());
        }
        let (at, value) = self.entries.entry(key).or_insert_with(|| (now, V::default()));
        *at = now;
        value
    }

    pub(crate) fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key).map(|(_, value)| value)
    }

    pub(crate) fn contains(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_forgets_what_is_old_and_nothing_else() {
        let at = |seconds: u64| Time::ZERO + Duration::from_secs(seconds);
        let mut expiring_map: ExpiringMap<u64> = ExpiringMap::default();
        for key in 0..FEW as u64 - 1 {
            expiring_map.put(key, at(key % 2 * 50));
        }
        expiring_map.put(0, at(50));
        expiring_map.put(FEW as u64 - 1, at(50));
        expiring_map.put(u64::MAX, at(70));
        assert!(expiring_map.contains(&0), "it was put again");
        assert!(expiring_map.contains(&1) && expiring_map.contains(&u64::MAX));
        assert!(!expiring_map.contains(&2), "70 s old");
        assert_eq!(expiring_map.entries.len(), FEW / 2 + 2);
        for key in 0..FEW as u64 {
            expiring_map.put(FEW as u64 + key, at(71));
        }
        assert_eq!(expiring_map.entries.len(), FEW * 3 / 2 + 2, "it grows with what is recent");
    }
}
