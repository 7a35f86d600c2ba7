//! What members observe of themselves and of each other. `swim` and `serf` collect it, `diagnosis` judges it.

mod catalog_report;
mod member_report;

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::interface::time::Time;
use crate::wire::member::Status;

#[doc(hidden)]
pub use self::catalog_report::{CatalogReport, CatalogUsage};
pub use self::member_report::{
    FullResource, HostNetwork, MemberReport, Mismatch, Peer, Refused, StreamTrial, short_hash,
};

/// The result of [`Command::Examine`](crate::Command::Examine): diagnostic reports from the members that responded, and
/// the member list of the node that collected them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evidence {
    /// The name of the node that collected the reports.
    pub asker: String,
    /// How long the node that collected the reports waits for a reply to a ping (its probe timeout). The diagnosis
    /// compares the reported round-trip times with this timeout to find slow members.
    pub patience: Duration,
    /// All members that the collecting node knows, including itself, sorted by name.
    pub members: Vec<KnownMember>,
    /// The diagnostic report of each member that responded, in order of arrival.
    pub witnesses: Vec<Reporter>,
}

/// An entry in the member list of the node that collected the diagnostic reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownMember {
    /// The member's unique name.
    pub name: String,
    /// The member's gossip address.
    pub addr: SocketAddr,
    /// The member's status, as seen by the collecting node.
    pub status: Status,
    /// Whether the member is known to support diagnostic reports. If not, it may be a Serf agent.
    pub testifies: bool,
}

/// A member that sent a diagnostic report, together with that report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reporter {
    /// The member's name.
    pub name: String,
    /// When the report arrived, on the collecting node's clock.
    pub at: Time,
    /// The member's diagnostic report.
    pub said: MemberReport,
}
