//! Background tasks: this agent's heartbeat, the watch that cleans up after deleted sessions and nodes, and the timer
//! for postponed clean-ups.

use std::time::Duration;

use tidings_agent_runtime::log::{Level, Log};
use tidings_agent_runtime::task;
use tidings_net::etcd::calls::{end_of, put, txn};
use tidings_net::etcd::messages::{DELETED, KeyValue, WatchCreate, WatchResponse};
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::time::sleep;

use super::Backend;
use super::records::{read_session, write_mark};

/// Seconds without a heartbeat after which an agent counts as dead, which invalidates its `serfHealth` sessions.
const NODE_TTL: i64 = 15;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Pause before a retry.
const PAUSE: Duration = Duration::from_secs(1);
/// Interval between retries of failed clean-ups.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// Runs until it is dropped.
pub(super) async fn run(backend: Backend) {
    tokio::join!(
        async {
            let mut failures = FailureLog::new("Heartbeat to etcd failed");
            loop {
                failures.log(&backend.log, backend.keep_node_alive().await);
                sleep(PAUSE).await;
            }
        },
        async {
            let mut failures = FailureLog::new(
                "Failed to watch sessions in etcd, so keys of expired sessions may stay locked",
            );
            loop {
                failures.log(&backend.log, backend.follow().await);
                sleep(PAUSE).await;
            }
        },
        async {
            loop {
                let session = backend.leases.next_due().await;
                while backend.clean_up_or_log(session).await.is_err() {
                    sleep(PAUSE).await;
                }
            }
        }
    );
}

/// Logs a recurring failure as an error only once.
struct FailureLog {
    what: &'static str,
    logged: String,
}

impl FailureLog {
    const fn new(what: &'static str) -> FailureLog {
        FailureLog { what, logged: String::new() }
    }

    fn log(&mut self, log: &Log, done: Result<(), EtcdError>) {
        let Err(error) = done else {
            self.logged.clear();
            return;
        };
        let (what, reason) = (self.what, error.to_string());
        // The etcd client logs outages itself.
        let level = if matches!(error, EtcdError::Away(_)) || self.logged == reason {
            Level::Debug
        } else {
            self.logged.clone_from(&reason);
            Level::Err
        };
        log.write(level, "store", format_args!("{what}: {reason}"));
    }
}

impl Backend {
    /// Writes this agent's node record, and renews its lease until that is lost. After a quick restart the previous run's
    /// record continues.
    async fn keep_node_alive(&self) -> Result<(), EtcdError> {
        let lease = self.client.grant(NODE_TTL).await?;
        let heartbeat = txn(Vec::new(), vec![put(self.layout.node(&self.node), write_mark(), lease)]);
        self.client.txn(&heartbeat, RetryPolicy::Repeatable).await?;
        while self.client.hedged().keep_alive(lease).await? {
            sleep(HEARTBEAT_INTERVAL).await;
            // A second agent with this name attaches the record to its own lease, which expires when that agent exits.
            if self.cache.own_lease().is_some_and(|seen| seen != lease) {
                self.client.txn(&heartbeat, RetryPolicy::Repeatable).await?;
            }
        }
        Ok(())
    }

    /// Watches nodes, renewals and sessions, and cleans up after deleted ones.
    async fn follow(&self) -> Result<(), EtcdError> {
        let (key, range_end) = (self.layout.nodes(), end_of(&self.layout.sessions()));
        let create = WatchCreate { key, range_end, start_revision: 0 };
        let (mut response, mut answers) = self.client.watch(create).await?;
        self.catch_up_on_renewals().await?;
        // Catches up on deletions before the watch.
        self.sweep().await?;
        while !response.canceled {
            self.observe_renewals(&response.events);
            for event in &response.events {
                if let Some(kv) = &event.kv {
                    self.on_change(kv, event.kind == DELETED).await?;
                }
            }
            response = task::select! {
                next = answers.next() => match next {
                    Ok(Some(next)) => next,
                    Ok(None) | Err(_) => break,
                },
                () = sleep(SWEEP_INTERVAL), if self.cache.has_left_over() => {
                    self.sweep().await?;
                    WatchResponse::default()
                }
            };
        }
        Ok(())
    }

    async fn on_change(&self, kv: &KeyValue, is_deleted: bool) -> Result<(), EtcdError> {
        if let Some(session) = self.layout.session_at(&kv.key) {
            if is_deleted {
                self.cache.end(session);
                self.clean_up_or_log(session).await?;
            } else if let Ok(stored) = read_session(&self.layout, kv) {
                self.cache.begin(stored.session);
            }
        } else if let Some(node) = self.layout.name(b"n/", &kv.key) {
            if node == self.node.as_bytes() {
                self.cache.set_own_lease(kv.lease);
            }
            self.cache.node(&String::from_utf8_lossy(node), !is_deleted);
            if is_deleted {
                self.sweep().await?;
            }
        }
        Ok(())
    }
}
