//! An etcd client that uses one member until it fails, then the next.
//!
//! | module | purpose |
//! |---|---|
//! | `settings` | endpoints and credentials |
//! | [`messages`], `channel` | etcd's messages; gRPC over one connection |
//! | `client`, `race`, `error` | several members, tokens, and what may be sent again |
//! | [`calls`] | ranges, transactions, leases and watches |

pub mod calls;
mod channel;
mod client;
mod error;
pub mod messages;
mod race;
mod settings;

#[doc(hidden)]
#[allow(deprecated)]
pub use self::channel::Answers;
pub use self::channel::{CallError, ResponseStream, Status};
#[doc(hidden)]
pub use self::client::Manner;
#[doc(hidden)]
pub use self::client::News;
pub use self::client::{Client, ConnectionEvent, RetryPolicy};
#[doc(hidden)]
pub use self::error::Remedy;
pub use self::error::{EtcdError, Recovery};
pub use self::settings::{EtcdConfig, EtcdSettings, Login};
