//! Diagnoses cluster problems, and names the members at fault.
//!
//! [`Command::Examine`](crate::Command::Examine) collects the [`Evidence`]: each member probes others, and reports the
//! results with its problems of the last minutes. [`diagnose`] combines the reports: a member is at fault if many
//! accuse it or if it accuses many; a problem that only two report is in their link. Members that send no report, such
//! as Serf's, are judged by the reports of others.
//!
//! The member that fails to communicate with the most peers is marked as faulty first, and the analysis is repeated
//! without it. A member is therefore not blamed if its only problems were with a faulty member.
//!
//! ```
//! use tidings_core::diagnosis::{Evidence, diagnose};
//!
//! let nothing_known = diagnose(&Evidence::default());
//! assert!(nothing_known.findings.is_empty());
//! ```

mod address;
mod analysis;
mod blame;
mod finding;
mod groups;
mod mismatch;
mod overload;
mod reachability;
mod refusals;

use alloc::string::String;
use alloc::vec::Vec;

use self::analysis::Analysis;
#[doc(hidden)]
pub use self::finding::Trouble;
pub use self::finding::{Finding, ProblemKind};
pub use crate::interface::evidence::*;

#[doc(hidden)]
#[deprecated(note = "renamed to `KnownMember`")]
pub type Known = KnownMember;
#[doc(hidden)]
#[deprecated(note = "renamed to `Reporter`")]
pub type Witness = Reporter;
#[doc(hidden)]
#[deprecated(note = "renamed to `MemberReport`")]
pub type Testimony = MemberReport;
#[doc(hidden)]
#[deprecated(note = "renamed to `FullResource`")]
pub type Full = FullResource;
#[doc(hidden)]
pub use self::Mismatch as Misfit;
#[doc(hidden)]
pub use self::short_hash as mark;

/// Maximum findings in one diagnosis; the least important are omitted.
const FINDINGS_MAX: usize = 64;

/// The result of [`diagnose`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The problems, most important first.
    pub findings: Vec<Finding>,
    /// Number of findings omitted for the limit.
    pub more: usize,
    /// Members that have neither left nor been reaped.
    pub members: usize,
    /// Members that answered.
    pub witnesses: usize,
    /// Members that should have answered and did not, though no finding is about them.
    pub silent: Vec<String>,
    /// Members that do not support reports, such as Serf's.
    pub mute: Vec<String>,
    /// Members that were not probed: in a large cluster each member probes only a few.
    pub untried: Vec<String>,
}

/// Judges the evidence. The same evidence gives the same diagnosis.
#[must_use]
pub fn diagnose(evidence: &Evidence) -> Diagnosis {
    let mut analysis = Analysis::new(evidence);
    address::analyze(&mut analysis);
    refusals::analyze(&mut analysis);
    mismatch::analyze(&mut analysis);
    reachability::analyze(&mut analysis);
    overload::analyze(&mut analysis);
    analysis.close(FINDINGS_MAX)
}

#[cfg(test)]
mod tests;
