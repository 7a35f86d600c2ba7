//! Estimates how many bytes a store takes on disk, so that the agent can limit its growth.

use alloc::sync::Arc;

use crate::standalone::store::{Session, SessionId, Store};

/// Bytes of a record's framing and fixed fields.
const ENTRY_OVERHEAD: usize = 64;
const SESSION_OVERHEAD: usize = 128;

#[doc(hidden)]
impl Store {
    /// The size of all entries and sessions. Runs in constant time.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.keys.bytes + self.session_bytes
    }

    /// The length of all keys and values. Runs in constant time.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        self.keys.bytes - (self.len() * ENTRY_OVERHEAD) as u64
    }

    /// Runs in constant time.
    #[must_use]
    pub const fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// What an entry adds to [`size`](Self::size).
    #[must_use]
    pub const fn entry_size(key: &[u8], value: &[u8]) -> u64 {
        (key.len() + value.len() + ENTRY_OVERHEAD) as u64
    }

    /// What a session adds to [`size`](Self::size).
    #[must_use]
    pub fn session_size(session: &Session) -> u64 {
        (session.size() + SESSION_OVERHEAD) as u64
    }

    /// Sets or removes a session, and returns the previous one.
    pub(super) fn replace_session(
        &mut self,
        id: SessionId,
        session: Option<Session>,
    ) -> Option<Arc<Session>> {
        self.session_bytes += session.as_ref().map_or(0, Store::session_size);
        let before = self.sessions.set(id, session.map(Arc::new));
        self.session_bytes -= before.as_deref().map_or(0, Store::session_size);
        before
    }
}
