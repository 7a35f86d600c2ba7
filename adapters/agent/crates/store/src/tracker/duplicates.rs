//! Describes the stores of a cluster that has more than one, and how to get back to one.

use std::fmt;

use tidings_agent_runtime::util::quote::Quoted;

use super::dev::Place;
use crate::announce::{Announcement, short_id};

/// Maximum number of stores in the message, and of hosts for each store.
const LISTED_MAX: usize = 8;

/// A replica rejects `leave` while its store needs it, so these steps do without that command.
const STEPS: &str = "Choose the store to keep, and stop the agents that host any other. Once `tidings members` no \
    longer shows them as alive, run `tidings force-leave NAME` for each. Before you start them again, move store.log, \
    replica.log and known-store.json out of their data directories, and remove -store or bootstrap unless they \
    should be spares";
const STEPS_IN_MEMORY: &str = "Restart each -dev agent whose data you do not need, which empties its store";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Duplicates(pub(super) Vec<Duplicate>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Duplicate {
    pub(super) id: String,
    pub(super) hosts: Vec<String>,
    /// `None` if no host has published the number. Versions up to 0.4.0 never do.
    pub(super) keys: Option<u64>,
    is_in_memory: bool,
}

impl Duplicate {
    pub(super) fn of(store: &Announcement) -> Duplicate {
        Duplicate { id: store.id.clone(), hosts: store.hosts().to_vec(), keys: None, is_in_memory: false }
    }

    pub(super) fn in_memory(Place { id, host }: Place) -> Duplicate {
        Duplicate { id, hosts: vec![host], keys: None, is_in_memory: true }
    }
}

impl Duplicates {
    /// The hosts of all stores.
    pub fn hosts(&self) -> impl Iterator<Item = &String> {
        self.0.iter().flat_map(|store| &store.hosts)
    }
}

impl fmt::Display for Duplicates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_list(f, self.0.iter(), " and ")?;
        write!(f, ". {}", if self.0.iter().any(|it| it.is_in_memory) { STEPS_IN_MEMORY } else { STEPS })
    }
}

impl fmt::Display for Duplicate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write_list(f, self.hosts.iter().map(|name| Quoted(name)), ", ")?;
        write!(f, " (store {}", short_id(&self.id))?;
        if self.is_in_memory {
            write!(f, " in memory")?;
        }
        match self.keys {
            None => write!(f, ")"),
            Some(1) => write!(f, ", 1 key)"),
            Some(keys) => write!(f, ", {keys} keys)"),
        }
    }
}

fn write_list(
    f: &mut fmt::Formatter<'_>,
    items: impl ExactSizeIterator<Item = impl fmt::Display>,
    separator: &str,
) -> fmt::Result {
    let more = items.len().saturating_sub(LISTED_MAX);
    for (index, item) in items.take(LISTED_MAX).enumerate() {
        write!(f, "{}{item}", if index == 0 { "" } else { separator })?;
    }
    if more == 0 { Ok(()) } else { write!(f, "{separator}{more} more") }
}
