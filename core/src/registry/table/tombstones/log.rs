//! Tombstones in the order of their arrival, packed into blocks.
//!
//! A cluster whose IDs never repeat keeps every member at `registry.tombstones_max`, so tombstones can far outnumber the
//! records. Packing them saves an allocation for each ID, and lets a sync share the blocks instead of copying them.

use alloc::borrow::Cow;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::packed_id;
use super::pieces::{self, Encoder};
use crate::interface::time::Time;
use crate::registry::record::{Key, Kind, LentKey, Stamp, Update};
use crate::registry::service::Text;
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// Slots in a block. It divides the range of [`SlotId`].
const BLOCK_LEN: usize = 256;
/// Added to the offset of a slot whose tombstone was removed.
const VACANT: u32 = 1 << 31;

/// Numbers the slots consecutively. It wraps around, which is safe because a log is much shorter than its range.
pub(super) type SlotId = u32;

/// The deletion of a record, remembered until `until` so that no late copy of the record brings it back.
pub(super) struct Tombstone<'a> {
    owner: &'a str,
    node: &'a str,
    kind: Kind,
    id: Cow<'a, str>,
    pub(super) stamp: Stamp,
    until: Time,
}

impl<'a> Tombstone<'a> {
    pub(super) const fn new(key: LentKey<'a>, stamp: Stamp, until: Time) -> Self {
        let LentKey { owner, node, kind, id } = key;
        Tombstone { owner, node, kind, id: Cow::Borrowed(id), stamp, until }
    }

    pub(super) fn key(&self) -> LentKey<'_> {
        LentKey { owner: self.owner, node: self.node, kind: self.kind, id: &self.id }
    }
}

/// What the tombstones of one owner share.
#[derive(Debug)]
pub(super) struct Owner {
    pub(super) name: Text,
    /// One of its generations. The slots have only their distance from it.
    pub(super) generation: u64,
}

/// What a slot keeps when it is vacated.
pub(super) struct Slot<'a> {
    pub(super) owner: &'a Owner,
    pub(super) until: Time,
    /// The distance to the owner's previous slot, or 0 if there is none.
    pub(super) gap: u32,
    /// `None` if the slot is vacant.
    pub(super) kind: Option<Kind>,
}

#[derive(Clone, Debug, Default)]
struct Block {
    /// The offset of each slot in `values`.
    slots: Vec<u32>,
    /// For each slot, in MessagePack: kind, index of the owner, gap, nanoseconds after `until`, node (nil for the owner),
    /// generation and version. The rest of the slot is the [`packed_id`], in [`pieces`].
    values: Vec<u8>,
    owners: Vec<Arc<Owner>>,
    /// When the first slot expires.
    until: u64,
}

impl Block {
    /// Returns its index.
    fn add_owner(&mut self, owner: &Arc<Owner>) -> usize {
        self.owners.iter().rposition(|it| Arc::ptr_eq(it, owner)).unwrap_or_else(|| {
            self.owners.push(Arc::clone(owner));
            self.owners.len() - 1
        })
    }

    /// The values up to the end of a slot, and the slot's offset in them.
    fn values_through(&self, at: usize) -> (&[u8], usize) {
        let offset = |slot: &u32| (slot & !VACANT) as usize;
        (&self.values[..self.slots.get(at + 1).map_or(self.values.len(), offset)], offset(&self.slots[at]))
    }

    /// Also returns a reader for the rest of the slot.
    fn slot(&self, at: usize) -> Option<(Slot<'_>, Reader<'_>)> {
        let (values, offset) = self.values_through(at);
        let mut r = Reader::new(&values[offset..]);
        let kind = Kind::from_u8(r.u8().ok()?).filter(|_| self.slots[at] < VACANT);
        let owner = &self.owners[r.u64().ok()? as usize];
        let (gap, until) = (r.u64().ok()? as u32, Time::from_nanos(self.until.wrapping_add(r.u64().ok()?)));
        Some((Slot { owner, until, gap, kind }, r))
    }

