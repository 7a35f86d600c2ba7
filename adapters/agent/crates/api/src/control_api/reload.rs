//! `reload` and `reload-status`. The RPC command `reload` has no response body, so its clients ask for the status.

use serde::{Deserialize, Serialize};
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::mutex::lock;

use super::operator::{OperationError, Operator};
use super::serf::Nothing;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReloadStatus {
    /// What the last successful reload did not apply, and the certificates and tokens that do not work.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Whether the configuration or a certificate differs from what the agent has loaded. Only a host from `setup` tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_changed_files: Option<bool>,
}

pub(super) async fn run(operator: Operator, request: Nothing) -> Result<ReloadStatus, OperationError> {
    operator.process.reload().await.map_err(OperationError::Failed)?;
    status(operator, request).await
}

pub(super) async fn status(operator: Operator, _: Nothing) -> Result<ReloadStatus, OperationError> {
    let loaded = lock(&operator.local.loaded_files).clone();
    let has_changed_files = match loaded {
        Some(loaded) => env::spawn_blocking(move || loaded.have_changed()).await.ok(),
        None => None,
    };
    Ok(ReloadStatus { warnings: operator.local.reload_warnings(operator.control.gate()), has_changed_files })
}
