//! The prepared queries that this agent knows, in memory and on disk.
//!
//! They are of two kinds: this agent's copy of those in the store, and its own, which it has because there was no store
//! when they were made. `consul::query::replication` keeps the first up to date, and hands the second over.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use tidings_agent_runtime::files;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_store::first_index;
use tokio::sync::watch;

use super::query::PreparedQuery;
use super::query_files::{SharedFiles, encode_list, parse_list};
use super::query_history::History;
use super::query_set::{Changes, Draft, QuerySet};
use super::regexps::Regexps;
use crate::persist::data_dir::SHARED_QUERIES;

pub struct Queries {
    own: Mutex<Arc<QuerySet>>,
    shared: Mutex<QuerySet>,
    /// The change index. It starts above that of any earlier run.
    pub changed: watch::Sender<u64>,
    /// The file of the own queries.
    path: Option<PathBuf>,
    /// Locked for every change of either kind, so that memory and disk agree.
    shared_files: tokio::sync::Mutex<Option<SharedFiles>>,
    /// The versions of the shared queries. Locked while the store is read, so that an older state never replaces a newer
    /// one.
    pub history: tokio::sync::Mutex<History>,
    pub(super) regexps: Regexps,
}

impl Queries {
    /// Loads the queries from this file and the ones beside it, if there are any.
    pub(crate) fn new(path: Option<PathBuf>) -> Self {
        let own = path.as_ref().and_then(|path| std::fs::read(path).ok()).unwrap_or_default();
        let (shared_files, shared) =
            path.as_ref().map(|path| SharedFiles::open(path.with_file_name(SHARED_QUERIES))).unzip();
        Queries {
            own: Mutex::new(Arc::new(parse_list(&own))),
            shared: Mutex::new(shared.unwrap_or_default()),
            changed: watch::Sender::new(first_index()),
            path,
            shared_files: tokio::sync::Mutex::new(shared_files),
            history: tokio::sync::Mutex::default(),
            regexps: Regexps::default(),
        }
    }

    pub fn own(&self) -> Arc<QuerySet> {
        Arc::clone(&lock(&self.own))
    }

    /// Reads the copy of the store's queries.
    pub fn with_shared<T>(&self, read: impl FnOnce(&QuerySet) -> T) -> T {
        read(&lock(&self.shared))
    }

    /// All queries, in order of their IDs.
    pub fn all(&self) -> Vec<PreparedQuery> {
        let (own, shared) = (self.own(), lock(&self.shared));
        let all: BTreeMap<_, _> = shared.iter().chain(own.iter()).map(|query| (&query.id, query)).collect();
        all.into_values().cloned().collect()
    }

    pub fn get(&self, id: &str) -> Option<PreparedQuery> {
        self.own().get(id).cloned().or_else(|| lock(&self.shared).get(id).cloned())
    }

    /// Finds a query by ID, then by name, then the template with the longest matching prefix. Names are
    /// case-insensitive, and an own query hides a shared one.
    pub fn find(&self, name: &str) -> Option<PreparedQuery> {
        if name.is_empty() {
            return None;
        }
        let (own, shared, lower) = (self.own(), lock(&self.shared), name.to_ascii_lowercase());
        let named = || own.named(&lower).or_else(|| shared.named(&lower));
        let template = || {
            let mut prefixes = (0..=lower.len()).rev().filter_map(|len| lower.get(..len));
            prefixes.find_map(|prefix| own.template(prefix).or_else(|| shared.template(prefix)))
        };
        own.get(name).or_else(|| shared.get(name)).or_else(named).or_else(template).cloned()
    }

    /// Applies a change of the own queries once it is on disk.
    pub async fn change_own(
        &self,
        change: impl FnOnce(&mut Draft<'_>) -> Result<(), String>,
    ) -> Result<(), String> {
        let _guard = self.shared_files.lock().await;
        let (mut own, index) = (QuerySet::clone(&self.own()), *self.changed.borrow() + 1);
        let mut draft = Draft::new(&own, index);
        change(&mut draft)?;
        let Draft { changes, .. } = draft;
        own.apply(changes);
        if let Some(path) = self.path.clone() {
            let json = encode_list(&own);
            let written = files::write_in_background(path, move |path| files::replace_now(path, &json)).await;
            written.map_err(|error| error.to_string())?;
        }
        *lock(&self.own) = Arc::new(own);
        self.changed.send_replace(index);
        Ok(())
    }

    /// Updates the copy of the store's queries, and sets its version. `history` is the locked [`Self::history`].
    ///
    /// # Errors
    /// The files cannot be written. The changes take effect nevertheless.
    pub async fn change_shared(
        &self,
        history: &mut History,
        version: String,
        changes: Changes,
    ) -> Result<(), FileError> {
        let mut files = self.shared_files.lock().await;
        // Nothing is awaited between these two lines, so the version is right even if the caller is canceled.
        history.advance(version, changes.keys().cloned().collect());
        lock(&self.shared).apply(changes.clone());
        if changes.is_empty() {
            return Ok(());
        }
        let newest = changes.values().flatten().filter_map(|query| query.modify_index).max().unwrap_or(0);
        self.changed.send_modify(|index| *index = newest.max(*index + 1));
        match &mut *files {
            Some(files) => files.save(&changes, || self.with_shared(encode_list)).await,
            None => Ok(()),
        }
    }
}
