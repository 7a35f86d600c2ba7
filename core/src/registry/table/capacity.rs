//! Decides what a full table keeps (`core/docs/registry.md#when-the-catalog-is-full`).
//!
//! Choosing what to drop takes a pass over all records. Each pass therefore frees a margin, or else delays the next one, so
//! that the cost per record stays constant.

use alloc::collections::{BTreeMap, BTreeSet, BinaryHeap};
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::dropped::Dropped;
use super::{Limits, MergeResult, Table};
use crate::registry::check::Check;
use crate::registry::record::{Body, Key, Kind, Record, Stamp};
use crate::registry::service::Text;

/// The margin is this fraction of each limit. Owners above their share cannot fill it with new instances.
const MARGIN: usize = 128;
/// Dropped records are fetched again once this fraction of a limit has become free.
const RELIEF: usize = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct Pressure {
    /// The largest owners, which have lost records.
    over_share: BTreeSet<Text>,
    /// Number of their records to reject before the next pass.
    backoff: usize,
    /// The last pass ran out of records to evict.
    is_exhausted: bool,
    /// The largest number of records and of bytes that the table had when it dropped something.
    peak: (usize, usize),
}

impl Limits {
    const fn less_margins(self, count: usize) -> Limits {
        let (records, bytes) = (self.records / MARGIN * count, self.bytes / MARGIN * count);
        Limits { records: self.records - records, bytes: self.bytes - bytes, ..self }
    }

    /// Whether there is room for a record that replaces `held`.
    fn admit(self, table: &Table, held: Option<&Record>, record: &Record) -> bool {
        (held.is_some() || table.records.len() < self.records) && self.admit_bytes(table, held, record)
    }

    fn admit_bytes(self, table: &Table, held: Option<&Record>, record: &Record) -> bool {
        record.bytes().saturating_sub(held.map_or(0, Record::bytes)) <= self.bytes.saturating_sub(table.bytes)
    }
}

impl Table {
    /// Stores another member's record, after making room if necessary. `old` is the version that it replaces.
    pub(super) fn put_if_room(&mut self, record: Record, old: Option<Record>) -> MergeResult {
        let key = record.key();
        if self.dropped.stamp_of(key).is_some_and(|evicted| evicted > record.stamp()) {
            return MergeResult::Known;
        }
        if self.has_room(old.as_ref(), &record) {
            return self.put(record, old, None);
        }
        self.expired.disable();
        self.pressure.peak =
            (self.pressure.peak.0.max(self.records.len()), self.pressure.peak.1.max(self.bytes));
        let is_present = !self.absent.contains_key(&key.owner);
        while is_present
            && !self.limits.admit(self, old.as_ref(), &record)
            && let Some(former) = self.evictable.pop_first()
        {
            self.take_out_where(&former, |_| true);
            self.absent.insert(former, false);
        }
        let is_too_large = !self.limits_for(&record).admit_bytes(self, old.as_ref(), &record);
        let copy = if is_too_large { self.without_output(&record) } else { None };
        if copy.is_some() && copy == old && old.as_ref().is_some_and(|it| self.dropped.originals.has_copy(it))
        {
            return MergeResult::Known;
        }
        let kept = copy.as_ref().unwrap_or(&record);
        if is_present && !self.has_room(old.as_ref(), kept) && !self.dropped.excludes(kept) {
            self.make_room(kept);
        }
        let old = self.get(key).cloned();
        if self.has_room(old.as_ref(), kept) {
            return self.put(kept.clone(), old, copy.as_ref().map(|_| &record));
        }
        self.evict(&record);
        self.evict_subject_of(&record);
        MergeResult::Full
    }

    fn has_room(&self, held: Option<&Record>, record: &Record) -> bool {
        let is_excluded =
            || self.absent.get(&record.key().owner) == Some(&false) || self.dropped.excludes(record);
        (held.is_some() || !is_excluded()) && self.limits_for(record).admit(self, held, record)
    }

    fn limits_for(&self, record: &Record) -> Limits {
        let is_limited = self.pressure.over_share.contains(&record.key().owner) && !self.has_priority(record);
        self.limits.less_margins(is_limited.into())
    }

    /// Whether a record is worth evicting the newest instances of its own owner, because it updates something that is held.
    fn has_priority(&self, record: &Record) -> bool {
        let key = record.key();
        let is_update = self.get(record.subject().as_ref().unwrap_or(key)).is_some();
        (is_update || key.is_essential()) && record.bytes() <= self.limits.bytes / RELIEF
    }

    /// A copy of a check without its output. It may reach peers, so its stamp lets the original replace it.
    fn without_output(&self, record: &Record) -> Option<Record> {
        let check = record.check().filter(|it| !it.output.is_empty())?;
        let body = Body::Check(Check { output: Text::default(), ..check.clone() }.into());
        Some(Record::of(self.seed, record.key().clone(), record.stamp().just_before(), body))
    }

