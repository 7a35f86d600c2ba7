//! Tests another address that claims this node's name (`core/docs/registry.md#duplicate-names`).

use alloc::boxed::Box;

use super::address_conflict::{Claim, Holder};
use crate::context::Context;
use crate::members::member::Member;
use crate::members::table::Members;
use crate::swim::Swim;
use crate::transport::Transport;

impl Swim {
    /// Another address claims the name, and is about to be pinged.
    pub(super) fn on_rival(&mut self, cx: &Context, members: &mut Members, claim: Claim) {
        if cx.config.registry.enabled {
            self.rival = Some(Box::new(claim));
        }
        members.local.doubt_if_untested(cx);
    }

    /// A peer lists the name at this node's address. The peer may be in the minority, so the rival is tested again.
    pub(super) fn on_listed_by_peer(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        own: &Member,
    ) {
        if !members.local.is_name_in_doubt()
            || members.local.is_name_vote_running()
            || self.is_name_contested(members)
        {
            return;
        }
        match self.rival.clone().filter(|_| cx.config.members.resolve_conflicts) {
            Some(rival) => {
                if self.ping_holder(cx, members, transport, own, &rival.about(own.name())) == Holder::Silent {
                    members.confirm_own_name(cx);
                }
            }
            None => members.confirm_own_name(cx),
        }
    }
}
