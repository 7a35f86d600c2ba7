//! Findings and suggestions for an agent that runs Consul's configuration.

use std::path::PathBuf;
use std::sync::Mutex;
use std::time::Duration;

use tidings_agent_config::{ConsulMode, RegistryConfig};
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{env, files};
use tokio::time::timeout;

use super::finding::Finding;

/// A hung disk must not hold up the report.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The translation that is in effect.
pub struct ConsulState {
    mode: Mutex<ConsulMode>,
    data_dir: Option<PathBuf>,
}

impl ConsulState {
    pub fn new(config: &RegistryConfig) -> ConsulState {
        ConsulState { mode: Mutex::new(config.consul.clone()), data_dir: config.data_dir.clone() }
    }

    /// # Errors
    /// The tokens that Consul has saved cannot be copied.
    pub async fn reload(&self, mode: &ConsulMode) -> Result<(), FileError> {
        lock(&self.mode).clone_from(mode);
        let (mode, Some(dir)) = (mode.clone(), self.data_dir.clone()) else { return Ok(()) };
        files::write_in_background(dir, move |dir| mode.copy_tokens(dir)).await
    }

    pub(super) fn suggestions(&self, own_name: &str) -> Vec<Finding> {
        let suggestions = &lock(&self.mode).suggestions;
        suggestions
            .iter()
            .map(|it| Finding::new("consul-mode", vec![own_name.to_owned()], &it.seen, &it.advice))
            .collect()
    }

    /// # Errors
    /// A keyring cannot be read.
    pub(super) async fn retired_key(&self, own_name: &str) -> Result<Option<Finding>, String> {
        let mode = lock(&self.mode).clone();
        let Some(dir) = self.data_dir.clone().filter(|_| mode.is_on) else { return Ok(None) };
        let read = timeout(READ_TIMEOUT, env::spawn_blocking(move || mode.retired_keys(&dir))).await;
        let count =
            read.map_err(|_| "the disk is not responding".to_owned())?.map_err(|it| it.to_string())??;
        let seen = "This agent still accepts a gossip key that Consul has retired, so anyone who has that key can join.";
        let advice = "Replace it on all members with `tidings keys -rotate`.";
        Ok((count > 0).then(|| Finding::new("retired-key", vec![own_name.to_owned()], seen, advice)))
    }
}
