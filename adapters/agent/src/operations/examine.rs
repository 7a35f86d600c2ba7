//! `examine`: diagnoses the cluster from the observations of all members (`adapters/agent/docs/doctor.md`).

pub(crate) mod access;
pub(crate) mod join;
pub(crate) mod store;

use serde::{Deserialize, Serialize};
use tidings_core::diagnosis::{self, Diagnosis, diagnose};
use tidings_core::{Command, Reply};

use super::{OperationError, Operator, datacenters};

/// Maximum number of hosts, addresses or errors in one list within a sentence.
const LISTED_MAX: usize = 8;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Request {}

/// A [`Diagnosis`] as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Answer {
    /// A problem of the store first, then the most severe ones. Resolved ones come last.
    pub(crate) findings: Vec<Finding>,
    /// The number of omitted findings.
    pub(crate) more: usize,
    /// Expected members; `witnesses` of them answered.
    pub(crate) members: usize,
    pub(crate) witnesses: usize,
    /// Members without a diagnosis, by reason.
    pub(crate) silent: Vec<String>,
    pub(crate) mute: Vec<String>,
    pub(crate) untried: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Finding {
    /// The kind of problem, such as `udp`.
    pub(crate) trouble: String,
    /// The affected member, or the two ends of a link.
    pub(crate) members: Vec<String>,
    pub(crate) seen: String,
    pub(crate) by: Vec<String>,
    pub(crate) advice: String,
    /// The problem occurred in the last minutes, and is resolved.
    pub(crate) past: bool,
}

impl Finding {
    /// A current problem that no other member has reported.
    pub(super) fn new(
        trouble: &str,
        members: Vec<String>,
        seen: impl Into<String>,
        advice: impl Into<String>,
    ) -> Finding {
        let (seen, advice) = (seen.into(), advice.into());
        Finding { trouble: trouble.to_owned(), members, seen, by: Vec::new(), advice, past: false }
    }
}

pub(crate) async fn run(operator: Operator, _request: Request) -> Result<Answer, OperationError> {
    let control = &operator.control;
    let home = control.node().command(Command::Examine);
    let (home, store, border) = tokio::join!(home, store::finding(control), datacenters::findings(&operator));
    match home {
        Ok(Reply::Examined(evidence)) => {
            let mut answer = Answer::from(diagnose(&evidence));
            answer.findings.splice(..0, store.into_iter().chain(join::finding(control)));
            answer.findings.extend(access::finding(control).into_iter().chain(border));
            answer.findings.sort_by_key(|finding| finding.past);
            Ok(answer)
        }
        Ok(other) => Err(OperationError::Failed(format!("an answer to another command: {other:?}"))),
        Err(error) => Err(error.into()),
    }
}

/// Joins the first [`LISTED_MAX`] items, and counts the rest.
fn abridged<'a>(items: impl ExactSizeIterator<Item = &'a str>, separator: &str) -> String {
    let more = items.len().saturating_sub(LISTED_MAX);
    let listed = items.take(LISTED_MAX).collect::<Vec<_>>().join(separator);
    if more == 0 { listed } else { format!("{listed}{separator}and {more} more") }
}

impl From<Diagnosis> for Answer {
    fn from(diagnosis: Diagnosis) -> Self {
        let Diagnosis { findings, more, members, witnesses, silent, mute, untried, .. } = diagnosis;
        let findings = findings.into_iter().map(Finding::from).collect();
        Answer { findings, more, members, witnesses, silent, mute, untried }
    }
}

impl From<diagnosis::Finding> for Finding {
    fn from(finding: diagnosis::Finding) -> Self {
        let diagnosis::Finding { trouble, members, seen, by, advice, past } = finding;
        Finding { trouble: trouble.to_string(), members, seen, by, advice, past }
    }
}
