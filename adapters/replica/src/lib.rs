//! Replicates the key-value store across three or five agents. `adapters/replica/README.md` explains the design.
//!
//! This crate is an internal part of the agent, and its API can change in any release.
//!
//! Consensus comes from `openraft`. The leader replicates commits, not requests: it runs each request against its working
//! copy of the store, and proposes the changes that result. Only the leader reads a clock, so the expiry of a session is an
//! ordinary commit.
//!
//! The network, the disk and gossip are supplied by a `Host`. Time comes from tokio, so a simulation runs this same code
//! on a paused runtime. All tasks must run on one thread, but clients' reads and writes may come from any.
//!
//! | file | purpose |
//! |---|---|
//! | `host`, `status` | what a replica needs from its agent, and what it reports |
//! | `replica` | the handle, and the life cycle from spare to member and back |
//! | `spare` | the conditions for bootstrapping a store |
//! | `member` | a replica that holds data |
//! | `leader` | serving requests, and what they cost |
//! | `membership`, `links` | growth, replacement and `leave`, and the measurements behind them |
//! | `compaction`, `space` | keeping the files within the disk |
//! | `doubt`, `repair` | voting after the last record of the log was damaged |
//! | `machine` | applying the log, and snapshots |
//! | `log_store` | the log in memory, and its writer |
//! | `files`, `recover` | opening, creating and recovering a data directory |
//! | `snapshot`, `journal` | the formats of `store.log` and `replica.log` |
//! | `message`, `codec`, `network`, `server` | the protocol between replicas |
//! | `types`, `runtime` | the types and the runtime that the library is built with |
#![forbid(unsafe_code)]

mod codec;
mod compaction;
mod doubt;
mod files;
mod fuzz;
mod host;
mod journal;
mod leader;
mod links;
mod log_store;
mod machine;
mod member;
mod membership;
mod message;
mod network;
mod recover;
mod repair;
mod replica;
mod runtime;
mod server;
mod snapshot;
mod space;
mod spare;
mod status;
#[cfg(test)]
mod tests;
mod types;

#[doc(hidden)]
pub use self::{
    files::{Unusable, check_files},
    fuzz::{fuzz_files, fuzz_message},
    host::{BoxFuture, File, Host, Lane, Level, Settings},
    leader::work::{holds_many_locks, written_bytes},
    machine::contents::Contents,
    membership::departure::{Departed, LeaveError},
    recover::{RecoverError, Recovered, Survivor},
    replica::{Error, Replica},
    server::Rejected,
    snapshot::is_replica_file,
    space::{Room, Size, Space},
    status::{Advert, Cluster, Contact, MemberState, Peer, Quorum, Role, Status, StoreName},
};
#[cfg(feature = "testing")]
#[doc(hidden)]
pub use self::{
    host::{Bug, ProposalFate},
    runtime::WRAP_TASK,
};
