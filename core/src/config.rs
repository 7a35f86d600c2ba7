//! Configuration: plain fields, presets, one [`Config::validate`].
//!
//! Each field documents its unit, its default in the LAN preset, and its effect. Names in parentheses are those of Serf
//! and memberlist.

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
    /// Port that the node listens on, which addresses without a port are taken to have as well. 0 (default):
    /// that of `advertise`. (`tidings-tokio` sets it.)
    pub port: u16,
    /// Serf protocol version, 2 to 5 (default 5). Below 4 the node sends no queries; below 3 other members see only the
    /// tag `role`.
    pub protocol: u8,
    /// Own tags; 512 bytes at most once encoded.
    pub tags: Tags,
    /// Key of the hash that orders views. `None` (default): drawn from the RNG seed, so that peers cannot guess it.
    /// Nodes that share the memory of their views need the same value.
    pub hash_seed: Option<u64>,
    /// Failure detection.
    pub probe: Probe,
    /// How long a suspect has to refute.
    pub suspicion: Suspicion,
    /// Local health.
    pub awareness: Awareness,
    /// Dissemination of updates.
    pub gossip: Gossip,
    /// Full-state exchange.
    pub push_pull: PushPull,
    /// Streams.
    pub stream: Stream,
    /// Packets.
    pub packet: Packet,
    /// Encryption and admission.
    pub security: Security,
    /// Reaping, reconnecting and name conflicts.
    pub members: Members,
    /// User events.
    pub events: Events,
    /// Queries.
    pub queries: Queries,
    /// Leaving.
    pub leave: Leave,
    /// Queues of the Serf layer.
    pub queues: Queues,
    /// Network coordinates on acks (default on). Off: round-trip times are not estimated.
    pub coordinates: bool,
    /// Other members whose coordinates are remembered at most, default 4096; about 160 bytes each.
    pub coordinate_peers_max: usize,
    /// Emit snapshot records as [`Output::Persist`](crate::Output::Persist) (default off).
    pub snapshot: bool,
    /// Remember the members in the snapshot across a leave, default off: after a leave the node
    /// starts alone.
    pub rejoin_after_leave: bool,
    /// Services and checks.
    pub registry: Registry,
    /// Requests between the applications of members.
    pub requests: Requests,
    /// Emit decisions as [`Output::Trace`](crate::Output::Trace) (default off).
    pub trace: bool,
    /// Deliberate bugs (default none).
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

/// Failure detection (`core/docs/gossip.md#probing`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Probe {
    /// Time between probes, default 1 s (ProbeInterval). Shorter finds failures sooner and sends
    /// more.
    pub interval: Duration,
    /// Time-out of the direct ping, after which indirect probes start, default 500 ms (ProbeTimeout).
    pub timeout: Duration,
    /// Number of indirect probes, default 3 (IndirectChecks); 0: none.
    pub indirect_checks: usize,
    /// Also ping over a stream when the ack is late, default on (not DisableTcpPings).
    pub stream_fallback: bool,
    /// Request nacks from helpers, default on. Off: a silent helper does not affect local health.
    pub nacks: bool,
    /// When a helper sends its nack, in percent of the probe time-out, or of the rest of the interval if that is
    /// shorter. Default 80; memberlist waits for the full time-out, so its nack is often late, in the `wan` profile
    /// always.
    pub nack_percent: u32,
}

impl Probe {
    /// How long a helper waits for the target's ack before it sends a nack.
    #[must_use]
    pub fn nack_after(&self) -> Duration {
        let left = self.interval.saturating_sub(self.timeout);
        let time = if left.is_zero() { self.timeout } else { self.timeout.min(left) };
        time.saturating_mul(self.nack_percent) / 100
    }
}

