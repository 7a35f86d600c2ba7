//! The generations that led to a bundle. This is part of the stored formats.
//!
//! Numbers cannot order the generations of two copies of a cluster's directory. Each generation therefore has a random ID,
//! and a host accepts only a bundle whose history has the ID of the installed one.

use serde::{Deserialize, Serialize};
use tidings_agent_api::control_api::examine::bundles::Stamp;

/// A host that has missed more generations than this must be set up again.
pub(crate) const IDS_MAX: usize = 1024;
const ID_DIGITS: usize = 16;

/// The ID for a checksum or a random digest. A bundle in format 1 has no history, and its checksum serves as its ID.
pub(crate) fn id_of(digest: &str) -> String {
    digest.chars().take(ID_DIGITS).collect()
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct History {
    /// Newest first.
    ids: Vec<String>,
    /// The generations up to this one were written in format 1, and their IDs are unknown.
    untracked: u32,
    /// The last generation that replaced the tokens or stopped trusting a CA. Earlier bundles still accept those.
    requires: Option<String>,
    /// No server has been removed after this generation, so all former servers have an earlier one.
    pub(crate) servers_since: u32,
}

impl History {
    /// The history of a generation with these IDs, before which nothing is known. In format 1, each bundle has its own ID.
    pub(crate) fn starting_at(generation: u32, ids: Vec<String>) -> History {
        History { ids, untracked: generation.saturating_sub(1), requires: None, servers_since: generation }
    }

    pub(crate) fn is_valid(&self) -> bool {
        let is_id = |id: &String| id.len() == ID_DIGITS && id.bytes().all(|it| it.is_ascii_hexdigit());
        (1..=IDS_MAX).contains(&self.ids.len()) && self.ids.iter().chain(&self.requires).all(is_id)
    }

    pub(crate) fn id(&self) -> &str {
        &self.ids[0]
    }

    pub(crate) fn contains(&self, id: &str) -> bool {
        self.ids.iter().any(|it| it == id)
    }

    /// Whether a generation in format 1 is too old for this history to tell anything about it.
    pub(crate) fn is_untracked(&self, generation: u32) -> bool {
        generation <= self.untracked
    }

    /// Whether the latest generation has replaced the tokens or stopped trusting a CA.
    pub(crate) fn has_just_retired_secret(&self) -> bool {
        self.requires.as_deref() == Some(self.id())
    }

    pub(crate) fn push(&mut self, id: String, retires_secret: bool) {
        if retires_secret {
            self.requires = Some(id.clone());
        }
        self.ids.insert(0, id);
        self.ids.truncate(IDS_MAX);
    }

    /// The history before the latest `count` generations, which have retired nothing. `None` if it is not that long.
    pub(crate) fn before(&self, count: u32) -> Option<History> {
        let ids = self.ids.get(count as usize..).filter(|it| !it.is_empty())?.to_vec();
        Some(History { ids, ..self.clone() })
    }

    /// Continues the history of a host as well. The host's IDs come first, because only the oldest ones are forgotten.
    pub(crate) fn merge(&mut self, host: &History) {
        self.ids.retain(|id| !host.contains(id));
        self.ids.splice(..0, host.ids.iter().cloned());
        self.untracked = self.untracked.max(host.untracked);
    }

    /// Whether this history has missed a replacement of secrets that a server has installed.
    pub(crate) fn predates(&self, server: &Stamp) -> bool {
        let Some(required) = &server.requires else { return false };
        // The required generation may be older than all IDs that are remembered.
        !(self.contains(required)
            || self.requires == server.requires
            || server.id.as_ref().is_some_and(|id| self.contains(id)))
    }

    /// What an agent with this history shows to the others.
    pub(crate) fn stamp(&self, generation: u32, is_server: bool) -> Stamp {
        Stamp {
            generation,
            id: Some(self.id().to_owned()),
            requires: self.requires.clone().filter(|_| is_server),
            servers_since: is_server.then_some(self.servers_since),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replacement_is_remembered_for_longer_than_its_id() {
        let id = |number: usize| format!("{number:016x}");
        let first = History::starting_at(1, vec![id(0)]);
        let mut history = first.clone();
        history.push(id(1), true);
        let lagging_server = history.stamp(2, true);
        (2..IDS_MAX + 10).for_each(|number| history.push(id(number), false));
        assert!(history.is_valid() && !history.contains(&id(1)));
        let server = history.stamp(2000, true);
        assert!(first.predates(&server));
        assert!(!history.before(3).unwrap().predates(&server) && !history.predates(&lagging_server));
    }
}
