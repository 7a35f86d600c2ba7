//! A finding: the problem, the affected members, the evidence and the advice.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// A diagnosed problem.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The kind of problem.
    pub trouble: ProblemKind,
    /// Names of the affected members, or the address of a non-member. Two names mean the link between them.
    pub members: Vec<String>,
    /// What was seen, as a sentence.
    pub seen: String,
    /// The members that saw it.
    pub by: Vec<String>,
    /// What to do about it, in a sentence.
    pub advice: String,
    /// The problem occurred in the last minutes, and has ended.
    pub past: bool,
}

/// The kinds of problems, in the order in which to investigate them; address problems come before all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ProblemKind {
    /// The originator reaches no member.
    Isolated,
    /// No member reaches this one, by UDP or TCP.
    Unreachable,
    /// The member's host answers, its agent does not run.
    Down,
    /// The member's agent accepts connections and does not answer.
    Hangs,
    /// Two hosts use one name.
    SharedName,
    /// Two members advertise one address.
    SharedAddress,
    /// A sender's encryption keys differ from those of the others.
    Keys,
    /// Datagrams do not pass.
    Udp,
    /// Connections do not pass.
    Tcp,
    /// Datagrams pass in one direction alone.
    OneWay,
    /// Full datagrams are lost while small ones pass.
    Mtu,
    /// A share of the datagrams is lost.
    Loss,
    /// The member answers late, or its process does not get to run.
    Slow,
    /// A queue or table is nearly full.
    Queue,
    /// The member's clock is skewed.
    Clock,
    /// A sender is refused for its version, label, datacenter or network.
    Refused,
    /// Another member now has the address of a failed one.
    FormerName,
    /// Members were not reached at times.
    Unsteady,
    /// The address that a member advertises does not lead to it.
    Address,
    /// Members advertise IPv4 and IPv6 addresses, and not all of them can use both.
    AddressFamily,
}

#[doc(hidden)]
pub use self::ProblemKind as Trouble;

impl ProblemKind {
    /// Sort key of findings. New variants are appended, since programs may rely on the numbers of the others.
    pub(super) const fn rank(self) -> (bool, ProblemKind) {
        (!matches!(self, Self::Address | Self::AddressFamily), self)
    }

    /// The word for it, as in JSON.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Isolated => "isolated",
            Self::Unreachable => "unreachable",
            Self::Down => "down",
            Self::Hangs => "hangs",
            Self::SharedName => "shared-name",
            Self::SharedAddress => "shared-address",
            Self::Keys => "keys",
            Self::Udp => "udp",
            Self::Tcp => "tcp",
            Self::OneWay => "one-way",
            Self::Mtu => "mtu",
            Self::Loss => "loss",
            Self::Slow => "slow",
            Self::Queue => "queue",
            Self::Clock => "clock",
            Self::Refused => "refused",
            Self::FormerName => "former-name",
            Self::Unsteady => "unsteady",
            Self::Address => "address",
            Self::AddressFamily => "address-family",
        }
    }
}

impl fmt::Display for ProblemKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
