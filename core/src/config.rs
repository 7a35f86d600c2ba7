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

use crate::serf::events::delivered::DeliveredEvents;
use crate::swim::table::tags::Tags;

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
    /// Serf protocol version, 2 to 5 (default 5). Below 4 the node sends no queries; below 3 other members see only the
    /// tag `role`.
    pub protocol: u8,
    /// This node's tags, default none. The encoded tags must fit in 512 bytes.
    pub tags: Tags,
    /// Seed of the hash function that orders the members in a [`View`](crate::View). With `None` (default), the node
    /// picks a random seed that peers cannot guess. Nodes that share a [`ViewPool`](crate::ViewPool) need the same
    /// value.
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
    /// Settings for user events.
    pub events: Events,
    /// Settings for queries.
    pub queries: Queries,
    /// Settings for leaving the cluster gracefully.
    pub leave: Leave,
    /// Limits for the outgoing queues of user events, queries, and join and leave announcements.
    pub queues: Queues,
    /// Whether to exchange network coordinates in probe acks to estimate round-trip times, default on.
    pub coordinates: bool,
    /// Maximum number of other members whose coordinates are cached, default 4096. Each takes about 160 bytes.
    pub coordinate_peers_max: usize,
    /// Whether to emit snapshot records as [`Output::Persist`](crate::Output::Persist), default off. The snapshot saves
    /// the known members and the Lamport clocks, so that the node can rejoin after a restart.
    pub snapshot: bool,
    /// Whether the snapshot keeps its member list after a graceful leave, so that the node can rejoin when it restarts.
    /// Default off: a node that has left restarts alone.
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
    /// Timeout of the direct ping, after which indirect probes start, default 500 ms (ProbeTimeout).
    pub timeout: Duration,
    /// Number of members asked to ping a target that misses a direct ping, default 3 (IndirectChecks). 0 disables these
    /// indirect probes.
    pub indirect_checks: usize,
    /// Whether to also ping over TCP when the UDP ack is late, default on (the inverse of DisableTcpPings).
    pub stream_fallback: bool,
    /// Whether members that relay an indirect probe are asked to send a nack (negative ack) if the target does not
    /// respond, default on. Missing nacks worsen this node's local health score.
    pub nacks: bool,
    /// When this node pings a target for another member, how long it waits before reporting no response with a nack
    /// (negative ack). The value is a percentage, default 80, of `timeout`, or of `interval - timeout` if that is
    /// shorter and not zero. memberlist waits for the full timeout, so its nacks often arrive too late.
    pub nack_percent: u32,
}

impl Probe {
    /// Returns how long a member that relays an indirect probe waits for the target's ack before sending a nack.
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
    /// Minimum suspicion timeout, in probe intervals, default 4.0 (SuspicionMult; alpha in the Lifeguard paper).
    /// Without [`fast`](Self::fast), clusters of more than 10 members multiply it by `log10(members)`. A higher value
    /// gives fewer false positives but slower detection.
    pub mult: f64,
    /// Maximum suspicion timeout as a multiple of the minimum, default 6.0 (SuspicionMaxTimeoutMult; beta in the
    /// Lifeguard paper). The timeout shrinks toward the minimum as other members confirm the suspicion. With 1.0, it is
    /// constant.
    pub max_mult: f64,
    /// Number of confirmations from other members that reduce the suspicion timeout to its minimum (K in the Lifeguard
    /// paper). `None` (default) means `mult - 2`.
    pub confirmations: Option<u32>,
    /// A fixed minimum suspicion timeout to use instead of the one computed from `mult`, default `None`.
    pub fixed: Option<Duration>,
    /// Whether pings to a suspected member tell it that it is suspected, so that it can prove sooner that it is alive
    /// (Lifeguard's buddy system), default on. Likewise, if a member marked as dead or left pings this node, the ack
    /// tells the sender about that status. When off, members find out only through gossip and push/pull.
    pub buddy: bool,
    /// Grace period after this node recovers from a process pause or network outage, during which it declares no member
    /// dead, default 500 ms. The node uses the time to read delayed messages and to ping suspected members again.
    /// `None` disables the grace period, as in memberlist.
    pub hearing: Option<Duration>,
    /// Whether to use fast failure detection (`core/docs/detection.md`), default on. Suspicion timeouts then do not
    /// grow with the cluster, members probe a suspected member to confirm the suspicion, and each member sends two
    /// probes per probe interval. Takes effect only while all live members enable both this setting and
    /// [`Gossip::rings`].
    pub fast: bool,
    /// Suspicion timeout once three members have found the suspect's TCP port closed, default 1 s. Requires
    /// [`fast`](Self::fast). With `None`, a closed port is treated like any other failed probe.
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
    /// health score ranges from 0 (healthy) to `max - 1`, so 1 disables the feature.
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
    /// Initial delay between [`eager`](Self::eager) sends, default 10 ms. A shorter delay lowers latency but batches
    /// fewer updates in each packet.
    pub eager_gap: Duration,
    /// Piggyback updates on pings and acks, default on.
    pub piggyback: bool,
    /// Whether to use ring gossip with the members that support it, default on. Ring gossip arranges the members in
    /// circles, ordered by hashes of their names, and forwards updates along these circles instead of to random
    /// members. Each member receives an update three times. Members recover lost updates by exchanging lists of update
    /// IDs.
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
    /// Maximum number of incoming streams open at the same time, default 128. Further connections are rejected.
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
    /// Maximum number of messages in a received packet, including nested messages, default 1024.
    pub messages_max: usize,
}

