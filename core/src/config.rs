//! Configuration: plain fields, presets, one [`Config::validate`].
//!
//! Every field says its unit, what the LAN preset holds, and what moves when it moves. The
//! original's names stand in parentheses where they differ.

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

/// Everything a node can be told before it starts.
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
    /// Address told to the others.
    pub advertise: SocketAddr,
    /// Port that the node listens on, which addresses without a port are taken to have as well. 0 (default):
    /// that of `advertise`. (`tidings-tokio` sets it.)
    pub port: u16,
    /// Serf protocol spoken, 2 to 5 (default 5). Below 4 no queries are asked; below 3 the others
    /// see only the tag `role`.
    pub protocol: u8,
    /// Own tags; 512 bytes at most once encoded.
    pub tags: Tags,
    /// Key of the hash that orders views. `None` (default): drawn from the seed, so that peers
    /// cannot guess it. Nodes that are to share views' memory need the same value.
    pub hash_seed: Option<u64>,
    /// Failure detection.
    pub probe: Probe,
    /// How long a suspect may defend itself.
    pub suspicion: Suspicion,
    /// Local health.
    pub awareness: Awareness,
    /// Spreading of updates.
    pub gossip: Gossip,
    /// Full-state exchange.
    pub push_pull: PushPull,
    /// Streams.
    pub stream: Stream,
    /// Packets.
    pub packet: Packet,
    /// Encryption and admission.
    pub security: Security,
    /// Members' comings and goings.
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
    /// Hand out snapshot records as [`Output::Persist`](crate::Output::Persist) (default off).
    pub snapshot: bool,
    /// Remember the members in the snapshot across a leave, default off: after a leave the node
    /// starts alone.
    pub rejoin_after_leave: bool,
    /// Services and checks.
    pub registry: Registry,
    /// Requests between the applications of members.
    pub requests: Requests,
    /// Hand out decisions as [`Output::Trace`](crate::Output::Trace) (default off).
    pub trace: bool,
    /// Deliberate bugs (default none).
    #[cfg(feature = "testing")]
    pub bugs: crate::testing::bugs::Bugs,
    /// Places that may take their rare branch more often (default none).
    #[cfg(feature = "testing")]
    pub rares: crate::testing::rare::Rares,
    /// Know nothing of what only nodes of this kind say to each other, as agents of the original (default off).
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
    /// Time an ack may take before helpers are asked, default 500 ms (ProbeTimeout).
    pub timeout: Duration,
    /// Helpers asked after that, default 3 (IndirectChecks); 0: none.
    pub indirect_checks: usize,
    /// Also ping over a stream when the ack is late, default on (not DisableTcpPings).
    pub stream_fallback: bool,
    /// Ask helpers to say so when they fail too, default on. Off: their silence costs no health.
    pub nacks: bool,
    /// When a helper gives up, in percent of the time that is left for it: its time-out, or what remains
    /// of the interval after that. Default 80; the original uses 100 of its time-out and often comes too
    /// late, in its `wan` profile always.
    pub nack_percent: u32,
}

impl Probe {
    /// After how long a helper says that it did not reach the target either.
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
    /// Send the suspicion to its target with the next ping ("buddy"), default on; likewise, with the
    /// ack of its ping, tell whoever is held dead or left. Off: they learn by gossip and push/pull
    /// alone.
    pub buddy: bool,
    /// Nobody is declared dead before this node could hear for so long, default 500 ms: when a process or its
    /// network stood still, what refutes its suspicions waits to be read. `None`: as in the original.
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
    /// Stretch the probe time-out as well as the interval, default off (the original stretches
    /// the interval alone; the paper both).
    pub scale_timeout: bool,
}

/// Spreading of updates (`core/docs/gossip.md#dissemination`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Gossip {
    /// Time between rounds, default 200 ms (GossipInterval).
    pub interval: Duration,
    /// Members told in a round, default 3 (GossipNodes).
    pub nodes: usize,
    /// How often an update is sent, as a multiple of `ceil(log10(members + 1))`, default 4
    /// (RetransmitMult). Higher: surer and costlier.
    pub retransmit_mult: u32,
    /// A transmit limit that replaces the computed one, default `None`.
    pub fixed_limit: Option<u32>,
    /// Updates in one packet at most, default `None`: as many as fit.
    pub updates_per_packet: Option<usize>,
    /// How long the dead are still told, default 30 s (GossipToTheDeadTime), so that they can
    /// refute; also how long SWIM remembers them.
    pub to_the_dead: Duration,
    /// Send fresh updates at once and again after short, growing gaps, default on. Off: wait for
    /// the next round, as the original does.
    pub eager: bool,
    /// The first of those gaps, default 10 ms. Shorter: less latency, less packing.
    pub eager_gap: Duration,
    /// Let updates ride on pings and acks, default on.
    pub piggyback: bool,
    /// Tell members that can be told so on rings that follow from their names: three copies to each, and
    /// short digests for what was lost. `nodes`, `retransmit_mult`, `fixed_limit`, `updates_per_packet` and
    /// `piggyback` then hold for the others alone.
    pub rings: bool,
}

/// Full-state exchange (`core/docs/gossip.md#pushpull`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct PushPull {
    /// Time between exchanges in a small cluster, default 30 s (PushPullInterval); grows with the
    /// logarithm of the cluster's size. `None`: never.
    pub interval: Option<Duration>,
    /// Streams that peers may have open at the same time, default 128; more are turned away.
    pub concurrent_max: usize,
}

