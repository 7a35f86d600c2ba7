//! Findings and suggestions for an agent that runs Consul's configuration.

use std::path::PathBuf;
use std::sync::Mutex;

use super::DoctorReport;
use super::finding::Finding;
use crate::config::{ConsulMode, RegistryConfig};
use crate::util::env;
use crate::util::errors::FileError;
use crate::util::mutex::lock;

/// The translation that is in effect.
pub(crate) struct ConsulState {
    mode: Mutex<ConsulMode>,
    data_dir: Option<PathBuf>,
}

impl ConsulState {
    pub(crate) fn new(config: &RegistryConfig) -> ConsulState {
        ConsulState { mode: Mutex::new(config.consul.clone()), data_dir: config.data_dir.clone() }
    }

    /// # Errors
    /// The tokens that Consul has saved cannot be copied.
    pub(crate) async fn reload(&self, mode: &ConsulMode) -> Result<(), FileError> {
        lock(&self.mode).clone_from(mode);
        let (mode, Some(dir)) = (mode.clone(), self.data_dir.clone()) else { return Ok(()) };
        let path = dir.clone();
        let copied = env::spawn_blocking(move || mode.copy_tokens(&dir)).await;
        copied.unwrap_or_else(|error| Err(FileError::new("write", path, error.into())))
    }

    pub(super) async fn add_to(&self, report: &mut DoctorReport, own_name: &str) {
        let mode = lock(&self.mode).clone();
        let finding = |trouble, seen: &str, advice: &str| {
            Finding::new(trouble, vec![own_name.to_owned()], seen, advice)
        };
        report
            .suggestions
            .extend(mode.suggestions.iter().map(|it| finding("consul-mode", &it.seen, &it.advice)));
        let Some(dir) = self.data_dir.clone().filter(|_| mode.is_on) else { return };
        match env::spawn_blocking(move || mode.retired_keys(&dir)).await.unwrap_or_else(|it| Err(it.to_string())) {
            Ok(0) => {}
            Ok(_) => report.findings.push(finding(
                "retired-key",
                "This agent still accepts a gossip key that Consul has retired, so anyone who has that key can join.",
                "Replace it on all members with `tidings keys -rotate`.",
            )),
            Err(error) => report.unchecked.push(format!("whether Consul has retired a gossip key: {error}")),
        }
    }
}
