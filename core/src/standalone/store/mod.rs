//! The KV store, with sessions, locks and transactions that behave as Consul clients expect. It is a state machine that
//! does not know where its records are persisted.
//!
//! ```
//! use core::time::Duration;
//! use tidings_core::Time;
//! use tidings_core::store::{Condition, Failure, Operation, Store};
//!
//! let mut store = Store::new();
//! let put = |condition| Operation::Put { key: "leader".into(), value: "a".into(), flags: 0, condition };
//!
//! let (results, commit) = store.transact(Time::ZERO, &[put(Condition::Index(0))]);
//! assert_eq!(results.expect("there was no such key")[0].create_index, 1);
//! assert_eq!(commit.expect("something has changed").index, 1);
//!
//! let (results, commit) = store.transact(Time::ZERO, &[put(Condition::Index(0))]);
//! assert_eq!(results.unwrap_err()[0].failure, Failure::SetStale("leader".into()));
//! assert!(commit.is_none());
//! ```
//!
//! # What the caller must do
//!
//! - Write each [`Commit`] to disk before making the changes visible to readers or responding to the client.
//! - Call [`Store::expire`] before each request, and again at [`Store::next_expiry`].
//! - Decide which sessions to invalidate because a health check or node that they depend on has failed or is gone.
//! - Check each request against the agent's own limits (`adapters/agent/docs/store.md#limits`). Here, the number of
//!   keys and sessions is limited only by memory.
//! - To compact a log, write the result of [`Store::to_commit`] to a new log, and replace the old file with it.
//!
//! # Guarantees
//!
//! - A transaction is atomic, and all of its writes get the same index.
//! - A key has at most one lock holder. A key cannot be locked during its lock delay, and a session that has ended
//!   cannot lock any key. Locks are advisory, so any client can still write or delete a locked key.
//! - A transaction that combines a write with `CheckSession` is rejected once the session has lost the lock.
//! - An index never decreases. A blocking query that passes the last index it received always sees the latest value,
//!   although it may also wake up when nothing has changed.
//! - Sessions and lock delays survive a restart, and their timers start over.
//!
//! The simulation in `sim/tests/store` checks that the store is linearizable under power loss, paused lock holders and
//! network faults.
//!
//! # Rules
//!
//! The conditions of a write are checked in this order: the lock delay, the session, and then either the lock holder or
//! the key's index. A write that changes nothing produces no commit and no new index.
//!
//! Each new holder of a key increments the key's `lock_index`. A write that neither acquires nor releases the lock
//! resets it to 0. When a session ends, all of its keys are released or deleted in one commit.
//!
//! A blocking query on a key uses the index of the last change to that key, or to any key if it is missing. For a
//! prefix, it uses the last change or deletion under that prefix.
//!
//! # Files
//!
//! | file | purpose |
//! |---|---|
//! | `entry`, `session` | the records |
//! | `operation` | operations on keys, and their failures |
//! | `state` | the state machine |
//! | `keys` | the entries by key, lock holders, and indexes for blocking queries |
//! | `commit`, [`log`] | the changes that a request made, and their on-disk format |

pub mod log;

mod commit;
mod entry;
mod keys;
mod operation;
mod session;
mod state;
#[cfg(test)]
mod tests;

pub use self::commit::{Change, Commit};
pub use self::entry::{Entry, InvalidSessionId, RESERVED, SessionId, is_below};
pub use self::operation::{Condition, Failed, Failure, Operation};
pub use self::session::{Behavior, LOCK_DELAY_MAX, SESSION_BYTES_MAX, Session};
pub use self::state::{ENTRY_BYTES_MAX, Outcome, Store};
