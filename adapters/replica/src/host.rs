//! What a replica needs from the program that runs it.

use std::io;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::store::{Change, Store};
use tokio::sync::oneshot;

use crate::space::Space;
use crate::status::{Advert, Cluster, voters_for};

/// The result of an operation of a [`Host`].
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The configuration of a replica.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The name of this agent.
    pub node: String,
    /// The operator vouches that this is the latest copy of the replica that this node has held, and that no other copy will
    /// run. Naming the node keeps a forgotten setting from vouching for a later clone.
    pub renamed_from: Option<String>,
    /// The number of voters that the store should have: 3 or 5, or 1 after it has shrunk.
    pub voters: u8,
    /// See [`Advert::bootstrap_expect`].
    pub bootstrap_expect: Option<u8>,
    /// See [`Advert::is_elastic`].
    pub is_elastic: bool,
    /// Whether this agent may take part in creating a new store.
    pub bootstrap: bool,
    /// Identifies the `store_key` without revealing it. Empty if there is no key.
    pub key_fingerprint: String,
    /// The IDs under which the single store in the data directory was known, if there is one.
    pub predecessors: Vec<String>,
    /// The election timeouts are multiples of this interval.
    pub heartbeat: Duration,
    /// A smaller log is not compacted.
    pub compact_bytes: usize,
}

impl Settings {
    /// The defaults for a LAN.
    #[must_use]
    pub fn new(node: &str, voters: u8) -> Settings {
        Settings {
            node: node.to_owned(),
            renamed_from: None,
            voters,
            bootstrap_expect: None,
            is_elastic: false,
            bootstrap: true,
            key_fingerprint: String::new(),
            predecessors: Vec::new(),
            heartbeat: Duration::from_millis(100),
            compact_bytes: 4 << 20,
        }
    }

    /// The size to which a store with one voter grows in its first step, at least.
    pub(crate) fn first_size(&self) -> usize {
        let servers = self.bootstrap_expect.filter(|_| self.is_elastic);
        servers.map_or(self.voters, |servers| voters_for(servers.into())).into()
    }

    pub(crate) fn size_max(&self, capacity: u64) -> u64 {
        Space::size_max(capacity, 4 * self.compact_bytes as u64)
    }

    /// A disk with fewer free bytes counts as full.
    pub(crate) const fn free_min(&self) -> u64 {
        self.compact_bytes as u64 / 64
    }

    /// A delete of this many keys is logged as a range. Listing them would take more than `compact_bytes`.
    pub(crate) const fn range_keys_min(&self) -> usize {
        self.compact_bytes / 32
    }

    /// Also the leader's lease. It must exceed two round trips, because only one heartbeat is in flight at a time.
    pub(crate) fn election_timeout_max(&self) -> Duration {
        self.heartbeat * 8
    }

    /// A member is up to date if it has responded within this time, and has everything that is older.
    pub(crate) fn current_within(&self) -> Duration {
        self.heartbeat * 20
    }
}

/// A file in the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum File {
    /// The snapshot, or a single store.
    Store,
    /// The votes and the log entries.
    Log,
    /// What the replica remembers about the others. It is optional, and stays when the other two are removed.
    Peers,
}

impl File {
    /// The name in the data directory.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            File::Store => "store.log",
            File::Log => "replica.log",
            File::Peers => "peers.log",
        }
    }
}

/// What becomes of the files of a former replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    Nothing,
    /// They are saved until several later ones have been.
    Recent,
    /// They differ from the store, so they are saved until an operator removes them.
    Diverged,
}

/// A message never waits behind the messages of another lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Heartbeats, votes and other short messages.
    Control,
    /// Log entries.
    Log,
    /// The request for a snapshot, whose response has no size limit.
    Snapshot,
}

/// The severity of a log message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Info,
    Warn,
    Error,
}

