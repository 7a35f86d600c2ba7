//! Options of a node on tokio, besides its [`Config`](tidings_core::Config).

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use tidings_core::Restored;
use tokio::sync::mpsc;

use crate::checks::CheckRequest;
use crate::persist::PersistRequest;
use crate::requests::MemberRequest;
use crate::resolve::CustomLookup;

/// How a node runs; the protocol's own settings are in [`Config`](tidings_core::Config).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// Address to listen on, for UDP and TCP; port 0 takes any port free for both.
    /// `None` (default): the address in [`Config::advertise`](tidings_core::Config::advertise).
    pub bind: Option<SocketAddr>,
    /// The interface that the address to listen on was taken from. If its address changes, the node listens on the new
    /// one. `None` (default): the sockets stay where they are.
    pub interface: Option<String>,
    /// The node's RNG seed. `None` (default): drawn from the system. A fixed one repeats choices for tests and is refused
    /// together with encryption keys, whose nonces come from it.
    pub seed: Option<[u8; 32]>,
    /// State from the snapshot of an earlier run, so that old events are not delivered again; default: empty. To rejoin
    /// the cluster, call [`Handle::rejoin`](crate::Handle::rejoin).
    pub restored: Restored,
    /// Events a subscriber may be behind before it misses the oldest, default 1024. One
    /// ring serves all subscribers. Also the answers of one query that may wait to be read, if the
    /// cluster has fewer members than half of it.
    pub events_max: usize,
    /// Bytes that may wait to be written on all streams together, default 64 MiB. A stream whose
    /// next bytes do not fit fails.
    pub stream_backlog_max: usize,
    /// Datagrams that may wait while the socket is full, default 1024; more are dropped.
    pub datagram_backlog_max: usize,
    /// The writer of snapshot, keyring and registrations; required if the configuration persists any. The example
    /// `remember` writes and restores them.
    pub persist: Option<mpsc::Sender<PersistRequest>>,
    /// The runner of health probes. Without one, checks fail.
    pub checks: Option<mpsc::Sender<CheckRequest>>,
    /// The handler of requests from other members, where [`requests.enabled`](tidings_core::config::Requests::enabled) is
    /// set. Without one they are refused, as they are while the channel is full.
    pub requests: Option<mpsc::Sender<MemberRequest>>,
    /// The file of an actor's storage, in a directory that exists; a node without an actor ignores it. One node at a time
    /// can use it, which locks `<file>.lock` beside it. `None` (default): the actor cannot persist anything.
    pub actor_storage: Option<PathBuf>,
    #[doc(hidden)]
    pub custom_lookup: Option<Arc<dyn CustomLookup>>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            bind: None,
            interface: None,
            seed: None,
            restored: Restored::default(),
            events_max: 1024,
            stream_backlog_max: 64 << 20,
            datagram_backlog_max: 1024,
            persist: None,
            checks: None,
            requests: None,
            actor_storage: None,
            custom_lookup: None,
        }
    }
}
