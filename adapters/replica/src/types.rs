//! The types that the library is built with. None of them appears in a file, in a message or in this crate's API.

use std::fmt;

use bytes::Bytes;
use openraft::type_config::alias;

openraft::declare_raft_types!(
    pub(crate) Types:
        D = Proposal,
        R = bool,
        Node = String,
        LeaderId = openraft::impls::leader_id_std::LeaderId<u64, u64>,
        AsyncRuntime = crate::runtime::Runtime,
);

pub(crate) type Entry = alias::EntryOf<Types>;
pub(crate) type LogId = alias::LogIdOf<Types>;
pub(crate) type Vote = alias::VoteOf<Types>;
/// Maps replica IDs to node names. Addresses come from gossip.
pub(crate) type Membership = openraft::Membership<u64, String>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<Types>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<Types>;

/// Maximum bytes of a [`Piece`].
pub(crate) const PIECE_BYTES_MAX: usize = 256 << 10;
/// Maximum bytes of the entries in one message, or in one write to the log.
pub(crate) const BATCH_BYTES_MAX: usize = 1000 << 10;

/// What a leader adds to the log. The response is whether it took effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Proposal {
    /// Its position becomes the epoch, which invalidates all pieces that were proposed before.
    Takeover,
    Piece(Piece),
    /// Has every replica compute a checksum at this position. All markers of one term have the same random nonce.
    Marker {
        nonce: u64,
    },
}

/// A part of a batch of encoded commits. The batch takes effect with its last piece.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) epoch: u64,
    /// Counts the pieces of an epoch. The library can reject one proposal and accept the next, which would leave a hole.
    pub(crate) sequence: u64,
    pub(crate) is_last: bool,
    pub(crate) bytes: Bytes,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proposal::Takeover => f.write_str("takeover"),
            Proposal::Marker { .. } => f.write_str("marker"),
            Proposal::Piece(piece) => write!(f, "piece {} of epoch {}", piece.sequence, piece.epoch),
        }
    }
}

pub(crate) fn log_id(term: u64, position: u64) -> LogId {
    LogId::new_term_index(term, position)
}

pub(crate) fn term_of(id: &LogId) -> u64 {
    id.leader_id.term
}

pub(crate) fn term_and_position(id: &LogId) -> (u64, u64) {
    (term_of(id), id.index)
}

/// The position that follows `id`.
pub(crate) fn next_position(id: Option<&LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

/// The nonce of a marker.
pub(crate) const fn nonce_of(entry: &Entry) -> Option<u64> {
    match entry.payload {
        openraft::EntryPayload::Normal(Proposal::Marker { nonce }) => Some(nonce),
        _ => None,
    }
}

/// An upper bound of an entry's encoded size.
pub(crate) fn entry_size(entry: &Entry) -> usize {
    64 + match &entry.payload {
        openraft::EntryPayload::Normal(Proposal::Piece(piece)) => piece.bytes.len(),
        openraft::EntryPayload::Membership(it) => it.nodes().map(|(_, node)| node.len() + 40).sum(),
        _ => 0,
    }
}
