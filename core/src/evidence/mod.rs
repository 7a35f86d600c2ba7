//! What members observe of themselves and of each other. `swim` and `serf` collect it, `diagnosis` judges it.

mod member_report;

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::time::Time;
use crate::wire::member::Status;

pub use self::member_report::{
    FullResource, HostNetwork, MemberReport, Mismatch, Peer, Refused, StreamTrial, short_hash,
};

/// The reports of all members, and the member list of the query's originator.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evidence {
    /// The originator's name.
    pub asker: String,
    /// The probe time-out: a slower ack is late.
    pub patience: Duration,
    /// All members that the originator knows, including itself, sorted by name.
    pub members: Vec<KnownMember>,
    /// The responses, in order of arrival.
    pub witnesses: Vec<Reporter>,
}

/// A member in the originator's view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownMember {
    /// Its unique name.
    pub name: String,
    /// Its gossip address.
    pub addr: SocketAddr,
    /// Its status in that view.
    pub status: Status,
    /// Whether it is known to send reports. Otherwise it may be a Serf member.
    pub testifies: bool,
}

/// A member that answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reporter {
    /// Its name.
    pub name: String,
    /// When its answer arrived.
    pub at: Time,
    /// Its report.
    pub said: MemberReport,
}