/// Streams.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Stream {
    /// Time a stream may take as a whole, default 10 s (TCPTimeout).
    pub timeout: Duration,
    /// Streams open at the same time, default 256; more are turned away.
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
    /// Packets below this size are not tried, default 512 bytes.
    pub compression_min: usize,
    /// Bytes one packet may grow to, default 64 KiB.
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
    /// Nonces come from the seed given to the node: with keys, **never use a seed twice**.
    pub keys: Vec<Bytes>,
    /// Refuse plain packets when there are keys, default on (GossipVerifyIncoming).
    pub verify_incoming: bool,
    /// Encrypt what is sent when there are keys, default on (GossipVerifyOutgoing). Off: only to whoever encrypts
    /// what it sends here. Both off is a step of moving a plain cluster to encryption.
    pub verify_outgoing: bool,
    /// Separates clusters that share a network: packets with another label are dropped. At most
    /// 255 bytes; empty (default): none.
    pub label: String,
    /// Accept streams and packets without a label although one is configured, default off
    /// (SkipInboundLabelCheck).
    pub skip_inbound_label_check: bool,
    /// Networks (address, prefix length) members may have addresses in; empty (default): all.
    pub allowed: Vec<(IpAddr, u8)>,
    /// Have each keyring change written (as [`Persist::Keyring`](crate::Persist::Keyring)) before
    /// it is confirmed to the asker, default off.
    pub persist_keyring: bool,
}

/// Members' comings and goings (`core/docs/serf.md#status`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Members {
    /// Members a view holds at most, default 131,072; claims about more are refused.
    pub max: usize,
    /// Time between looks for members to forget, default 15 s (ReapInterval).
    pub reap_interval: Duration,
    /// Time between attempts to reach a failed member, default 30 s (ReconnectInterval).
    pub reconnect_interval: Duration,
    /// A failed member is forgotten after this, default 24 h (ReconnectTimeout).
    pub reconnect_timeout: Duration,
    /// A member that left is forgotten after this, default 24 h (TombstoneTimeout).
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
    /// The data centre that this member is of. Those that name another one are refused, so that two clusters stay
    /// two when one gets an address that the other still knows. Empty (default): all may be of one cluster.
    pub datacenter: String,
    /// Refuse names with other characters than letters, digits, `-` and `.`, or longer than 128
    /// bytes, default off (ValidateNodeNames).
    pub validate_names: bool,
    /// Fold member events over this time, default `None`: tell each at once.
    pub coalesce: Option<Coalesce>,
}

/// Folding of events (`core/docs/serf.md#coalescing`).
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
    /// Lamport times remembered against repetition, default 512 (EventBuffer).
    pub buffer: usize,
    /// Bytes remembered with them at most, default 4 MiB; the oldest go first.
    pub buffer_bytes_max: usize,
    /// Bytes of name and payload at most when sending, default 512, never above 1 MiB (UserEventSizeLimit, of
    /// which the original allows 9216). What fits no packet travels by streams; above 9216,
    /// `buffer_bytes_max` must have room for it.
    pub size_limit: usize,
    /// Fold events that allow it, default `None`.
    pub coalesce: Option<Coalesce>,
    /// Names of events that are told one by one although they allow folding, default none.
    pub told_singly: Vec<String>,
    /// Tell events in the order of their Lamport times, and each once, also across restarts; those missed in an absence
    /// are made up for (`core/docs/serf.md#once-and-in-order`). For this an event is held back: for one
    /// and a half [gossip intervals](Gossip::interval), and for this time at most while an earlier one is missing. Zero (default):
    /// each is told as it comes. In the agent 1 s.
    pub order_within: Duration,
    /// What earlier runs told, as their snapshot says; `None` (default): nothing is known but the time of the last one.
    pub told: Option<Arc<DeliveredEvents>>,
}

/// Queries (`core/docs/serf.md#queries`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Queries {
    /// Lamport times remembered against repetition, default 512 (QueryBuffer).
    pub buffer: usize,
    /// Queries remembered under one Lamport time at most, default 64.
    pub per_time_max: usize,
    /// Default time-out as a multiple of gossip interval and `ceil(log10(members + 1))`,
    /// default 16 (QueryTimeoutMult).
    pub timeout_mult: u32,
    /// Bytes of an encoded query at most, default 1024, never above 1 MiB (QuerySizeLimit). What fits no packet
    /// travels by streams.
    pub size_limit: usize,
    /// Bytes of an encoded response at most, default 1024, never above 1 MiB (QueryResponseSizeLimit). What fits no
    /// packet is sent on a stream, to askers that are known and alive.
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
    /// How long a broadcast that somebody waits for may take, default 5 s (BroadcastTimeout).
    pub broadcast_timeout: Duration,
    /// Time the word gets to spread after it was sent, default 1 s (LeavePropagateDelay).
    pub propagate_delay: Duration,
}

/// Queues of the Serf layer (`core/docs/serf.md#queues`).
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Queues {
    /// Time between looks at the queues, default 30 s (QueueCheckInterval).
    pub check_interval: Duration,
    /// Depth from which a warning is given, default 128 (QueueDepthWarning).
    pub depth_warning: usize,
    /// Messages a queue holds at most, default 4096 (MaxQueueDepth).
    /// So many changes of the registry as well.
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
