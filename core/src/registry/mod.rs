//! The service registry, which replicates services, health checks and nodes to every member.
//!
//! # One writer for each record
//! Each agent is the only writer of its own records. The [`Stamp`](record::Stamp) of a record shows when its owner
//! wrote it; of two versions the newer one wins, and nothing else needs to be reconciled. An external node, which runs
//! no agent, is registered through an agent, and that agent owns the records about it.
//!
//! # How changes spread
//! A change is gossiped to the members that have a registry. Anti-entropy repairs whatever gossip misses: members
//! compare digests of all their records, and exchange the records that differ.

// | file | purpose |
// |---|---|
// | `service`, `check`, `node` | the contents of records |
// | `record` | a record, its key, its stamp, and the update that carries a change |
// | `command` | commands and their errors |
// | `encoding` | updates on the wire and in the log |
// | `interner` | texts that many records share |
// | `precedence`, `table` | which version holds; all records known |
// | `limits`, `reserved` | what may be registered |
// | `check_state`, `own` | a check's state machine; what this agent registers |
// | `journal` | registrations on disk, in a log |
// | `lost_writes` | asks a peer for the changes that the log lacks |
// | `gossip` | spreads and merges updates, holds back early ones, and fetches those too large for a packet |
// | `anti_entropy`, `sync_session`, `sketch` | compares all records with another member over a stream |
// | `remote_write` | catalog writes on their way between agents |
// | `state` | the registry of a node, and the execution of commands |
// | `properties` | values of members, replicated as records |
// | `forward` | forwards catalog writes to their owner |
// | `orphans`, `adoption` | external nodes whose owner is gone, and how they get a new one |
// | `view`, [`catalog`] | what readers get, and what they look things up in |

pub mod catalog;
pub mod check;
pub mod command;
pub mod encoding;
pub mod node;
pub mod record;
pub mod service;
#[doc(hidden)]
pub mod sketch;

mod adoption;
pub(crate) mod anti_entropy;
mod check_state;
mod forward;
pub(crate) mod gossip;
mod interner;
mod journal;
mod limits;
mod lost_writes;
mod orphans;
mod own;
mod precedence;
mod properties;
mod remote_write;
mod reserved;
mod state;
pub(crate) mod sync_session;
pub(crate) mod table;
mod view;

pub(crate) use self::state::Registry;

pub use crate::released::registry::*;

pub use self::own::{NODE_MAINTENANCE, OwnCheck, SERVICE_MAINTENANCE};
pub use self::properties::VERSION_PROPERTY;
#[doc(hidden)]
pub use self::properties::{ACCESS_PROPERTY, ETCD_PROPERTY, REPLICA_PROPERTY};
#[doc(hidden)]
pub use self::view::CatalogStatus;
pub use self::view::RegistryView;
