//! Maps the datagram type names used in scripts to `Sort` values.

use tidings_core::wire::message::MessageType;

use crate::net::Sort;

/// The datagram types that scripts can name: gossip packets, message types, and digests.
pub(crate) const SORTS: [(&str, Sort); 12] = [
    ("gossip", Sort::News),
    ("ping", Sort::With(MessageType::Ping)),
    ("indirect-ping", Sort::With(MessageType::IndirectPing)),
    ("ack", Sort::With(MessageType::Ack)),
    ("nack", Sort::With(MessageType::Nack)),
    ("suspect", Sort::With(MessageType::Suspect)),
    ("alive", Sort::With(MessageType::Alive)),
    ("dead", Sort::With(MessageType::Dead)),
    ("compound", Sort::With(MessageType::Compound)),
    ("user", Sort::With(MessageType::User)),
    ("compress", Sort::With(MessageType::Compress)),
    ("digest", Sort::Digest),
];

/// Looks up a datagram type by its name in scripts.
#[must_use]
pub(crate) fn sort(name: &str) -> Option<Sort> {
    SORTS.into_iter().find_map(|(known, sort)| (known == name).then_some(sort))
}
