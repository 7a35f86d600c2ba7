//! The prepared queries that this agent knows, in memory and on disk.
//!
//! They are of two kinds: this agent's copy of those in the store, and its own, which it has because there was no store
//! when they were made. `consul::query::replication` keeps the first up to date, and hands the second over.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::sync::watch;

use super::query::PreparedQuery;
use crate::persist::data_dir::SHARED_QUERIES;
use crate::store::first_index;
use crate::util::errors::FileError;
use crate::util::files;
use crate::util::mutex::lock;

pub(crate) const QUERIES_MAX: usize = 4096;

/// Queries by ID.
pub(crate) type QuerySet = BTreeMap<String, PreparedQuery>;

pub(crate) struct Queries {
    own: Mutex<Arc<QuerySet>>,
    shared: Mutex<Arc<QuerySet>>,
    /// The change index. It starts above that of any earlier run.
    pub(crate) changed: watch::Sender<u64>,
    /// The file of the own queries; that of the shared ones lies beside it.
    path: Option<PathBuf>,
    /// One change at a time, so that memory and disk agree.
    write_lock: tokio::sync::Mutex<()>,
    /// One read of the store at a time, so that an older state never replaces a newer one.
    pub(crate) load_lock: tokio::sync::Mutex<()>,
}

/// The queries of a list that have an ID.
pub(crate) fn by_id(list: impl IntoIterator<Item = PreparedQuery>) -> QuerySet {
    list.into_iter().filter(|query| !query.id.is_empty()).map(|query| (query.id.clone(), query)).collect()
}

fn read(path: Option<&Path>) -> Mutex<Arc<QuerySet>> {
    let text = path.and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
    // One by one, so that a query that was edited by hand cannot hide the others.
    let list = serde_json::from_str::<Vec<Value>>(&text).unwrap_or_default();
    Mutex::new(Arc::new(by_id(list.into_iter().filter_map(|query| serde_json::from_value(query).ok()))))
}

async fn write(path: Option<PathBuf>, queries: &QuerySet) -> Result<(), FileError> {
    let Some(path) = path else { return Ok(()) };
    files::replace(path, json!(queries.values().collect::<Vec<_>>()).to_string()).await
}

impl Queries {
    /// Loads the queries from this file and the one beside it, if there are any.
    pub(crate) fn new(path: Option<PathBuf>) -> Self {
        Queries {
            own: read(path.as_deref()),
            shared: read(path.as_ref().map(|path| path.with_file_name(SHARED_QUERIES)).as_deref()),
            changed: watch::Sender::new(first_index()),
            path,
            write_lock: tokio::sync::Mutex::default(),
            load_lock: tokio::sync::Mutex::default(),
        }
    }

    pub(crate) fn own(&self) -> Arc<QuerySet> {
        Arc::clone(&lock(&self.own))
    }

    pub(crate) fn shared(&self) -> Arc<QuerySet> {
        Arc::clone(&lock(&self.shared))
    }

    pub(crate) fn all(&self) -> QuerySet {
        let (shared, own) = (self.shared(), self.own());
        shared.iter().chain(&*own).map(|(id, query)| (id.clone(), query.clone())).collect()
    }

    /// Finds a query by ID, then by name, then the template with the longest matching prefix. Names are
    /// case-insensitive, and an own query hides a shared one.
    pub(crate) fn find(&self, name: &str) -> Option<PreparedQuery> {
        if name.is_empty() {
            return None;
        }
        let (own, shared) = (self.own(), self.shared());
        let all = || own.values().chain(shared.values());
        let named = |query: &&PreparedQuery| query.name.eq_ignore_ascii_case(name);
        let covers = |query: &&PreparedQuery| {
            let begins = |head: &str| head.eq_ignore_ascii_case(&query.name);
            query.is_template() && name.get(..query.name.len()).is_some_and(begins)
        };
        let template = || all().rev().filter(covers).max_by_key(|query| query.name.len());
        own.get(name).or_else(|| shared.get(name)).or_else(|| all().find(named)).or_else(template).cloned()
    }

    /// Applies a change of the own queries once it is on disk. It is given its index.
    pub(crate) async fn change_own(
        &self,
        change: impl FnOnce(&mut QuerySet, u64) -> Result<(), String>,
    ) -> Result<(), String> {
        let _guard = self.write_lock.lock().await;
        let (mut own, index) = (QuerySet::clone(&self.own()), *self.changed.borrow() + 1);
        change(&mut own, index)?;
        write(self.path.clone(), &own).await.map_err(|error| error.to_string())?;
        *lock(&self.own) = Arc::new(own);
        self.changed.send_replace(index);
        Ok(())
    }

    /// Replaces the copy of the store's queries.
    ///
    /// # Errors
    /// The file cannot be written. The new queries are used nevertheless.
    pub(crate) async fn set_shared(&self, shared: QuerySet) -> Result<(), FileError> {
        let _guard = self.write_lock.lock().await;
        if *self.shared() == shared {
            return Ok(());
        }
        let newest = shared.values().filter_map(|query| query.modify_index).max().unwrap_or(0);
        let shared = Arc::new(shared);
        *lock(&self.shared) = Arc::clone(&shared);
        self.changed.send_modify(|index| *index = newest.max(*index + 1));
        write(self.path.as_ref().map(|path| path.with_file_name(SHARED_QUERIES)), &shared).await
    }
}

/// Adds or replaces a query, unless another has its name.
pub(crate) fn put(all: &mut QuerySet, id: &str, query: &PreparedQuery, index: u64) -> Result<(), String> {
    let name = &query.name;
    let is_named = |other: &PreparedQuery| {
        // Many queries may be unnamed, but only one can be the catch-all template.
        other.name.eq_ignore_ascii_case(name)
            && (!name.is_empty() || query.is_template() && other.is_template())
    };
    if all.values().any(|other| is_named(other) && other.id != id) {
        return Err(format!("name '{name}' aliases an existing query name"));
    }
    if all.len() >= QUERIES_MAX && !all.contains_key(id) {
        return Err(format!("this agent has reached its limit of {QUERIES_MAX} prepared queries"));
    }
    let create_index = all.get(id).unwrap_or(query).create_index.or(Some(index));
    let query = PreparedQuery { id: id.to_owned(), create_index, modify_index: Some(index), ..query.clone() };
    all.insert(id.to_owned(), query);
    Ok(())
}
