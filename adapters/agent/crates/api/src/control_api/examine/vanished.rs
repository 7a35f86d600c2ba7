//! Remembers the services that were unavailable and then lost their last instance.
//!
//! A shutdown deregisters a host's instances. Without this, that would resolve the alert for a service that nobody can use.
//! The list is saved, because a restart of the agents would resolve the alert too.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::unix_time;
use tidings_agent_runtime::{files, task};

/// The file in the data directory.
const FILE: &str = "unavailable-services.json";
const FILE_MIB_MAX: u64 = 4;
/// After this many seconds, a service counts as retired.
const RETENTION: u64 = 24 * 3600;
/// Times are rounded down to this many seconds, so that a lasting outage does not rewrite the file at each scrape.
const PRECISION: u64 = 600;
const SERVICES_MAX: usize = 1024;

/// When each service was last seen unavailable, in Unix seconds.
type Times = BTreeMap<String, u64>;

#[derive(Default)]
pub struct VanishedServices(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    seen: Times,
    file: Option<PathBuf>,
    saved: Times,
    is_saving: bool,
}

impl VanishedServices {
    /// Reads the saved list, and saves later changes. A damaged file counts as empty, because only an alert depends on it.
    pub fn keep_in(&self, data_dir: &Path) {
        let file = data_dir.join(FILE);
        let bytes = files::read_at_most(&file, FILE_MIB_MAX).unwrap_or_default();
        let saved: Times = serde_json::from_slice(&bytes).unwrap_or_default();
        *lock(&self.0) = State { seen: saved.clone(), file: Some(file), saved, is_saving: false };
    }

    /// Takes the services in the catalog and the unavailable ones among them. Returns those that have vanished.
    pub(crate) fn update(&self, listed: &BTreeSet<String>, unavailable: &BTreeSet<&str>) -> Vec<String> {
        let (mut state, now) = (lock(&self.0), unix_time::now().as_secs());
        let seen = &mut state.seen;
        seen.retain(|name, time| !listed.contains(name) && now.abs_diff(*time) < RETENTION);
        // Services that come and go must not crowd out the ones that are down now.
        if seen.len() > SERVICES_MAX / 2 {
            let mut all = Vec::from_iter(std::mem::take(seen));
            all.sort_by_key(|(_, time)| Reverse(*time));
            seen.extend(all.into_iter().take(SERVICES_MAX / 2));
        }
        let vanished = seen.keys().cloned().collect();
        let names = unavailable.iter().take(SERVICES_MAX / 2);
        seen.extend(names.map(|name| ((*name).to_owned(), now - now % PRECISION)));
        if let Some(file) = state.file.clone().filter(|_| !state.is_saving && state.seen != state.saved) {
            state.is_saving = true;
            task::spawn(save(Arc::clone(&self.0), file, state.seen.clone()));
        }
        vanished
    }
}

/// After a failure, the next scrape tries again.
async fn save(state: Arc<Mutex<State>>, file: PathBuf, times: Times) {
    let text = serde_json::to_string(&times).expect("it has only strings and numbers");
    let result = files::replace(file, text).await;
    let mut state = lock(&state);
    state.is_saving = false;
    if result.is_ok() {
        state.saved = times;
    }
}
