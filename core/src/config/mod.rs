//! Node configuration. Start from a preset such as [`Config::lan`], and change the fields that you need.
//!
//! The documented defaults are those of [`Config::lan`]. A name in parentheses, such as (ProbeInterval), is the
//! equivalent setting in Serf or memberlist.

mod presets;
mod registry;
mod requests;
mod valid;

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use bytes::Bytes;

use crate::members::tags::Tags;
use crate::serf::events::delivered::DeliveredEvents;

pub use self::registry::Registry;
pub use self::requests::Requests;

/// All settings of a node.
///
/// ```
/// use tidings_core::Config;
///
/// let mut config = Config::lan("web-1", "10.0.0.7:7946".parse().unwrap());
/// config.tags.insert("role", "web");
/// config.validate().unwrap();
/// ```
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Config {
    /// Unique name of this node in the cluster.
    pub name: String,
    /// Address advertised to other members.
    pub advertise: SocketAddr,
    /// Port that the node listens on, also used for join addresses that have no port. The default, 0, means the port of
    /// `advertise`. `tidings-tokio` sets this field for you.
    pub port: u16,
    /// The version of the Serf protocol that this node speaks, from 2 to 5. The default is 5. Sending queries requires
    /// version 4 or later. With version 2, the only tag that the node shares with other members is `role`.
    pub protocol: u8,
    /// This node's tags, default none. The encoded tags must fit in 512 bytes.
    pub tags: Tags,
    /// Seed for hashing member names, which determines the order of the [member list](crate::View). With `None`
    /// (default), the node picks a random seed that peers cannot guess. Set the same seed on nodes that share memory
    /// through a [`ViewPool`](crate::ViewPool), as in a simulation.
    pub hash_seed: Option<u64>,
    /// Settings for the probes that detect failed members.
    pub probe: Probe,
    /// Settings for how long a suspected member has to prove that it is alive.
    pub suspicion: Suspicion,
    /// Settings for the local health score, which slows probing when this node itself seems unhealthy.
    pub awareness: Awareness,
    /// Settings for spreading updates by gossip.
    pub gossip: Gossip,
    /// Settings for push/pull, the periodic exchange of full state with another member.
    pub push_pull: PushPull,
    /// Timeout and limits for streams (TCP connections).
    pub stream: Stream,
    /// Size limits and compression settings for UDP packets.
    pub packet: Packet,
    /// Settings for gossip encryption and for restricting which nodes may join.
    pub security: Security,
    /// Settings for the member list: reaping (removing) departed members, reconnecting and name conflicts.
    pub members: Members,
    /// Settings for user events: application messages that are broadcast to all members.
    pub events: Events,
    /// Settings for queries: broadcast requests that collect responses from members.
    pub queries: Queries,
    /// Settings for leaving the cluster gracefully.
    pub leave: Leave,
    /// Limits for the outgoing queues of user events, queries, and join and leave announcements.
    pub queues: Queues,
    /// Whether to exchange network coordinates in probe acks to estimate round-trip times, default on.
    pub coordinates: bool,
    /// Maximum number of other members whose network coordinates (used to estimate round-trip times) are cached,
    /// default 4096. Each takes about 160 bytes.
    pub coordinate_peers_max: usize,
    /// Whether to keep a snapshot: a file with the known members and the Lamport clocks, which lets the node rejoin
    /// after a restart. Default off. The node emits the data to write as [`Output::Persist`](crate::Output::Persist).
    pub snapshot: bool,
    /// Whether the member list saved on disk (see [`snapshot`](Self::snapshot)) is kept after a graceful leave, so that
    /// the node can rejoin when it restarts. Default off: a node that has left restarts alone. `Options::data_dir` of
    /// the drivers turns it on.
    pub rejoin_after_leave: bool,
    /// Settings for the registry of services and health checks.
    pub registry: Registry,
    /// Settings for direct requests between applications on different members.
    pub requests: Requests,
    /// Whether to report each protocol decision, such as suspecting a member, as an
    /// [`Output::Trace`](crate::Output::Trace) for debugging, default off.
    pub trace: bool,
    /// Deliberate bugs to turn on in a test (default none).
    #[cfg(feature = "testing")]
    pub bugs: crate::testing::bugs::Bugs,
    /// Rare branches to take more often (default none).
    #[cfg(feature = "testing")]
    pub rares: crate::testing::rare::Rares,
    /// Emulate a Serf agent: ignore all Tidings extensions (default off).
    #[cfg(feature = "testing")]
    pub stranger: bool,
}

