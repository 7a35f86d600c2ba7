//! Names that go to another address (`core/docs/gossip.md#changed-addresses`).
//!
//! A member that left, or died long enough ago, may come back at another address with nothing of what it
//! knew. So its claim counts even at an incarnation that is not higher: the one exception to the rules
//! of precedence. Without those rules claims may replace each other for ever: "here", "left", "there",
//! "left" and "here" again at one incarnation, if nobody has the name any more who could refute. (In the
//! original three packets set off a storm that does not end.) So the exception is made once: until the
//! older claims must have died down, the name goes to another address only by a higher incarnation.
//!
//! The name of any other member is [contested](super::address_conflict).

use crate::context::Context;
use crate::swim::Swim;
use crate::swim::claims::address_conflict::Holder;
use crate::swim::table::claim::AliveClaim;
use crate::swim::table::member::{Member, State};
use crate::timers::Key;

/// What a claim of a member's name at another address comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AddressChange {
    /// The name goes to the other address.
    Valid,
    /// The claim is older than another takeover of the name.
    Outdated,
    /// The address that had the name is asked first.
    Pending,
    /// The member has not given up its name.
    Conflict,
}

impl Swim {
    /// Whether another address may take over a member's name. A claim to the own name is valid if nobody is at
    /// that address: then it only remains to refute it.
    pub(crate) fn takeover(
        &mut self,
        cx: &mut Context,
        member: &Member,
        claim: &AliveClaim<'_>,
    ) -> AddressChange {
        let newer = claim.incarnation > member.incarnation;
        let about_us = *claim.name == *self.me;
        if !about_us && !newer && cx.timers.is_set(&taken_over(member)) {
            return AddressChange::Outdated;
        }
        if self.is_free(cx, member) {
            return AddressChange::Valid;
        }
        match self.ping_holder(cx, member, claim) {
            Holder::Silent if newer || about_us => AddressChange::Valid,
            // The member will say more as soon as it knows what was said before.
            Holder::Silent => AddressChange::Outdated,
            Holder::Asked => AddressChange::Pending,
            Holder::Unknown => AddressChange::Conflict,
        }
    }

    /// Whether a member has left its name to whoever claims it.
    fn is_free(&self, cx: &Context, member: &Member) -> bool {
        let reclaim = cx.config.members.dead_reclaim;
        match member.state {
            State::Left => true,
            State::Dead if !reclaim.is_zero() => {
                self.members.departed(member.name()).is_some_and(|gone| cx.now.since(gone.since) > reclaim)
            }
            _ => false,
        }
    }

    /// A name goes to another address: not again at an incarnation that is not higher, for as long as SWIM
    /// remembers members that are gone.
    pub(crate) fn forbid_repeat(&self, cx: &mut Context, member: &Member) {
        cx.timers.set(taken_over(member), cx.now + cx.config.gossip.to_the_dead);
    }
}

fn taken_over(member: &Member) -> Key {
    Key::AddressChanged(member.identity.name.clone())
}
