//! Which prepared queries changed between recent versions of the store's queries. With that, an agent that has an older
//! version fetches only the difference.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use tidings_agent_web::response;

/// Maximum total [`Step::weight`] in memory.
const KEPT_MAX: usize = 8192;
/// Maximum total [`Step::weight`] that is published with a version.
const PUBLISHED_MAX: usize = 32;

/// One change: the version that it replaced, and the IDs of the queries that it wrote or deleted.
#[derive(Clone, Serialize, Deserialize)]
struct Step(String, Vec<String>);

impl Step {
    /// The number of UUIDs in the step.
    const fn weight(&self) -> usize {
        1 + self.1.len()
    }
}

#[derive(Default)]
pub struct History {
    /// `None` until the store has been read.
    version: Option<String>,
    /// The steps that led to `version`, newest first.
    steps: VecDeque<Step>,
    weight: usize,
}

impl History {
    /// Parses the value of the store's version entry: a version, optionally followed by a space and its last steps.
    pub fn parse(value: &[u8]) -> History {
        let value = String::from_utf8_lossy(value);
        let (version, steps) = value.split_once(' ').unwrap_or((&value, ""));
        let steps: VecDeque<Step> = serde_json::from_str(steps).unwrap_or_default();
        History { version: Some(version.to_owned()), weight: steps.iter().map(Step::weight).sum(), steps }
    }

    /// The value of the version entry for a change that leads to `version`, with the last steps.
    pub fn publish(&self, version: &str, ids: Vec<String>) -> Vec<u8> {
        let next = self.version.clone().map(|current| Step(current, ids));
        let mut weight = 0;
        let steps = next.iter().chain(&self.steps).take_while(|step| {
            weight += step.weight();
            weight <= PUBLISHED_MAX
        });
        [version.as_bytes(), b" ", &response::written(&steps.collect::<Vec<_>>())].concat()
    }

    pub fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// Records that a change of the queries with these IDs led to `version`.
    pub(super) fn advance(&mut self, version: String, ids: Vec<String>) {
        if self.version() == Some(&version) {
            return;
        }
        if let Some(previous) = self.version.replace(version) {
            let step = Step(previous, ids);
            self.weight += step.weight();
            self.steps.push_front(step);
        }
        while self.weight > KEPT_MAX
            && let Some(oldest) = self.steps.pop_back()
        {
            self.weight -= oldest.weight();
        }
    }

    /// The IDs of the queries that changed after `version`, or `None` if that version is unknown or too old.
    pub fn changed_since(&self, version: &str) -> Option<BTreeSet<String>> {
        let count = match self.version()? == version {
            true => 0,
            false => self.steps.iter().position(|Step(replaced, _)| replaced == version)? + 1,
        };
        Some(self.steps.iter().take(count).flat_map(|Step(_, ids)| ids).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Version `vN` changes the query `qN`.
    fn history(last: usize) -> History {
        let mut history = History::default();
        (0..=last).for_each(|n| history.advance(format!("v{n}"), vec![format!("q{n}")]));
        history
    }

    fn since(history: &History, version: &str) -> Option<String> {
        history.changed_since(version).map(|ids| Vec::from_iter(ids).join(" "))
    }

    #[test]
    fn recent_versions_have_a_difference_and_others_have_none() {
        let history = history(5000);
        assert_eq!(since(&history, "v5000").as_deref(), Some(""));
        assert_eq!(since(&history, "v4998").as_deref(), Some("q4999 q5000"));
        assert_eq!(history.changed_since("v1000").map(|ids| ids.len()), Some(4000));
        assert_eq!((since(&history, "v1"), since(&history, "restored")), (None, None));
    }

    #[test]
    fn a_published_version_carries_its_last_steps() {
        let read = History::parse(&history(100).publish("next", vec!["q".into()]));
        assert_eq!((read.version(), since(&read, "v99").as_deref()), (Some("next"), Some("q q100")));
        assert_eq!(since(&read, "v50"), None);
        // Earlier releases and restores write only a version.
        let plain = History::parse(b"plain");
        assert_eq!((plain.version(), since(&plain, "next")), (Some("plain"), None));
    }
}
