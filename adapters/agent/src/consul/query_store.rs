//! This agent's prepared queries, in memory and on disk.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use tokio::sync::watch;

use super::template::is_template;
use crate::files;
use crate::mutex::lock;
use crate::rng::SharedRng;

pub(super) const QUERIES_MAX: usize = 4096;

pub(super) struct Queries {
    stored: Mutex<BTreeMap<String, Value>>,
    /// The change index. It starts above that of any earlier run.
    pub(super) changed: watch::Sender<u64>,
    path: Option<PathBuf>,
    /// One change at a time, so that memory and disk agree.
    write_lock: tokio::sync::Mutex<()>,
    /// Without an RNG, instances are not shuffled.
    pub(super) rng: Option<SharedRng>,
}

fn own_name(query: &Value) -> &str {
    query["Name"].as_str().unwrap_or_default()
}

impl Queries {
    /// Loads the queries from this file, if there is one.
    pub(super) fn new(path: Option<PathBuf>) -> Self {
        let text = path.as_ref().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
        let list: Vec<Value> = serde_json::from_str(&text).unwrap_or_default();
        let by_id = list.into_iter().filter_map(|query| Some((query["ID"].as_str()?.to_owned(), query)));
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
        Queries {
            stored: Mutex::new(by_id.collect()),
            changed: watch::Sender::new(u64::try_from(now).unwrap_or(u64::MAX / 2)),
            path,
            write_lock: tokio::sync::Mutex::default(),
            rng: SharedRng::seeded().ok(),
        }
    }

    pub(super) fn all(&self) -> BTreeMap<String, Value> {
        lock(&self.stored).clone()
    }

    /// Finds a query by ID, then by name, then the template with the longest matching prefix. Names are
    /// case-insensitive.
    pub(super) fn find(&self, name: &str) -> Option<Value> {
        if name.is_empty() {
            return None;
        }
        let stored = lock(&self.stored);
        let named = |query: &&Value| own_name(query).eq_ignore_ascii_case(name);
        let covers = |query: &&Value| {
            let begins = |head: &str| head.eq_ignore_ascii_case(own_name(query));
            is_template(query) && name.get(..own_name(query).len()).is_some_and(begins)
        };
        let template = || stored.values().filter(covers).max_by_key(|query| own_name(query).len());
        stored.get(name).or_else(|| stored.values().find(named)).or_else(template).cloned()
    }

    /// Applies a change once it is on disk.
    pub(super) async fn change(
        &self,
        change: impl FnOnce(&mut BTreeMap<String, Value>, u64) -> Result<(), String>,
    ) -> Result<(), String> {
        let _guard = self.write_lock.lock().await;
        let (mut all, index) = (self.all(), *self.changed.borrow() + 1);
        change(&mut all, index)?;
        if let Some(path) = self.path.clone() {
            let list: Vec<&Value> = all.values().collect();
            files::replace(path, json!(list).to_string()).await.map_err(|error| error.to_string())?;
        }
        *lock(&self.stored) = all;
        self.changed.send_replace(index);
        Ok(())
    }
}
