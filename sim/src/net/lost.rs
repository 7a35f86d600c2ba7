//! Causes of packet loss.

use std::fmt;

/// Why a datagram did not reach its destination process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum LostTo {
    /// Random loss on a link.
    Loss,
    /// A burst of losses.
    Burst,
    /// A partition, or a link that is blocked.
    Cut,
    /// The queue of a rate-limited link was full.
    LinkQueue,
    /// The datagram exceeded the link's MTU.
    Mtu,
    /// A fault dropped the datagram because of its message type.
    DropType,
    /// A fault that drops the n-th datagram.
    DropNth,
    /// The sender's I/O is blocked, and its buffer is full.
    BlockedSender,
    /// The receiver's socket buffer was full.
    SocketBuffer,
    /// No host has the address.
    NoAddress,
    /// The receiver's process is not running.
    NoProcess,
}

impl fmt::Display for LostTo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Loss => "random loss",
            Self::Burst => "a burst of losses",
            Self::Cut => "a partition or blocked link",
            Self::LinkQueue => "the full queue of a slow link",
            Self::Mtu => "the link's MTU",
            Self::DropType => "a fault that drops its type",
            Self::DropNth => "a fault that drops one datagram",
            Self::BlockedSender => "the sender's blocked I/O",
            Self::SocketBuffer => "the receiver's full socket buffer",
            Self::NoAddress => "an unused address",
            Self::NoProcess => "a process that does not run",
        })
    }
}
