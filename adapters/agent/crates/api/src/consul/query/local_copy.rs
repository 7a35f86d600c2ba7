//! Brings this agent's copy of the store's prepared queries up to date, and serves the copy to other agents.
//!
//! Only the queries that changed are transferred, if the other side knows the changes since the copy's version. The store
//! host keeps that [`History`] in memory. With etcd there is no host, so each writer publishes the last changes in the
//! version entry. All queries are transferred after a start, after a restore, and to or from agents of version 0.2.0.

use bytes::Bytes;
use http::Method;
use serde::{Deserialize, Serialize};
use tidings_agent_member::lookup::query::PreparedQuery;
use tidings_agent_member::lookup::query_history::History;
use tidings_agent_member::lookup::query_set::{Changes, Draft, QuerySet, by_id};
use tidings_agent_store::ApiError;
use tidings_agent_store::backup::QUERIES_VERSION;
use tidings_agent_store::request::QUERIES;
use tidings_agent_store::service::Served;
use tidings_agent_store::{ReadTarget, StoreBackend};
use tidings_agent_web::params::Params;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};

use crate::consul::api::ConsulApi;

/// The parameter of [`QUERIES`] with the version that the member already has.
const SINCE: &str = "since";
/// The version of a store that never had a query.
pub(super) const NO_VERSION: &str = "none";

/// The response at [`QUERIES`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Update {
    version: String,
    /// All queries if `deleted` is absent, and otherwise those that changed since the requested version.
    queries: Vec<PreparedQuery>,
    /// The IDs of the queries that were deleted since the requested version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    deleted: Option<Vec<String>>,
}

impl Update {
    fn new(version: String, changes: Changes) -> Update {
        let deleted = changes.iter().filter(|(_, query)| query.is_none()).map(|(id, _)| id.clone()).collect();
        Update { version, queries: changes.into_values().flatten().collect(), deleted: Some(deleted) }
    }
}

/// The store's key for the query with this ID.
pub(super) fn key(id: &str) -> Bytes {
    [QUERIES_VERSION, b"/", id.as_bytes()].concat().into()
}

/// Brings this agent's copy up to date, and returns its version.
pub(super) async fn load(api: &ConsulApi) -> Result<String, ApiError> {
    let mut history = api.lookups.queries.history.lock().await;
    let params = history.version().map(|version| Params::default().with(SINCE, version));
    let request =
        Request { params: params.unwrap_or_default(), ..Request::of_agent(Method::GET, QUERIES.into()) };
    let update = match api.store.run(&request, |backend| read_update(backend, &history)).await? {
        Served::Here((update, _)) => update,
        Served::Forwarded(response) => response.decode()?,
    };
    apply(api, &mut history, update).await?;
    Ok(history.version().unwrap_or(NO_VERSION).to_owned())
}

/// Updates the copy from this agent's store. Returns the index of the version entry, or 0 if there is no such entry.
pub(super) async fn load_from_backend(
    api: &ConsulApi,
    backend: &StoreBackend,
    history: &mut History,
) -> Result<u64, ApiError> {
    let (update, index) = read_update(backend, history).await?;
    apply(api, history, update).await?;
    Ok(index)
}

/// What the copy lacks, and the index of the version entry.
async fn read_update(backend: &StoreBackend, history: &History) -> Result<(Update, u64), ApiError> {
    let entry = backend.read(ReadTarget::Key(QUERIES_VERSION.into()), None, false).await?.entries.pop();
    let stored = History::parse(entry.as_ref().map_or(NO_VERSION.as_bytes(), |entry| &entry.value));
    let version = stored.version().unwrap_or(NO_VERSION).to_owned();
    // The queries may already be newer than the version. The next version then names them, and they are read again.
    let update = match history.version().and_then(|own| stored.changed_since(own)) {
        Some(ids) => {
            let mut changes = Changes::new();
            for id in ids {
                let query = read_queries(backend, ReadTarget::Key(key(&id))).await?.pop();
                changes.insert(id, query);
            }
            Update::new(version, changes)
        }
        None => Update {
            version,
            queries: read_queries(backend, ReadTarget::Prefix(key(""))).await?,
            deleted: None,
        },
    };
    Ok((update, entry.map_or(0, |entry| entry.modify_index)))
}

async fn read_queries(backend: &StoreBackend, target: ReadTarget) -> Result<Vec<PreparedQuery>, ApiError> {
    let entries = backend.read(target, None, false).await?.entries;
    Ok(entries.iter().filter_map(|entry| serde_json::from_slice(&entry.value).ok()).collect())
}

async fn apply(api: &ConsulApi, history: &mut History, update: Update) -> Result<(), Response> {
    let Update { version, queries, deleted } = update;
    let changes = match deleted {
        Some(deleted) => deleted.into_iter().map(|id| (id, None)).chain(by_id(queries)).collect(),
        None => {
            if version == NO_VERSION {
                take_back(api).await?;
            }
            api.lookups.queries.with_shared(|shared| shared.changes_to(queries))
        }
    };
    keep(api, history, version, changes).await;
    Ok(())
}

/// Turns the copy into this agent's own queries, which it then hands over to the new store. Names that clients look up
/// must not be lost with the previous store.
async fn take_back(api: &ConsulApi) -> Result<(), Response> {
    let copy = api.lookups.queries.with_shared(QuerySet::clone);
    if copy.is_empty() {
        return Ok(());
    }
    let count = copy.len();
    api.control.log().warn(
        "store",
        format_args!(
            "The cluster has a new store, so this agent is uploading its cached prepared queries ({count} \
            in total)"
        ),
    );
    let add_missing = |own: &mut Draft<'_>| {
        own.changes = by_id(copy.iter().filter(|query| own.get(&query.id).is_none()).cloned());
        Ok(())
    };
    api.lookups.queries.change_own(add_missing).await.map_err(Response::refused)
}

/// Applies the changes that lead to `version` to the copy.
pub(super) async fn keep(api: &ConsulApi, history: &mut History, version: String, changes: Changes) {
    if let Err(error) = api.lookups.queries.change_shared(history, version, changes).await {
        api.control
            .log()
            .error("store", format_args!("Failed to save the local copy of the prepared queries: {error}"));
    }
}

/// Serves a member's read of [`QUERIES`].
pub(super) async fn serve(
    api: &ConsulApi,
    backend: &StoreBackend,
    params: &Params,
) -> Result<Response, ApiError> {
    let mut history = api.lookups.queries.history.lock().await;
    load_from_backend(api, backend, &mut history).await?;
    let version = history.version().unwrap_or(NO_VERSION).to_owned();
    let changed = params.get(SINCE).and_then(|since| history.changed_since(since));
    let update = api.lookups.queries.with_shared(|shared| match changed {
        Some(ids) => {
            Update::new(version, ids.iter().map(|id| (id.clone(), shared.get(id).cloned())).collect())
        }
        None => Update { version, queries: shared.iter().cloned().collect(), deleted: None },
    });
    Ok(Response::written(response::written(&update)))
}