impl Config {
    /// The port of addresses that come without one.
    pub(crate) const fn default_port(&self) -> u16 {
        if self.port == 0 { self.advertise.port() } else { self.port }
    }
}

/// Settings for the probes that detect failed members (`core/docs/gossip.md#probing`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Probe {
    /// Time between probes, default 1 s (ProbeInterval). A shorter interval detects failures sooner but causes more
    /// traffic.
    pub interval: Duration,
    /// How long to wait for a member to answer a ping before asking other members to ping it, default 500 ms
    /// (ProbeTimeout).
    pub timeout: Duration,
    /// Number of members asked to ping a target that misses a direct ping, default 3 (IndirectChecks). 0 disables these
    /// indirect probes.
    pub indirect_checks: usize,
    /// Whether to also ping over TCP when the UDP ack is late, default on (the inverse of DisableTcpPings).
    pub stream_fallback: bool,
    /// Whether to take this node's service instances out of lookups while it can connect to other members, but none of
    /// them can reach its advertised address, default on. The node then publishes the critical node check
    /// `_node_unreachable`. Turn this off on a host that blocks all incoming gossip on purpose.
    pub check_reachability: bool,
    /// Whether members that ping a target on this node's behalf should send back a nack (negative ack) if the target
    /// does not respond, default on. If not even the nacks arrive, this node assumes that the problem is local and
    /// [slows its probing](Awareness).
    pub nacks: bool,
    /// How long this node waits, when it pings a target on another member's behalf, before sending that member a nack
    /// (negative ack). The value is a percentage of `timeout`, default 80. If `interval - timeout` is shorter than
    /// `timeout` and not zero, the percentage applies to that difference instead.
    pub nack_percent: u32,
}

impl Probe {
    /// Returns how long this node waits, when it pings a target on another member's behalf, before reporting that the
    /// target did not respond (a nack).
    #[must_use]
    pub fn nack_after(&self) -> Duration {
        let left = self.interval.saturating_sub(self.timeout);
        let time = if left.is_zero() { self.timeout } else { self.timeout.min(left) };
        time.saturating_mul(self.nack_percent) / 100
    }
}

