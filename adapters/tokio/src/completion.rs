//! Results of work that the node delegates: writes, health probes and name look-ups.

use std::net::SocketAddr;

use tidings_core::registry::check::Health;
use tidings_core::requests::{RequestCommand, RequestEvent, RequestId};
use tidings_core::{CheckId, PersistId, ResolveId};
use tokio::sync::mpsc;

use crate::error::Error;

/// Work done outside the node's task for which the node waits.
#[derive(Debug)]
pub(crate) enum Completion {
    Persisted {
        id: PersistId,
        result: Result<(), String>,
    },
    Checked {
        id: CheckId,
        status: Health,
        output: String,
    },
    Resolved {
        id: ResolveId,
        result: Result<Vec<SocketAddr>, String>,
    },
    /// The application's command about a request; it has no reply.
    Request(RequestCommand),
    /// The application turns a request into a channel, whose events go to this sender.
    Upgrade(RequestId, mpsc::UnboundedSender<RequestEvent>),
    DataDir(crate::files::Report),
    /// A write to the actor's storage has ended.
    ActorPersisted(Result<(), Error>),
}
