//! Members of a snapshot that do not come back after a restart (`core/docs/serf.md#snapshot`).
//!
//! After a power cut no running member has seen them alive, so no probe would ever find them failed.

use alloc::sync::Arc;

use bytes::Bytes;

use crate::context::Context;
use crate::interface::event::MemberEventKind;
use crate::interface::lamport::LamportTime;
use crate::members::member::{Identity, Member, State, Status, Versions};
use crate::members::table::Members;
use crate::serf::Serf;
use crate::serf::members::intent::IntentKind;
use crate::swim::claims::admission::allowed;

impl Serf {
    /// Adds the members that only the snapshot knows to the view, as failed.
    pub(crate) fn report_missing(&mut self, cx: &mut Context, members: &mut Members) {
        let Some(snapshot) = self.snapshot.as_ref().filter(|_| !self.leaving.is_leaving()) else { return };
        for (name, addr) in snapshot.members().clone() {
            if let Some(member) = members.get(&name).cloned() {
                // A peer has told of its departure, but the last thing that the application heard was its join.
                match (members.mark_reported(&name), member.status) {
                    (true, Status::Failed) => self.report_failure(cx, member),
                    (true, _) => self.snapshot_member(cx, members, MemberEventKind::Leave, &member),
                    (false, _) => {}
                }
                continue;
            }
            if members.len() >= cx.config.members.max {
                continue;
            }
            let versions = Versions::ours(cx.config.protocol);
            let member = Member {
                hash: members.hash(&name),
                identity: Arc::new(Identity::new(name.clone(), addr, Bytes::new(), versions)),
                status: Status::None,
                status_ltime: LamportTime(0),
                incarnation: 0,
                // SWIM does not gossip about it, and any alive message brings it back.
                state: State::Forgotten,
            };
            let intent = self.early_intent(&name);
            let has_left =
                intent.is_some_and(|it| it.kind == IntentKind::Leave) || self.pruned(&name).is_some();
            // At the local address it is a former name of this node.
            if has_left || addr == members.local.addr || !allowed(cx, addr) {
                self.snapshot_member(cx, members, MemberEventKind::Leave, &member);
                continue;
            }
            let ltime = intent.map_or(LamportTime(0), |it| it.ltime);
            let member = self.set_status(cx, members, &member, Status::Failed, ltime);
            // It may have crashed together with this node.
            members.mark_departed(&name, cx.now, false, Some(cx.now));
            self.report_failure(cx, member);
        }
    }

    /// The member stays in the snapshot until it is reaped, so a node that starts twice without a network can rejoin.
    fn report_failure(&mut self, cx: &mut Context, member: Member) {
        cx.metrics.members_failed += 1;
        self.deliver_member_event(cx, MemberEventKind::Failed, member);
    }
}
