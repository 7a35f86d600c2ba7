//! Coordinates of nodes that are no members, and what all coordinates were at the last look.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;
use tidings_core::Coordinate;
use tokio::time::Instant;

/// Nodes whose coordinates may have been told.
pub(super) const TOLD_MAX: usize = 16 << 10;

/// The coordinates of nodes that are no members, as this agent was told them. They go with the process.
#[derive(Default)]
pub(super) struct ExternalCoordinates {
    told: Mutex<BTreeMap<String, Coordinate>>,
    pub(super) latest: Mutex<Latest>,
}

/// All coordinates at the last look.
#[derive(Default)]
pub(super) struct Latest {
    pub(super) at: Option<Instant>,
    /// Grows with every change that a look finds, from the time of day in milliseconds.
    pub(super) index: u64,
    pub(super) all: Bytes,
}

impl ExternalCoordinates {
    pub(super) fn all(&self) -> BTreeMap<String, Coordinate> {
        self.told.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(super) fn put(&self, node: String, coordinate: Coordinate) -> bool {
        let mut all = self.told.lock().unwrap_or_else(PoisonError::into_inner);
        let fits = all.len() < TOLD_MAX || all.contains_key(&node);
        if fits {
            all.insert(node, coordinate);
        }
        fits
    }

    /// Forgets those of nodes that are not known.
    pub(super) fn retain(&self, known: impl Fn(&str) -> bool) {
        self.told.lock().unwrap_or_else(PoisonError::into_inner).retain(|node, _| known(node));
    }
}
