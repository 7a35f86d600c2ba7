//! The agent's metrics, as JSON and for Prometheus (`adapters/agent/docs/monitoring.md`).

use std::collections::BTreeSet;
use std::fmt::Write as _;

use http::StatusCode;
use serde_json::{Value, json};
use tidings_core::Status;
use tidings_core::registry::check::Health;

use crate::consul::api::ConsulApi;
use crate::consul::catalog::is_shown;
use crate::counters::table::{self, Kind};
use crate::counters::{self};
use crate::store::tracker::StoreState;
use crate::web::request::Request;
use crate::web::response::{Body, Response};

const PREFIX: &str = "tidings";
const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A snapshot of all metrics, by name.
struct Counted {
    gauges: Vec<(&'static str, u64)>,
    /// Name, count and sum.
    counters: Vec<(&'static str, u64, u64)>,
}

impl Counted {
    async fn now(api: &ConsulApi) -> Counted {
        let node = api.control.node();
        let core = node.metrics().await.unwrap_or_default();
        let stats = node.stats().await.unwrap_or_default();
        let (nodes, instances) = {
            let catalog = api.catalog.catalog();
            (catalog.nodes().count() as u64, catalog.instances() as u64)
        };
        let mut gauges = vec![
            ("memberlist.health.score", u64::from(stats.health_score)),
            ("serf.members", stats.members as u64),
            ("serf.members.failed", stats.failed as u64),
            ("serf.members.left", stats.left as u64),
            ("serf.queue.Intent", stats.intent_queue as u64),
            ("serf.queue.Event", stats.event_queue as u64),
            ("serf.queue.Query", stats.query_queue as u64),
            ("catalog.nodes", nodes),
            ("catalog.instances", instances),
        ];
        gauges.extend(service_gauges(api).into_iter().chain(store_gauges(api)));
        let handlers = api.operator.as_ref().map(|operator| &operator.handlers);
        gauges.extend(handlers.map(|handlers| ("agent.handlers.waiting", handlers.waiting() as u64)));
        let [wan_gauges, wan_counters] = api.federation.metrics();
        gauges.extend(wan_gauges);
        let counters = counters::counters(&core).chain(api.dns_counts.named()).chain(wan_counters);
        let counters = counters.chain(api.control.gate().counters());
        let counters = counters.chain(handlers.into_iter().flat_map(|handlers| handlers.totals()));
        let counters = counters.map(|(name, n)| (name, n, n));
        let counters = counters.chain(counters::sums(&core)).collect();
        Counted { gauges, counters }
    }
}

fn service_gauges(api: &ConsulApi) -> [(&'static str, u64); 3] {
    let catalog = api.catalog.catalog();
    let (mut services, mut unavailable, mut critical) = (0, 0, 0);
    // Names that differ in case alone are one service.
    let names: BTreeSet<String> = catalog.services().into_keys().map(|name| name.to_lowercase()).collect();
    for name in names.iter().filter(|name| is_shown(name)) {
        let (all, down) = catalog
            .service(name)
            .fold((0, 0), |(all, down), it| (all + 1, down + u64::from(it.health() == Health::Critical)));
        services += 1;
        unavailable += u64::from(down == all);
        critical += down;
    }
    [
        ("catalog.services", services),
        ("catalog.services.unavailable", unavailable),
        ("catalog.instances.critical", critical),
    ]
}

fn store_gauges(api: &ConsulApi) -> [(&'static str, u64); 2] {
    let view = api.control.node().view();
    let has_failed = |name: &&String| view.get(name).is_some_and(|it| it.status() == Status::Failed);
    let (hosts, failed) = match api.control.store().state() {
        StoreState::Starting | StoreState::None | StoreState::Private => (0, 0),
        StoreState::Here { .. } | StoreState::At { .. } => (1, 0),
        StoreState::Away(_) => (1, 1),
        // The unknown store, and the missing one.
        StoreState::Replaced(_) => (2, 1),
        StoreState::Several(hosts) => (hosts.len(), hosts.iter().filter(has_failed).count()),
    };
    [("store.hosts", hosts as u64), ("store.hosts.failed", failed as u64)]
}

pub(crate) async fn metrics(api: &ConsulApi, request: &Request) -> Response {
    if request.as_metrics {
        return prometheus(api, request).await;
    }
    let Counted { gauges, counters } = Counted::now(api).await;
    let gauge = |(name, value): &(&str, u64)| json!({ "Name": format!("{PREFIX}.{name}"), "Value": value, "Labels": {} });
    let counter = |(name, count, sum): &(&str, u64, u64)| json!({ "Name": format!("{PREFIX}.{name}"), "Count": count, "Sum": sum, "Labels": {} });
    let timestamp = chrono::Utc::now().format("%Y-%m-%d %H:%M:%S +0000 UTC").to_string();
    Response::json(json!({
        "Timestamp": timestamp,
        "Gauges": gauges.iter().map(gauge).collect::<Value>(),
        "Points": [],
        "Counters": counters.iter().map(counter).collect::<Value>(),
        "Samples": [],
    }))
}

pub(crate) async fn prometheus(api: &ConsulApi, _: &Request) -> Response {
    let Counted { gauges, counters } = Counted::now(api).await;
    let mut text = String::new();
    let mut write = |name: &str, kind: Kind, value: u64| {
        table::debug_assert_described(kind, [name]);
        let help = table::help(name, kind).unwrap_or_default();
        let (name, kind) = (table::prometheus_name(name), kind.name());
        writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}")
            .expect("strings take all");
    };
    gauges.iter().for_each(|(name, value)| write(name, Kind::Gauge, *value));
    counters.iter().for_each(|(name, _, sum)| write(name, Kind::Counter, *sum));
    Response::new(StatusCode::OK, Body::Other(PROMETHEUS, text.into()))
}
