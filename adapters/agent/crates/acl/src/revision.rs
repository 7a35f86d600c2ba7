//! The recent changes that affect cached tokens. Revisions have random IDs, because an index can repeat after a rollback.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tidings_core::store::Entry;

/// An agent that has missed more changes checks all of its tokens.
const CHANGES_MAX: usize = 64;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    /// A token has got a secret that a client may have tried before.
    NewSecret,
    Token(String),
    Deleted(String),
    /// A policy, a role or an auth method's issuer.
    Source(String),
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Revision {
    pub(crate) id: String,
    /// Earlier revisions, oldest first, each with the changes that followed it.
    history: VecDeque<(String, Vec<Change>)>,
}

impl Revision {
    pub(crate) fn of(entry: Option<&Entry>) -> Revision {
        let value = entry.map_or(&[][..], |it| &it.value);
        // A restore writes only a new ID.
        serde_json::from_slice(value)
            .unwrap_or_else(|_| Revision { id: String::from_utf8_lossy(value).into(), ..Revision::default() })
    }

    pub(crate) fn advance(&mut self, id: String, changes: Vec<Change>) {
        self.history.push_back((std::mem::replace(&mut self.id, id), changes));
        while self.history.iter().map(|(_, changes)| changes.len()).sum::<usize>() > CHANGES_MAX {
            self.history.pop_front();
        }
    }

    /// `None` if that revision is too old, or belongs to another history.
    pub(crate) fn since(&self, id: &str) -> Option<Vec<Change>> {
        let start = self.history.iter().map(|(id, _)| id).chain([&self.id]).position(|it| it == id)?;
        Some(self.history.iter().skip(start).flat_map(|(_, changes)| changes.clone()).collect())
    }
}
