//! Whoever accuses a member at an incarnation that it has left behind has missed its refutation, and is told
//! (`core/docs/gossip.md#refuting`). In the original it learns of it by a push/pull, or declares the member dead before.

use alloc::sync::Arc;

use crate::context::Context;
use crate::swim::Swim;
use crate::swim::table::claim::Accusation;
use crate::swim::table::member::{Identity, Incarnation, State};
use crate::trace::Cause;
use crate::wire::compound::Compound;
use crate::wire::limits::{COMPOUND_PART_OVERHEAD, CRC_OVERHEAD};

/// What the sender of the packet being read has missed.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingRefutations {
    /// `None`: nothing.
    to: Option<Arc<Identity>>,
    alive: Compound,
}

impl Swim {
    /// Takes down that an accusation is older than the incarnation `held`, if it came from the accuser itself. Others have
    /// it from somebody.
    pub(crate) fn queue_refutation(&mut self, cx: &Context, accusation: &Accusation<'_>, held: Incarnation) {
        // Most accusations that do not count are no older, but repeated.
        if accusation.incarnation >= held {
            return;
        }
        let Cause::Packet(from) = cx.cause else { return };
        // Told by chance, an accusation reaches many, who would all answer; on rings it may not reach its member.
        let answers = *accusation.node == *self.me || cx.config.gossip.rings;
        if !answers || accusation.node == accusation.from {
            return;
        }
        let accuser = self.members.known(accusation.from).filter(|accuser| accuser.addr() == from);
        let Some(accuser) = accuser.map(|accuser| accuser.identity.clone()) else { return };
        // An accusation raises the incarnation held: only that of a member held alive is surely one it gave itself.
        let accused = self.members.known(accusation.node).filter(|accused| accused.state == State::Alive);
        let Some(accused) = accused.cloned() else { return };
        let (alive, room) = (self.alive(cx, &accused), self.room(cx, CRC_OVERHEAD));
        let corrections = &mut self.packets.scratch().corrections;
        // What fits no more, the accuser hears when it says it again, or with a push/pull.
        if corrections.alive.encoded_len() + 2 * COMPOUND_PART_OVERHEAD + alive.len() <= room {
            corrections.alive.push(&alive);
            corrections.to = Some(accuser);
        }
    }

    /// Tells the sender of the packet that was read what it has missed.
    pub(crate) fn send_refutations(&mut self, cx: &mut Context) {
        let Some(to) = self.packets.scratch().corrections.to.take() else { return };
        let scratch = self.packets.scratch();
        core::mem::swap(&mut scratch.parts, &mut scratch.corrections.alive);
        scratch.corrections.alive.clear();
        self.finish_ring_packet(cx, &to);
    }
}
