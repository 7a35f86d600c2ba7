//! The table of all metrics: the source of `HELP` for Prometheus, and of `adapters/agent/docs/monitoring.md`.
//!
//! A new metric gets a row here. If a setting turns it on, its meaning begins with it: "With `key`: ...". Then run
//! `TIDINGS_PACKAGING=write cargo test -p tidings --lib packaging`.

use Kind::{Counter, Gauge};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Gauge,
    Counter,
}

/// Name, type, unit and meaning.
type Row = (&'static str, Kind, &'static str, &'static str);

/// The heading of the metrics that HTTP does not serve.
const PUSHED_ONLY: &str = "Only for statsd and statsite";

/// All metrics, under the headings of the page.
#[rustfmt::skip]
const SECTIONS: &[(&str, &[Row])] = &[
    ("Members", &[
        ("serf.members", Gauge, "members", "Members known to this agent, including itself and members that failed or left"),
        ("serf.members.failed", Gauge, "members", "Failed members that have not yet rejoined or been removed"),
        ("serf.members.left", Gauge, "members", "Members that left and have not yet been reaped"),
        ("serf.member.join", Counter, "changes", "Members that joined or rejoined"),
        ("serf.member.left", Counter, "changes", "Members that left"),
        ("serf.member.failed", Counter, "changes", "Members that were marked as failed"),
        ("serf.member.update", Counter, "changes", "Member updates, such as tag changes"),
        ("serf.member.flap", Counter, "changes", "Members that rejoined within a minute of failing"),
    ]),
    ("Failure detection", &[
        ("memberlist.health.score", Gauge, "points", "Local health score, where 0 is healthy. It rises (up to 7 by default) while this agent misses acks or is suspected of failing"),
        ("memberlist.probeNode", Counter, "probes", "Probes that this agent sent to other members"),
        ("memberlist.probeFailed", Counter, "probes", "Probes that received no ack"),
        ("memberlist.refuted", Counter, "refutations", "Times this agent refuted a message that reported it as suspect or failed"),
        ("memberlist.msg.alive", Counter, "messages", "Alive messages processed, including duplicates"),
        ("memberlist.msg.suspect", Counter, "messages", "Suspect messages processed, including duplicates"),
        ("memberlist.msg.dead", Counter, "messages", "Dead messages (a member failed or left) processed, including duplicates"),
    ]),
    ("Services and the store", &[
        ("catalog.nodes", Gauge, "nodes", "Nodes in the catalog, including external nodes"),
        ("catalog.services", Gauge, "services", "Services in the catalog"),
        ("catalog.services.unavailable", Gauge, "services", "Services whose instances are all critical"),
        ("catalog.instances", Gauge, "instances", "Service instances in the catalog, including the ones that agents register to advertise themselves"),
        ("catalog.instances.critical", Gauge, "instances", "Service instances that have a critical check or are on a failed node"),
        ("store.hosts", Gauge, "agents", "Agents that host the store on disk. The store requires exactly one. The value is 0 when the store is in etcd"),
        ("store.hosts.failed", Gauge, "agents", "Store hosts that have failed"),
    ]),
    ("DNS", &[
        ("dns.domain_query", Counter, "queries", "DNS queries for names in the agent's domain"),
        ("dns.ptr_query", Counter, "queries", "Reverse DNS lookups"),
        ("dns.recursor_query", Counter, "queries", "DNS queries forwarded to a recursor"),
        ("dns.refused", Counter, "queries", "DNS queries refused because they were malformed, or were for another domain and no recursor is configured"),
    ]),
    ("Events, queries and handlers", &[
        ("serf.events", Counter, "events", "User events received, excluding duplicates"),
        ("serf.queries", Counter, "queries", "Queries received, excluding duplicates"),
        ("serf.query_acks", Counter, "acks", "Acks received for this agent's queries"),
        ("serf.query_responses", Counter, "responses", "Responses received for this agent's queries"),
        ("serf.query_duplicate_acks", Counter, "acks", "Duplicate query acks received, which is normal when acks are relayed"),
        ("serf.query_duplicate_responses", Counter, "responses", "Duplicate query responses received, which is normal when responses are relayed"),
        ("agent.handlers.waiting", Gauge, "events", "Events waiting in event handler queues"),
        ("agent.handlers.runs", Counter, "runs", "Completed event handler runs, including retries"),
        ("agent.handlers.failures", Counter, "runs", "Event handler runs that failed or timed out"),
        ("agent.handlers.dropped", Counter, "events", "Events dropped because a handler's queue was full"),
    ]),
    ("Gossip", &[
        ("serf.queue.Intent", Gauge, "messages", "Join and leave messages waiting to be gossiped"),
        ("serf.queue.Event", Gauge, "messages", "User events waiting to be gossiped"),
        ("serf.queue.Query", Gauge, "messages", "Queries waiting to be gossiped"),
        ("serf.queue.dropped", Counter, "messages", "Broadcasts dropped before they were sent, usually because a queue was full"),
        ("memberlist.gossip", Counter, "packets", "Gossip packets sent"),
        ("memberlist.pushPullNode", Counter, "exchanges", "Full state syncs (push/pull) with another member"),
        ("memberlist.rings.told", Counter, "copies", "Updates sent by ring gossip, counted once per recipient"),
        ("memberlist.rings.news", Counter, "updates", "New (not previously seen) updates received over UDP"),
        ("memberlist.rings.news.ms", Counter, "milliseconds", "Total age of new updates when they arrived, excluding network transit time"),
        ("memberlist.rings.news.hops", Counter, "hops", "Total number of hops that new updates took to reach this agent"),
        ("memberlist.rings.digests", Counter, "packets", "Digests of recent updates sent as separate packets"),
        ("memberlist.rings.missed", Counter, "requests", "Requests that this agent sent for updates it had missed, including retries"),
        ("memberlist.rings.given", Counter, "updates", "Updates resent at another member's request"),
    ]),
    ("Network", &[
        ("memberlist.udp.sent", Counter, "bytes", "Data sent to members over UDP"),
        ("memberlist.udp.received", Counter, "bytes", "Data received on the gossip port over UDP"),
        ("memberlist.tcp.sent", Counter, "bytes", "Data sent to members over TCP"),
        ("memberlist.tcp.connect", Counter, "connections", "TCP connections opened to members"),
        ("memberlist.tcp.accept", Counter, "connections", "TCP connections accepted on the gossip port"),
        ("memberlist.refused", Counter, "messages", "Messages rejected on the gossip port because they used the wrong gossip key, were malformed, or exceeded a limit"),
        ("serf.coordinate.rejected", Counter, "coordinates", "Network coordinates from other members that were rejected as invalid"),
    ]),
    ("Access control", &[
        ("access.allowed", Counter, "requests", "With `access` configured: requests allowed by ACLs"),
        ("access.refused", Counter, "requests", "With `access` configured: requests denied because the token lacked a permission"),
        ("access.unknown", Counter, "requests", "With `access` configured: requests denied because the token was unknown or expired"),
        ("access.would_refuse", Counter, "requests", "With `access` configured: requests allowed in audit mode that ACLs would otherwise have denied or filtered"),
    ]),
    ("Other datacenters", &[
        ("wan.gateways", Gauge, "agents", "With `wan_bind` set on any agent: live gateways in the local datacenter"),
        ("wan.datacenters", Gauge, "datacenters", "With `wan_bind` set on any agent: known remote datacenters"),
        ("wan.datacenters.unreachable", Gauge, "datacenters", "With `wan_bind` set on any agent: known remote datacenters that cannot be reached through any live gateway"),
        ("wan.copies", Gauge, "responses", "With `wan_bind` set on any agent: responses from remote datacenters cached by this agent"),
        ("wan.copies.stale", Gauge, "responses", "With `wan_bind` set on any agent: cached responses that are not being refreshed, for example during a WAN outage"),
        ("wan.copies.bytes", Gauge, "bytes", "With `wan_bind` set on any agent: total size of cached responses and their requests"),
        ("wan.copies.evicted", Counter, "responses", "With `wan_bind` set on any agent: cached responses evicted to make room for new ones"),
        ("wan.reads", Counter, "requests", "With `wan_bind` set on any agent: read requests for remote datacenters received from clients and other agents"),
        ("wan.requests", Counter, "requests", "With `wan_bind` set on any agent: requests sent to gateways, including cache refreshes"),
        ("wan.requests.hedged", Counter, "requests", "With `wan_bind` set on any agent: hedged requests, sent to another gateway because the first was slow"),
        ("wan.requests.failed", Counter, "requests", "With `wan_bind` set on any agent: requests to gateways that got no response"),
        ("wan.responses.misdirected", Counter, "responses", "With `wan_bind` set on any agent: responses rejected because they came from the wrong datacenter"),
    ]),
    (PUSHED_ONLY, &[
        ("runtime.num_goroutines", Gauge, "tasks", "Async tasks running in the agent"),
        ("agent.ipc.accept", Counter, "connections", "RPC connections accepted"),
        ("agent.ipc.command", Counter, "commands", "RPC commands received"),
    ]),
];

impl Kind {
    /// Its name in `TYPE`.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Gauge => "gauge",
            Counter => "counter",
        }
    }
}

