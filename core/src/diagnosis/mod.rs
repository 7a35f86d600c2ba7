//! What is wrong with a cluster, and with whom.
//!
//! [`Command::Examine`](crate::Command::Examine) gathers the [`Evidence`]: each member tries others and says how it
//! reaches them, and what it has noticed in the last minutes. [`diagnose`] joins what all of them say: whoever is
//! accused by many is guilty, and so is who accuses many; trouble that only two know of is between them. Members that
//! say nothing, as Serf's own agents do, are judged by what others say of them.
//!
//! ```
//! use tidings_core::diagnosis::{Evidence, diagnose};
//!
//! let nothing_known = diagnose(&Evidence::default());
//! assert!(nothing_known.findings.is_empty());
//! ```

mod address;
mod blame;
mod case;
mod finding;
mod member_report;
mod mismatch;
mod overload;
mod reachability;
mod refusals;

use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::swim::table::member::Status;
use crate::time::Time;

use self::case::Analysis;
#[doc(hidden)]
pub use self::finding::Trouble;
pub use self::finding::{Finding, ProblemKind};
#[doc(hidden)]
#[allow(deprecated)]
pub use self::member_report::Full;
#[doc(hidden)]
pub use self::member_report::Misfit;
#[doc(hidden)]
#[allow(deprecated)]
pub use self::member_report::Testimony;
#[doc(hidden)]
pub use self::member_report::mark;
pub use self::member_report::{
    FullResource, HostNetwork, MemberReport, Mismatch, Peer, Refused, StreamTrial, short_hash,
};

/// Findings in one diagnosis at most; those that weigh least are left out.
const FINDINGS_MAX: usize = 64;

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

#[doc(hidden)]
#[deprecated(note = "renamed to `KnownMember`")]
pub type Known = KnownMember;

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

#[doc(hidden)]
#[deprecated(note = "renamed to `Reporter`")]
pub type Witness = Reporter;

/// What the evidence comes to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diagnosis {
    /// What is wrong, what weighs most first.
    pub findings: Vec<Finding>,
    /// Findings that were left out, since there are so many.
    pub more: usize,
    /// Members that should be there: neither left nor forgotten.
    pub members: usize,
    /// Members that answered.
    pub witnesses: usize,
    /// Members that should have answered and did not, though no finding is about them.
    pub silent: Vec<String>,
    /// Members that say nothing of themselves, as Serf's own agents do not.
    pub mute: Vec<String>,
    /// Members that nobody tried to reach: in a large cluster each tries a few others.
    pub untried: Vec<String>,
}

/// Judges the evidence. The same evidence gives the same diagnosis.
#[must_use]
pub fn diagnose(evidence: &Evidence) -> Diagnosis {
    let mut case = Analysis::new(evidence);
    address::judge(&mut case);
    refusals::judge(&mut case);
    mismatch::judge(&mut case);
    reachability::judge(&mut case);
    overload::judge(&mut case);
    case.close(FINDINGS_MAX)
}

#[cfg(test)]
mod tests;
