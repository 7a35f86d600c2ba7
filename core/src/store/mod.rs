//! Keys and values, sessions, locks and transactions, as clients of Consul know them: a state machine that knows
//! nothing of where its records are kept.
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
//! | `state` | the rules |
//! | `keys` | the entries by key, lock holders, and indexes for blocking queries |
//! | `commit`, [`log`] | what has changed, and how it is kept on disk |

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
