//! The node's metrics, under Serf's and memberlist's names. `table` describes all metrics of the agent.

pub mod family;
pub mod histogram;
pub mod table;

use tidings_core::Metrics;

/// Plain counters: name and value.
pub fn counters(core: &Metrics) -> impl Iterator<Item = (&'static str, u64)> {
    [
        ("memberlist.gossip", core.gossip_packets),
        ("memberlist.rings.told", core.updates_told),
        ("memberlist.rings.news", core.news),
        ("memberlist.rings.news.ms", core.news_millis),
        ("memberlist.rings.news.hops", core.news_hops),
        ("memberlist.rings.digests", core.digests),
        ("memberlist.rings.missed", core.updates_missed),
        ("memberlist.rings.given", core.updates_given),
        ("memberlist.probeNode", core.probes),
        ("memberlist.probeFailed", core.probes_failed),
        ("memberlist.refuted", core.refutations),
        ("memberlist.pushPullNode", core.push_pulls),
        ("memberlist.msg.alive", core.alive_in),
        ("memberlist.msg.suspect", core.suspect_in),
        ("memberlist.msg.dead", core.dead_in),
        ("memberlist.tcp.accept", core.streams_accepted),
        ("memberlist.tcp.connect", core.streams_dialled),
        ("memberlist.refused", core.refused),
        ("serf.member.join", core.members_joined),
        ("serf.member.left", core.members_left),
        ("serf.member.failed", core.members_failed),
        ("serf.member.update", core.members_updated),
        ("serf.member.flap", core.members_flapped),
        ("serf.events", core.events),
        ("serf.queries", core.queries),
        ("serf.query_acks", core.query_acks),
        ("serf.query_responses", core.query_responses),
        ("serf.query_duplicate_acks", core.query_duplicate_acks),
        ("serf.query_duplicate_responses", core.query_duplicate_responses),
        ("serf.queue.dropped", core.broadcasts_dropped),
        ("serf.coordinate.rejected", core.coordinates_rejected),
    ]
    .into_iter()
}

/// Byte counters: name, count and sum.
pub fn sums(core: &Metrics) -> impl Iterator<Item = (&'static str, u64, u64)> {
    let streams = core.streams_accepted + core.streams_dialled;
    [
        ("memberlist.udp.sent", core.datagrams_out, core.datagram_bytes_out),
        ("memberlist.udp.received", core.datagrams_in, core.datagram_bytes_in),
        ("memberlist.tcp.sent", streams, core.stream_bytes_out),
    ]
    .into_iter()
}
