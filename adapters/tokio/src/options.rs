//! Options of a node on tokio, besides its [`Config`](tidings_core::Config).

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;

use tidings_core::Restored;
use tokio::sync::mpsc;

use crate::checks::CheckRequest;
use crate::follow::AddressSelector;
use crate::persist::PersistRequest;
use crate::requests::MemberRequest;
use crate::resolve::CustomLookup;

/// Settings for a node's sockets, buffers and storage, and its channels to your application. Protocol settings are in
/// [`Config`](tidings_core::Config).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The address to listen on for UDP and TCP. Port 0 selects a port that is free for both. If `None` (the default),
    /// the node listens on [`Config::advertise`](tidings_core::Config::advertise).
    pub bind: Option<SocketAddr>,
    /// The name of the network interface that has the listen address, such as `eth0`. If the interface's address
    /// changes, the node rebinds its sockets to the new address. If `None` (the default), the node never rebinds.
    pub interface: Option<String>,
    /// The seed for the node's random number generator. If `None` (the default), the operating system provides one.
    ///
    /// Set a seed to make tests repeatable. A node with both a fixed seed and gossip keys fails to start, because
    /// encryption nonces are derived from the seed.
    pub seed: Option<[u8; 32]>,
    /// The directory in which the node keeps its state across restarts. If `None` (the default), the node writes no files.
    /// The node creates the directory if necessary, and locks it, so that no other node can use it at the same time.
    ///
    /// | The node saves | After a restart |
    /// | --- | --- |
    /// | The live members, and up to 16 failed ones | It tries them until it has rejoined, next to any [seeds](crate::Handle::seek). It rejoins after a leave too, unless you set [`forget_cluster_on_leave`](Self::forget_cluster_on_leave) |
    /// | Which events it has delivered | It skips them, and gets the recent ones that it missed. Subscribe at the start, as `spawn_with_events` does. To rule out duplicates after a crash, and gaps after a full stop, set [`order_within`](tidings_core::config::Events::order_within) |
    /// | Its services, checks and properties | It publishes them again, as with [`durable`](tidings_core::config::Registry::durable) |
    /// | The gossip keys, once they have changed | They replace the configured keys |
    ///
    /// Tags are not saved: each run starts with those in its configuration. Use a tag for state that must end with the process,
    /// such as "draining".
    ///
    /// If the disk is full, the node stays in its cluster. Registrations then use reserved space. Changes that cannot be
    /// saved fail with the file's name and the cause, and subscribers get a [`DataDirWarning`](crate::Notice::DataDirWarning).
    ///
    /// This option replaces [`persist`](Self::persist) and [`restored`](Self::restored). An actor's data still needs
    /// [`actor_storage`](Self::actor_storage), which may name a file in this directory.
    pub data_dir: Option<PathBuf>,
    /// Whether a node with a [`data_dir`](Self::data_dir) starts alone after it has left its cluster, as a Serf agent does. The
    /// default is `false`. Set it if the same directory may be used in another cluster next, because the node would otherwise
    /// merge the two. It has no effect if [`rejoin_after_leave`](tidings_core::Config::rejoin_after_leave) is set.
    pub forget_cluster_on_leave: bool,
    /// The data that your application saved for this node before a restart (see [`persist`](Self::persist)). The node
    /// uses the data to avoid delivering old events again, for example. The default is empty. Restoring does not rejoin
    /// the cluster; for that, call [`Handle::rejoin`](crate::Handle::rejoin).
    pub restored: Restored,
    /// Maximum number of unread events that a subscriber can have before it loses the oldest ones. The default is 1024.
    /// All subscribers share one buffer, whose size is rounded up to a power of two. Property events have a second
    /// buffer of the same size, so a burst of them never displaces other events.
    ///
    /// A [`QueryStream`](crate::QueryStream) also buffers up to this many items, or two per member if that is more.
    pub events_max: usize,
    /// Maximum number of bytes queued for writing, across all TCP connections. The default is 64 MiB. A connection
    /// fails if its next write would exceed the limit. The limit is raised if it is too small for the largest allowed
    /// message.
    pub stream_backlog_max: usize,
    /// Maximum number of outgoing datagrams to queue while the UDP socket's send buffer is full. Further datagrams are
    /// dropped. The default is 1024.
    pub datagram_backlog_max: usize,
    /// The channel on which the node asks your application to save data that must survive a restart: a snapshot of
    /// known members and logical clocks, the gossip keys, and service registrations. The default is `None`.
    ///
    /// Use it to store the data elsewhere than in a [`data_dir`](Self::data_dir). One of the two is required if the
    /// configuration enables `snapshot`, `security.persist_keyring` or `registry.durable`.
    pub persist: Option<mpsc::Sender<PersistRequest>>,
    /// The channel on which the node asks your application to run registered health checks. If the channel is `None`
    /// (the default) or full, a check that is due gets the status critical.
    pub checks: Option<mpsc::Sender<CheckRequest>>,
    /// The channel on which your application receives requests from other members. Setting it turns on
    /// [`requests.enabled`](tidings_core::config::Requests::enabled). If the channel is `None` (the default) or full,
    /// the node rejects incoming requests.
    pub requests: Option<mpsc::Sender<MemberRequest>>,
    /// The path of the file in which the node's actor persists its data. If `None` (the default), the actor cannot
    /// persist anything. A node without an actor ignores this option.
    ///
    /// The directory must exist. The node locks `<file>.lock`, so that only one node at a time can use the file.
    pub actor_storage: Option<PathBuf>,
    #[doc(hidden)]
    pub custom_lookup: Option<Arc<dyn CustomLookup>>,
    /// Selects another address to listen on, if the host loses the present one.
    #[doc(hidden)]
    pub bind_selector: Option<AddressSelector>,
    /// The same for the advertised address, unless the node listens on exactly that address.
    #[doc(hidden)]
    pub advertise_selector: Option<AddressSelector>,
}

impl Default for Options {
    fn default() -> Self {
        Options {
            bind: None,
            interface: None,
            seed: None,
            data_dir: None,
            forget_cluster_on_leave: false,
            restored: Restored::default(),
            events_max: 1024,
            stream_backlog_max: 64 << 20,
            datagram_backlog_max: 1024,
            persist: None,
            checks: None,
            requests: None,
            actor_storage: None,
            custom_lookup: None,
            bind_selector: None,
            advertise_selector: None,
        }
    }
}