    fn tombstone(&self, at: usize) -> Option<Tombstone<'_>> {
        let (Slot { owner, until, kind, .. }, mut r) = self.slot(at)?;
        let (kind, values) = (kind?, self.values_through(at).0);
        let node = if r.take_nil() { &owner.name } else { r.str().ok()? };
        let stamp =
            Stamp { generation: owner.generation.wrapping_add(r.u64().ok()?), version: r.u64().ok()? };
        let id = packed_id::unpack(&pieces::read(values, values.len() - r.rest().len())?)?;
        Some(Tombstone { owner: &owner.name, node, kind, id: id.into(), stamp, until })
    }

    fn push(&mut self, tombstone: &Tombstone<'_>, owner: &Arc<Owner>, gap: u32, encoder: &mut Encoder) {
        let (key, Tombstone { stamp, until, .. }) = (tombstone.key(), tombstone);
        let owner_index = self.add_owner(owner);
        if self.slots.is_empty() {
            self.until = until.as_nanos();
        }
        self.slots.push(self.values.len() as u32);
        let mut w = Writer::new(&mut self.values, Dialect::Gossip);
        w.uint(key.kind as u64).uint(owner_index as u64).uint(gap.into());
        w.uint(until.as_nanos().wrapping_sub(self.until));
        let w = if key.node == key.owner { w.nil() } else { w.str(key.node) };
        w.uint(stamp.generation.wrapping_sub(owner.generation)).uint(stamp.version);
        encoder.append(&mut self.values, &packed_id::pack(key.id));
        if self.slots.len() == BLOCK_LEN {
            // A copy has no spare capacity, which `shrink_to_fit` may leave allocated.
            *self = self.clone();
        }
    }
}

/// A queue of slots, each of which holds a tombstone or is vacant. Clones share their blocks.
#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    blocks: VecDeque<Arc<Block>>,
    first: SlotId,
    len: u32,
    encoder: Encoder,
}

impl Log {
    /// A log whose first slot gets this ID.
    #[cfg(test)]
    pub(super) fn starting_at(first: SlotId) -> Self {
        assert_eq!(first as usize % BLOCK_LEN, 0);
        Log { first, ..Log::default() }
    }

    #[cfg(test)]
    pub(super) fn packed_bytes(&self) -> usize {
        self.blocks.iter().map(|it| it.values.len() + 4 * it.slots.len()).sum()
    }

    /// The number of slots, including vacant ones.
    pub(super) const fn len(&self) -> usize {
        self.len as usize
    }

    pub(super) const fn first(&self) -> SlotId {
        self.first
    }

    /// The ID of the next slot to be added.
    pub(super) const fn end(&self) -> SlotId {
        self.first.wrapping_add(self.len)
    }

    /// The index of a slot's block, and of the slot within it.
    fn locate(&self, id: SlotId) -> Option<(usize, usize)> {
        let offset = id.wrapping_sub(self.first);
        let at = self.first as usize % BLOCK_LEN + offset as usize;
        (offset < self.len).then_some((at / BLOCK_LEN, at % BLOCK_LEN))
    }

    pub(super) fn slot(&self, id: SlotId) -> Option<Slot<'_>> {
        let (block, at) = self.locate(id)?;
        Some(self.blocks[block].slot(at)?.0)
    }

    /// `None` if the slot is vacant, or is no longer in the log.
    pub(super) fn get(&self, id: SlotId) -> Option<Tombstone<'_>> {
        let (block, at) = self.locate(id)?;
        self.blocks[block].tombstone(at)
    }

    /// The tombstone in a slot, as it is sent to other members.
    pub(super) fn update(&self, id: SlotId) -> Option<Update> {
        let (tombstone, owner) = (self.get(id)?, self.slot(id)?.owner.name.clone());
        let node = if *tombstone.node == *owner { owner.clone() } else { tombstone.node.into() };
        Some(Update::Delete(
            Key { owner, node, kind: tombstone.kind, id: tombstone.id.into() },
            tombstone.stamp,
        ))
    }

    /// The tombstones, oldest first.
    pub(super) fn iter(&self) -> impl Iterator<Item = (SlotId, Tombstone<'_>)> {
        (0..self.len).map(|offset| self.first.wrapping_add(offset)).filter_map(|id| Some((id, self.get(id)?)))
    }

    pub(super) fn push(&mut self, tombstone: &Tombstone<'_>, owner: &Arc<Owner>, gap: u32) {
        if self.blocks.back().is_none_or(|block| block.slots.len() == BLOCK_LEN) {
            // The encoder's table would take more memory than it saves in a short log.
            if self.len() >= BLOCK_LEN {
                self.encoder.enable_copies();
            }
            self.blocks.push_back(Arc::default());
        }
        if let Some(block) = self.blocks.back_mut() {
            Arc::make_mut(block).push(tombstone, owner, gap, &mut self.encoder);
            self.len += 1;
        }
    }

    pub(super) fn vacate(&mut self, id: SlotId) {
        if let Some((block, at)) = self.locate(id) {
            Arc::make_mut(&mut self.blocks[block]).slots[at] |= VACANT;
        }
    }

    /// Removes the first slot. The log must not be empty.
    pub(super) fn pop(&mut self) {
        (self.first, self.len) = (self.first.wrapping_add(1), self.len - 1);
        if (self.first as usize).is_multiple_of(BLOCK_LEN) {
            self.blocks.pop_front();
        }
    }
}
