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
mod mismatch;
mod overload;
mod reachability;
mod refusals;

use alloc::string::String;
use alloc::vec::Vec;

use self::case::Analysis;
#[doc(hidden)]
pub use self::finding::Trouble;
pub use self::finding::{Finding, ProblemKind};
pub use crate::evidence::*;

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

/// Findings in one diagnosis at most; those that weigh least are left out.
const FINDINGS_MAX: usize = 64;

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