/// The network, the disk and the gossip of one agent.
///
/// Operations on one file take effect in the order in which they were first polled, even if their futures are dropped.
pub trait Host: Send + Sync + 'static {
    /// Passes a message to [`Replica::handle`](crate::Replica::handle) on another node, and returns the response. Fails
    /// when that node has been silent for a few seconds.
    fn call<'a>(&'a self, node: &'a str, lane: Lane, message: Bytes) -> BoxFuture<'a, io::Result<Bytes>>;
    /// The time since a connection for [`Lane::Control`] to this node last broke or could not be opened. This reveals a
    /// restart that fits between two heartbeats.
    fn since_disconnect(&self, _node: &str) -> Option<Duration> {
        None
    }

    /// The contents of a file, if it exists.
    fn read(&self, file: File) -> BoxFuture<'_, io::Result<Option<Bytes>>>;
    /// Appends to [`File::Log`], and syncs it.
    fn append(&self, bytes: Bytes) -> BoxFuture<'_, io::Result<()>>;
    /// Replaces a file atomically with the concatenation of `parts`, and syncs it and its directory.
    fn replace(&self, file: File, parts: Vec<Bytes>) -> BoxFuture<'_, io::Result<()>>;
    /// Cuts [`File::Log`] to this length, writes its contents again in place, and syncs it. It needs no free space.
    fn reuse_log(&self, len: u64) -> BoxFuture<'_, io::Result<()>>;
    /// The free bytes on the disk plus those of both files, if the disk can be measured.
    fn capacity(&self) -> BoxFuture<'_, Option<u64>>;
    /// Removes [`File::Store`] and then [`File::Log`]. It may first save them in a subdirectory.
    fn clear(&self, keep: Keep) -> BoxFuture<'_, io::Result<()>>;
    /// Whether the data directory has files that [`clear`](Self::clear) has saved.
    fn has_set_aside(&self) -> bool;
    /// How many of the saved copies are [`Keep::Diverged`], or `None` if they cannot be counted.
    fn diverged_copies(&self) -> BoxFuture<'_, Option<usize>>;

    /// What gossip says about the other agents.
    fn cluster(&self) -> Cluster;
    /// Whether gossip knows another live member.
    fn has_joined(&self) -> bool;
    /// Whether another node has left the cluster or was removed from it, as opposed to having failed.
    fn has_left(&self, node: &str) -> bool;
    /// Publishes a changed advert.
    fn advertise(&self, advert: &Advert);

    /// Reports that the whole store was loaded or replaced. It is called from [`offload`](Self::offload).
    fn on_loaded(&self, store: &Store);
    /// Reports changes that have just become visible. Unless `is_recent`, they may have been committed long ago.
    fn on_changes(&self, changes: &[Change], is_recent: bool);

    /// As [`on_changes`](Self::on_changes), after all keys in this range were deleted.
    fn on_emptied(&self, keys: &RangeInclusive<Bytes>);

    /// Follows the last [`on_changes`](Self::on_changes) of a log entry, with the resulting [`Store::sessions_index`].
    fn on_applied(&self, _sessions_index: u64) {}

    /// Runs work that grows with the store on another thread, so that heartbeats continue.
    fn offload(&self, work: Box<dyn FnOnce() + Send>);
    /// A random number that no other replica will draw.
    fn random(&self) -> u64;
    /// The lowest index of a store that starts now: the Unix time in milliseconds.
    fn first_index(&self) -> u64;
    fn log(&self, level: Level, message: &str);

    /// Whether this replica has a deliberate bug.
    #[cfg(feature = "testing")]
    fn has_bug(&self, _bug: Bug) -> bool {
        false
    }

    /// What happens to the leader's next proposal.
    #[cfg(feature = "testing")]
    fn proposal_fate(&self) -> ProposalFate {
        ProposalFate::Accepted
    }
}

/// A deliberate bug that the simulation must detect.
#[cfg(feature = "testing")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    UnconfirmedRead,
    UnconfirmedRenewal,
    KeepsTtls,
    NoEpochCheck,
    NoSequenceCheck,
    AcknowledgesBeforeSync,
    ReusesReplicaId,
    SkipsWrite,
    NoHistoryCheck,
}

/// Injects the failures of proposals that the library causes only in rare races.
#[cfg(feature = "testing")]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalFate {
    Accepted,
    Rejected,
    /// The leader is told that the proposal has failed, but it enters the log after this delay.
    Late(Duration),
}

/// Whether a host has a deliberate bug. Always false in a release.
macro_rules! bug {
    ($host:expr, $bug:ident) => {{
        #[cfg(feature = "testing")]
        let has_bug = $host.has_bug($crate::host::Bug::$bug);
        #[cfg(not(feature = "testing"))]
        let has_bug = false;
        has_bug
    }};
}
pub(crate) use bug;

/// Runs `work` through [`Host::offload`].
///
/// # Errors
/// The work panicked, or the runtime is shutting down.
pub(crate) async fn offload<T: Send + 'static>(
    host: &dyn Host,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let (sender, receiver) = oneshot::channel();
    host.offload(Box::new(move || drop(sender.send(work()))));
    receiver.await.map_err(|_| io::Error::other("a background task has failed"))
}

/// Locks a mutex whose data stays valid if another task panics.
pub(crate) fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
