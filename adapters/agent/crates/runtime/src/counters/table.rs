//! The table of all metrics: the source of `HELP` for Prometheus, and of `adapters/agent/docs/monitoring.md`.
//!
//! A new metric gets a row here. If a setting turns it on, end its meaning with a sentence that starts with
//! "Reported only", which `tests/agent/monitoring.rs` looks for. Then run
//! `TIDINGS_PACKAGING=write cargo test --workspace packaging`.

use Kind::{Counter, Gauge, Histogram};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Gauge,
    Counter,
    Histogram,
}

/// Name, type, unit and meaning.
type Row = (&'static str, Kind, &'static str, &'static str);

/// The heading of the metrics that HTTP does not serve.
const PUSHED_ONLY: &str = "Only for statsd and statsite";

/// All metrics, under the headings of the page.
#[rustfmt::skip]
const SECTIONS: &[(&str, &[Row])] = &[
    ("Process", &[
        ("build.info", Gauge, "none", "Always 1. The labels `version` and `commit` identify the agent's build"),
        ("tls.certificate.expiry.timestamp.seconds", Gauge, "seconds",
            "Unix time at which the first certificate in the HTTPS server's chain expires. Reported only with HTTPS"),
        ("tls.certificate.renewal.timestamp.seconds", Gauge, "seconds",
            "Unix time from which that certificate is due for renewal. Reported only with HTTPS"),
        ("process.resident_memory.bytes", Gauge, "bytes", "Resident memory (RSS) of the agent"),
        ("agent.disk.failing", Gauge, "none",
            "1 while writes of the agent's registrations or snapshot fail, hang or need reserved space, and otherwise 0"),
    ]),
    ("Members", &[
        ("serf.members", Gauge, "members", "Members known to this agent, including itself and members that failed or left"),
        ("serf.members.failed", Gauge, "members", "Failed members that have not yet rejoined or been removed"),
        ("serf.member.down", Gauge, "members",
            "1 for each failed member, which is named by the label `node`. The unlabeled series counts failed members \
             beyond the first 20, and those that the token may not read"),
        ("cluster.members.failing", Gauge, "members",
            "Members that report failing lookups or store requests when this agent asks them. Reported only by servers from `setup`"),
        ("cluster.members.expiring", Gauge, "members",
            "Other members that report a store certificate or CA that is due for renewal or invalid. Reported only by servers from `setup`"),
        ("serf.members.left", Gauge, "members", "Members that left and have not yet been reaped"),
        ("serf.member.join", Counter, "changes", "Number of times a member joined or rejoined"),
        ("serf.member.left", Counter, "changes", "Number of times a member left"),
        ("serf.member.failed", Counter, "changes", "Number of times a member was marked as failed"),
        ("serf.member.update", Counter, "changes",
            "Number of times a member was updated, for example because its tags changed"),
        ("serf.member.flap", Counter, "changes", "Number of times a member rejoined within a minute of failing"),
    ]),
    ("Failure detection", &[
        ("memberlist.health.score", Gauge, "points",
            "This agent's health score, where 0 is healthy. The score rises when this agent's probes get no ack or \
             other members suspect it of failing. The maximum is 7 by default"),
        ("memberlist.probeNode", Counter, "probes", "Probes that this agent sent to other members"),
        ("memberlist.probeFailed", Counter, "probes", "Probes that received no ack"),
        ("memberlist.refuted", Counter, "refutations",
            "Number of times this agent refuted a report that it was suspected or had failed"),
        ("memberlist.msg.alive", Counter, "messages",
            "Gossip messages processed that report a member as alive, including duplicates"),
        ("memberlist.msg.suspect", Counter, "messages",
            "Gossip messages processed that report a member as suspected of failing, including duplicates"),
        ("memberlist.msg.dead", Counter, "messages",
            "Gossip messages processed that report that a member failed or left, including duplicates"),
    ]),
    ("Services", &[
        ("catalog.nodes", Gauge, "nodes", "Nodes in the catalog, including external nodes"),
        ("catalog.services", Gauge, "services", "Services in the catalog"),
        ("catalog.services.unavailable", Gauge, "services", "Services whose instances are all critical"),
        ("catalog.service.down", Gauge, "services",
            "1 for each service whose instances are all critical, which is named by the label `service`. The \
             unlabeled series counts unavailable services beyond the first 20, and those that the token may not read"),
        ("catalog.service.vanished", Gauge, "services",
            "1 for each service that was unavailable at a scrape in the last 24 hours, and has had no instance since. The \
             label `service` names the first 20, and the unlabeled series counts the others"),
        ("catalog.instances", Gauge, "instances",
            "Service instances in the catalog, including the instances that Tidings agents register for their own use"),
        ("catalog.instances.critical", Gauge, "instances", "Service instances that have a critical check or are on a failed node"),
        ("catalog.records", Gauge, "records", "Records in this agent's catalog: nodes, instances, checks and member properties"),
        ("catalog.records.limit", Gauge, "records", "The value of `timings.registry.records_max`"),
        ("catalog.size.bytes", Gauge, "bytes", "Size of this agent's catalog as its limit counts it"),
        ("catalog.size.limit.bytes", Gauge, "bytes", "The value of `timings.registry.records_bytes_max`"),
        ("catalog.own.size.bytes", Gauge, "bytes", "Size of the records that are registered on this agent"),
        ("catalog.own.size.limit.bytes", Gauge, "bytes", "This agent's share of the catalog, above which it rejects new registrations"),
        ("catalog.owner.near_share", Gauge, "agents",
            "1 for an agent whose registrations take at least 80% of its share, which is named by the label `node`. Each \
             agent checks itself and the largest owner. The unlabeled series counts those that the token may not read"),
        ("catalog.evicted_records", Gauge, "records", "Records that this agent lacks because its catalog ran out of room"),
        ("catalog.dropped_outputs", Gauge, "checks", "Checks whose output this agent lacks because its catalog ran out of room"),
        ("catalog.stale.seconds", Gauge, "seconds",
            "How long this agent has known of catalog changes that it cannot get, or 0. A few seconds are normal"),
        ("catalog.tcp_only", Gauge, "none", "1 while this agent exchanges catalog changes over TCP because UDP keeps failing, and otherwise 0"),
    ]),
    ("The store", &[
        ("store.hosts", Gauge, "agents",
            "Agents that host the KV store on disk. An on-disk store works only if this value is exactly 1. The value \
             is 0 when the store is in etcd. A replicated store counts as one host"),
        ("store.hosts.failed", Gauge, "agents",
            "Agents that host the KV store and are marked as failed. The value is 1 while a replicated store has no \
             leader"),
        ("store.host.info", Gauge, "none",
            "Always 1. The label `node` names a store host, or the leader of a replicated store. Reported only if \
             the cluster has a store host"),
        ("store.keys", Gauge, "keys",
            "Keys in the store, including internal records such as prepared queries. Reported only by the store \
             host and by replicas"),
        ("store.sessions", Gauge, "sessions", "Sessions in the store. Reported only by the store host and by replicas"),
        ("store.blocking_queries", Gauge, "queries",
            "Blocking queries that are waiting in the store, from all agents. Reported only by the store host and \
             by replicas"),
        ("store.data.bytes", Gauge, "bytes",
            "Total size of the keys and values in the store. Reported only by the store host and by replicas"),
        ("store.size.bytes", Gauge, "bytes",
            "Size of the store as its limit counts it, with sessions and the overhead of each key. Reported only by the \
             store host and by replicas"),
        ("store.size.limit.bytes", Gauge, "bytes",
            "Size above which the store rejects growth, because of its disk or `store_quota`. Reported only by the store \
             host and by replicas"),
        ("store.log.bytes", Gauge, "bytes",
            "Size of the store's log on disk. Reported only by the store host and by replicas"),
        ("store.disk_write.seconds", Histogram, "seconds",
            "Time to write a batch of changes to the store's log and flush it to disk. Reported only by the store \
             host and by replicas"),
        ("store.request.seconds", Histogram, "seconds",
            "Time that this agent's clients waited for a KV, session or transaction request, including the round trip to \
             the store. The label `op` is `read` or `write`. Blocking queries are not included"),
        ("store.backups.failing", Gauge, "none",
            "1 if this agent's scheduled backups are failing, and otherwise 0"),
        ("store.last_backup.timestamp.seconds", Gauge, "seconds",
            "Unix time of the last backup that was taken through any agent in the cluster, or 0 if there is none"),
    ]),
    ("The replicated store", &[
        ("store.leader.term", Gauge, "none",
            "The leader's term, which grows with each election, or 0 if there is no leader. Reported only if the store is \
             replicated"),
        ("store.takeovers", Counter, "takeovers",
            "Times that this replica has taken over as the leader, including again within one term. Reported only by \
             replicas and spares"),
        ("store.acl_versions", Gauge, "versions",
            "Different sets of ACLs among the live replicas and spares, which should be 1. Reported only if the store is \
             replicated"),
        ("store.voters.wanted", Gauge, "replicas",
            "Voters that the store should have. Reported only if the store is replicated"),
        ("store.voters.current", Gauge, "replicas",
            "Voters that respond to the leader and are up to date, or 0 if there is no leader. Reported only if the store is \
             replicated"),
        ("store.failure_tolerance", Gauge, "replicas",
            "Voters that can still fail before the store becomes unavailable. Reported only if the store is \
             replicated"),
        ("store.spares", Gauge, "agents",
            "Live agents that can replace a voter. Reported only if the store is replicated"),
        ("store.replicas.diverged", Gauge, "agents",
            "Live agents whose replica differs from the others, or that still keep \
             the files of one that did. Reported only if the store is replicated"),
        ("store.replica.current", Gauge, "none",
            "1 if a replica is up to date, and otherwise 0. The label `node` names it, and `role` is `leader`, `follower` or \
             `learner`. Reported only if the store is replicated and has a leader"),
        ("store.replica.rejected_messages", Counter, "messages",
            "Messages from other replicas that were malformed, meant for another store, or not encrypted with this agent's \
             `store_key`. Reported only by replicas and spares"),
        ("store.tls.required", Gauge, "none", "1 if `store_tls` is `require`, and otherwise 0. Reported only with `store_tls`"),
        ("store.tls.expiry.timestamp.seconds", Gauge, "seconds",
            "Unix time at which this agent's certificate or its CA expires. Reported only with `store_tls`"),
        ("store.tls.renewal.timestamp.seconds", Gauge, "seconds",
            "Unix time from which that certificate or CA is due for renewal. Reported only with `store_tls`"),
        ("store.tls.problems", Gauge, "members",
            "Members that fail verification, including this agent. The label `cause` is `ca`, `name`, `clock`, `no_tls`, \
             `rejected` or `other`. Reported only with `store_tls`"),
    ]),
    ("HTTP", &[
        ("http.requests", Counter, "requests",
            "Responses sent to HTTP and HTTPS clients, by the labels `route` and `status`. Requests for unknown paths and \
             for the web UI have the route `other`. Reported only after the first request"),
    ]),
    ("DNS", &[
        ("dns.domain_query", Counter, "queries", "DNS queries for names in the agent's domain"),
        ("dns.ptr_query", Counter, "queries", "Reverse DNS lookups"),
        ("dns.recursor_query", Counter, "queries", "DNS queries forwarded to a recursor"),
        ("dns.refused", Counter, "queries",
            "DNS queries refused. The agent refuses malformed queries. If no recursor is configured, it also refuses \
             queries for other domains"),
        ("dns.denied", Counter, "queries", "DNS queries that failed because their token can read nothing, or could not be checked"),
    ]),
    ("Events, queries and handlers", &[
        ("serf.events", Counter, "events", "User events received, excluding duplicates"),
        ("serf.queries", Counter, "queries", "Serf queries received, excluding duplicates"),
        ("serf.query_acks", Counter, "acks", "Acks received for Serf queries that this agent sent"),
        ("serf.query_responses", Counter, "responses", "Responses received for Serf queries that this agent sent"),
        ("serf.query_duplicate_acks", Counter, "acks",
            "Duplicate query acks received. Duplicates are normal when acks are relayed through other members"),
        ("serf.query_duplicate_responses", Counter, "responses",
            "Duplicate query responses received. Duplicates are normal when responses are relayed through other \
             members"),
        ("agent.handlers.waiting", Gauge, "events", "Events waiting in event handler queues"),
        ("agent.handlers.runs", Counter, "runs", "Completed event handler runs, including retries"),
        ("agent.handlers.failures", Counter, "runs", "Event handler runs that failed or timed out"),
        ("agent.handlers.dropped", Counter, "events", "Events dropped because a handler's queue was full"),
    ]),
    ("Gossip", &[
        ("serf.queue.Intent", Gauge, "messages", "Join and leave messages waiting to be gossiped"),
        ("serf.queue.Event", Gauge, "messages", "User events waiting to be gossiped"),
        ("serf.queue.Query", Gauge, "messages", "Serf queries waiting to be gossiped"),
        ("serf.queue.dropped", Counter, "messages", "Broadcasts dropped before they were sent, usually because a queue was full"),
        ("memberlist.gossip", Counter, "packets", "Gossip packets sent"),
        ("memberlist.pushPullNode", Counter, "exchanges", "Full state syncs (push/pull) with another member"),
        ("memberlist.rings.told", Counter, "copies",
            "Updates sent by ring gossip (the gossip method that Tidings members use with each other), counted once \
             per recipient"),
        ("memberlist.rings.news", Counter, "updates",
            "Gossip updates received over UDP that this agent had not seen before"),
        ("memberlist.rings.news.ms", Counter, "milliseconds",
            "Total time that previously unseen gossip updates took to reach this agent from their origin, excluding \
             network transit time"),
        ("memberlist.rings.news.hops", Counter, "hops",
            "Total number of hops that previously unseen gossip updates took to reach this agent"),
        ("memberlist.rings.digests", Counter, "packets",
            "Packets sent that contained only a digest (summary) of recent gossip updates"),
        ("memberlist.rings.missed", Counter, "requests",
            "Requests that this agent sent to ask for gossip updates that it had missed, including retries"),
        ("memberlist.rings.given", Counter, "updates",
            "Gossip updates that this agent sent again because another member requested them"),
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
        ("access.cache.age.seconds", Gauge, "seconds",
            "Time since the store last confirmed this agent's tokens, normally at most 10 s. Reported only with the ACL API"),
        ("access.allowed", Counter, "requests", "Requests allowed by ACLs. Reported only if `access` is configured"),
        ("access.refused", Counter, "requests",
            "Requests denied because the token lacked a required permission. Reported only if `access` is configured"),
        ("access.unknown", Counter, "requests",
            "Requests denied because the token was unknown or expired. Reported only if `access` is configured"),
        ("access.would_refuse", Counter, "requests",
            "Requests allowed in audit mode that would have been denied or filtered if ACLs were enforced. Reported \
             only if `access` is configured"),
    ]),
    ("Other datacenters", &[
        ("wan.gateways", Gauge, "agents",
            "Live gateways in the local datacenter. Reported only if an agent in the cluster has `wan_bind` set"),
        ("wan.datacenters", Gauge, "datacenters",
            "Remote datacenters known to this agent. Reported only if an agent in the cluster has `wan_bind` set"),
        ("wan.datacenters.unreachable", Gauge, "datacenters",
            "Remote datacenters that are known but cannot be reached through any live gateway. Reported only if an \
             agent in the cluster has `wan_bind` set"),
        ("wan.copies", Gauge, "responses",
            "Responses from remote datacenters that this agent holds in its cache. Reported only if an agent in the \
             cluster has `wan_bind` set"),
        ("wan.copies.stale", Gauge, "responses",
            "Cached responses from remote datacenters that are not being refreshed, for example during a WAN outage. \
             Reported only if an agent in the cluster has `wan_bind` set"),
        ("wan.copies.bytes", Gauge, "bytes",
            "Total size of the cached responses from remote datacenters, including the requests that they answer. \
             Reported only if an agent in the cluster has `wan_bind` set"),
        ("wan.copies.evicted", Counter, "responses",
            "Cached responses from remote datacenters that were evicted to make room for new ones. Reported only if an \
             agent in the cluster has `wan_bind` set"),
        ("wan.reads", Counter, "requests",
            "Requests that clients and other agents sent to this agent to read data from a remote datacenter. Reported \
             only if an agent in the cluster has `wan_bind` set"),
        ("wan.requests", Counter, "requests",
            "Requests that this agent sent to gateways, including requests that refresh its cache. Reported only if an \
             agent in the cluster has `wan_bind` set"),
        ("wan.requests.hedged", Counter, "requests",
            "Requests that were also sent to another gateway because the first gateway was slow to respond. Reported \
             only if an agent in the cluster has `wan_bind` set"),
        ("wan.requests.failed", Counter, "requests",
            "Requests to gateways that got no response. Reported only if an agent in the cluster has `wan_bind` set"),
        ("wan.responses.misdirected", Counter, "responses",
            "Responses rejected because they came from the wrong datacenter. Reported only if an agent in the cluster \
             has `wan_bind` set"),
    ]),
    (PUSHED_ONLY, &[
        ("runtime.num_goroutines", Gauge, "tasks", "Async tasks running in the agent"),
        ("agent.ipc.accept", Counter, "connections", "RPC connections accepted"),
        ("agent.ipc.command", Counter, "commands", "RPC commands received"),
    ]),
];

impl Kind {
    /// Its name in `TYPE`.
    pub const fn name(self) -> &'static str {
        match self {
            Gauge => "gauge",
            Counter => "counter",
            Histogram => "histogram",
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
pub fn debug_assert_described<'a>(kind: Kind, names: impl IntoIterator<Item = &'a str>) {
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
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/monitoring.md");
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
