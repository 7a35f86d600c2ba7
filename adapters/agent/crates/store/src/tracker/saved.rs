//! Writes an agent's memory of the store to its data directory, and publishes it to the other members.

use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::{files, task};
use tidings_tokio::Handle;
use tokio::sync::watch;

use super::memory::Memory;
use crate::statement::MEMORY_PROPERTY;

/// The file in the data directory.
pub const FILE: &str = "known-store.json";
/// Pause before a failed write is retried.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Saved {
    #[serde(flatten)]
    pub(super) memory: Memory,
    /// When the store became unavailable, in Unix seconds.
    pub(super) away_since: Option<i64>,
}

impl Saved {
    /// An unreadable file does not stop the agent, which can learn about the store from its peers.
    pub(super) fn load(path: &Path, log: &Log) -> Saved {
        let saved = fs::read(path).and_then(|bytes| serde_json::from_slice(&bytes).map_err(io::Error::other));
        saved.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                let path = path.display();
                log.warn(
                    "store",
                    format_args!(
                        "Cannot read {path}, so this agent no longer knows which store it was using before the \
                         restart: {error}"
                    ),
                );
            }
            Saved::default()
        })
    }
}

/// Keeps the file and the property up to date. `written` is what the file holds at first.
pub(super) async fn write_changes(
    mut written: Saved,
    mut changes: watch::Receiver<Saved>,
    file: Option<PathBuf>,
    node: Handle,
    log: Log,
) {
    let mut is_failing = false;
    loop {
        let saved = changes.borrow_and_update().clone();
        let (published, stored) = tokio::join!(publish(&node, &saved.memory), async {
            if let Some(file) = file.clone().filter(|_| saved != written) {
                files::replace(file, to_json(&saved)).await.map_err(|error| error.to_string())?;
                written = saved.clone();
            }
            Ok(())
        });
        let error = stored.and(published).err();
        if let Some(error) = error.as_ref().filter(|_| !is_failing) {
            log.warn("store", format_args!("Failed to record which store this agent uses: {error}"));
        }
        is_failing = error.is_some();
        task::select! {
            changed = changes.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(RETRY_PAUSE), if is_failing => {}
        }
    }
}

async fn publish(node: &Handle, memory: &Memory) -> Result<(), String> {
    let value = (*memory != Memory::default()).then(|| to_json(memory));
    let result = match value {
        value if value == node.property(&node.config().name, MEMORY_PROPERTY) => Ok(()),
        Some(value) => node.set_property(MEMORY_PROPERTY, value).await,
        None => node.delete_property(MEMORY_PROPERTY).await,
    };
    result.map_err(|error| error.to_string())
}

fn to_json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("it has only strings and numbers")
}
