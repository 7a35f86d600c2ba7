//! Which host holds each lock, and since when (`adapters/agent/docs/monitoring.md#locks`).
//!
//! Consul's data model records neither, and the sessions of `tidings lock` and `elect` belong to no node. Each backend
//! therefore keeps these facts next to its locks. They are for display only: no decision depends on them.

use std::collections::HashMap;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use tidings_core::store::SessionId;

/// What is known about a session's hold on a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holder {
    /// The agent that the holder's client calls.
    pub(crate) agent: Option<String>,
    pub(crate) since: Since,
}

/// When a lock was acquired.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Since {
    At(DateTime<Utc>),
    /// The lock was already held at this time, when the store host started or the replica caught up.
    Before(DateTime<Utc>),
    /// It was acquired in etcd through an agent that does not record the time.
    #[default]
    Unknown,
}

/// By session and key.
pub(crate) type Holders = HashMap<(SessionId, Bytes), Holder>;
