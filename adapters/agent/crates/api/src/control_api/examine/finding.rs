//! A problem that `doctor` reports.

use serde::{Deserialize, Serialize};
use tidings_agent_access::{Caller, Resource};
use tidings_core::diagnosis;

/// Maximum number of hosts, addresses or errors in one list within a sentence.
pub(super) const LISTED_MAX: usize = 8;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Finding {
    /// The kind of problem, such as `udp`.
    pub trouble: String,
    /// The affected member, or the two ends of a link.
    pub members: Vec<String>,
    pub seen: String,
    pub by: Vec<String>,
    pub advice: String,
    /// The problem occurred in the last minutes, and is resolved.
    pub past: bool,
}

impl Finding {
    /// A current problem that no other member has reported.
    pub(crate) fn new(
        trouble: &str,
        members: Vec<String>,
        seen: impl Into<String>,
        advice: impl Into<String>,
    ) -> Finding {
        let (seen, advice) = (seen.into(), advice.into());
        Finding { trouble: trouble.to_owned(), members, seen, by: Vec::new(), advice, past: false }
    }

    /// Keeps only the kind of a finding, and the members that the client may read. Its texts name other hosts and addresses.
    pub(crate) fn without_details(self, caller: &Caller) -> Option<Finding> {
        let Finding { trouble, mut members, .. } = self;
        members.retain(|name| caller.sees(Resource::Node, name));
        let seen = "Viewing the details of this problem requires the agent:read permission.".to_owned();
        let advice = "Use a token with that permission.".to_owned();
        (!members.is_empty()).then(|| Finding { trouble, members, seen, advice, ..Finding::default() })
    }
}

/// Joins the first [`LISTED_MAX`] items, and counts the rest.
pub(super) fn abridged<'a>(items: impl ExactSizeIterator<Item = &'a str>, separator: &str) -> String {
    let more = items.len().saturating_sub(LISTED_MAX);
    let listed = items.take(LISTED_MAX).collect::<Vec<_>>().join(separator);
    if more == 0 { listed } else { format!("{listed}{separator}and {more} more") }
}

impl From<diagnosis::Finding> for Finding {
    fn from(finding: diagnosis::Finding) -> Self {
        let diagnosis::Finding { trouble, members, seen, by, advice, past } = finding;
        Finding { trouble: trouble.to_string(), members, seen, by, advice, past }
    }
}
