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

/// What all members have said, and whom the one that asked them knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Evidence {
    /// The member that asked.
    pub asker: String,
    /// How long an ack may take before it is late.
    pub patience: Duration,
    /// All members that the one that asked knows, itself included, by name.
    pub members: Vec<KnownMember>,
    /// What was answered, in the order of arrival.
    pub witnesses: Vec<Reporter>,
}

/// A member as the one that asked knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KnownMember {
    /// Its unique name.
    pub name: String,
    /// Where its gossip port is.
    pub addr: SocketAddr,
    /// What is thought of it.
    pub status: Status,
    /// Whether it is certain that it answers such questions. Of others it is not known: they may be Serf's own.
    pub testifies: bool,
}

/// A member that answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reporter {
    /// Its name.
    pub name: String,
    /// When its answer arrived.
    pub at: Time,
    /// What it said.
    pub said: MemberReport,
}
