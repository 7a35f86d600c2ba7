//! The PID file and systemd's readiness notification (`adapters/agent/docs/process.md#running-under-a-supervisor`).

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use socket2::{Domain, SockAddr, Socket, Type};
use tidings_agent_catalog::join_state::Readiness;
use tidings_agent_config::Settings;
use tidings_agent_member::control::Control;
use tidings_agent_runtime::util::child_process::NOTIFY_SOCKET;
use tidings_agent_runtime::util::errors::{FileError, reason};
use tidings_agent_runtime::{env, files};
use tokio::time::{sleep, timeout};

use crate::agent::error::StartError;

/// Maximum wait for the join. Consul has no limit, so systemd kills a first member whose seeds are not up yet.
const JOIN_WAIT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum wait for room in the supervisor's queue, which can be full during a boot.
const SEND_TIMEOUT: Duration = Duration::from_secs(30);

/// Removes the file on drop, unless another process has written its ID there.
pub(super) struct PidFile(PathBuf);

impl PidFile {
    /// Finds an unwritable path before the agent joins its cluster.
    pub(super) fn check(settings: &Settings) -> Result<(), StartError> {
        let path = Path::new(&settings.pid_file);
        let data_dir = Path::new(&settings.data_dir);
        // The agent creates its data directory first.
        if settings.pid_file.is_empty() || files::parent(path) == data_dir && !data_dir.exists() {
            return Ok(());
        }
        files::writable(path).map_err(StartError::PidFile)
    }

    pub(super) fn write(settings: &Settings) -> Result<Option<PidFile>, StartError> {
        if settings.pid_file.is_empty() {
            return Ok(None);
        }
        let path = PathBuf::from(&settings.pid_file);
        let file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o644).open(&path);
        match file.and_then(|mut file| file.write_all(std::process::id().to_string().as_bytes())) {
            Ok(()) => Ok(Some(PidFile(path))),
            Err(error) => Err(StartError::PidFile(FileError::new("write", path, error))),
        }
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        if self.0.is_file()
            && fs::read_to_string(&self.0).is_ok_and(|id| id == std::process::id().to_string())
        {
            // Supervisors cope with a leftover file, as they do after a crash.
            let _ = fs::remove_file(&self.0);
        }
    }
}

/// Sends `READY=1` once the agent has joined and has the catalog, so that the units that start after it can look up services.
pub(super) async fn notify_when_ready(control: Control) {
    let Some(address) = std::env::var_os(NOTIFY_SOCKET).filter(|it| !it.is_empty()) else { return };
    let (node, log) = (control.node(), control.log());
    let joined = async {
        loop {
            match control.join_state().readiness(node).await {
                Readiness::Ready | Readiness::Leaving => return,
                Readiness::Syncing if !node.config().registry.enabled => return,
                Readiness::Joining | Readiness::Syncing => sleep(POLL_INTERVAL).await,
            }
        }
    };
    if timeout(JOIN_WAIT, joined).await.is_err() {
        log.info(
            "agent",
            format_args!("Telling systemd that the agent has started, although it is still joining"),
        );
    }
    if let Ok(Err(error)) = env::spawn_blocking(|| send_ready(address)).await {
        log.warn("agent", format_args!("Failed to notify systemd at ${NOTIFY_SOCKET}: {}", reason(&error)));
    }
}

fn send_ready(address: OsString) -> io::Result<()> {
    let mut path = address.into_vec();
    // The name of an abstract socket starts with a NUL, which a variable cannot hold.
    if let Some(first @ b'@') = path.first_mut() {
        *first = 0;
    }
    let socket = Socket::new(Domain::UNIX, Type::DGRAM, None)?;
    socket.set_write_timeout(Some(SEND_TIMEOUT))?;
    socket.send_to(b"READY=1", &SockAddr::unix(OsString::from_vec(path))?).map(drop)
}
