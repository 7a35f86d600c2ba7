//! The task that writes the node's snapshot, keyring and registration log.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{env, task};
use tidings_tokio::files::{Report, Writer};
use tidings_tokio::{Options, PersistRequest};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::data_dir::DataDir;

/// A write that takes longer is reported.
const HUNG_AFTER: Duration = Duration::from_secs(5);

/// The state of the writer's disk, for `doctor` and the metrics.
#[derive(Clone, Debug, Default)]
pub struct DiskStatus(Arc<Mutex<Option<String>>>);

impl DiskStatus {
    /// Describes how writes are failing or hanging, if they are.
    pub fn problem(&self) -> Option<String> {
        lock(&self.0).clone()
    }
}

pub struct WriterTask {
    pub(super) writer: Writer,
    /// Keeps the directory locked until the last write has ended.
    pub(super) _data: Option<DataDir>,
    pub(super) log: Log,
    pub status: DiskStatus,
}

impl WriterTask {
    /// Spawns the writer and connects the node to it, if there is any file to write. It ends after the node.
    pub fn spawn(self, options: &mut Options) -> Option<JoinHandle<()>> {
        self.writer.has_files().then(|| {
            let (sender, requests) = mpsc::channel(Writer::QUEUE_MAX);
            options.persist = Some(sender);
            task::spawn(self.write_all(requests))
        })
    }

    /// Writes until the node stops. A request that is dropped counts as failed for the node.
    async fn write_all(mut self, mut requests: mpsc::Receiver<PersistRequest>) {
        let (log, status, mut has_stopped) = (self.log.clone(), self.status.clone(), false);
        while !has_stopped {
            let mut batch = Vec::new();
            has_stopped =
                timeout(Writer::RECHECK, requests.recv_many(&mut batch, Writer::BATCH_MAX)).await == Ok(0);
            // Failed writes get a last attempt.
            if has_stopped && self.writer.problem().is_none() {
                return;
            }
            // A disk may be slow, and the agent must not wait for it.
            let mut written = env::spawn_blocking(move || {
                self.writer.write(batch, &|report| match report {
                    Report::Repaired(what) => self.log.warn("agent", format_args!("{what}")),
                    Report::Failing(why) => self.log.error("agent", format_args!("{why}")),
                    Report::Recovered => {
                        self.log.info("agent", format_args!("Writes to disk are succeeding again"))
                    }
                });
                self
            });
            let result = match timeout(HUNG_AFTER, &mut written).await {
                Ok(result) => result,
                Err(_) => {
                    let problem = format!("The disk has not finished a write for more than {HUNG_AFTER:?}");
                    log.error("agent", format_args!("{problem}"));
                    *lock(&status.0) = Some(problem);
                    written.await.inspect(|_| log.info("agent", format_args!("The disk is responding again")))
                }
            };
            let Ok(task) = result else { return };
            self = task;
            *lock(&status.0) = self.writer.problem().map(str::to_owned);
        }
    }
}