/// Settings for the suspicion timeout: how long a suspected member has to prove that it is alive
/// (`core/docs/gossip.md#suspicion`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Suspicion {
    /// Minimum suspicion timeout, in probe intervals, default 4.0 (SuspicionMult; alpha in the Lifeguard paper). Unless
    /// [fast detection](Self::fast) is active, clusters of more than 10 members multiply this value by
    /// `log10(members)`. A higher value gives fewer false positives but slower detection.
    pub mult: f64,
    /// Maximum suspicion timeout as a multiple of the minimum, default 6.0 (SuspicionMaxTimeoutMult; beta in the
    /// Lifeguard paper). The timeout shrinks toward the minimum as other members confirm the suspicion. With 1.0, it is
    /// constant.
    pub max_mult: f64,
    /// Number of other members that must also suspect a member for its suspicion timeout to reach the minimum (K in the
    /// Lifeguard paper). `None` (default) means [`mult`](Self::mult) minus 2, which is 2 by default.
    pub confirmations: Option<u32>,
    /// A fixed minimum suspicion timeout to use instead of the one computed from `mult`, default `None`.
    pub fixed: Option<Duration>,
    /// Whether to include the suspicion in pings to a suspected member, so that the member can refute it sooner
    /// (Lifeguard's buddy system), default on. Likewise, acks to a member marked as dead or left include that status.
    /// When off, members learn their own status only through gossip and periodic state exchanges.
    pub buddy: bool,
    /// Grace period after this node recovers from a process pause or network outage, during which it declares no member
    /// dead, default 500 ms. The node uses the time to read delayed messages and to ping suspected members again.
    /// `None` disables the grace period, as in memberlist.
    pub hearing: Option<Duration>,
    /// Whether to use fast failure detection (`core/docs/gossip.md#fast-failure-detection`), default on. Suspicion timeouts then do not
    /// grow with the cluster, members probe a suspected member to confirm the suspicion, and each member sends two
    /// probes per probe interval. Takes effect only while all live members enable both this setting and
    /// [`Gossip::rings`].
    pub fast: bool,
    /// A shorter suspicion timeout for a member whose process has evidently exited, default 1 s. It applies once three
    /// members have found the suspected member's TCP port closed, and requires [fast detection](Self::fast). With
    /// `None`, a closed port is treated like any other failed probe.
    pub closed_port: Option<Duration>,
    /// Minimum suspicion timeout for a member that has [announced a restart](crate::Command::AnnounceRestart), default
    /// 10 s.
    pub restart: Duration,
}

/// Settings for the local health score, which slows probing when this node itself seems unhealthy
/// (`core/docs/gossip.md#local-health`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Awareness {
    /// Maximum factor by which poor local health lengthens the probe interval, default 8 (AwarenessMaxMultiplier). The
    /// health score ranges from 0 (healthy) to `max - 1`, and the factor is the score plus 1. Set `max` to 1 to keep
    /// the interval constant.
    pub max: u32,
    /// Whether poor local health lengthens the probe timeout as well as the probe interval, default off as in
    /// memberlist. The Lifeguard paper scales both.
    pub scale_timeout: bool,
}

/// Settings for spreading updates by gossip (`core/docs/gossip.md#dissemination`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Gossip {
    /// Time between gossip rounds, default 200 ms (GossipInterval).
    pub interval: Duration,
    /// Number of members to send to in each gossip round, default 3 (GossipNodes).
    pub nodes: usize,
    /// Multiplier for how many times an update is gossiped, default 4 (RetransmitMult). The limit is
    /// `retransmit_mult * ceil(log10(members + 1))`. A higher value is more reliable but causes more traffic.
    pub retransmit_mult: u32,
    /// A fixed limit on how many times an update is gossiped, which overrides `retransmit_mult`. Default `None`.
    pub fixed_limit: Option<u32>,
    /// Maximum number of updates in one packet. `None` (default) means as many as fit.
    pub updates_per_packet: Option<usize>,
    /// How long a member that was declared dead still receives gossip, so that it can prove that it is alive, default
    /// 30 s (GossipToTheDeadTime). The failure detector then forgets the member, but the member list keeps it for
    /// [`Members::reconnect_timeout`].
    pub to_the_dead: Duration,
    /// Whether to send a new update immediately and repeat it after short, growing delays, default on. When off,
    /// updates wait for the next gossip round, as in memberlist.
    pub eager: bool,
    /// Initial delay between gossip sends when [`eager`](Self::eager) is on, default 10 ms. A shorter delay
    /// lowers latency but batches fewer updates in each packet.
    pub eager_gap: Duration,
    /// Whether to also attach pending gossip updates to the failure detector's pings and acks, default on.
    pub piggyback: bool,
    /// Whether to use ring gossip with the members that support it, default on. Ring gossip arranges the members in
    /// circles, ordered by hashes of their names, and forwards updates along these circles instead of to random
    /// members. For redundancy, each member receives an update three times. Members recover lost updates by exchanging
    /// lists of update IDs.
    ///
    /// `nodes`, `retransmit_mult`, `fixed_limit`, `updates_per_packet` and `piggyback` then apply only to members
    /// without ring gossip.
    pub rings: bool,
}

