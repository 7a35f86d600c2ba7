//! Finds the user that the agent will run as, so that a check run by root can test that user's permissions.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use nix::unistd::{Uid, User};
use tidings_agent_config::Flags;

/// The user and the directories of `packaging/tidings.service`.
const UNIT_USER: &str = "tidings";
const UNIT_CONFIG_DIR: &str = "/etc/tidings";
const UNIT_STATE_DIR: &str = "/var/lib/tidings";

pub(super) struct ServiceUser {
    user: User,
    /// The packaged unit's user owns the data directory. In all other cases the user is only a guess.
    pub(super) is_certain: bool,
    /// systemd will create the data directory for this user, or change its owner.
    pub(super) gets_data_dir: bool,
}

impl ServiceUser {
    /// The owner of the data directory, or else the user of the packaged unit if its configuration is being checked.
    /// Returns `None` unless this process runs as root.
    pub(super) fn find(flags: &Flags, data_dir: Option<&Path>) -> Option<ServiceUser> {
        if !Uid::current().is_root() {
            return None;
        }
        let owner = data_dir.and_then(|dir| fs::metadata(dir).ok()).map(|dir| Uid::from_raw(dir.uid()));
        if let Some(owner) = owner.filter(|owner| !owner.is_root()) {
            let user = User::from_uid(owner).ok()??;
            return Some(ServiceUser { is_certain: user.name == UNIT_USER, gets_data_dir: false, user });
        }
        let user = User::from_name(UNIT_USER).ok()?.filter(|_| flags.reads_from(UNIT_CONFIG_DIR))?;
        Some(ServiceUser {
            user,
            is_certain: false,
            gets_data_dir: data_dir == Some(Path::new(UNIT_STATE_DIR)),
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.user.name
    }

    /// Runs `check` with the user's IDs and groups, and then restores ours. Asking the kernel takes POSIX ACLs and all
    /// parent directories into account, which comparing mode bits would not.
    ///
    /// # Errors
    /// This process may not change its IDs, as in some containers.
    pub(super) fn run_as<T>(&self, check: impl FnOnce() -> T) -> nix::Result<T> {
        tidings_agent_runtime::os::run_as(&self.user, check)
    }
}
