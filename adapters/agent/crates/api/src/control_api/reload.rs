//! `reload` and `reload-status`. The RPC command `reload` has no response body, so its clients ask for the status.

use serde::{Deserialize, Serialize};

use super::operator::{OperationError, Operator};
use super::serf::Nothing;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReloadStatus {
    /// What the last successful reload did not apply, and the certificates and tokens that do not work.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

pub(super) async fn run(operator: Operator, request: Nothing) -> Result<ReloadStatus, OperationError> {
    operator.process.reload().await.map_err(OperationError::Failed)?;
    status(operator, request).await
}

pub(super) async fn status(operator: Operator, _: Nothing) -> Result<ReloadStatus, OperationError> {
    Ok(ReloadStatus { warnings: operator.local.reload_warnings(operator.control.gate()) })
}