/// Settings for push/pull, the periodic exchange of full state with another member (`core/docs/gossip.md#pushpull`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct PushPull {
    /// Time between push/pull exchanges in a small cluster, default 30 s (PushPullInterval). The actual interval grows
    /// with the logarithm of the cluster size. `None` disables periodic exchanges.
    pub interval: Option<Duration>,
    /// Maximum number of incoming TCP connections open at the same time, default 128. Further connections are rejected.
    pub concurrent_max: usize,
}

/// Timeout and limits for streams (TCP connections).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Stream {
    /// Maximum time that an exchange over a stream may take, default 10 s (TCPTimeout).
    pub timeout: Duration,
    /// Maximum number of open streams, incoming and outgoing together, default 256. Further streams are rejected.
    pub open_max: usize,
    /// Maximum size of one stream message in bytes, default 20 MiB.
    pub message_max: usize,
    /// Maximum number of received bytes buffered across all streams, default 32 MiB.
    pub buffered_max: usize,
    /// Maximum size of a stream message after decompression, in bytes, default 40 MiB.
    pub decompressed_max: usize,
    /// Maximum number of addresses that one join connects to at the same time, default 8.
    pub joins_max: usize,
}

/// Size limits and compression settings for UDP packets (`core/docs/gossip.md#datagrams`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Packet {
    /// Maximum size of an outgoing packet in bytes, default 1400 (UDPBufferSize).
    pub size: usize,
    /// Whether to compress outgoing streams and packets, default on (EnableCompression). A packet is compressed only if
    /// that makes it smaller.
    pub compression: bool,
    /// Minimum size in bytes at which a packet is compressed, default 512.
    pub compression_min: usize,
    /// Maximum size of a decompressed packet in bytes, default 64 KiB.
    pub decompressed_max: usize,
    /// Maximum number of messages in a received packet, including those bundled inside other messages, default 1024.
    pub messages_max: usize,
}

/// Settings for gossip encryption and for restricting which nodes may join (`core/docs/gossip.md#encryption`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Security {
    /// Gossip encryption keys of 16, 24 or 32 bytes each. The first key encrypts, and any key can decrypt. An empty
    /// list (default) disables encryption.
    ///
    /// Encryption nonces are derived from the RNG seed that the node is created with. If you set keys, **use a new
    /// random seed for every node at every start**, because repeated nonces break the encryption.
    pub keys: Vec<Bytes>,
    /// Whether to reject unencrypted traffic when the node has gossip keys, default on (GossipVerifyIncoming).
    pub verify_incoming: bool,
    /// Whether to encrypt all outgoing traffic when the node has gossip keys, default on (GossipVerifyOutgoing). When
    /// off, the node encrypts only to peers that send it encrypted traffic. Turn this and `verify_incoming` off while
    /// you introduce encryption in a running cluster.
    pub verify_outgoing: bool,
    /// A label that separates clusters on the same network: packets with a different label are dropped. At most 255
    /// bytes, default empty (no label).
    pub label: String,
    /// Whether to expect incoming traffic to have no cluster [`label`](Self::label), for example because a proxy
    /// removes it, default off (SkipInboundLabelCheck). When on, traffic that still has a label is rejected.
    pub skip_inbound_label_check: bool,
    /// Networks that member addresses must belong to, as (address, prefix length) pairs. An empty list (default) allows
    /// all addresses.
    pub allowed: Vec<(IpAddr, u8)>,
    /// Whether each change to the gossip keys must be saved to disk, through
    /// [`Persist::Keyring`](crate::Persist::Keyring), before the node reports success, default off.
    pub persist_keyring: bool,
}