/// Suspicion (`core/docs/gossip.md#suspicion`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Suspicion {
    /// Lower bound of the time-out in probe intervals, without [`fast`](Self::fast) times `log10(members)`, default 4.0
    /// (SuspicionMult; the Lifeguard paper's alpha). Higher: fewer false positives, later finds.
    pub mult: f64,
    /// Upper bound as a multiple of the lower, default 6.0 (SuspicionMaxTimeoutMult; the paper's
    /// beta). 1.0 switches the shrinking time-out off.
    pub max_mult: f64,
    /// Independent confirmations that bring the time-out down to its lower bound (the paper's K).
    /// `None` (default): `mult - 2`.
    pub confirmations: Option<u32>,
    /// A time-out that replaces the computed lower bound, default `None`.
    pub fixed: Option<Duration>,
    /// Send a suspicion to its target with the next ping (Lifeguard's buddy system), default on. Likewise, notify a
    /// member that is considered dead or left in the ack of its ping. Off: they learn it only by gossip and push/pull.
    pub buddy: bool,
    /// Minimum time for which this node must have been able to receive before it declares a member dead, default 500
    /// ms: after a stall of the process or its network, refutations may still be unread. The node also pings its suspects
    /// then, in case it missed one. `None`: as in memberlist.
    pub hearing: Option<Duration>,
    /// Fast failure detection (`core/docs/detection.md`), default on: time-outs that do not grow with the cluster, active
    /// confirmation, and a second probe in each interval. In force only while all live members have this and
    /// [`Gossip::rings`] on.
    pub fast: bool,
    /// With fast detection, the time-out once three members have found the suspect's TCP port closed, default 1 s.
    /// `None`: a closed port counts like silence.
    pub closed_port: Option<Duration>,
    /// The shortest time-out for a member that has [announced a restart](crate::Command::AnnounceRestart), default 10 s.
    pub restart: Duration,
}

/// Local health (`core/docs/gossip.md#local-health`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Awareness {
    /// One more than the highest score, default 8 (AwarenessMaxMultiplier); 1 switches it off.
    pub max: u32,
    /// Scale the probe time-out as well as the interval, default off (memberlist scales only the interval, the paper
    /// both).
    pub scale_timeout: bool,
}

/// Dissemination of updates (`core/docs/gossip.md#dissemination`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Gossip {
    /// Time between rounds, default 200 ms (GossipInterval).
    pub interval: Duration,
    /// Fan-out of a round, default 3 (GossipNodes).
    pub nodes: usize,
    /// The retransmit limit, as a multiple of `ceil(log10(members + 1))`, default 4 (RetransmitMult). Higher: more
    /// reliable, more traffic.
    pub retransmit_mult: u32,
    /// A retransmit limit that replaces the computed one, default `None`.
    pub fixed_limit: Option<u32>,
    /// Updates in one packet at most, default `None`: as many as fit.
    pub updates_per_packet: Option<usize>,
    /// How long dead members still receive gossip, default 30 s (GossipToTheDeadTime), so that they can
    /// refute; also how long SWIM remembers them.
    pub to_the_dead: Duration,
    /// Send new updates at once and again after short, growing gaps, default on. Off: wait for the next round, as
    /// memberlist does.
    pub eager: bool,
    /// The first of those gaps, default 10 ms. Shorter: less latency, less packing.
    pub eager_gap: Duration,
    /// Piggyback updates on pings and acks, default on.
    pub piggyback: bool,
    /// Gossip along hash rings of member names to the members that support it: each receives three copies, and short
    /// digests repair losses. `nodes`, `retransmit_mult`, `fixed_limit`, `updates_per_packet` and `piggyback` then
    /// apply only to the other members.
    pub rings: bool,
}

/// Full-state exchange (`core/docs/gossip.md#pushpull`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct PushPull {
    /// Time between exchanges in a small cluster, default 30 s (PushPullInterval); grows with the
    /// logarithm of the cluster's size. `None`: never.
    pub interval: Option<Duration>,
    /// Streams that peers may have open at the same time, default 128; more are refused.
    pub concurrent_max: usize,
}

