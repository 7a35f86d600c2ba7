//! Sessions: they hold locks, and are invalidated by their checks, their node or their TTL.

use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use super::SessionId;

/// The cap on a session's lock-delay.
pub const LOCK_DELAY_MAX: Duration = Duration::from_secs(60);

/// Maximum total size of a session's strings, in bytes.
pub const SESSION_BYTES_MAX: usize = 600_000;

/// Ties locks to a live client. The locks are released when the session ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Session {
    /// Its ID.
    pub id: SessionId,
    /// A name chosen by the client. It need not be unique.
    pub name: String,
    /// The session is invalidated when this node fails or leaves.
    pub node: String,
    /// How long the session's keys cannot be locked after it ends. Capped at [`LOCK_DELAY_MAX`].
    pub lock_delay: Duration,
    /// What happens to the session's keys when it ends.
    pub behavior: Behavior,
    /// The session expires after twice this time, counted from its creation or last renewal. Zero means never.
    pub ttl: Duration,
    /// The TTL as the client wrote it.
    pub ttl_text: String,
    /// IDs of the node checks that can invalidate it.
    pub node_checks: Vec<String>,
    /// IDs of the service checks on its node that can invalidate it.
    pub service_checks: Vec<String>,
    /// Node and service check IDs in one list, as older clients send them.
    pub checks: Vec<String>,
    /// Index of the commit that created the session.
    pub create_index: u64,
    /// Equal to `create_index`, because a session never changes.
    pub modify_index: u64,
}

/// What happens to the keys that a session holds when it ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Behavior {
    /// The keys are kept, and their locks are released.
    #[default]
    Release,
    /// The keys are deleted.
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

    /// Total size of the session's strings in bytes, plus five bytes per check for its length prefix.
    pub(super) fn size(&self) -> usize {
        let checks: usize = self.all_checks().map(|check| check.len() + 5).sum();
        self.name.len() + self.node.len() + self.ttl_text.len() + checks
    }
}
