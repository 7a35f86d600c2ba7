//! Whether this node may publish records under its name (`core/docs/registry.md#duplicate-names`).
//!
//! Records carry only their owner's name, and those of a later start replace all earlier ones. Peers therefore cannot tell
//! a duplicate's records from those of a restarted member, and the duplicate itself has to hold them back.
//!
//! A node's name is in doubt if the first member list that it receives has the name at another address, or if the node
//! loses the vote. Such a node neither gossips records nor takes part in anti-entropy, and it does not announce a
//! leave. The doubt ends when the other address stops responding to pings, or when the node wins a vote. The node
//! repeats that test whenever a peer lists the name at the node's own address. The member that had the name first keeps
//! publishing throughout.

use alloc::boxed::Box;

use super::address_conflict::{Claim, Holder};
use crate::context::Context;
use crate::swim::table::member::Member;
use crate::swim::{Notice, Swim};

#[derive(Clone, Debug, Default)]
pub(crate) struct OwnName {
    standing: Standing,
    /// The node has lost a vote, and has not won the name back.
    is_lost: bool,
    /// The latest claim to the name from another address.
    rival: Option<Box<Claim>>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Standing {
    /// The node has not met another member yet.
    #[default]
    Untested,
    /// The node had the name first. It keeps publishing during a vote, or a duplicate that restarts in a loop would
    /// freeze its health checks.
    Held,
    /// The name was in use when the node joined, or the node has lost a vote.
    InDoubt,
}

impl OwnName {
    /// Always `false` without a registry.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.standing == Standing::InDoubt
    }

    pub(crate) const fn is_lost(&self) -> bool {
        self.is_lost
    }

    /// Another address claims the name, and is about to be pinged.
    pub(super) fn on_rival(&mut self, cx: &Context, claim: Claim) {
        if cx.config.registry.enabled {
            self.rival = Some(Box::new(claim));
        }
        if self.standing == Standing::Untested {
            self.doubt(cx);
        }
    }

    fn doubt(&mut self, cx: &Context) {
        if cx.config.registry.enabled && !bug!(cx, PublishesAsDuplicate) {
            self.standing = Standing::InDoubt;
        }
    }
}

impl Swim {
    /// Called after a whole message or member list is merged, so that a rival in the same list is seen first.
    pub(crate) fn establish_own_name(&mut self) {
        if self.own_name.standing == Standing::Untested && self.others_alive() {
            self.own_name.standing = Standing::Held;
        }
    }

    /// The rival has responded. If it had the name first, this node owns no keys, even before the vote has ended.
    pub(crate) fn on_rival_alive(&mut self) {
        if self.own_name.is_in_doubt() {
            self.members.set_duplicate(true);
        }
    }

    pub(crate) fn lose_own_name(&mut self, cx: &Context) {
        self.own_name.doubt(cx);
        self.own_name.is_lost = true;
        self.members.set_duplicate(true);
    }

    /// The rival is gone, or this node has won the vote.
    pub(crate) fn confirm_own_name(&mut self) {
        self.own_name.is_lost = false;
        self.members.set_duplicate(false);
        if self.own_name.is_in_doubt() {
            self.own_name.standing = Standing::Held;
            self.notices.push(Notice::OwnNameConfirmed);
        }
    }

    /// A peer lists the name at this node's address. The peer may be in the minority, so the rival is tested again.
    pub(super) fn on_listed_by_peer(&mut self, cx: &mut Context, own: &Member) {
        if !self.own_name.is_in_doubt() || self.name_vote_running || self.is_name_contested() {
            return;
        }
        match self.own_name.rival.clone().filter(|_| cx.config.members.resolve_conflicts) {
            Some(rival) => {
                if self.ping_holder(cx, own, &rival.about(own.name())) == Holder::Silent {
                    self.confirm_own_name();
                }
            }
            None => self.confirm_own_name(),
        }
    }
}
