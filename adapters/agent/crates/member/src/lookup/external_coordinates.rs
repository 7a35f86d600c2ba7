//! Coordinates of external nodes, and the last polled state of all coordinates.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use tidings_agent_runtime::util::mutex::lock;
use tidings_core::Coordinate;
use tokio::time::Instant;

/// Maximum external nodes with a coordinate.
pub const EXTERNAL_MAX: usize = 16 << 10;

/// The coordinates that clients have set for external nodes. They are not persisted.
#[derive(Default)]
pub struct ExternalCoordinates {
    reported: Mutex<BTreeMap<String, Coordinate>>,
    pub latest: Mutex<Latest>,
}

/// All coordinates at the last poll.
#[derive(Default)]
pub struct Latest {
    pub at: Option<Instant>,
    /// Starts at the wall-clock time in milliseconds, and grows when a poll finds a change.
    pub index: u64,
    pub all: Arc<[(String, Coordinate)]>,
}

impl ExternalCoordinates {
    pub fn all(&self) -> BTreeMap<String, Coordinate> {
        lock(&self.reported).clone()
    }

    pub fn put(&self, node: String, coordinate: Coordinate) -> bool {
        let mut all = lock(&self.reported);
        let fits = all.len() < EXTERNAL_MAX || all.contains_key(&node);
        if fits {
            all.insert(node, coordinate);
        }
        fits
    }

    /// Drops the coordinates of unknown nodes.
    pub fn retain(&self, known: impl Fn(&str) -> bool) {
        lock(&self.reported).retain(|node, _| known(node));
    }
}
