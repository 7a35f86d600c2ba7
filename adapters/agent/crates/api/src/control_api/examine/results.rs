//! The results of the checks that members run on themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::finding::Finding;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct SelfCheck {
    pub(crate) findings: Vec<Finding>,
    /// The agent could not try a lookup or a read yet.
    pub(crate) is_starting: bool,
    /// `dns_config.zone_key`, if the agent serves DNS.
    pub(super) zone_key: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub(super) enum Unchecked {
    #[error("no valid response in time")]
    NoResponse,
    #[error("still starting")]
    Starting,
    #[error("no catalog, or not a recent Tidings agent")]
    Unsupported,
}

/// By member name.
pub(super) type Results = Arc<BTreeMap<String, Result<SelfCheck, Unchecked>>>;
