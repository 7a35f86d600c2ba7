//! A client of etcd: several members, of which one is asked until it does not answer.
//!
//! | module | purpose |
//! |---|---|
//! | `settings` | which etcd, and how to be let in |
//! | [`messages`], `channel` | etcd's messages; gRPC over one connection |
//! | `client`, `error` | several members, tokens, and what may be sent again |
//! | [`calls`] | ranges, transactions, leases and watches |

pub mod calls;
mod channel;
mod client;
mod error;
pub mod messages;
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