/// Settings for gossip encryption and for restricting which nodes may join (`core/docs/gossip.md#encryption`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Security {
    /// Gossip encryption keys of 16, 24 or 32 bytes each. The first key encrypts, and any key can decrypt. An empty
    /// list (default) disables encryption.
    ///
    /// Nonces come from the node's RNG seed: with keys, **never use a seed twice**.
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
    /// Whether to expect incoming traffic to have no label, for example because a proxy removes it, default off
    /// (SkipInboundLabelCheck). When on, traffic that still has a label is rejected.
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
    /// Time between checks for members to reap, default 15 s (ReapInterval).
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
    /// Maximum number of intents (join or leave announcements) kept about unknown members, default 4096.
    pub recent_intents_max: usize,
    /// Time after a member is declared failed until a node at any other address may take its name without being checked
    /// for a name conflict (DeadNodeReclaimTime). With zero (default), the check is not skipped.
    pub dead_reclaim: Duration,
    /// Let the cluster vote when another node claims this node's name, default on (EnableNameConflictResolution).
    pub resolve_conflicts: bool,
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

/// Settings for user events (`core/docs/serf.md#user-events`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Events {
    /// How far back the node remembers user events to detect duplicates, in ticks of the events' Lamport clock (about
    /// one tick per event), default 512 (EventBuffer).
    pub buffer: usize,
    /// Maximum size of the deduplication buffer in bytes, default 4 MiB; the oldest events are evicted first.
    pub buffer_bytes_max: usize,
    /// Maximum size of an outgoing event's name and payload in bytes, default 512 (UserEventSizeLimit). It can be
    /// raised to 1 MiB, whereas Serf allows 9216 bytes. Above 9216, `buffer_bytes_max` must exceed this limit by at
    /// least 256. Events too large for a packet are sent over streams.
    pub size_limit: usize,
    /// How to coalesce user events that were sent with the `coalesce` flag. `None` (default) disables coalescing.
    pub coalesce: Option<Coalesce>,
    /// Names of user events that are always delivered individually, even if [`coalesce`](Self::coalesce) is set.
    /// Default none.
    pub told_singly: Vec<String>,
    /// Maximum time to delay a user event while an earlier one is missing. With zero (default), events are delivered as
    /// they arrive. The agent uses 1 s.
    ///
    /// With a nonzero value, events are delivered in Lamport order and at most once, even across restarts, and events
    /// missed while the node was away are recovered. Ordering normally delays an event by 1.5 [gossip
    /// intervals](Gossip::interval). See `core/docs/serf.md#ordered-delivery-at-most-once`.
    pub order_within: Duration,
    /// The user events delivered before the last restart, read from the snapshot so that they are not delivered again.
    /// With `None` (default), the node knows only the Lamport time of the last event.
    pub told: Option<Arc<DeliveredEvents>>,
    /// Whether to deliver user events sent before this node joined, in the case where another member initiates the
    /// join, default off. When this node initiates the join, the `replay` field of
    /// [`Command::Join`](crate::Command::Join) applies instead.
    pub replay: bool,
}

/// Settings for queries (`core/docs/serf.md#queries`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Queries {
    /// How far back the node remembers queries to detect duplicates, in ticks of the queries' Lamport clock (about one
    /// tick per query), default 512 (QueryBuffer).
    pub buffer: usize,
    /// Maximum number of queries that this node accepts with the same Lamport time, default 64. Queries can share a
    /// Lamport time when different members send them concurrently.
    pub per_time_max: usize,
    /// Multiplier for the default query timeout, default 16 (QueryTimeoutMult). The timeout is
    /// `timeout_mult * gossip.interval * ceil(log10(alive members + 1))`.
    pub timeout_mult: u32,
    /// Maximum bytes of an encoded query, default 1024, configurable up to 1 MiB (QuerySizeLimit). Queries too large
    /// for a packet are sent over streams.
    pub size_limit: usize,
    /// Maximum bytes of an encoded response, default 1024, configurable up to 1 MiB (QueryResponseSizeLimit). A
    /// response too large for a packet is sent over a stream, if the originator is known and alive.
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
    /// Maximum messages in a queue, default 4096 (MaxQueueDepth). Also applies to registry updates.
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
