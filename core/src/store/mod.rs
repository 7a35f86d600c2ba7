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