/// Settings for the member list: reaping (removing) departed members, reconnecting and name conflicts
/// (`core/docs/serf.md#status`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Members {
    /// Maximum number of members that this node tracks, default 131,072. Further members are rejected.
    pub max: usize,
    /// How often to remove failed and left members whose `reconnect_timeout` or `tombstone_timeout` has expired,
    /// default 15 s (ReapInterval).
    pub reap_interval: Duration,
    /// Time between attempts to reach a failed member, default 30 s (ReconnectInterval).
    pub reconnect_interval: Duration,
    /// How long a failed member stays in the member list, default 24 h (ReconnectTimeout).
    pub reconnect_timeout: Duration,
    /// How long a member that has left stays in the member list, default 24 h (TombstoneTimeout).
    pub tombstone_timeout: Duration,
    /// How long to keep a join or leave announcement (an intent) that arrives before this node knows the member, so
    /// that it can be applied later, default 5 min (RecentIntentTimeout).
    pub recent_intent_timeout: Duration,
    /// Maximum number of join or leave announcements (intents) that this node saves for later because it does not know
    /// their members yet, default 4096.
    pub recent_intents_max: usize,
    /// How long a failed member's name stays reserved (DeadNodeReclaimTime). Until then, a node that claims the name
    /// from another address must pass a check for name conflicts. Zero (default) means no time limit.
    pub dead_reclaim: Duration,
    /// Whether to ask the members to vote on who keeps this node's name when another node claims it, default on
    /// (EnableNameConflictResolution). If this node loses, it emits [`Event::NameLost`](crate::Event::NameLost).
    pub resolve_conflicts: bool,
    /// Whether the [snapshot](super::Config::snapshot) keeps up to 16 failed members, so that a node that was cut off from its
    /// cluster can still rejoin after a restart. It also drops the members that left while the node was down. Default off, as in Serf.
    /// `Options::data_dir` of the drivers turns it on.
    pub remember_failed: bool,
    /// Name of this node's datacenter. Members of a different datacenter are rejected, so that two clusters do not
    /// merge when one reuses an address of the other. An empty name (default) disables the check.
    pub datacenter: String,
    /// Whether to reject member names that are longer than 128 bytes or contain anything but ASCII letters, digits, `-`
    /// and `.`, default off (ValidateNodeNames).
    pub validate_names: bool,
    /// How to coalesce (batch) member events. With `None` (default), each event is delivered immediately.
    pub coalesce: Option<Coalesce>,
}

/// Settings for coalescing, which batches events and drops the superseded ones (`core/docs/serf.md#coalescing`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coalesce {
    /// Maximum time from the first event of a batch until the batch is delivered, default 3 s.
    pub period: Duration,
    /// How long to wait for another event before delivering the batch early, default 1 s.
    pub quiescent: Duration,
}

impl Default for Coalesce {
    fn default() -> Self {
        Coalesce { period: Duration::from_secs(3), quiescent: Duration::from_secs(1) }
    }
}

/// Settings for user events: application messages that are broadcast to all members (`core/docs/serf.md#user-events`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Events {
    /// Roughly how many recent user events the node remembers to detect duplicates, default 512 (EventBuffer). The
    /// limit counts Lamport timestamps, and concurrent events can share one.
    pub buffer: usize,
    /// Maximum total bytes of the recent events that the node remembers to detect duplicates, default 4 MiB. The oldest
    /// events are evicted first.
    pub buffer_bytes_max: usize,
    /// Maximum size of an outgoing event's name and payload in bytes, default 512 (UserEventSizeLimit). It can be
    /// raised to 1 MiB, whereas Serf allows 9216 bytes. If you set more than 9216, `buffer_bytes_max` must be at least
    /// `size_limit + 256`. Events too large for a UDP packet are sent over TCP.
    pub size_limit: usize,
    /// How to batch received user events so that newer ones replace older ones with the same name. Applies only to
    /// events sent with the `coalesce` flag. `None` (default) disables batching.
    pub coalesce: Option<Coalesce>,
    /// Names of user events that are always delivered individually, even if [`coalesce`](Self::coalesce) is set.
    /// Default none.
    pub told_singly: Vec<String>,
    /// Maximum time to delay a user event while an earlier one is missing. With zero (default), events are delivered as
    /// they arrive. The `tidings` agent sets this to 1 s.
    ///
    /// With a nonzero value, events are delivered in Lamport order and at most once, even across restarts, and events
    /// missed while the node was away are recovered. Ordering normally delays an event by 1.5 [gossip
    /// intervals](Gossip::interval). See `core/docs/serf.md#ordered-delivery-at-most-once`.
    pub order_within: Duration,
    /// The user events that this node delivered before it restarted. Load this from the node's
    /// [snapshot](Config::snapshot) file so that [ordered delivery](Self::order_within) neither repeats nor skips
    /// events. With `None` (default), all events up to the last saved Lamport timestamp count as delivered.
    pub told: Option<Arc<DeliveredEvents>>,
    /// Whether to deliver user events sent before this node joined, in the case where another member initiates the
    /// join, default off. When this node initiates the join, the `replay` field of
    /// [`Command::Join`](crate::Command::Join) applies instead.
    pub replay: bool,
}

