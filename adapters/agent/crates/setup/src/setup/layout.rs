//! Where a host's files go, and who owns them.

use std::path::{Path, PathBuf};

use nix::unistd::{Uid, User};
use tidings_agent_command::terminal::Failure;

use crate::error;
use crate::files::{self, Access};

/// The name sorts before those of the operator's files, so that theirs win a conflict.
const CONFIG_FILE: &str = "00-cluster.hcl";
/// The shortest limit of the supported systems.
const SOCKET_PATH_MAX: usize = 103;

#[derive(Clone)]
pub(super) struct Layout {
    pub(super) config: PathBuf,
    pub(super) data: PathBuf,
    pub(super) backups: PathBuf,
    /// The user and group of the packaged unit. `None` with `-dir`.
    pub(super) service_user: Option<(u32, u32)>,
}

impl Layout {
    /// The directories of `packaging/tidings.service`.
    pub(super) fn of_package() -> Result<Layout, Failure> {
        if !Uid::effective().is_root() {
            return Err(error(
                "this command needs root. Run it with sudo, or pass -dir=DIR to set up an agent in a directory",
            ));
        }
        let Ok(Some(user)) = User::from_name("tidings") else {
            return Err(error(
                "there is no user named tidings. Install the package, or pass -dir=DIR to set up an agent in a directory",
            ));
        };
        Ok(Layout {
            config: "/etc/tidings".into(),
            data: "/var/lib/tidings".into(),
            backups: "/var/backups/tidings".into(),
            service_user: Some((user.uid.as_raw(), user.gid.as_raw())),
        })
    }

    pub(super) fn in_dir(dir: &str) -> Result<Layout, Failure> {
        let layout = Layout::below(&files::absolute(dir)?, None);
        if layout.socket().as_os_str().len() > SOCKET_PATH_MAX {
            return Err(error(format_args!(
                "{} is too long for a Unix socket. Choose a shorter -dir",
                layout.socket().display()
            )));
        }
        Ok(layout)
    }

    pub(super) fn below(dir: &Path, service_user: Option<(u32, u32)>) -> Layout {
        Layout {
            config: dir.join("config"),
            data: dir.join("data"),
            backups: dir.join("backups"),
            service_user,
        }
    }

    pub(super) fn config_file(&self) -> PathBuf {
        self.config.join(CONFIG_FILE)
    }

    /// The directory for the bundle's files.
    pub(super) fn certificates(&self) -> PathBuf {
        self.config.join("setup")
    }

    /// There are two, because a host can lose either directory, and keep the other.
    pub(super) fn records(&self) -> [PathBuf; 2] {
        [self.certificates().join("installed.json"), self.data.join("installed.json")]
    }

    /// Exists from an installation that needs a restart until that restart, in case `setup` is interrupted.
    pub(super) fn restart_marker(&self) -> PathBuf {
        self.certificates().join("restart-pending")
    }

    /// The agent creates its node ID at its first start.
    pub(super) fn has_agent_run(&self) -> bool {
        self.data.join("node-id").exists()
    }

    pub(super) fn keyring(&self) -> PathBuf {
        self.data.join("keyring")
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.data.join("rpc.sock")
    }

    pub(super) fn bootstrap_file(&self) -> PathBuf {
        self.data.join("allow-new-store")
    }

    /// For files that the agent only reads.
    pub(super) fn read_only(&self) -> Access {
        self.service_user
            .map_or(Access::PRIVATE, |(_, group)| Access { owner: Some((0, group)), mode: 0o640 })
    }

    /// For files that belong to the agent.
    pub(super) fn writable(&self) -> Access {
        Access { owner: self.service_user, ..Access::PRIVATE }
    }
}
