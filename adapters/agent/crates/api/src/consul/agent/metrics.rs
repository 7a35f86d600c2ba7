//! The agent's metrics, as JSON and for Prometheus (`adapters/agent/docs/monitoring.md`).

use std::collections::BTreeSet;

use http::StatusCode;
use tidings_agent_access::{Caller, Resource};
use tidings_agent_runtime::counters;
use tidings_agent_runtime::counters::family::{self, Family, NAMES_MAX, Reading};
use tidings_agent_runtime::env;
use tidings_agent_runtime::version::{VERSION, commit};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{Body, Response};
use tidings_agent_web::tls::Validity;
use tidings_core::Status;
use tidings_core::registry::check::Health;

use crate::consul::api::ConsulApi;
use crate::consul::catalog::is_shown;
use crate::control_api::examine::catalog::LocalCatalog;
use crate::control_api::examine::survey;

const PROMETHEUS: &str = "text/plain; version=0.0.4; charset=utf-8";

pub(crate) async fn metrics(api: &ConsulApi, request: &Request) -> Response {
    if request.as_metrics {
        return prometheus(api, request).await;
    }
    let timestamp = env::now().format("%Y-%m-%d %H:%M:%S +0000 UTC").to_string();
    let own = collect(api, &request.caller).await;
    // Monitoring for Consul watches this gauge for leaks. Without a garbage collector, resident memory is its equivalent.
    let memory = tidings_agent_runtime::os::resident_bytes()
        .filter(|_| api.registry.consul.is_on)
        .map(|bytes| Family::gauge(("runtime.alloc_bytes", bytes)));
    Response::json(family::to_json(&[("tidings", &own), ("consul", memory.as_slice())], &timestamp))
}

pub(crate) async fn prometheus(api: &ConsulApi, request: &Request) -> Response {
    let text = family::to_prometheus(&collect(api, &request.caller).await);
    Response::new(StatusCode::OK, Body::Other(PROMETHEUS, text.into()))
}

/// All metrics. Labels name only the nodes and services that the caller may read.
async fn collect(api: &ConsulApi, caller: &Caller) -> Vec<Family> {
    let node = api.control.node();
    let core = node.metrics().await.unwrap_or_default();
    let stats = node.stats().await.unwrap_or_default();
    let catalog = LocalCatalog::read(&api.control).await;
    let mut gauges = vec![
        ("process.resident_memory.bytes", tidings_agent_runtime::os::resident_bytes().unwrap_or(0)),
        ("memberlist.health.score", u64::from(stats.health_score)),
        ("serf.members", stats.members as u64),
        ("serf.members.failed", stats.failed as u64),
        ("serf.members.left", stats.left as u64),
        ("serf.queue.Intent", stats.intent_queue as u64),
        ("serf.queue.Event", stats.event_queue as u64),
        ("serf.queue.Query", stats.query_queue as u64),
    ];
    let handlers = api.operator.as_ref().map(|operator| &operator.handlers);
    gauges.extend(handlers.map(|handlers| ("agent.handlers.waiting", handlers.waiting() as u64)));
    let disk = api.operator.as_ref().and_then(|operator| operator.local.disk_problem());
    gauges.push(("agent.disk.failing", u64::from(disk.is_some())));
    if let Some(counts) = api.operator.as_ref().and_then(survey::counts) {
        gauges.push(("cluster.members.failing", counts.failing as u64));
        gauges.push(("cluster.members.expiring", counts.expiring as u64));
    }
    let validity = api.operator.as_ref().and_then(|operator| operator.local.certificates.get()?.validity());
    if let Some(expiry) = validity.map(Validity::expiry) {
        let times = [
            ("tls.certificate.expiry.timestamp.seconds", expiry.at),
            ("tls.certificate.renewal.timestamp.seconds", expiry.renew_by),
        ];
        gauges.extend(times.map(|(name, time)| (name, time.timestamp().try_into().unwrap_or(0))));
    }
    let gate = api.control.gate();
    gauges.extend(gate.has_api().then(|| ("access.cache.age.seconds", gate.cache().age().as_secs())));
    let [wan_gauges, wan_counters] = api.federation.metrics();
    gauges.extend(wan_gauges);
    let counters = counters::counters(&core)
        .chain(api.dns_counts.named())
        .chain([("dns.denied", api.dns_counts.denied())])
        .chain(wan_counters);
    let counters = counters.chain(api.control.gate().counters());
    let counters = counters.chain(handlers.into_iter().flat_map(|handlers| handlers.totals()));
    let counters = counters.map(|(name, n)| (name, n, n)).chain(counters::sums(&core));

    let build = vec![("version", VERSION.to_owned()), ("commit", commit().to_owned())];
    let mut all = vec![Family { name: "build.info", series: vec![(build, Reading::Gauge(1))] }];
    all.extend(gauges.into_iter().map(Family::gauge));
    all.push(failed_members(api, caller));
    all.extend(catalog_metrics(api, caller));
    all.extend(catalog_status_metrics(&catalog, caller));
    all.extend(api.store.metrics(caller));
    all.extend(counters.map(|(name, count, sum)| Family::single(name, Reading::Counter { count, sum })));
    all.extend(api.traffic.metrics());
    all
}

