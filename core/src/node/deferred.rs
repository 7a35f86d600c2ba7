//! Replies that are delayed until their command has taken effect.

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;

use crate::cluster::Cluster;
use crate::context::{Context, reply};
use crate::gossip::random::Class;
use crate::interface::command::{Command, CommandError, Reply, Token};
use crate::interface::time::Time;
use crate::members::table::Members;
use crate::swim::Swim;

/// Maximum number of commands that wait for a join.
const HELD_MAX: usize = 1024;

#[derive(Clone, Debug, Default)]
pub(crate) struct Deferred(Vec<DeferredReply>);

#[derive(Clone, Debug)]
enum DeferredReply {
    /// Waits for the first gossip round with an update of these classes, or for `until`: a program may exit as soon as
    /// it has the reply.
    Update { token: Token, classes: &'static [Class], until: Time },
    /// Waits until it is known whether another live member has this node's name.
    Join { token: Token, reply: Reply },
    /// The command itself waits until the first attempt to join has ended.
    Held { token: Token, command: Box<Command> },
}

impl Deferred {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A command has issued an update of one of these classes.
    pub(crate) fn until_sent(
        &mut self,
        cx: &mut Context,
        members: &Members,
        token: Token,
        classes: &'static [Class],
    ) {
        if members.others_alive() {
            self.0.push(DeferredReply::Update { token, classes, until: cx.now + cx.config.gossip.interval });
        } else {
            reply(cx, token, Ok(Reply::Done));
        }
    }

    /// Delays the reply to a successful join.
    pub(crate) fn join(&mut self, token: Token, reply: Reply) {
        self.0.push(DeferredReply::Join { token, reply });
    }

    /// Keeps a command for [`take_commands`](Self::take_commands), or rejects it if too many are waiting.
    pub(crate) fn hold(&mut self, cx: &mut Context, token: Token, command: Command) {
        if self.0.len() >= HELD_MAX {
            let text =
                format!("{HELD_MAX} events and queries are waiting for this node to join; try again later");
            return reply(cx, token, Err(CommandError::Invalid(text)));
        }
        self.0.push(DeferredReply::Held { token, command: Box::new(command) });
    }

    pub(crate) fn holds_commands(&self) -> bool {
        self.0.iter().any(|it| matches!(it, DeferredReply::Held { .. }))
    }

    /// Removes the held commands, oldest first.
    pub(crate) fn take_commands(&mut self) -> Vec<(Token, Command)> {
        let mut commands = Vec::new();
        for waiting in core::mem::take(&mut self.0) {
            match waiting {
                DeferredReply::Held { token, command } => commands.push((token, *command)),
                other => self.0.push(other),
            }
        }
        commands
    }

    /// Another living member has this node's name.
    pub(crate) fn on_name_taken(&mut self, cx: &mut Context, name: &str) {
        self.0.retain(|waiting| match waiting {
            DeferredReply::Join { token, reply: Reply::Joined { contacted, .. } } => {
                let (name, contacted) = (name.into(), *contacted);
                reply(cx, *token, Err(CommandError::NameTaken { name, contacted }));
                false
            }
            DeferredReply::Join { .. } | DeferredReply::Update { .. } | DeferredReply::Held { .. } => true,
        });
    }

    /// Sends the replies that are due.
    pub(crate) fn settle(&mut self, cx: &mut Context, cluster: &Cluster, swim: &Swim) {
        let is_name_settled = !swim.is_name_contested(&cluster.members);
        self.0.retain(|waiting| {
            let (is_due, token, answer) = match waiting {
                DeferredReply::Update { token, classes, until } => {
                    (cluster.gossip.has_sent(classes) || *until <= cx.now, *token, Reply::Done)
                }
                DeferredReply::Join { token, reply } => (is_name_settled, *token, reply.clone()),
                DeferredReply::Held { .. } => return true,
            };
            if is_due {
                reply(cx, token, Ok(answer));
            }
            !is_due
        });
        if self.0.is_empty() {
            // An idle node holds no allocation.
            self.0 = Vec::new();
        }
    }
}
