//! Updates of this node's tags.

use alloc::string::String;
use alloc::vec::Vec;

use crate::cluster::Cluster;
use crate::context::Context;
use crate::interface::command::{CommandError, Reply, Token};
use crate::members::tags::Tags;
use crate::serf::{Serf, Wait, reply};
use crate::swim::Swim;
use crate::wire::limits::META_MAX;

impl Serf {
    /// Changes this node's tags: deletions first, then insertions.
    pub(crate) fn update_tags(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &mut Swim,
        token: Token,
        tags: Tags,
    ) -> Result<(), CommandError> {
        if tags.encoded_len(cx.config.protocol) > META_MAX {
            return Err(CommandError::TagsTooLarge);
        }
        let waiter = cluster
            .members
            .others_alive()
            .then(|| self.wait(cx, Wait::Command { token, late: CommandError::UpdateTimedOut }));
        if waiter.is_none() {
            reply(cx, token, Ok(Reply::Done));
        }
        swim.set_tags(cx, cluster, tags, waiter);
        Ok(())
    }
}

/// The result of a command that changes tags.
pub(crate) fn edited_tags(
    current: &Tags,
    delete: Vec<String>,
    set: Vec<(String, String)>,
    replace: bool,
) -> Tags {
    let mut tags = if replace { Tags::new() } else { current.clone() };
    for key in delete {
        tags.remove(&key);
    }
    for (key, value) in set {
        tags.insert(key, value);
    }
    tags
}
