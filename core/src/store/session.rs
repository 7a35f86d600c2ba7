//! Sessions: they hold locks, and are invalidated by their checks, their node or their TTL.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::SessionId;

/// The cap on a session's lock-delay.
pub const LOCK_DELAY_MAX: Duration = Duration::from_secs(60);

/// Bytes of all texts of a session together, at most.
pub const SESSION_BYTES_MAX: usize = 600_000;

/// Ties locks to a live client. Its keys are freed when it ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// Its ID.
    pub id: SessionId,
    /// What its client calls it; need not be unique.
    pub name: String,
    /// The node whose failure or leave invalidates it.
    pub node: String,
    /// How long after its end its keys cannot be locked, up to [`LOCK_DELAY_MAX`].
    pub lock_delay: Duration,
    /// What becomes of its keys when it ends.
    pub behavior: Behavior,
    /// It expires twice this time after its creation or last renewal; zero: never.
    pub ttl: Duration,
    /// The TTL as the client wrote it.
    pub ttl_text: String,
    /// IDs of the node checks that can invalidate it.
    pub node_checks: Vec<String>,
    /// IDs of the service checks on its node that can invalidate it.
    pub service_checks: Vec<String>,
    /// IDs of both kinds, as older clients name them.
    pub checks: Vec<String>,
    /// Index of the commit that made it.
    pub create_index: u64,
    /// The same, as nothing changes a session.
    pub modify_index: u64,
}

/// What becomes of the keys that a session holds when it ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behavior {
    /// They stay, and are free.
    #[default]
    Release,
    /// They are deleted.
    Delete,
}

impl Session {
    /// A session without checks or a TTL.
    #[must_use]
    pub const fn new(id: SessionId) -> Self {
        Session {
            id,
            name: String::new(),
            node: String::new(),
            lock_delay: Duration::ZERO,
            behavior: Behavior::Release,
            ttl: Duration::ZERO,
            ttl_text: String::new(),
            node_checks: Vec::new(),
            service_checks: Vec::new(),
            checks: Vec::new(),
            create_index: 0,
            modify_index: 0,
        }
    }

    /// The IDs of all checks that can invalidate it.
    pub fn all_checks(&self) -> impl Iterator<Item = &str> {
        self.node_checks.iter().chain(&self.service_checks).chain(&self.checks).map(String::as_str)
    }

    /// Bytes of all its texts together, each check with five more for its length.
    pub(super) fn size(&self) -> usize {
        let checks: usize = self.all_checks().map(|check| check.len() + 5).sum();
        self.name.len() + self.node.len() + self.ttl_text.len() + checks
    }
}
