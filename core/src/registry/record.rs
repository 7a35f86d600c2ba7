//! Records, the registry's unit of replication, along with their keys, versions and updates.

mod stamped_health;

pub(super) use stamped_health::{PLACEHOLDER_PREFIX, placeholder_id};

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::fmt;
use core::num::NonZeroU64;

use super::check::Check;
use super::node::NodeInfo;
use super::service::{Service, Text};
use crate::collections::hash;
use crate::collections::trie;

/// The version of a registry record, assigned by its owner, the only agent that writes the record. When two copies of a
/// record differ, members keep the one with the greater stamp.
///
/// Stamps are compared by `generation`, then by `version`. `generation` increases each time the owner restarts, so
/// stamps are never reused, even if the owner loses its state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Stamp {
    /// The owner's [generation](crate::config::Registry::generation), which increases with each restart.
    pub generation: u64,
    /// A number that increases with each write during one run of the owning agent. It does not count the writes.
    pub version: u64,
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.generation, self.version)
    }
}

/// What a record describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Kind {
    /// A node: its address and metadata.
    Node = 0,
    /// An instance of a service.
    Service = 1,
    /// A check of a node or of an instance.
    Check = 2,
}

impl Kind {
    /// Converts a wire value (0 to 2) to a kind. Returns `None` for any other value.
    #[must_use]
    pub const fn from_u8(byte: u8) -> Option<Self> {
        Some(match byte {
            0 => Self::Node,
            1 => Self::Service,
            2 => Self::Check,
            _ => return None,
        })
    }
}

/// The unique key of a registry record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The name of the agent that owns the record. Only that agent writes the record.
    pub owner: Arc<str>,
    /// The name of the node that the record belongs to: either the owning agent's own node, or an external node (one
    /// that runs no agent) registered through that agent.
    pub node: Arc<str>,
    /// What the record describes.
    pub kind: Kind,
    /// The instance's or check's ID; empty for a node.
    pub id: Arc<str>,
}

impl Key {
    pub(super) fn new(owner: &Text, node: &Text, kind: Kind, id: &Text) -> Self {
        Key { owner: owner.clone(), node: node.clone(), kind, id: id.clone() }
    }

    /// The key of the record of this key's node.
    pub(super) fn of_node(&self) -> Key {
        Key::new(&self.owner, &self.node, Kind::Node, &Text::default())
    }

    #[must_use]
    pub(crate) fn lent(&self) -> LentKey<'_> {
        LentKey { owner: &self.owner, node: &self.node, kind: self.kind, id: &self.id }
    }

    /// The position of the record in tables of this hash seed. An owner's records lie together.
    #[must_use]
    pub(crate) fn hash(&self, seed: u64) -> u64 {
        self.lent().hash(seed)
    }

    /// Identifies the key in the gossip queue of a node with this seed. Collisions cannot be constructed without the
    /// seed.
    #[must_use]
    pub(crate) fn topic(&self, seed: u64) -> u64 {
        let owner = hash::bytes(seed, self.owner.as_bytes());
        let node = hash::bytes(seed, self.node.as_bytes());
        let id = hash::bytes(seed, self.id.as_bytes());
        hash::mix(hash::mix(hash::mix(owner, node), self.kind as u64), id)
    }
}

/// A [`Key`] that borrows its texts, as from a packet being decoded. It sorts as a key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LentKey<'a> {
    pub(crate) owner: &'a str,
    pub(crate) node: &'a str,
    pub(crate) kind: Kind,
    pub(crate) id: &'a str,
}

impl LentKey<'_> {
    /// See [`Key::hash`].
    #[must_use]
    pub(crate) fn hash(&self, seed: u64) -> u64 {
        let node = hash::bytes(seed, self.node.as_bytes());
        let id = hash::bytes(seed, self.id.as_bytes());
        let within = hash::mix(hash::mix(node, self.kind as u64), id);
        owner_position(seed, self.owner) | within >> 32
    }

    /// The digest of a record of this stamp, and whose encoded body has this hash.
    #[must_use]
    pub(crate) fn digest(&self, stamp: Stamp, content: u64) -> u64 {
        hash::mix(hash::mix(hash::mix(self.hash(0), stamp.generation), stamp.version), content)
    }
}