/// Streams.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Stream {
    /// Total time that a stream may take, default 10 s (TCPTimeout).
    pub timeout: Duration,
    /// Streams open at the same time, default 256; more are refused.
    pub open_max: usize,
    /// Bytes of one message on a stream, default 20 MiB.
    pub message_max: usize,
    /// Bytes that all streams together may hold unread, default 32 MiB.
    pub buffered_max: usize,
    /// Bytes a compressed stream message may grow to, default 40 MiB.
    pub decompressed_max: usize,
    /// Join addresses dialled at the same time, default 8.
    pub joins_max: usize,
}

/// Packets (`core/docs/gossip.md#datagrams`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Packet {
    /// Bytes a packet is filled to, default 1400 (UDPBufferSize).
    pub size: usize,
    /// Compress streams, and packets where that saves bytes, default on (EnableCompression).
    pub compression: bool,
    /// Smaller packets are not compressed, default 512 bytes.
    pub compression_min: usize,
    /// Maximum size of a decompressed packet, default 64 KiB.
    pub decompressed_max: usize,
    /// Messages a packet may nest or hold, default 1024.
    pub messages_max: usize,
}

/// Encryption and admission (`core/docs/gossip.md#encryption`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Security {
    /// Keys of 16, 24 or 32 bytes, the first encrypts; empty (default): no encryption.
    ///
    /// Nonces come from the node's RNG seed: with keys, **never use a seed twice**.
    pub keys: Vec<Bytes>,
    /// Refuse plain packets when there are keys, default on (GossipVerifyIncoming).
    pub verify_incoming: bool,
    /// Encrypt outgoing traffic when there are keys, default on (GossipVerifyOutgoing). Off: only to peers that encrypt
    /// themselves. Turning both off is a step in enabling encryption in a running cluster.
    pub verify_outgoing: bool,
    /// Separates clusters that share a network: packets with another label are dropped. At most
    /// 255 bytes; empty (default): none.
    pub label: String,
    /// Accept streams and packets without a label although one is configured, default off
    /// (SkipInboundLabelCheck).
    pub skip_inbound_label_check: bool,
    /// Networks (address, prefix length) members may have addresses in; empty (default): all.
    pub allowed: Vec<(IpAddr, u8)>,
    /// Persist each keyring change (as [`Persist::Keyring`](crate::Persist::Keyring)) before confirming it, default
    /// off.
    pub persist_keyring: bool,
}

/// Reaping, reconnecting and name conflicts (`core/docs/serf.md#status`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Members {
    /// Members a view holds at most, default 131,072; claims about more are refused.
    pub max: usize,
    /// Time between checks for members to reap, default 15 s (ReapInterval).
    pub reap_interval: Duration,
    /// Time between attempts to reach a failed member, default 30 s (ReconnectInterval).
    pub reconnect_interval: Duration,
    /// A failed member is reaped after this time, default 24 h (ReconnectTimeout).
    pub reconnect_timeout: Duration,
    /// A member that left is reaped after this time, default 24 h (TombstoneTimeout).
    pub tombstone_timeout: Duration,
    /// Intents about unknown members are kept for this long, default 5 min (RecentIntentTimeout).
    pub recent_intent_timeout: Duration,
    /// Intents about unknown members kept at most, default 4096.
    pub recent_intents_max: usize,
    /// A failed member's name may be taken from another address after this, default zero: never
    /// (DeadNodeReclaimTime).
    pub dead_reclaim: Duration,
    /// Let the cluster vote when another node claims the own name, default on
    /// (EnableNameConflictResolution).
    pub resolve_conflicts: bool,
    /// This member's datacenter. Members that name another one are refused, so that two clusters do not merge when one
    /// reuses an address of the other. Empty (default): no check.
    pub datacenter: String,
    /// Refuse names with other characters than letters, digits, `-` and `.`, or longer than 128
    /// bytes, default off (ValidateNodeNames).
    pub validate_names: bool,
    /// Coalesce member events, default `None`: deliver each at once.
    pub coalesce: Option<Coalesce>,
}