pub(crate) fn prometheus_name(name: &str) -> String {
    format!("tidings_{}", name.replace(['.', '-'], "_"))
}

/// The text of a metric's `HELP`; `None`: it has no row of this type.
pub(crate) fn help(name: &str, kind: Kind) -> Option<String> {
    let mut rows = SECTIONS.iter().flat_map(|(_, rows)| *rows);
    rows.find(|row| (row.0, row.1) == (name, kind))
        .map(|(_, _, unit, meaning)| format!("{meaning}. Unit: {unit}."))
}

/// Fails every test that serves or sends a metric without a row, whichever settings turn that metric on.
pub(crate) fn debug_assert_described<'a>(kind: Kind, names: impl IntoIterator<Item = &'a str>) {
    for name in names {
        debug_assert!(help(name, kind).is_some(), "the {} {name} needs a row in {}", kind.name(), file!());
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    const MARKER: &str = "<!-- Generated from src/counters/table.rs. Do not edit below this line. -->\n";

    fn tables() -> String {
        let mut text = String::new();
        for (heading, rows) in SECTIONS {
            text += &format!(
                "\n### {heading}\n\n| Prometheus name | Type | Unit | Description | Internal name |\n|---|---|---|---|---|\n"
            );
            for (name, kind, unit, meaning) in *rows {
                let served = (*heading != PUSHED_ONLY).then(|| format!("`{}`", prometheus_name(name)));
                let (served, kind) = (served.unwrap_or_default(), kind.name());
                text += &format!("| {served} | {kind} | {unit} | {meaning} | `{name}` |\n");
            }
        }
        text
    }

    #[test]
    fn packaging_includes_a_reference_of_every_metric() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/monitoring.md");
        let page = fs::read_to_string(&path).unwrap();
        let (introduction, committed) = page.split_once(MARKER).expect("the page has the marker");
        if std::env::var("TIDINGS_PACKAGING").is_ok_and(|mode| mode == "write") {
            fs::write(&path, [introduction, MARKER, &tables()].concat()).unwrap();
        } else {
            assert!(
                committed == tables(),
                "docs/monitoring.md is outdated: run with TIDINGS_PACKAGING=write"
            );
        }
    }
}
