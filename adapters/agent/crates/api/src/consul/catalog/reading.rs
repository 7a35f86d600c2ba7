//! Shared by all catalog reads: filters, sorting by distance, blocking queries and index headers
//! (`adapters/agent/docs/http.md#blocking-queries`).

use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use serde::Serialize;
use tidings_agent_catalog::filter::{Filter, schema};
use tidings_agent_catalog::{Watch, json};
use tidings_agent_member::lookup::remote::TRANSLATE;
use tidings_agent_web::EncodedJson;
use tidings_agent_web::params::Params;
pub(crate) use tidings_agent_web::response::INDEX;
use tidings_agent_web::response::{Body, Response, WRITABLE};
use tidings_core::registry::catalog::{Catalog, Instance, Node};
use tokio::time::Instant;

use crate::consul::api::ConsulApi;

/// Delay for a request with another agent's index. Without it, a client behind a load balancer would busy-loop.
const PAUSE: Duration = Duration::from_millis(100);

/// The index of the last change, and the JSON body.
pub(crate) type Read = (u64, Bytes);

/// Reads the catalog once.
///
/// # Errors
/// The parameters contradict each other.
pub(crate) fn read(
    api: &ConsulApi,
    params: &Params,
    reader: impl FnOnce(&Catalog) -> Read,
) -> Result<Response, Response> {
    let consistency = params.consistency().map_err(Response::bad)?;
    Ok(with_headers(reader(&api.catalog.snapshot()), consistency))
}

/// Runs a blocking query: reads again after each change of a part of the catalog, until the index passes the client's
/// or the wait ends. An index that the catalog has not reached comes from another agent or an earlier run; such a query
/// returns at once, since the client's state is unknown.
pub(crate) async fn wait<F: Future<Output = Response>>(
    api: &ConsulApi,
    watch: Watch,
    mut since: u64,
    mut end: Instant,
    now: impl Fn() -> F,
) -> Response {
    // Subscribe before the first read, so that no change is missed.
    let mut changed = api.catalog.watch(watch);
    if since > api.catalog.snapshot().index() {
        let _ = tokio::time::timeout_at(end.min(Instant::now() + PAUSE), changed.changed()).await;
        return now().await;
    }
    loop {
        let answer = now().await;
        let index = index_of(&answer).filter(|index| *index <= since && answer.status == StatusCode::OK);
        let Some(index) = index else { return answer };
        // Freeing it after the wait would miss the cache, and keep an outdated body in memory until then.
        drop(answer);
        if index < since {
            // The client's index is from another agent, so it does not show which changes the client has seen.
            end = end.min(Instant::now() + PAUSE);
        }
        since = index;
        if !matches!(tokio::time::timeout_at(end, changed.changed()).await, Ok(Ok(()))) {
            return now().await;
        }
    }
}

fn index_of(answer: &Response) -> Option<u64> {
    let (_, value) = answer.headers.iter().find(|(name, _)| name == INDEX)?;
    value.to_str().ok()?.parse().ok()
}

/// A response with the index and consistency headers.
pub(crate) fn with_headers((index, json): Read, consistency: &str) -> Response {
    Response::indexed(index.max(1), Body::Written(EncodedJson::new(json)))
        .with("x-consul-effective-consistency", consistency)
}

/// The client's criteria for list entries.
pub(crate) struct ListFilter {
    filter: Filter,
    node_meta: Vec<(String, String)>,
    tags: Vec<String>,
    /// Entries get their WAN addresses, after the filter has seen the usual ones.
    pub(crate) translates: bool,
}

impl ListFilter {
    /// Parses the filter parameters.
    ///
    /// # Errors
    /// The filter is invalid.
    pub(crate) fn of(params: &Params, fields: schema::Fields) -> Result<Self, Response> {
        let text = params.get("filter").unwrap_or_default();
        let filter = Filter::new(text, fields).map_err(|error| Response::refused(error.to_string()))?;
        let pair = |text: &str| match text.split_once(':') {
            Some((key, value)) => (key.to_owned(), value.to_owned()),
            None => (text.to_owned(), String::new()),
        };
        Ok(ListFilter {
            filter,
            node_meta: params.all("node-meta").map(pair).collect(),
            tags: params.all("tag").filter(|tag| !tag.is_empty()).map(str::to_lowercase).collect(),
            translates: params.has(TRANSLATE),
        })
    }

    /// Whether a node has the requested meta data.
    pub(crate) fn node(&self, node: &Node) -> bool {
        let has = |key: &str, value: &str| json::meta(node).any(|entry| entry == (key, value));
        self.node_meta.iter().all(|(key, value)| has(key, value))
    }

    /// Whether an instance has the requested tags, and its node the requested meta data.
    pub(crate) fn instance(&self, instance: &Instance<'_>) -> bool {
        let has = |required: &String| instance.service.tags.iter().any(|tag| tag.to_lowercase() == *required);
        self.node(instance.node) && self.tags.iter().all(has)
    }

    /// Encodes the entries that pass the filter.
    pub(crate) fn list<T: json::Entry>(&self, entries: impl IntoIterator<Item = T>) -> Bytes {
        let mut out = Vec::with_capacity(1024);
        for entry in entries.into_iter().filter(|entry| self.passes(entry)) {
            out.push(if out.is_empty() { b'[' } else { b',' });
            serde_json::to_writer(&mut out, &self.translate(entry)).expect(WRITABLE);
        }
        if out.is_empty() {
            out.push(b'[');
        }
        out.push(b']');
        out.into()
    }

    pub(crate) fn translate<T: json::Entry>(&self, mut entry: T) -> T {
        if self.translates {
            entry.use_wan_addresses();
        }
        entry
    }

    /// Whether a change to a node alone, such as its metadata, can change which entries pass.
    pub(crate) fn depends_on_nodes(&self) -> bool {
        self.has_filter() || !self.node_meta.is_empty()
    }

    pub(crate) fn has_filter(&self) -> bool {
        !self.filter.is_empty()
    }

    pub(crate) fn passes(&self, entry: &impl Serialize) -> bool {
        self.filter.passes(entry)
    }
}
