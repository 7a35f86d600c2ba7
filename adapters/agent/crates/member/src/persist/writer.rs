//! The task that writes the node's snapshot, keyring and registration log.

use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::{env, task};
use tidings_tokio::files::{Report, Writer};
use tidings_tokio::{Options, PersistRequest};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::data_dir::DataDir;

pub struct WriterTask {
    pub(super) writer: Writer,
    /// Keeps the directory locked until the last write has ended.
    pub(super) _data: Option<DataDir>,
    pub(super) log: Log,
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
        let mut batch = Vec::new();
        while timeout(Writer::RECHECK, requests.recv_many(&mut batch, Writer::BATCH_MAX)).await != Ok(0) {
            let taken = std::mem::take(&mut batch);
            // A disk may be slow, and the agent must not wait for it.
            let written = env::spawn_blocking(move || {
                self.writer.write(taken, &|report| match report {
                    Report::Repaired(what) => self.log.warn("agent", format_args!("{what}")),
                    Report::Failing(why) => self.log.error("agent", format_args!("{why}")),
                    Report::Recovered => {
                        self.log.info("agent", format_args!("Writes to disk are succeeding again"))
                    }
                });
                self
            });
            let Ok(task) = written.await else { return };
            self = task;
        }
    }
}
