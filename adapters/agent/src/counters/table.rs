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
        ("serf.members", Gauge, "members", "Members that this agent knows, including itself and those that failed or left"),
        ("serf.members.failed", Gauge, "members", "Members that failed, and have not returned or been removed"),
        ("serf.members.left", Gauge, "members", "Members that left, and have not been reaped yet"),
        ("serf.member.join", Counter, "changes", "Members that joined or returned"),
        ("serf.member.left", Counter, "changes", "Members that left"),
        ("serf.member.failed", Counter, "changes", "Members that were declared failed"),
        ("serf.member.update", Counter, "changes", "Updates of a member, such as new tags"),
        ("serf.member.flap", Counter, "changes", "Members that returned within a minute of their failure"),
    ]),
    ("Failure detection", &[
        ("memberlist.health.score", Gauge, "points", "Local health: 0 is best; it rises, to 7 by default, while this agent misses acks or is suspected"),
        ("memberlist.probeNode", Counter, "probes", "Probes of other members that this agent started"),
        ("memberlist.probeFailed", Counter, "probes", "Probes that ended without an ack"),
        ("memberlist.refuted", Counter, "refutations", "Suspicions and reports of its own failure that this agent refuted"),
        ("memberlist.msg.alive", Counter, "messages", "Claims processed that a member is alive, including known ones"),
        ("memberlist.msg.suspect", Counter, "messages", "Claims processed that a member is suspected, including known ones"),
        ("memberlist.msg.dead", Counter, "messages", "Claims processed that a member failed or left, including known ones"),
    ]),
    ("Services and the store", &[
        ("catalog.nodes", Gauge, "nodes", "Nodes in the catalog, including external ones"),
        ("catalog.services", Gauge, "services", "Services in the catalog"),
        ("catalog.services.unavailable", Gauge, "services", "Services all of whose instances are critical"),
        ("catalog.instances", Gauge, "instances", "Instances in the catalog, including those that agents announce for themselves"),
        ("catalog.instances.critical", Gauge, "instances", "Instances with a critical check, or on a failed node"),
        ("store.hosts", Gauge, "agents", "Agents that keep the store on their disk: it works with exactly one. With etcd there is none"),
        ("store.hosts.failed", Gauge, "agents", "Agents that keep the store on their disk, and have failed"),
    ]),
    ("DNS", &[
        ("dns.domain_query", Counter, "queries", "DNS queries for names in the agent's domain"),
        ("dns.ptr_query", Counter, "queries", "Reverse DNS look-ups"),
        ("dns.recursor_query", Counter, "queries", "DNS queries forwarded to a recursor"),
        ("dns.refused", Counter, "queries", "DNS queries refused: malformed, or for another domain without a recursor"),
    ]),
    ("Events, queries and handlers", &[
        ("serf.events", Counter, "events", "User events received, each counted once"),
        ("serf.queries", Counter, "queries", "Queries received, each counted once"),
        ("serf.query_acks", Counter, "acks", "Acks received for this agent's queries"),
        ("serf.query_responses", Counter, "responses", "Responses received for this agent's queries"),
        ("serf.query_duplicate_acks", Counter, "acks", "Acks that arrived again, as relayed ones do"),
        ("serf.query_duplicate_responses", Counter, "responses", "Responses that arrived again, as relayed ones do"),
        ("agent.handlers.waiting", Gauge, "events", "Events in the queues of all event handlers"),
        ("agent.handlers.runs", Counter, "runs", "Finished runs of event handlers, including retries"),
        ("agent.handlers.failures", Counter, "runs", "Runs of event handlers that failed or timed out"),
        ("agent.handlers.dropped", Counter, "events", "Events that a handler lost because its queue was full"),
    ]),
    ("Gossip", &[
        ("serf.queue.Intent", Gauge, "messages", "Joins and leaves that wait to be gossiped"),
        ("serf.queue.Event", Gauge, "messages", "User events that wait to be gossiped"),
        ("serf.queue.Query", Gauge, "messages", "Queries that wait to be gossiped"),
        ("serf.queue.dropped", Counter, "messages", "Broadcasts dropped unsent, mostly because a queue was full"),
        ("memberlist.gossip", Counter, "packets", "Gossip packets sent"),
        ("memberlist.pushPullNode", Counter, "exchanges", "Exchanges of the full state with another member"),
        ("memberlist.rings.told", Counter, "copies", "Copies of updates sent along the rings"),
        ("memberlist.rings.news", Counter, "updates", "Previously unknown updates received by datagram"),
        ("memberlist.rings.news.ms", Counter, "milliseconds", "Sum of the ages of previously unknown updates on arrival, without time on the network"),
        ("memberlist.rings.news.hops", Counter, "hops", "Sum of the hops of previously unknown updates"),
        ("memberlist.rings.digests", Counter, "packets", "Digests of recent updates sent in packets of their own"),
        ("memberlist.rings.missed", Counter, "requests", "Requests for updates that this agent had missed, including retries"),
        ("memberlist.rings.given", Counter, "updates", "Updates sent again on request"),
    ]),
    ("Network", &[
        ("memberlist.udp.sent", Counter, "bytes", "Data sent to members over UDP"),
        ("memberlist.udp.received", Counter, "bytes", "Data received on the gossip port over UDP"),
        ("memberlist.tcp.sent", Counter, "bytes", "Data sent to members over TCP"),
        ("memberlist.tcp.connect", Counter, "connections", "TCP connections opened to members"),
        ("memberlist.tcp.accept", Counter, "connections", "TCP connections accepted on the gossip port"),
        ("memberlist.refused", Counter, "messages", "Input refused on the gossip port: with a wrong key, malformed, or past a limit"),
        ("serf.coordinate.rejected", Counter, "coordinates", "Network coordinates of other members refused as invalid"),
    ]),
    ("Access control", &[
        ("access.allowed", Counter, "requests", "With `access`: requests that the rules allowed"),
        ("access.refused", Counter, "requests", "With `access`: requests refused because a right was lacking"),
        ("access.unknown", Counter, "requests", "With `access`: requests refused because their secret was unknown or expired"),
        ("access.would_refuse", Counter, "requests", "With `access`: requests that the rules would have refused or filtered, during a trial"),
    ]),
    ("Other datacenters", &[
        ("wan.gateways", Gauge, "agents", "With `wan_bind` in the cluster: its gateways that are alive"),
        ("wan.datacenters", Gauge, "datacenters", "With `wan_bind` in the cluster: other datacenters that are known"),
        ("wan.datacenters.unreachable", Gauge, "datacenters", "With `wan_bind` in the cluster: known datacenters that no live gateway leads to"),
        ("wan.copies", Gauge, "copies", "With `wan_bind` in the cluster: answers of other datacenters that this agent keeps"),
        ("wan.copies.stale", Gauge, "copies", "With `wan_bind` in the cluster: copies that are not being renewed, as after a cut"),
        ("wan.copies.bytes", Gauge, "bytes", "With `wan_bind` in the cluster: size of all copies and their questions"),
        ("wan.copies.evicted", Counter, "copies", "With `wan_bind` in the cluster: copies dropped to make room for others"),
        ("wan.reads", Counter, "requests", "With `wan_bind` in the cluster: questions of clients and other agents about other datacenters"),
        ("wan.requests", Counter, "requests", "With `wan_bind` in the cluster: requests sent to gateways, for first answers and renewals"),
        ("wan.requests.hedged", Counter, "requests", "With `wan_bind` in the cluster: requests sent because another gateway was slow"),
        ("wan.requests.failed", Counter, "requests", "With `wan_bind` in the cluster: requests to gateways that brought no answer"),
        ("wan.responses.misdirected", Counter, "responses", "With `wan_bind` in the cluster: responses refused because they came from another datacenter than the requested one"),
    ]),
    (PUSHED_ONLY, &[
        ("runtime.num_goroutines", Gauge, "tasks", "Asynchronous tasks of the agent"),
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
                "\n### {heading}\n\n| Prometheus | type | unit | meaning | name |\n|---|---|---|---|---|\n"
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
