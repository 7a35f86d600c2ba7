//! Sorts of datagrams by the names that scripts use.

use tidings_core::wire::message::MessageType;

use crate::net::Sort;

/// The sorts of datagrams that scripts can name: packets of gossip, message types, and digests.
pub(crate) const SORT_NAMES: [&str; 12] = [
    "gossip",
    "ping",
    "indirect-ping",
    "ack",
    "nack",
    "suspect",
    "alive",
    "dead",
    "compound",
    "user",
    "compress",
    "digest",
];

/// A sort of datagrams by the name that scripts use.
#[must_use]
pub(crate) fn sort(name: &str) -> Option<Sort> {
    const SORTS: [Sort; SORT_NAMES.len()] = [
        Sort::News,
        Sort::With(MessageType::Ping),
        Sort::With(MessageType::IndirectPing),
        Sort::With(MessageType::Ack),
        Sort::With(MessageType::Nack),
        Sort::With(MessageType::Suspect),
        Sort::With(MessageType::Alive),
        Sort::With(MessageType::Dead),
        Sort::With(MessageType::Compound),
        Sort::With(MessageType::User),
        Sort::With(MessageType::Compress),
        Sort::Digest,
    ];
    SORT_NAMES.iter().position(|known| *known == name).map(|index| SORTS[index])
}
