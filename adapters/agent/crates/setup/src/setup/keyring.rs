//! Decides whether a host gets the bundle's gossip key. The agent updates its keyring during a rotation, so the keyring is
//! usually as new as the bundle, or newer.

use std::os::unix::fs::MetadataExt as _;

use tidings_agent_command::terminal::{Failure, Terminal};
use tidings_agent_config::read_intact_keyring;

use super::layout::Layout;
use crate::bundle::Bundle;
use crate::files::digest;
use crate::{error, shell_word};

/// Why the keyring has to be written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NewKeyring {
    Missing,
    /// The host has missed a rotation.
    Retired,
}

impl NewKeyring {
    /// `is_new_bundle`: the host has not installed this generation yet. An installed bundle knows less than the agent does,
    /// because the cluster may have gone back to an earlier key since.
    pub(super) fn needed(
        bundle: &Bundle,
        is_new_bundle: bool,
        layout: &Layout,
        terminal: &mut Terminal<'_>,
    ) -> Result<Option<NewKeyring>, Failure> {
        let path = layout.keyring();
        if !path.exists() {
            return Ok(Some(NewKeyring::Missing));
        }
        let keys = read_intact_keyring(&path).map_err(|why| {
            error(format_args!(
                "cannot use {}: {why}. Stop the agent, and delete the file to get the bundle's gossip key",
                path.display()
            ))
        })?;
        if path.metadata().is_ok_and(|it| it.mode() & 0o077 != 0) {
            // This only warns, because the agent owns the file, and may be replacing it.
            terminal.warn(format_args!(
                "other users may be able to read the gossip key. Run: chmod 600 {}",
                shell_word(path.display())
            ));
        }
        let is_retired = |key: &String| bundle.retired_gossip_keys.contains(&digest(key));
        if is_retired(&keys[0]) && is_new_bundle {
            return Ok(Some(NewKeyring::Retired));
        } else if is_retired(&keys[0]) {
            terminal.warn(format_args!(
                "keeping this host's gossip key, although the bundle lists it as retired. If the cluster has gone back to that \
                 key, run `tidings init -update`. If this host is cut off, stop its agent, delete {}, and run this command again",
                path.display()
            ));
        } else if keys.iter().any(is_retired) {
            terminal.warn("this host still accepts a retired gossip key. Run `tidings keys -rotate`, and then `tidings init -update`");
        } else if keys[0] != bundle.gossip_key {
            terminal.warn("keeping this host's gossip key, which is not the bundle's. After a rotation, run `tidings init -update`, or new hosts cannot join");
        }
        Ok(None)
    }

    pub(super) fn reason(self) -> &'static str {
        match self {
            NewKeyring::Missing => "its keyring is missing",
            NewKeyring::Retired => "it has a retired gossip key",
        }
    }

    /// The error for an agent whose key works, which the bundle's key might not.
    pub(super) fn refusal(self, peers: usize) -> Failure {
        let advice = match self {
            NewKeyring::Missing => {
                "Run `tidings init -update`, stop the agent, and run this command with the resulting bundle"
            }
            NewKeyring::Retired => {
                "If the cluster has gone back to that key, get a new bundle with `tidings init -update`. If these hosts have \
                 all missed a rotation, stop the agent and run this command again"
            }
        };
        error(format_args!(
            "nothing was changed. The agent needs the bundle's gossip key, because {}, but a new key could cut it off from \
             the members that it reaches now ({peers}). {advice}",
            self.reason()
        ))
    }
}
