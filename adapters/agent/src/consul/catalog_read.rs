//! Reading the catalog: what all such endpoints have in common. Filters, nearness, waiting for a
//! change, and the header lines that say which state was read
//! (`adapters/agent/docs/http.md#blocking-queries`).

use std::time::Duration;

use bytes::Bytes;
use http::StatusCode;
use serde::Serialize;
use tidings_core::registry::catalog::{Catalog, Instance, Node};
use tokio::time::Instant;

use super::ConsulApi;
use super::json;
use crate::catalog::Watch;
use crate::filter::{Filter, schema};
use crate::web::EncodedJson;
use crate::web::answer::{Answer, Body, WRITABLE};
use crate::web::params::Params;

/// The header line with the count at which what was read changed last.
const INDEX: &str = "x-consul-index";

/// Before a client is answered that comes from another agent. One whose requests go to several agents in turn, as behind a
/// load balancer, would send them without end.
const PAUSE: Duration = Duration::from_millis(100);

/// What an endpoint reads at one moment: the count at which it changed last, and the answer as JSON.
pub(super) type Read = (u64, Bytes);

/// Reads.
///
/// # Errors
/// The answer to parameters that contradict one another.
pub(super) fn read(
    api: &ConsulApi,
    params: &Params,
    look: impl FnOnce(&Catalog) -> Read,
) -> Result<Answer, Answer> {
    let consistency = params.consistency().map_err(Answer::bad)?;
    Ok(with_headers(look(&api.directory.catalog()), consistency))
}

/// Reads, and reads again after each change of a part of the catalog, until there is something newer than the client knows
/// or its time is over. An index that the catalog has not reached is another agent's, or an earlier run's: such a client is
/// answered at once, as nobody knows what it has seen.
pub(super) async fn wait<F: Future<Output = Answer>>(
    api: &ConsulApi,
    watch: Watch,
    since: u64,
    end: Instant,
    now: impl Fn() -> F,
) -> Answer {
    // Before the first look, so that no change is missed between looking and waiting.
    let mut changed = api.directory.watch(watch);
    let mut since = since;
    if since > api.directory.catalog().index() {
        let _ = tokio::time::timeout_at(end.min(Instant::now() + PAUSE), changed.changed()).await;
        return now().await;
    }
    loop {
        let answer = now().await;
        let index = index_of(&answer).filter(|index| *index <= since && answer.status == StatusCode::OK);
        let Some(index) = index else { return answer };
        since = index;
        if !matches!(tokio::time::timeout_at(end, changed.changed()).await, Ok(Ok(()))) {
            return now().await;
        }
    }
}

fn index_of(answer: &Answer) -> Option<u64> {
    let (_, value) = answer.headers.iter().find(|(name, _)| name == INDEX)?;
    value.to_str().ok()?.parse().ok()
}

/// What was read, with the header lines that say so.
pub(super) fn with_headers((index, json): Read, consistency: &str) -> Answer {
    state(index.max(1), Body::Written(EncodedJson::new(json)))
        .with("x-consul-effective-consistency", consistency)
}

/// An answer that says which state of the catalog it shows.
pub(super) fn state(index: u64, body: Body) -> Answer {
    Answer::new(StatusCode::OK, body)
        .with(INDEX, index)
        .with("x-consul-knownleader", "true")
        .with("x-consul-lastcontact", "0")
}

/// What a client wants to see of a list.
pub(super) struct ListFilter {
    filter: Filter,
    node_meta: Vec<(String, String)>,
    tags: Vec<String>,
}

impl ListFilter {
    /// Reads it from the parameters.
    ///
    /// # Errors
    /// The answer to a filter that is none.
    pub(super) fn of(params: &Params, fields: schema::Fields) -> Result<Self, Answer> {
        let text = params.get("filter").unwrap_or_default();
        let filter = Filter::new(text, fields).map_err(|error| Answer::refused(error.to_string()))?;
        let pair = |text: &str| match text.split_once(':') {
            Some((key, value)) => (key.to_owned(), value.to_owned()),
            None => (text.to_owned(), String::new()),
        };
        Ok(ListFilter {
            filter,
            node_meta: params.all("node-meta").map(pair).collect(),
            tags: params.all("tag").filter(|tag| !tag.is_empty()).map(str::to_lowercase).collect(),
        })
    }

    /// Whether a node has the meta data asked for.
    pub(super) fn node(&self, node: &Node) -> bool {
        let has = |key: &str, value: &str| json::meta(node).any(|entry| entry == (key, value));
        self.node_meta.iter().all(|(key, value)| has(key, value))
    }

    /// Whether an instance has the tags asked for, on a node with the meta data asked for.
    pub(super) fn instance(&self, instance: &Instance<'_>) -> bool {
        let has = |wanted: &String| instance.service.tags.iter().any(|tag| tag.to_lowercase() == *wanted);
        self.node(instance.node) && self.tags.iter().all(has)
    }

    /// Those of a list that pass the filter, written out.
    pub(super) fn list<T: Serialize>(&self, entries: impl IntoIterator<Item = T>) -> Bytes {
        let mut out = Vec::with_capacity(1024);
        for entry in entries.into_iter().filter(|entry| self.passes(entry)) {
            out.push(if out.is_empty() { b'[' } else { b',' });
            serde_json::to_writer(&mut out, &entry).expect(WRITABLE);
        }
        if out.is_empty() {
            out.push(b'[');
        }
        out.push(b']');
        out.into()
    }

    pub(super) fn has_filter(&self) -> bool {
        !self.filter.is_empty()
    }

    pub(super) fn passes(&self, entry: &impl Serialize) -> bool {
        !self.has_filter() || self.filter.matches(&json::value(entry))
    }
}
