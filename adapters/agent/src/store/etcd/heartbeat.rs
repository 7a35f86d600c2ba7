//! What goes on beside all requests: the sign that this agent lives, and clearing up behind sessions and nodes that
//! are gone.

use std::time::Duration;

use tidings_net::etcd::calls::{end_of, put, txn};
use tidings_net::etcd::messages::{DELETED, KeyValue, WatchCreate, WatchResponse};
use tidings_net::etcd::{EtcdError, RetryPolicy};
use tokio::time::sleep;

use super::Backend;
use super::records::{read_session, write_mark};
use crate::log::{Level, Log};

/// An agent that is not heard of for so many seconds is dead, and so are the sessions that name `serfHealth`.
const NODE_TTL: i64 = 15;
/// So often it is heard of.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// Before anything is tried again that has failed.
const PAUSE: Duration = Duration::from_secs(1);
/// Time between attempts to clear up what could not be cleared up.
const SWEEP_INTERVAL: Duration = Duration::from_secs(30);

/// Goes on until it is dropped.
pub(super) async fn run(backend: Backend) {
    tokio::join!(
        async {
            let mut trouble = Trouble::new("keys and sessions cannot be kept");
            loop {
                trouble.log(&backend.log, backend.keep_node_alive().await);
                sleep(PAUSE).await;
            }
        },
        async {
            let mut trouble = Trouble::new("ends of sessions are not seen, and their keys may stay locked");
            loop {
                trouble.log(&backend.log, backend.follow().await);
                sleep(PAUSE).await;
            }
        }
    );
}

/// What goes wrong again and again is an error once.
struct Trouble {
    what: &'static str,
    logged: String,
}

impl Trouble {
    const fn new(what: &'static str) -> Trouble {
        Trouble { what, logged: String::new() }
    }

    fn log(&mut self, log: &Log, done: Result<(), EtcdError>) {
        let Err(error) = done else {
            self.logged.clear();
            return;
        };
        let (what, reason) = (self.what, error.to_string());
        // That etcd is away is logged by its client.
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
    /// Keeps the record of this agent as long as its lease can be kept. If it was started again soon enough, the record
    /// is that of its life before.
    async fn keep_node_alive(&self) -> Result<(), EtcdError> {
        let lease = self.client.grant(NODE_TTL).await?;
        let sign = txn(Vec::new(), vec![put(self.places.node(&self.node), write_mark(), lease)]);
        self.client.txn(&sign, RetryPolicy::Repeatable).await?;
        while self.client.keep_alive(lease).await? {
            sleep(HEARTBEAT_INTERVAL).await;
        }
        Ok(())
    }

    /// Sees sessions and nodes go, and clears up behind them.
    async fn follow(&self) -> Result<(), EtcdError> {
        let (key, range_end) = (self.places.nodes(), end_of(&self.places.sessions()));
        let create = WatchCreate { key, range_end, start_revision: 0 };
        let (mut response, mut answers) = self.client.watch(create).await?;
        // What has gone before is found now.
        self.sweep().await?;
        while !response.canceled {
            for event in &response.events {
                if let Some(kv) = &event.kv {
                    self.see(kv, event.kind == DELETED).await?;
                }
            }
            response = tokio::select! {
                next = answers.next() => match next {
                    Ok(Some(next)) => next,
                    Ok(None) | Err(_) => break,
                },
                () = sleep(SWEEP_INTERVAL), if self.known.has_left_over() => {
                    self.sweep().await?;
                    WatchResponse::default()
                }
            };
        }
        Ok(())
    }

    /// A session or a node has come or gone.
    async fn see(&self, kv: &KeyValue, is_gone: bool) -> Result<(), EtcdError> {
        if let Some(session) = self.places.session_at(&kv.key) {
            if is_gone {
                self.known.end(session);
                self.clear_up_or_log(session).await?;
            } else if let Ok(kept) = read_session(&self.places, kv) {
                self.known.begin(kept.session);
            }
        } else if let Some(node) = self.places.name(b"n/", &kv.key) {
            self.known.node(&String::from_utf8_lossy(node), !is_gone);
            if is_gone {
                self.sweep().await?;
            }
        }
        Ok(())
    }
}