/// The lowest position that a record of this owner can have.
pub(crate) fn owner_position(seed: u64, owner: &str) -> u64 {
    hash::bytes(seed, owner.as_bytes()) & 0xffff_ffff_0000_0000
}

/// The content of a registry record: a node, a service instance or a health check.
///
/// The larger `Node` and `Check` variants are boxed to keep the enum small, since most records are service instances.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    /// A node's address and metadata.
    Node(Box<NodeInfo>),
    /// An instance of a service.
    Service(Service),
    /// A health check and its current status.
    Check(Box<Check>),
}

impl Body {
    /// Returns whether this body describes a node, a service instance or a check.
    #[must_use]
    pub const fn kind(&self) -> Kind {
        match self {
            Body::Node(_) => Kind::Node,
            Body::Service(_) => Kind::Service,
            Body::Check(_) => Kind::Check,
        }
    }
}

/// The sizes of an [`Entry`], and of a pointer to a text or a slice, on a 64-bit platform.
const ENTRY_BYTES: usize = 184;
const POINTER_BYTES: usize = 16;
const _: () = assert!(size_of::<Entry>() <= ENTRY_BYTES && size_of::<Text>() <= POINTER_BYTES);

/// Bytes of texts and of the pointers that hold them: many short texts take more than their letters.
fn texts<'a>(texts: impl IntoIterator<Item = &'a Text>) -> usize {
    texts.into_iter().map(|text| POINTER_BYTES + text.len()).sum()
}

fn pairs(pairs: &[(Text, Text)]) -> usize {
    texts(pairs.iter().flat_map(|(name, value)| [name, value]))
}

impl Body {
    /// Bytes of memory that the texts take, including those shared with other records.
    fn bytes(&self) -> usize {
        match self {
            Body::Node(it) => {
                texts([&it.id, &it.address, &it.datacenter]) + pairs(&it.tagged_addresses) + pairs(&it.meta)
            }
            Body::Service(it) => {
                let addresses = it.tagged_addresses.iter();
                let addresses = addresses.map(|(name, at)| texts([name, &at.address]) + size_of::<i64>());
                texts([&it.name, &it.address]) + texts(&it.tags) + pairs(&it.meta) + addresses.sum::<usize>()
            }
            Body::Check(it) => {
                let words = [&it.name, &it.notes, &it.output, &it.service_id, &it.service_name, &it.kind];
                let definition = it.definition.as_ref().map_or(0, |it| {
                    let line =
                        |(name, values): &(Text, Box<[Text]>)| POINTER_BYTES + texts([name]) + texts(values);
                    let header = it.header.iter().map(line);
                    texts([&it.http, &it.method, &it.body, &it.tcp]) + header.sum::<usize>()
                });
                texts(words) + texts(&it.service_tags) + definition
            }
        }
    }
}

/// Approximate memory of a record with this content. It is the same on every platform, so that simulations replay.
pub(super) fn record_bytes(key: &Key, body: &Body) -> usize {
    ENTRY_BYTES + key.id.len() + body.bytes()
}

/// One immutable version of a registered node, service instance or check. Clones share their memory.
#[derive(Clone, Debug)]
pub struct Record {
    /// [`Key::hash`] for the seed that this record was made for.
    hash: u64,
    entry: Arc<Entry>,
}

/// A record without its position in tables.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) key: Key,
    stamp: Stamp,
    /// Covers the key, the stamp and the body; the same on every node.
    digest: u64,
    /// See [`Record::registered_at`]. Earlier versions drop it when they forward a record, so it is no part of
    /// the digest or of equality: anti-entropy with them would never end.
    pub(super) registered_at: Option<NonZeroU64>,
    pub(super) body: Body,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        (self.digest, self.stamp, &self.key, &self.body)
            == (other.digest, other.stamp, &other.key, &other.body)
    }
}