/// Settings for queries: broadcast requests that collect responses from members (`core/docs/serf.md#queries`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Queries {
    /// Roughly how many recent queries the node remembers to detect duplicates, default 512 (QueryBuffer). The limit
    /// counts Lamport timestamps, and concurrent queries can share one.
    pub buffer: usize,
    /// Maximum number of queries that this node accepts with the same Lamport time, default 64. Queries can share a
    /// Lamport time when different members send them concurrently.
    pub per_time_max: usize,
    /// Multiplier for the default query timeout, default 16 (QueryTimeoutMult). The timeout is
    /// `timeout_mult * gossip.interval * ceil(log10(alive members + 1))`.
    pub timeout_mult: u32,
    /// Maximum bytes of an encoded query, default 1024, configurable up to 1 MiB (QuerySizeLimit). Queries too large
    /// for a UDP packet are sent over TCP.
    pub size_limit: usize,
    /// Maximum bytes of an encoded response, default 1024, configurable up to 1 MiB (QueryResponseSizeLimit). A
    /// response too large for a UDP packet is sent over TCP, provided that this node lists the query's sender as alive.
    pub response_size_limit: usize,
    /// Maximum number of queries sent by this node that can be in progress at the same time, default 1024.
    pub open_max: usize,
    /// Maximum number of received queries that can await this node's response at the same time, default 1024.
    pub pending_max: usize,
}

/// Settings for leaving the cluster gracefully (`core/docs/serf.md#leaving`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Leave {
    /// Maximum time that a command, such as a leave, waits for its message to be gossiped, default 5 s
    /// (BroadcastTimeout).
    pub broadcast_timeout: Duration,
    /// How long to wait after announcing a leave so that the announcement can spread, default 1 s
    /// (LeavePropagateDelay).
    pub propagate_delay: Duration,
}

/// Limits for the outgoing queues of user events, queries, and join and leave announcements
/// (`core/docs/serf.md#queues`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Queues {
    /// Time between checks of the queue depths, default 30 s (QueueCheckInterval).
    pub check_interval: Duration,
    /// Number of queued messages at which the node emits [`Event::QueueWarning`](crate::Event::QueueWarning), default
    /// 128 (QueueDepthWarning).
    pub depth_warning: usize,
    /// Maximum number of messages in each queue, default 4096 (MaxQueueDepth). Excess messages are dropped. The same
    /// limit applies to the queue of service registry updates.
    pub depth_max: usize,
    /// If not zero, replaces `depth_max` with a limit that grows with the cluster: `max(2 * members, depth_min)`
    /// messages. Default 0 (MinQueueDepth).
    pub depth_min: usize,
}

/// Whether a name passes the strict rule of [`Members::validate_names`].
pub(crate) fn valid_name(name: &str) -> bool {
    (1..=128).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'.')
}
