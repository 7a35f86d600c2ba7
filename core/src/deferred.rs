//! Commands that are answered a moment later: when what their answer promises is so.

use alloc::vec::Vec;

use crate::command::{CommandError, Reply, Token};
use crate::context::{Context, reply};
use crate::swim::Swim;
use crate::swim::spreading::gossip::Class;
use crate::time::Time;

/// Commands whose answer waits.
#[derive(Clone, Debug, Default)]
pub(crate) struct Deferred(Vec<Waiting>);

#[derive(Clone, Debug)]
enum Waiting {
    /// An update of these classes: until the first round of gossip that has it was sent, or this moment at the latest. A program may end
    /// as soon as it has the answer.
    Update { token: Token, classes: &'static [Class], until: Time },
    /// A join: until it is known whether another living member has this node's name.
    Join { token: Token, reply: Reply },
}

impl Deferred {
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A command has issued an update of one of these classes.
    pub(crate) fn until_sent(
        &mut self,
        cx: &mut Context,
        swim: &Swim,
        token: Token,
        classes: &'static [Class],
    ) {
        if swim.others_alive() {
            self.0.push(Waiting::Update { token, classes, until: cx.now + cx.config.gossip.interval });
        } else {
            reply(cx, token, Ok(Reply::Done));
        }
    }

    /// A join has worked.
    pub(crate) fn join(&mut self, token: Token, reply: Reply) {
        self.0.push(Waiting::Join { token, reply });
    }

    /// Another living member has this node's name.
    pub(crate) fn on_name_taken(&mut self, cx: &mut Context) {
        self.0.retain(|waiting| match waiting {
            Waiting::Join { token, reply: Reply::Joined { contacted, .. } } => {
                let (name, contacted) = (cx.config.name.clone(), *contacted);
                reply(cx, *token, Err(CommandError::NameTaken { name, contacted }));
                false
            }
            Waiting::Join { .. } | Waiting::Update { .. } => true,
        });
    }

    /// Answers what can be answered by now.
    pub(crate) fn settle(&mut self, cx: &mut Context, swim: &Swim) {
        let is_sure = !swim.is_name_contested();
        self.0.retain(|waiting| {
            let (is_due, token, answer) = match waiting {
                Waiting::Update { token, classes, until } => {
                    (swim.has_sent(classes) || *until <= cx.now, *token, Reply::Done)
                }
                Waiting::Join { token, reply } => (is_sure, *token, reply.clone()),
            };
            if is_due {
                reply(cx, token, Ok(answer));
            }
            !is_due
        });
        if self.0.is_empty() {
            // An idle node keeps no room for it.
            self.0 = Vec::new();
        }
    }
}
