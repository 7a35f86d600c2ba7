//! Plain counters: the core counts, the driver publishes.

/// Counters since the node was created. Every field only grows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metrics {
    /// Datagrams received.
    pub datagrams_in: u64,
    /// Bytes of them.
    pub datagram_bytes_in: u64,
    /// Datagrams sent.
    pub datagrams_out: u64,
    /// Bytes of them.
    pub datagram_bytes_out: u64,
    /// Streams accepted.
    pub streams_accepted: u64,
    /// Streams dialled.
    pub streams_dialled: u64,
    /// Bytes received on streams.
    pub stream_bytes_in: u64,
    /// Bytes sent on streams.
    pub stream_bytes_out: u64,
    /// Inputs refused, for whatever reason.
    pub refused: u64,
    /// Messages about members applied: alive.
    pub alive_in: u64,
    /// Messages about members applied: suspect.
    pub suspect_in: u64,
    /// Messages about members applied: dead.
    pub dead_in: u64,
    /// Probes started.
    pub probes: u64,
    /// Probes without an ack.
    pub probes_failed: u64,
    /// Probes acked only over a stream.
    pub probes_by_stream: u64,
    /// Accusations against this node that it refuted.
    pub refutations: u64,
    /// Gossip packets sent.
    pub gossip_packets: u64,
    /// Copies of updates sent in rounds on the rings.
    pub updates_told: u64,
    /// Previously unknown updates received by datagram, while ring gossip is on.
    pub news: u64,
    /// Sum of their ages at arrival, in milliseconds since the originator sent them, excluding network time.
    pub news_millis: u64,
    /// Sum of their hops.
    pub news_hops: u64,
    /// Digests of recent updates sent in packets of their own.
    pub digests: u64,
    /// Requests for updates that a digest advertised, including retries.
    pub updates_missed: u64,
    /// Updates resent on request.
    pub updates_given: u64,
    /// Push/pulls completed.
    pub push_pulls: u64,
    /// Members that joined.
    pub members_joined: u64,
    /// Members that left.
    pub members_left: u64,
    /// Members that failed.
    pub members_failed: u64,
    /// Members that changed.
    pub members_updated: u64,
    /// Members that were reaped.
    pub members_reaped: u64,
    /// Members that came back soon after they failed.
    pub members_flapped: u64,
    /// User events delivered.
    pub events: u64,
    /// Queries received.
    pub queries: u64,
    /// Acks received for own queries.
    pub query_acks: u64,
    /// Responses received for own queries.
    pub query_responses: u64,
    /// Acks received twice.
    pub query_duplicate_acks: u64,
    /// Responses received twice.
    pub query_duplicate_responses: u64,
    /// Events, queries and intents dropped because they were too old to be remembered.
    pub too_old: u64,
    /// Broadcasts dropped because a queue was full, while there were other members to send them to.
    pub broadcasts_dropped: u64,
    /// Anti-entropy sessions of the registry that this node started.
    pub registry_syncs: u64,
    /// Coordinates refused.
    pub coordinates_rejected: u64,
}

/// The current state of a node, as in Serf's `info`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
    /// Members of any status.
    pub members: usize,
    /// Failed ones among them.
    pub failed: usize,
    /// Ones that left among them.
    pub left: usize,
    /// Health score, 0 is best.
    pub health_score: u32,
    /// The member clock.
    pub member_time: u64,
    /// The event clock.
    pub event_time: u64,
    /// The query clock.
    pub query_time: u64,
    /// Member updates waiting to be sent: alive, suspect, dead.
    pub member_queue: usize,
    /// Intents waiting to be sent.
    pub intent_queue: usize,
    /// Events waiting to be sent.
    pub event_queue: usize,
    /// Queries waiting to be sent.
    pub query_queue: usize,
    /// Whether there is a keyring.
    pub encrypted: bool,
    /// How often this node's coordinate was reset; `None`: coordinates are off.
    pub coordinate_resets: Option<u64>,
}
