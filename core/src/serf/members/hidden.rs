//! Live members that a Serf agent has pruned (`core/docs/serf.md#removing-a-member`).
//!
//! The agent hides such a member until the member reintroduces itself. The member normally learns of this from the
//! prune, but gossip may miss it. The agent's push/pull shows it too: the member is alive there, and has no status time.

use alloc::collections::BTreeSet;

use crate::cluster::Cluster;
use crate::collections::shared_code::InsertAll as _;
use crate::context::Context;
use crate::members::member::{Member, State, Status};
use crate::serf::{Serf, user_message};
use crate::wire::message::PushNode;
use crate::wire::serf_message::{Leave, PushPull};

/// Members that are notified per push/pull.
const NOTICES_MAX: usize = 16;

impl Serf {
    /// Makes the Tidings members that a peer hides reintroduce themselves. `nodes` and `state` are the two parts of the
    /// peer's push/pull.
    pub(crate) fn notify_hidden_members<'a>(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        nodes: impl Iterator<Item = PushNode<'a>>,
        state: &PushPull<'_>,
    ) {
        let members = &cluster.members;
        // A Serf agent has neither a registry nor ring gossip.
        if !state.registry.is_empty() || members.all_on_rings(cx) {
            return;
        }
        let me = &*members.local.name;
        let names = state.status_ltimes.clone().take(cx.config.members.max).map(|(name, _)| name);
        // If no other member is known to run Tidings, only this node's name matters.
        let knows_others = members.others_with_registry() > 0
            || members.view().on_rings() > usize::from(cx.config.gossip.rings);
        if !knows_others && names.clone().any(|name| name == me) {
            return;
        }
        let listed: BTreeSet<&str> = names.insert_all();
        let can_return = |member: &&Member| {
            let is_tidings = member.identity.keeps_registry() || member.identity.on_rings();
            member.status == Status::Alive && (is_tidings || member.name() == me)
        };
        let hidden = nodes.filter(|node| node.state == State::Alive && !listed.contains(node.name));
        for member in hidden.filter_map(|node| members.get(node.name)).filter(can_return).take(NOTICES_MAX) {
            if member.name() == me {
                self.reassert_membership(cx, members);
            } else {
                // Only the member itself reacts to an intent that is no newer than its status.
                let leave = Leave { ltime: member.status_ltime, node: member.name(), prune: true };
                let bytes = user_message(|out| leave.encode(out));
                cluster.transport.packets.send_direct(cx, member.addr(), &bytes);
            }
        }
    }
}
