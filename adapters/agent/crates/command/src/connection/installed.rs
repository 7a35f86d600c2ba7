//! The agent that `tidings setup` has installed on this host.
//!
//! Any user can listen on a default port: on 7373 always, because that agent serves RPC on a socket, and on 8500 while it is
//! down. A command that reached such a listener would give it a token, and report on the wrong cluster.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use nix::unistd::{AccessFlags, Uid, access};
use tidings_agent_runtime::os;

use crate::terminal::Failure;

/// Where the agent serves RPC. Only root and the agent's user can reach it, and it grants all permissions.
pub(super) const SOCKET: &str = "/var/lib/tidings/rpc.sock";
const DATA_DIR: &str = "/var/lib/tidings";
const SETUP_DIR: &str = "/etc/tidings/setup";

/// Whether this host has such an agent, running or not.
pub(super) fn exists() -> bool {
    Path::new(SETUP_DIR).exists()
}

/// Whether this user may use the agent's socket, or could if the agent were running.
pub(super) fn is_operable() -> bool {
    let may_write = |path: &str| access(path, AccessFlags::W_OK).is_ok();
    exists() && (Uid::effective().is_root() || may_write(SOCKET) || may_write(DATA_DIR))
}

/// Checks a default address, which the user has not chosen with a flag. Other addresses always pass.
///
/// # Errors
/// This host has an installed agent, and the listener belongs neither to its user, nor to root, nor to the caller.
pub(super) fn check_listener(addr: &str) -> Result<(), Failure> {
    let (port, flag) = match addr {
        "127.0.0.1:7373" => (7373, "-rpc-addr"),
        "127.0.0.1:8500" | "localhost:8500" => (8500, "-http-addr"),
        _ => return Ok(()),
    };
    if !exists() {
        return Ok(());
    }
    let agent_user = Path::new(DATA_DIR).metadata().ok().map(|it| it.uid());
    let is_trusted =
        |user: &u32| [Some(0), Some(Uid::effective().as_raw()), agent_user].contains(&Some(*user));
    match os::loopback_listener_user(port).filter(|user| !is_trusted(user)) {
        None => Ok(()),
        Some(user) => Err(Failure::Line(format!(
            "Error: {addr} belongs to a process of user {user}, and not to the agent from `tidings setup`, so nothing \
             was sent to it. Check `systemctl status tidings`, or pass {flag}={addr} if you mean that process"
        ))),
    }
}
