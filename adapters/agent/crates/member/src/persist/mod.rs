//! The node's state on disk: [`restore`] reads what the previous run left, and the [`Writer`] updates it.

pub mod data_dir;
mod error;
pub mod offline_restore;
pub mod recover;
pub mod snapshot;
pub mod store_files;
mod writer;

use std::net::SocketAddr;
use std::sync::Arc;

use tidings_agent_config::AgentConfig;
use tidings_agent_runtime::log::Log;
use tidings_core::Config;
use tidings_tokio::Options;
use tokio::sync::oneshot;

use self::data_dir::DataDir;
pub use self::error::DataError;
use self::snapshot::SnapshotFile;
use self::writer::Writer;

/// The members that the previous run knew.
pub struct SnapshotMembers {
    pub known: Vec<(String, SocketAddr)>,
    /// The members of a snapshot that appears after the start.
    pub late: Option<oneshot::Receiver<Vec<(String, SocketAddr)>>>,
}

/// Loads the node ID, the registrations and the snapshot into the node's configuration and options.
pub fn restore(
    config: &AgentConfig,
    data: Option<&DataDir>,
    core: &mut Config,
    options: &mut Options,
    log: &Log,
) -> Result<(Writer, SnapshotMembers), DataError> {
    if config.registry.is_on() {
        let id = match (&config.registry.consul.node_id, data) {
            (Some(id), _) => id.clone(),
            (None, Some(data)) => data.node_id()?,
            (None, None) => tidings_agent_runtime::util::uuid::random()?,
        };
        core.registry.node.get_or_insert_default().id = id.as_str().into();
    }
    if let Some(data) = data {
        let (registrations, warning) = data.registrations()?;
        for warning in warning.into_iter().chain(data.check_queries()?) {
            log.warn("agent", format_args!("{warning}"));
        }
        let uptime =
            tidings_agent_runtime::os::time_since_boot().ok().and_then(|time| time.as_secs().try_into().ok());
        core.registry.host_uptime_secs = uptime.unwrap_or(u32::MAX);
        options.restored.registrations = registrations;
    }
    let (mut snapshot, mut known) = (None, Vec::new());
    if let Some(path) = &config.snapshot {
        let (file, restored, delivered) =
            SnapshotFile::open(path, core.rejoin_after_leave, core.members.max, log)?;
        core.events.told = Some(Arc::new(delivered));
        let registrations = std::mem::replace(&mut options.restored, restored).registrations;
        options.restored.registrations = registrations;
        snapshot = Some(file);
        known.clone_from(&options.restored.alive);
        known.retain(|(name, _)| *name != core.name);
    }
    let late = snapshot.as_mut().map(SnapshotFile::late_members);
    let (keyring, registrations) = (config.keyring_file.clone(), data.map(DataDir::log));
    Ok((Writer { keyring, registrations, snapshot, log: log.clone() }, SnapshotMembers { known, late }))
}