/// A gauge of 1 for each of the first visible names, and a gauge without a label that counts the other names. All agents
/// pick the same names, because the set is sorted.
fn by_name(
    name: &'static str,
    label: &'static str,
    names: &BTreeSet<&str>,
    is_visible: impl Fn(&str) -> bool,
) -> Family {
    let named = names.iter().filter(|name| is_visible(name)).take(NAMES_MAX);
    let mut series: Vec<_> =
        named.map(|name| (vec![(label, (*name).to_owned())], Reading::Gauge(1))).collect();
    series.push((Vec::new(), Reading::Gauge((names.len() - series.len()) as u64)));
    Family { name, series }
}

fn failed_members(api: &ConsulApi, caller: &Caller) -> Family {
    let view = api.control.node().view();
    let failed = view.iter().filter(|member| member.status() == Status::Failed);
    let names = failed.map(|member| member.name()).collect();
    by_name("serf.member.down", "node", &names, |name| caller.sees(Resource::Node, name))
}

fn catalog_status_metrics(catalog: &LocalCatalog, caller: &Caller) -> impl Iterator<Item = Family> + use<> {
    let LocalCatalog { report, is_tcp_only, large_owners } = catalog;
    let gauges = [
        ("catalog.records", report.records.used),
        ("catalog.records.limit", report.records.limit),
        ("catalog.size.bytes", report.bytes.used),
        ("catalog.size.limit.bytes", report.bytes.limit),
        ("catalog.own.size.bytes", report.own_bytes.used),
        ("catalog.own.size.limit.bytes", report.own_bytes.limit),
        ("catalog.evicted_records", report.evicted_records),
        ("catalog.dropped_outputs", report.dropped_outputs),
        ("catalog.stale.seconds", report.stale_for.as_secs()),
        ("catalog.tcp_only", u64::from(*is_tcp_only)),
    ];
    let names = large_owners.keys().map(String::as_str).collect();
    let owners =
        by_name("catalog.owner.near_share", "node", &names, |name| caller.sees(Resource::Node, name));
    gauges.map(Family::gauge).into_iter().chain([owners])
}

fn catalog_metrics(api: &ConsulApi, caller: &Caller) -> impl Iterator<Item = Family> + use<> {
    let catalog = api.catalog.snapshot();
    let (mut services, mut unavailable, mut critical) = (0, BTreeSet::new(), 0);
    // Names that differ in case alone are one service.
    let names: BTreeSet<String> = catalog.services().into_keys().map(|name| name.to_lowercase()).collect();
    for name in names.iter().filter(|name| is_shown(name)) {
        let (all, down) = catalog
            .service(name)
            .fold((0, 0), |(all, down), it| (all + 1, down + u64::from(it.health() == Health::Critical)));
        services += 1;
        unavailable.extend((down == all).then_some(name.as_str()));
        critical += down;
    }
    let gauges = [
        ("catalog.nodes", catalog.nodes().count() as u64),
        ("catalog.instances", catalog.instances() as u64),
        ("catalog.services", services),
        ("catalog.services.unavailable", unavailable.len() as u64),
        ("catalog.instances.critical", critical),
    ];
    let is_visible = |name: &str| caller.sees(Resource::Service, name);
    let down = by_name("catalog.service.down", "service", &unavailable, is_visible);
    let vanished = api.operator.as_ref().map(|operator| {
        let vanished = operator.local.vanished_services.update(&names, &unavailable);
        let vanished = vanished.iter().map(String::as_str).collect();
        by_name("catalog.service.vanished", "service", &vanished, is_visible)
    });
    gauges.map(Family::gauge).into_iter().chain([down]).chain(vanished)
}
