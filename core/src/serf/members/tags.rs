//! Updates of this node's tags.

use alloc::string::String;
use alloc::vec::Vec;

use crate::context::Context;
use crate::interface::command::{CommandError, Reply, Token};
use crate::serf::{Serf, Wait, reply};
use crate::swim::Swim;
use crate::wire::limits::META_MAX;

impl Serf {
    /// Changes this node's tags: deletions first, then insertions.
    pub(crate) fn update_tags(
        &mut self,
        cx: &mut Context,
        swim: &mut Swim,
        token: Token,
        delete: Vec<String>,
        set: Vec<(String, String)>,
        replace: bool,
    ) -> Result<(), CommandError> {
        let mut tags = if replace { crate::Tags::new() } else { swim.tags.clone() };
        for key in delete {
            tags.remove(&key);
        }
        for (key, value) in set {
            tags.insert(key, value);
        }
        if tags.encoded_len(cx.config.protocol) > META_MAX {
            return Err(CommandError::TagsTooLarge);
        }
        let waiter = swim
            .others_alive()
            .then(|| self.wait(cx, Wait::Command { token, late: CommandError::UpdateTimedOut }));
        if waiter.is_none() {
            reply(cx, token, Ok(Reply::Done));
        }
        swim.set_tags(cx, tags, waiter);
        Ok(())
    }
}
