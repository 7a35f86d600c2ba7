//! What every operation receives, and how it fails.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use thiserror::Error;
use tidings_agent_access::{Caller, Denied};
use tidings_agent_config::handlers::filter::EventScript;
use tidings_agent_member::control::Control;
use tidings_agent_member::event_hub::Hub;
use tidings_agent_member::federation::Federation;
use tidings_agent_member::handlers::Handlers;
use tokio::sync::mpsc;

use super::examine::consul::ConsulState;
use super::examine::local::LocalState;
use super::examine::store::RecentFinding;
use super::process::Process;
use crate::blued::Blued;

/// Shared handles to the parts that operations use.
#[derive(Clone)]
pub struct Operator {
    pub control: Control,
    pub handlers: Arc<Handlers>,
    /// The handlers at start-up, which `stats` shows.
    pub scripts: Arc<[EventScript]>,
    pub hub: Hub,
    pub process: Process,
    pub federation: Federation,
    pub store_finding: RecentFinding,
    pub local: Arc<LocalState>,
    pub consul: Arc<ConsulState>,
    /// Set once the REST API for apps has started.
    pub blued: Arc<OnceLock<Blued>>,
    /// The client for which an operation runs. The servers set it for each request.
    pub caller: Caller,
}

impl Operator {
    /// Forces a member to leave the pool that lists it: the local cluster or, on a gateway, the WAN pool.
    pub async fn force_leave(&self, node: String, prune: bool) -> Result<(), tidings_tokio::Error> {
        self.federation.control_of(&self.control, &node).force_leave(node, prune).await
    }
}

#[derive(Debug, Error)]
pub enum OperationError {
    /// There is no such operation.
    #[error("unknown operation \"{0}\"")]
    Unknown(String),
    /// The operation streams its response, which `call` does not support.
    #[error(
        "\"{0}\" streams its response, which `call` does not support: use the \"{0}\" RPC command or HTTP"
    )]
    Streaming(&'static str),
    /// The client lacks a permission.
    #[error(transparent)]
    Denied(#[from] Denied),
    /// The request is malformed.
    #[error("{0}")]
    Request(serde_json::Error),
    /// A field of the request has a value that cannot be used.
    #[error("{0}")]
    Invalid(String),
    /// The node rejected the command, or has stopped.
    #[error(transparent)]
    Node(#[from] tidings_tokio::Error),
    /// The operation could not be completed.
    #[error("{0}")]
    Failed(String),
}

/// A stream of JSON lines.
pub(crate) type Lines = mpsc::Receiver<Bytes>;
