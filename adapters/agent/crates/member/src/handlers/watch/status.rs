//! Whether the running watches work.

use std::sync::{Arc, Mutex};

use tidings_agent_runtime::util::mutex::lock;

/// The latest results of one watch.
#[derive(Default)]
pub(super) struct Status {
    pub(super) read_problem: Option<String>,
    pub(super) handler_problem: Option<String>,
    /// Its handler has finished at least once. The first successful read always invokes it.
    pub(super) has_run: bool,
    pub(super) hides_all_keys: bool,
}

/// The status of each configured watch. Clones share them.
#[derive(Clone, Default)]
pub struct WatchStatuses(pub(super) Arc<Mutex<Vec<Arc<Mutex<Status>>>>>);

impl WatchStatuses {
    /// The number of watches, and of those whose last read and last handler run have succeeded.
    pub fn counts(&self) -> (usize, usize) {
        let works = |it: &Status| it.has_run && it.read_problem.is_none() && it.handler_problem.is_none();
        let all = lock(&self.0);
        (all.len(), all.iter().filter(|it| works(&lock(it))).count())
    }

    pub fn read_problems(&self) -> Vec<String> {
        lock(&self.0).iter().filter_map(|it| lock(it).read_problem.clone()).collect()
    }

    pub fn handler_problems(&self) -> Vec<String> {
        lock(&self.0).iter().filter_map(|it| lock(it).handler_problem.clone()).collect()
    }
}
