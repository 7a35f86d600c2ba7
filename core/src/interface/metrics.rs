//! Plain counters: the core counts, the driver publishes.

/// Counters since the node was created. Every field only grows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// Number of datagrams received.
    pub datagrams_in: u64,
    /// Total bytes received in datagrams.
    pub datagram_bytes_in: u64,
    /// Number of datagrams sent.
    pub datagrams_out: u64,
    /// Total bytes sent in datagrams.
    pub datagram_bytes_out: u64,
    /// Number of incoming streams (TCP connections).
    pub streams_accepted: u64,
    /// Number of outgoing streams (TCP connections).
    pub streams_dialled: u64,
    /// Bytes received on streams.
    pub stream_bytes_in: u64,
    /// Bytes sent on streams.
    pub stream_bytes_out: u64,
    /// Number of network inputs rejected for any reason.
    pub refused: u64,
    /// Number of SWIM `alive` messages processed, including outdated ones.
    pub alive_in: u64,
    /// Number of SWIM `suspect` messages processed, including outdated ones.
    pub suspect_in: u64,
    /// Number of SWIM `dead` messages processed, including outdated ones.
    pub dead_in: u64,
    /// Number of probes (pings that test whether a member is alive) that this node started.
    pub probes: u64,
    /// Number of probes (pings that test whether a member is alive) from this node that were not acknowledged in time.
    pub probes_failed: u64,
    /// Number of probes that were acknowledged over TCP but not over UDP.
    pub probes_by_stream: u64,
    /// Number of times this node refuted a claim about itself, such as a suspicion that it had failed.
    pub refutations: u64,
    /// Number of gossip packets sent.
    pub gossip_packets: u64,
    /// Number of updates (gossiped messages, such as membership changes) that this node sent by [ring
    /// gossip](crate::config::Gossip::rings), which picks recipients from hash rings instead of at random. An update
    /// counts once per recipient.
    pub updates_told: u64,
    /// Number of gossip updates, such as membership changes, that arrived by datagram and were new to this node.
    /// Counted only while [`Gossip::rings`](crate::config::Gossip::rings) is enabled.
    pub news: u64,
    /// Total time in milliseconds that new gossip updates spent waiting at other members before they reached this node.
    /// Excludes network transit time. Divide by [`news`](Self::news) for the mean per update.
    pub news_millis: u64,
    /// Total number of member-to-member hops that new gossip updates took to reach this node. Divide by
    /// [`news`](Self::news) for the mean per update.
    pub news_hops: u64,
    /// Number of packets sent just to carry a digest: a list of recent gossip update IDs, from which the recipient can
    /// tell which updates it missed.
    pub digests: u64,
    /// Number of missed gossip updates that this node asked peers to resend, including retries.
    pub updates_missed: u64,
    /// Number of gossip updates resent to peers that had missed them.
    pub updates_given: u64,
    /// Number of completed push/pull syncs, in which two members exchange their full member lists over TCP.
    pub push_pulls: u64,
    /// Number of members that joined.
    pub members_joined: u64,
    /// Number of members that left.
    pub members_left: u64,
    /// Number of members that failed.
    pub members_failed: u64,
    /// Number of times a member's tags or address changed.
    pub members_updated: u64,
    /// Number of members that were reaped: removed from the member list after they had failed or left.
    pub members_reaped: u64,
    /// Number of times a member came back within 60 s of failing.
    pub members_flapped: u64,
    /// Number of user events delivered.
    pub events: u64,
    /// Number of queries received.
    pub queries: u64,
    /// Number of acks received for queries that this node sent.
    pub query_acks: u64,
    /// Number of responses received for queries that this node sent.
    pub query_responses: u64,
    /// Number of duplicate query acks received.
    pub query_duplicate_acks: u64,
    /// Number of duplicate query responses received.
    pub query_duplicate_responses: u64,
    /// Number of received user events and queries that were dropped as too old. The node remembers only recent ones, so
    /// it cannot tell whether an older one is a duplicate.
    pub too_old: u64,
    /// Number of messages that this node dropped, for either of two reasons: a send queue was full, or a message was
    /// too large for UDP and could not be transferred over TCP instead. Drops from a full gossip queue do not count
    /// while this node is the only live member, because no one misses those messages.
    pub broadcasts_dropped: u64,
    /// Number of times this node started comparing its service registry with a peer's to repair differences.
    pub registry_syncs: u64,
    /// Number of network coordinates (used to estimate round-trip times) from peers that were rejected as invalid.
    pub coordinates_rejected: u64,
}

/// A node's current member counts, Lamport clocks and queue depths, like those that `serf info` prints.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Number of members of any status.
    pub members: usize,
    /// Number of failed members.
    pub failed: usize,
    /// Number of members that have left.
    pub left: usize,
    /// This node's [local health score](crate::config::Awareness), which rises when there are signs that this node
    /// itself is slow or losing packets. 0 is healthy.
    pub health_score: u32,
    /// Current time of the Lamport clock for joins and leaves.
    pub member_time: u64,
    /// Current time of the Lamport clock for user events.
    pub event_time: u64,
    /// Current time of the Lamport clock for queries.
    pub query_time: u64,
    /// Number of `alive`, `suspect` and `dead` messages waiting to be gossiped.
    pub member_queue: usize,
    /// Number of intents (join and leave announcements) waiting to be gossiped.
    pub intent_queue: usize,
    /// Number of events waiting to be sent.
    pub event_queue: usize,
    /// Number of queries waiting to be sent.
    pub query_queue: usize,
    /// Whether the node has at least one gossip encryption key.
    pub encrypted: bool,
    /// Number of times this node's network coordinate (used to estimate round-trip times) became invalid and was reset,
    /// or `None` if coordinates are disabled.
    pub coordinate_resets: Option<u64>,
}
