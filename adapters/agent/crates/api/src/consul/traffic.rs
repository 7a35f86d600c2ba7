//! Counts the requests of HTTP clients (`adapters/agent/docs/monitoring.md#http`).

use std::collections::BTreeMap;
use std::sync::Mutex;

use tidings_agent_runtime::counters::family::{Family, Reading};
use tidings_agent_runtime::counters::histogram::Histogram;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::access::reads;
use tidings_agent_web::request::Served;

#[derive(Default)]
pub(super) struct Traffic(Mutex<Counts>);

#[derive(Default)]
struct Counts {
    /// By route and status. Routes come from the route table, so clients cannot add labels.
    requests: BTreeMap<(&'static str, u16), u64>,
    store_reads: Histogram,
    store_writes: Histogram,
}

impl Traffic {
    /// `route` is `None` for an unknown path. `is_store`: the request's latency counts as the store's.
    pub(super) fn record(&self, served: &Served<'_>, route: Option<&'static str>, is_store: bool) {
        let mut counts = lock(&self.0);
        *counts.requests.entry((route.unwrap_or("other"), served.status.as_u16())).or_default() += 1;
        if let Some(time) = served.time.filter(|_| is_store) {
            let histogram =
                if reads(served.method) { &mut counts.store_reads } else { &mut counts.store_writes };
            histogram.record(time);
        }
    }

    pub(super) fn metrics(&self) -> [Family; 2] {
        let counts = lock(&self.0);
        let requests = counts.requests.iter().map(|((route, status), count)| {
            (vec![("route", (*route).to_owned()), ("status", status.to_string())], Reading::counter(*count))
        });
        let latencies = [("read", counts.store_reads), ("write", counts.store_writes)]
            .map(|(op, histogram)| (vec![("op", op.to_owned())], Reading::Histogram(histogram)));
        [
            Family { name: "http.requests", series: requests.collect() },
            Family { name: "store.request.seconds", series: latencies.into() },
        ]
    }
}