/// Coalescing of events (`core/docs/serf.md#coalescing`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Coalesce {
    /// From the first event to the flush at the latest, default 3 s, as in the agent.
    pub period: Duration,
    /// Flush after this much quiet, default 1 s, as in the agent.
    pub quiescent: Duration,
}

impl Default for Coalesce {
    fn default() -> Self {
        Coalesce { period: Duration::from_secs(3), quiescent: Duration::from_secs(1) }
    }
}

/// User events (`core/docs/serf.md#user-events`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Events {
    /// Lamport times buffered for deduplication, default 512 (EventBuffer).
    pub buffer: usize,
    /// Maximum bytes in that buffer, default 4 MiB; the oldest events are evicted first.
    pub buffer_bytes_max: usize,
    /// Maximum bytes of name and payload when sending, default 512, never above 1 MiB (UserEventSizeLimit; Serf allows
    /// 9216). Events too large for a packet are sent over streams; above 9216, `buffer_bytes_max` must have room for
    /// one.
    pub size_limit: usize,
    /// Coalesce events that allow it, default `None`.
    pub coalesce: Option<Coalesce>,
    /// Names of events that are never coalesced, default none.
    pub told_singly: Vec<String>,
    /// Deliver events in Lamport order and at most once, also across restarts; events missed during an absence
    /// are recovered (`core/docs/serf.md#ordered-delivery-at-most-once`). For this an event is held back: for one
    /// and a half [gossip intervals](Gossip::interval), and for this time at most while an earlier one is missing. Zero (default):
    /// deliver each on arrival. In the agent 1 s.
    pub order_within: Duration,
    /// The events that earlier runs delivered, from their snapshot; `None` (default): only the last one's time is
    /// known.
    pub told: Option<Arc<DeliveredEvents>>,
    /// When a cluster connects to this node first, deliver the cluster's earlier events too (default off). If this node
    /// connects first, the `replay` of its [join](crate::Command::Join) decides instead.
    pub replay: bool,
}

/// Queries (`core/docs/serf.md#queries`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Queries {
    /// Lamport times buffered for deduplication, default 512 (QueryBuffer).
    pub buffer: usize,
    /// Queries remembered under one Lamport time at most, default 64.
    pub per_time_max: usize,
    /// Default time-out as a multiple of gossip interval and `ceil(log10(members + 1))`,
    /// default 16 (QueryTimeoutMult).
    pub timeout_mult: u32,
    /// Maximum bytes of an encoded query, default 1024, never above 1 MiB (QuerySizeLimit). Queries too large for a
    /// packet are sent over streams.
    pub size_limit: usize,
    /// Maximum bytes of an encoded response, default 1024, never above 1 MiB (QueryResponseSizeLimit). A response too
    /// large for a packet is sent over a stream, if the originator is known and alive.
    pub response_size_limit: usize,
    /// Own queries open at the same time, default 1024.
    pub open_max: usize,
    /// Received queries that may still be answered at the same time, default 1024.
    pub pending_max: usize,
}

/// Leaving (`core/docs/serf.md#leaving`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Leave {
    /// Time-out of a broadcast that a command waits for, default 5 s (BroadcastTimeout).
    pub broadcast_timeout: Duration,
    /// Time for the leave to propagate after it was sent, default 1 s (LeavePropagateDelay).
    pub propagate_delay: Duration,
}

/// Queues of the Serf layer (`core/docs/serf.md#queues`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Queues {
    /// Time between checks of the queue depths, default 30 s (QueueCheckInterval).
    pub check_interval: Duration,
    /// Depth from which a warning is given, default 128 (QueueDepthWarning).
    pub depth_warning: usize,
    /// Maximum messages in a queue, default 4096 (MaxQueueDepth). Also applies to registry updates.
    pub depth_max: usize,
    /// If not zero, a queue holds at most twice the members but no less than this, default 0
    /// (MinQueueDepth).
    pub depth_min: usize,
}

/// Whether a name passes the strict rule of [`Members::validate_names`].
pub(crate) fn valid_name(name: &str) -> bool {
    (1..=128).contains(&name.len())
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'.')
}
