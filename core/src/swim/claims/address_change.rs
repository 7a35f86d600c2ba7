//! Whether a member's name may move to another address (`core/docs/gossip.md#changed-addresses`).
//!
//! A member that left, or died long enough ago, may return at another address without its state. So its claim counts
//! even without a higher incarnation: the only exception to precedence. If no owner is left to refute, claims at one
//! incarnation could then replace each other for ever: "here", "left", "there", "left", "here". (In memberlist three
//! packets start an endless storm.) So the exception applies once: until older claims have died down, a further move
//! needs a higher incarnation.
//!
//! A claim to any other member's name is an [address conflict](super::address_conflict).

use crate::context::Context;
use crate::context::timers::Key;
use crate::members::claim::AliveClaim;
use crate::members::member::{Member, State};
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::claims::address_conflict::Holder;
use crate::transport::Transport;

/// The verdict on a claim of a member's name at another address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressChange {
    /// The name goes to the other address.
    Valid,
    /// The claim predates another move of the name.
    Outdated,
    /// The old address is being pinged.
    Pending,
    /// The member has not given up its name.
    Conflict,
}

impl Swim {
    /// Decides whether another address may take over a member's name. A claim to this node's name is valid if that
    /// address does not answer, and then only needs a refutation.
    pub(crate) fn takeover(
        &mut self,
        cx: &mut Context,
        members: &mut Members,
        transport: &mut Transport,
        member: &Member,
        claim: &AliveClaim<'_>,
    ) -> AddressChange {
        let newer = claim.incarnation > member.incarnation;
        let about_us = *claim.name == *members.local.name;
        if !about_us && !newer && cx.timers.is_set(&taken_over(member)) {
            return AddressChange::Outdated;
        }
        if is_free(cx, members, member) {
            return AddressChange::Valid;
        }
        match self.ping_holder(cx, members, transport, member, claim) {
            Holder::Silent if newer || about_us => AddressChange::Valid,
            // The member will raise its incarnation once it learns the old one.
            Holder::Silent => AddressChange::Outdated,
            Holder::Pinged => AddressChange::Pending,
            Holder::Unknown => AddressChange::Conflict,
        }
    }
}

fn taken_over(member: &Member) -> Key {
    Key::AddressChanged(member.identity.name.clone())
}

/// Whether any address may claim the member's name.
fn is_free(cx: &Context, members: &Members, member: &Member) -> bool {
    let reclaim = cx.config.members.dead_reclaim;
    match member.state {
        State::Left => true,
        State::Dead if !reclaim.is_zero() => {
            members.departed(member.name()).is_some_and(|departed| cx.now.since(departed.since) > reclaim)
        }
        _ => false,
    }
}

/// Requires a higher incarnation for the name's next move, for as long as SWIM remembers departed members.
pub(crate) fn forbid_repeat(cx: &mut Context, member: &Member) {
    cx.timers.set(taken_over(member), cx.now + cx.config.gossip.to_the_dead);
}
