//! Declining a query: a member reports that it will not respond, so that the originator need not wait for it
//! (`core/docs/serf.md#queries`).
//!
//! The message is an ack whose ID has [`DECLINED`] set. Releases that do not know it find no such query, and drop it
//! silently; a flag would make them count an ack. Serf agents would log a warning, so they are never sent one.

use crate::cluster::Cluster;
use crate::context::Context;
use crate::interface::command::{CommandError, Reply};
use crate::interface::event::QueryId;
use crate::members::member::Member;
use crate::serf::Serf;
use crate::serf::queries::open_queries::ReturnAddress;
use crate::serf::queries::tidings_only::emulates_serf;
use crate::wire::serf_message::QueryResponse;

/// The IDs of queries have 31 bits.
const DECLINED: u32 = 1 << 31;

/// Whether a message declines a query.
pub(super) const fn is_decline(response: &QueryResponse<'_>) -> bool {
    response.is_ack() && response.id & DECLINED != 0
}

impl Serf {
    /// The application will not respond to a query.
    pub(crate) fn decline(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        id: QueryId,
    ) -> Result<Reply, CommandError> {
        let pending = self.pending.get_mut(&id).filter(|pending| pending.deadline > cx.now);
        let pending = pending.ok_or(CommandError::PastDeadline)?;
        if core::mem::replace(&mut pending.responded, true) {
            return Err(CommandError::AlreadyResponded);
        }
        let back = ReturnAddress { id: QueryId { id: id.id | DECLINED, ..id }, ..pending.back.clone() };
        let is_tidings = |member: &Member| member.identity.on_rings() || member.identity.keeps_registry();
        let is_understood =
            back.to == cluster.members.local.addr || cluster.members.get(&back.node).is_some_and(is_tidings);
        if is_understood && !emulates_serf(&cx.config) {
            self.send_response(cx, cluster, &back, None)?;
        }
        Ok(Reply::Done)
    }

    /// A member has declined a query of this node.
    pub(super) fn on_decline(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        decline: &QueryResponse<'_>,
    ) {
        let id = QueryId { ltime: decline.ltime, id: decline.id & !DECLINED };
        if self.open.get_mut(&id).is_some_and(|open| open.awaited.on_reply(decline.from, false)) {
            self.on_query_over(cx, cluster, id);
        }
    }
}
