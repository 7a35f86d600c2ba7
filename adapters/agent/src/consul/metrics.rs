//! The agent's metrics, as JSON and for Prometheus (`adapters/agent/docs/http.md#agent`).

use std::fmt::Write as _;

use http::StatusCode;
use serde_json::{Value, json};

use super::ConsulApi;
use crate::counters;
use crate::web::answer::{Answer, Body};
use crate::web::request::Request;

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
        let handlers = api.operator.as_ref().map(|operator| &operator.handlers);
        gauges.extend(handlers.map(|handlers| ("agent.handlers.waiting", handlers.waiting() as u64)));
        let counters =
            counters::counters(&core).chain(api.dns_counts.named()).chain(api.control.gate().counters());
        let counters = counters.chain(handlers.into_iter().flat_map(|handlers| handlers.totals()));
        let counters = counters.map(|(name, n)| (name, n, n));
        let counters = counters.chain(counters::sums(&core)).collect();
        Counted { gauges, counters }
    }
}

pub(super) async fn metrics(api: &ConsulApi, request: &Request) -> Answer {
    if request.as_metrics {
        return prometheus(api, request).await;
    }
    let Counted { gauges, counters } = Counted::now(api).await;
    let gauge = |(name, value): &(&str, u64)| json!({ "Name": format!("{PREFIX}.{name}"), "Value": value, "Labels": {} });
    let counter = |(name, count, sum): &(&str, u64, u64)| json!({ "Name": format!("{PREFIX}.{name}"), "Count": count, "Sum": sum, "Labels": {} });
    let timestamp = chrono::Utc::now().format("%Y-%m-%d %H:%M:%S +0000 UTC").to_string();
    Answer::json(json!({
        "Timestamp": timestamp,
        "Gauges": gauges.iter().map(gauge).collect::<Value>(),
        "Points": [],
        "Counters": counters.iter().map(counter).collect::<Value>(),
        "Samples": [],
    }))
}

pub(super) async fn prometheus(api: &ConsulApi, _: &Request) -> Answer {
    let Counted { gauges, counters } = Counted::now(api).await;
    let mut text = String::new();
    let mut write = |name: &str, kind: &str, value: u64| {
        let name = format!("{PREFIX}_{}", name.replace(['.', '-'], "_"));
        writeln!(text, "# HELP {name} {name}\n# TYPE {name} {kind}\n{name} {value}")
            .expect("strings take all");
    };
    gauges.iter().for_each(|(name, value)| write(name, "gauge", *value));
    counters.iter().for_each(|(name, _, sum)| write(name, "counter", *sum));
    Answer::new(StatusCode::OK, Body::Other(PROMETHEUS, text.into()))
}