impl Record {
    /// Makes a record for tables of this hash seed. `content` is a hash of the encoded body, the same on
    /// every node: should an owner use a stamp twice, the digest still distinguishes the two versions.
    pub(super) fn new(
        seed: u64,
        key: Key,
        stamp: Stamp,
        content: u64,
        body: Body,
        registered_at: Option<NonZeroU64>,
    ) -> Self {
        debug_assert_eq!(key.kind, body.kind(), "a body is decoded, and registered, by its key's kind");
        let digest = key.lent().digest(stamp, content);
        let hash = key.hash(seed);
        Record { hash, entry: Arc::new(Entry { key, stamp, digest, registered_at, body }) }
    }

    /// The shared part, which indexes hold: one pointer instead of two words.
    pub(super) fn entry(&self) -> &Arc<Entry> {
        &self.entry
    }

    /// Returns the key that identifies the record.
    #[must_use]
    pub fn key(&self) -> &Key {
        &self.entry.key
    }

    /// Returns the record's version.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        self.entry.stamp
    }

    /// Returns when a service instance was first registered, in microseconds since the Unix epoch. The time is the same
    /// on every node. Updating the instance does not change it, nor does restarting an agent that [saves its
    /// registrations](crate::config::Registry::durable).
    ///
    /// Node and check records have no registration time, nor do instances that passed through an older Tidings release.
    /// For these records, returns the start time of the agent that wrote the record.
    #[must_use]
    pub fn registered_at(&self) -> u64 {
        self.entry.registered_at.map_or(self.stamp().generation.saturating_mul(1000), NonZeroU64::get)
    }

    /// Bytes of memory that the record takes, about.
    pub(crate) fn bytes(&self) -> usize {
        record_bytes(self.key(), self.body())
    }

    /// For a check, the key of the instance or node that it belongs to.
    pub(super) fn subject(&self) -> Option<Key> {
        let (key, id) = (self.key(), &self.check()?.service_id);
        Some(Key::new(&key.owner, &key.node, if id.is_empty() { Kind::Node } else { Kind::Service }, id))
    }

    /// Returns the record's content: a node, service instance or check.
    #[must_use]
    pub fn body(&self) -> &Body {
        &self.entry.body
    }

    /// Returns a hash of the record's key, version and content. The hash is the same on every node.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.entry.digest
    }

    /// Returns the node, if the record describes one.
    #[must_use]
    pub fn node(&self) -> Option<&NodeInfo> {
        if let Body::Node(node) = self.body() { Some(node) } else { None }
    }

    /// Returns the instance, if the record describes one.
    #[must_use]
    pub fn service(&self) -> Option<&Service> {
        if let Body::Service(service) = self.body() { Some(service) } else { None }
    }

    /// Returns the check, if the record describes one.
    #[must_use]
    pub fn check(&self) -> Option<&Check> {
        if let Body::Check(check) = self.body() { Some(check) } else { None }
    }
}

/// The creation, replacement or deletion of one registry record, as sent to other members.
#[derive(Clone, Debug, PartialEq)]
pub enum Update {
    /// Creates the record, or replaces an older version of it.
    Put(Record),
    /// Deletes the record with this key. The [`Stamp`] is a version number that orders the deletion among the other
    /// changes to the record.
    Delete(Key, Stamp),
}

impl Update {
    /// Returns the key of the record being changed.
    #[must_use]
    pub fn key(&self) -> &Key {
        match self {
            Update::Put(record) => record.key(),
            Update::Delete(key, _) => key,
        }
    }

    /// Returns the version number of this change. Of two changes to the same record, the greater version wins.
    #[must_use]
    pub fn stamp(&self) -> Stamp {
        match self {
            Update::Put(record) => record.stamp(),
            Update::Delete(_, stamp) => *stamp,
        }
    }
}

impl PartialEq for Record {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.entry, &other.entry) || self.entry == other.entry
    }
}

impl trie::Record for Record {
    type Key = Key;

    fn hash(&self) -> u64 {
        self.hash
    }

    fn key(&self) -> &Key {
        &self.entry.key
    }

    fn digest(&self) -> u64 {
        self.entry.digest
    }

    #[inline]
    fn prefetch(&self) {
        core::hint::black_box(Arc::strong_count(&self.entry));
    }

    fn live(&self) -> bool {
        true
    }
}