    fn make_room(&mut self, record: &Record) {
        let (owner, has_priority) = (&record.key().owner, self.has_priority(record));
        let Pressure { over_share, backoff, is_exhausted, .. } = &mut self.pressure;
        if *backoff > 0 && (*is_exhausted || !has_priority && over_share.contains(owner)) {
            *backoff -= 1;
            return;
        }
        (*backoff, *is_exhausted) = (self.records.len() / MARGIN, false);
        let target = self.limits.less_margins(2);
        let needs_bytes = |table: &Table| !target.admit_bytes(table, table.get(record.key()), record);
        if needs_bytes(self) {
            self.drop_output_while(record, needs_bytes);
        }
        let size = if needs_bytes(self) { Record::bytes } else { |_: &Record| 1 };
        let mut owners = self.owners_by_size(record, size);
        let largest = owners.peek().map_or(0, |(size, _)| *size);
        for (_, owner) in owners.iter().filter(|(size, _)| *size < largest / 2) {
            self.pressure.over_share.remove(owner);
        }
        let mut candidates = BTreeMap::new();
        while !target.admit(self, self.get(record.key()), record) {
            let Some((total, largest)) = owners.pop() else {
                self.pressure.is_exhausted = true;
                return;
            };
            self.pressure.over_share.insert(largest.clone());
            if largest == *owner && !has_priority {
                return;
            }
            let groups = candidates.entry(largest.clone()).or_insert_with(|| self.eviction_order(&largest));
            if let Some(group) = groups.pop() {
                group.iter().for_each(|it| self.evict(it));
                owners.push((total - group.iter().map(size).sum::<usize>(), largest));
            }
        }
    }

    /// The other members, with the total size that their records would have together with `new`.
    fn owners_by_size(&self, new: &Record, size: fn(&Record) -> usize) -> BinaryHeap<(usize, Text)> {
        let mut totals: BTreeMap<&Text, usize> = BTreeMap::new();
        for record in self.records.iter().chain([new]) {
            *totals.entry(&record.key().owner).or_default() += size(record);
        }
        let others = totals.into_iter().filter(|(owner, _)| Some(*owner) != self.local.as_ref());
        others.map(|(owner, total)| (total, owner.clone())).collect()
    }

    /// Drops the output of checks, starting with the largest owner.
    fn drop_output_while(&mut self, new: &Record, is_needed: impl Fn(&Table) -> bool) {
        let mut owners = self.owners_by_size(new, Record::bytes);
        while let Some((_, owner)) = owners.pop() {
            let has_output = |it: &&Record| it.check().is_some_and(|check| !check.output.is_empty());
            for original in Vec::from_iter(self.of_owner(&owner).filter(has_output).cloned()) {
                let Some(copy) = self.without_output(&original).filter(|_| is_needed(self)) else { return };
                self.put(copy, Some(original.clone()), Some(&original));
            }
        }
    }

    /// An owner's records, in groups that are evicted together, from the end. The newest instances go first, because a leak
    /// has probably made them. Node checks go after all instances that depend on them.
    fn eviction_order(&self, owner: &str) -> Vec<Vec<Record>> {
        let mut groups: BTreeMap<Key, Vec<Record>> = BTreeMap::new();
        for record in self.of_owner(owner).filter(|it| !it.key().is_essential()) {
            let instance = record.subject().filter(|it| it.kind == Kind::Service);
            groups.entry(instance.unwrap_or_else(|| record.key().clone())).or_default().push(record.clone());
        }
        let mut groups = Vec::from_iter(groups);
        groups.sort_by_cached_key(|(key, _)| {
            (key.kind != Kind::Node, Reverse(key.kind), self.get(key).map_or(u64::MAX, Record::registered_at))
        });
        groups.into_iter().map(|(_, group)| group).collect()
    }

    /// Removes whichever version of this record is held, and counts this version as received.
    fn evict(&mut self, record: &Record) {
        let digest = self.dropped.originals.digest_of(record);
        self.take_out(record.key());
        match self.absent.get_mut(&record.key().owner) {
            Some(is_complete) => *is_complete = false,
            None => self.dropped.insert(record, digest),
        }
    }

    /// Evicts the instances whose health depends on a check that there is no room for.
    fn evict_subject_of(&mut self, check: &Record) {
        let Some(subject) = check.subject() else { return };
        let instances: Vec<Record> = if subject.kind == Kind::Service {
            self.get(&subject).cloned().into_iter().collect()
        } else if self.dropped.stamp_of(&subject).is_some() && subject.is_external() {
            // An external node is not shown without its record.
            return;
        } else {
            let is_on_node = |it: &&Record| it.key().kind == Kind::Service && it.key().node == subject.node;
            self.of_owner(&subject.owner).filter(is_on_node).cloned().collect()
        };
        instances.iter().for_each(|it| self.evict(it));
    }

    /// Whether this version of a record is newer than what is known, and its key has not been evicted.
    pub(crate) fn lacks(&self, key: &Key, stamp: Stamp) -> bool {
        let stamp = if self.lacks_output(key) { stamp.just_before() } else { stamp };
        self.latest(key).is_none_or(|it| it.stamp() < stamp) && self.dropped.stamp_of(key).is_none()
    }

    /// Whether this check is held without its output.
    pub(crate) fn lacks_output(&self, key: &Key) -> bool {
        !self.dropped.is_empty() && self.get(key).is_some_and(|it| self.dropped.originals.has_copy(it))
    }

    /// If there is room again, returns what was dropped, and stops counting it as received.
    pub(crate) fn take_dropped_if_room(&mut self) -> Option<Dropped> {
        if self.dropped.is_empty() {
            return None;
        }
        let (records, bytes, target) = (self.records.len(), self.bytes, self.limits.less_margins(2));
        let all_fit =
            records + self.dropped.records <= target.records && bytes + self.dropped.bytes <= target.bytes;
        let (peak_records, peak_bytes) = self.pressure.peak;
        let has_shrunk =
            records + target.records / RELIEF < peak_records || bytes + target.bytes / RELIEF < peak_bytes;
        (all_fit || has_shrunk).then(|| {
            (self.pressure, self.sketch) = (Pressure::default(), None);
            core::mem::replace(&mut self.dropped, Dropped::new(self.seed))
        })
    }

    pub(super) fn forget_dropped(&mut self, owner: &str) {
        self.dropped.remove_owner(owner);
        self.pressure.over_share.remove(owner);
    }
}
