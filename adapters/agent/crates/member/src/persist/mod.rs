//! The node's state on disk: [`restore`] reads what the previous run left, and the [`Writer`] updates it.

pub mod data_dir;
mod error;
pub mod offline_restore;
pub mod recover;
pub mod store_files;
mod writer;

use std::net::SocketAddr;

use tidings_agent_config::{AgentConfig, render_keyring};
use tidings_agent_runtime::files::DISK;
use tidings_agent_runtime::log::Log;
use tidings_core::Config;
use tidings_tokio::Options;
use tidings_tokio::files::{KeyringFile, RegistrationLog, SnapshotFile, Writer};
use tokio::sync::oneshot;

use self::data_dir::DataDir;
pub use self::error::DataError;
use self::error::from_load_error;
pub use self::writer::DiskStatus;
use self::writer::WriterTask;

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
) -> Result<(WriterTask, SnapshotMembers), DataError> {
    if config.registry.is_on() {
        let id = match (&config.registry.consul.node_id, data) {
            (Some(id), _) => id.clone(),
            (None, Some(data)) => data.node_id()?,
            (None, None) => tidings_agent_runtime::util::uuid::random()?,
        };
        core.registry.node.get_or_insert_default().id = id.as_str().into();
    }
    let registration_log = data.map(|data| RegistrationLog::new(DISK, data.path.join(RegistrationLog::FILE)));
    if let (Some(data), Some(file)) = (data, &registration_log) {
        let (registrations, warning) = file.load().map_err(from_load_error)?;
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
        let (file, restored) =
            SnapshotFile::open(DISK, path, core, |it| log.warn("serf", format_args!("{it}")))
                .map_err(from_load_error)?;
        if restored.left && core.rejoin_after_leave {
            log.info("serf", format_args!("Ignoring previous leave in snapshot"));
        } else if restored.left {
            let advice = "use -join or -retry-join to join again, or use -rejoin to rejoin the members in the snapshot even \
                 after a leave";
            log.warn(
                "agent",
                format_args!(
                    "Ignoring the members in the snapshot because this agent left its cluster: {advice}"
                ),
            );
        }
        let registrations = std::mem::replace(&mut options.restored, restored).registrations;
        options.restored.registrations = registrations;
        snapshot = Some(file);
        known.clone_from(&options.restored.alive);
        known.retain(|(name, _)| *name != core.name);
    }
    let late = snapshot.as_mut().map(SnapshotFile::late_members);
    let encode = |keys: &[_]| render_keyring(keys).into_bytes();
    let keyring = config.keyring_file.clone().map(|path| KeyringFile { disk: DISK, path, encode });
    let writer = Writer::new(keyring, registration_log, snapshot);
    let task = WriterTask { writer, _data: data.cloned(), log: log.clone(), status: DiskStatus::default() };
    Ok((task, SnapshotMembers { known, late }))
}
