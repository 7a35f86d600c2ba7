//! Decides when `auto_reload_config` reloads. It polls, because change notifications miss a symbolic link that is swapped
//! further up a path, as in a Kubernetes volume.

use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_agent_config::WatchedFiles;
use tidings_agent_runtime::env;
use tokio::time::{Instant, sleep};

/// Files must stay the same for this long, so that a certificate and its key are usually read together.
const INTERVAL: Duration = Duration::from_secs(1);
/// A failed reload can succeed without a change to a watched file, for example once a certificate becomes valid.
const RETRY_PAUSE: Duration = Duration::from_secs(60);

pub(super) struct AutoReload {
    files: Option<WatchedFiles>,
    /// The fingerprint at the start, or before the last reload.
    loaded: Option<u64>,
    failed_at: Option<Instant>,
}

impl AutoReload {
    pub(super) fn new(files: Option<WatchedFiles>, started: DateTime<Utc>) -> AutoReload {
        // A certificate may have been renewed while the agent was starting.
        let loaded =
            files.as_ref().and_then(|it| Some(it.fingerprint()).filter(|_| !it.have_changed_since(started)));
        AutoReload { files, loaded, failed_at: None }
    }

    /// Keeps a change that a manual reload applies from causing an automatic one as well.
    pub(super) async fn before_reload(&mut self) {
        self.loaded = self.fingerprint().await;
    }

    async fn fingerprint(&self) -> Option<u64> {
        let files = self.files.clone()?;
        env::spawn_blocking(move || files.fingerprint()).await.ok()
    }

    pub(super) fn on_reload(&mut self, files: Option<WatchedFiles>) {
        (self.files, self.failed_at) = (files, None);
    }

    pub(super) fn on_failure(&mut self) {
        self.failed_at = Some(Instant::now());
    }

    /// Waits until a reload is due.
    pub(super) async fn due(&self) {
        if self.files.is_none() {
            return std::future::pending().await;
        }
        let mut previous = None;
        loop {
            let current = self.fingerprint().await;
            let is_retry_due = self.failed_at.is_some_and(|at| at.elapsed() >= RETRY_PAUSE);
            if current == previous && (current != self.loaded || is_retry_due) {
                return;
            }
            previous = current;
            sleep(INTERVAL).await;
        }
    }
}
