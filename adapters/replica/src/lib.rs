//! Replicates the key-value store across three or five agents.
//!
//! This crate is an internal part of the agent, and its API can change in any release.
//!
//! Consensus comes from `openraft`. The leader replicates commits, not requests: it runs each request against its working
//! copy of the store, and proposes the changes that result. Only the leader reads a clock, so the expiry of a session is an
//! ordinary commit.
//!
//! The network, the disk and gossip are supplied by a `Host`. Time comes from tokio, so a simulation runs this same code
//! on a paused runtime. All tasks must run on one thread, which is the only arrangement that the simulation tests.
//! Clients' reads and writes may come from any thread.
//!
//! # Replication
//!
//! Changes are proposed in pieces of at most 256 KiB, and a batch of commits takes effect with its last piece. A new
//! leader first commits a takeover entry, whose position in the log becomes that leader's *epoch*. Each piece carries
//! its leader's epoch and a sequence number. Every replica skips a piece from another epoch, or one that follows a gap
//! in the sequence. The leader then restarts all TTLs, which is why renewals need not be logged.
//!
//! A request fails either with `NotLeader`, which is safe to retry, or with `Unknown`, which means that the write may
//! still take effect.
//!
//! A large write runs against a clone of the store, and so does the application of a large batch, so neither delays
//! heartbeats, reads or renewals.
//!
//! The library's election timeout does not allow for the time that it takes to save a vote. After it has voted, a
//! replica therefore rejects pre-votes for twice that time. Slow disks get longer elections, and fast ones keep a short
//! failover.
//!
//! # Membership
//!
//! Every store starts with one voter and grows to its configured number of voters, N.
//!
//! - **Conversion.** A replica starts with the data directory of an unreplicated store. The store gets a new ID,
//!   records the old ID as its predecessor, and serves requests while it grows.
//! - **Bootstrap.** For 5 s, N spares have had the same settings, and none has known of an existing store. The spare
//!   with the lowest name creates the store once it has run for 10 s. The store serves only after it has N voters.
//! - **Growth.** Every voter works and is configured for more voters than the store has, and enough learners have been up to
//!   date for 10 s.
//! - **Shrinking.** Every voter that is not lost is configured for fewer voters than the store has.
//! - **Replacement.** A voter asks to leave, or has been silent or has rejected all data for 60 s. If its node has
//!   returned with a new replica ID, 20 heartbeats are enough. The learner needs 10 s of health, or 5 s if the voter is down.
//!   Without a spare, nothing changes.
//! - **Recovery** happens only at an operator's request.
//!
//! Servers in Consul mode are *elastic*: they configure no N. If all voters are, the store grows with the number of servers,
//! and shrinks only when voters leave the cluster.
//!
//! An agent picks a new random replica ID each time it becomes a spare, so an empty disk never votes in the place of a
//! lost one.
//!
//! # Files
//!
//! | file | purpose |
//! |---|---|
//! | `host`, `status` | what a replica needs from its agent, and what it reports |
//! | `replica` | the handle, and the life cycle from spare to member and back |
//! | `spare` | the conditions for bootstrapping a store |
//! | `lineage` | how two stores are related |
//! | `member` | a replica that holds data |
//! | `leader` | serving requests, and what they cost |
//! | `membership`, `links` | growth, replacement and `leave`, and the measurements behind them |
//! | `compaction`, `space` | keeping the files within the disk |
//! | `permissions` | whether a replica may vote, lead and serve |
//! | `audit`, `evidence` | comparing the replicas, repairing one that differs, and renamed hosts |
//! | `repair` | voting after the last record of the log was damaged, or after a rename |
//! | `machine` | applying the log, snapshots and checksums |
//! | `log_store` | the log in memory, and its writer |
//! | `files`, `recover` | opening, creating and recovering a data directory |
//! | `snapshot`, `journal` | the formats of `store.log` and `replica.log` |
//! | `message`, `codec`, `network`, `server` | the protocol between replicas |
//! | `types`, `runtime` | the types and the runtime that the library is built with |
#![forbid(unsafe_code)]

mod audit;
mod codec;
mod compaction;
mod evidence;
mod files;
mod fuzz;
mod host;
mod journal;
mod leader;
mod lineage;
mod links;
mod log_store;
mod machine;
mod member;
mod membership;
mod message;
mod network;
mod permissions;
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
    files::{Unusable, check_formats},
    fuzz::{fuzz_files, fuzz_message},
    host::{BoxFuture, File, Host, Keep, Lane, Level, Settings},
    leader::work::{holds_many_locks, written_bytes},
    lineage::Lineage,
    machine::contents::Contents,
    membership::KEEP_FAILED_VOTERS,
    membership::departure::{Departed, LeaveError},
    recover::{RecoverError, Recovered, Survivor},
    replica::{Error, Replica},
    server::Rejected,
    snapshot::is_replica_file,
    space::{Room, Size, Space},
    status::{
        Advert, Cluster, Compared, Contact, LogPositions, MemberState, Peer, Quorum, Role, Status, StoreName,
        VOTERS_MAX, voters_for,
    },
};
#[cfg(feature = "testing")]
#[doc(hidden)]
pub use self::{
    host::{Bug, ProposalFate},
    runtime::WRAP_TASK,
};
