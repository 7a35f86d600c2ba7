//! The originator streams a large message to each member that does not answer its [offer](super::large_messages): Serf
//! agents, and members that missed the offer.
//!
//! Serf agents would queue such a message for gossip, where it never fits a packet and stays for ever. So a query is
//! flagged as not to be forwarded, and an event is sent as a push/pull with nothing else.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;
use core::time::Duration;

use bytes::Bytes;

use crate::collections::shared_code::InsertAll as _;
use crate::context::Context;
use crate::interface::event::QueryId;
use crate::members::member::{Member, Status};
use crate::members::table::{Members, Name};
use crate::serf::Serf;
use crate::serf::queries::transfer::Transfer;
use crate::transport::Transport;
use crate::wire::frame;
use crate::wire::message::PushNode;
use crate::wire::serf_message::{self as serf, Filter, SerfType, encode_push_pull};

/// The reply to a push/pull has all buffered events. If they exceed this size, large events are left to the periodic
/// push/pull.
const ANSWERS_MAX: usize = 1 << 20;
/// How long an event is pushed; by then the periodic push/pull has carried it.
const EVENT_TIME: Duration = Duration::from_secs(30);

impl Serf {
    /// Sends a large message of this node to all members that have not answered its offer. `body` begins with Serf's
    /// type byte.
    pub(crate) fn push_to_unreached(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        offer: QueryId,
        body: &[u8],
    ) {
        let Some(answered) = self.open.get(&offer).map(|open| &open.responses) else { return };
        let lack = |member: &&Member| {
            member.status == Status::Alive
                && *member.name() != *members.local.name
                && !answered.contains(member.name())
        };
        let others = members.trie().iter().filter(lack);
        let others: Vec<Name> = others.map(|member| member.identity.name.clone()).collect();
        let Some((&kind, message)) = body.split_first() else { return };
        let mut frame = Vec::with_capacity(body.len() + 64);
        let (others, until, query) = if kind == SerfType::Query as u8 {
            let Ok(mut query) = serf::Query::decode(message) else { return };
            let id = QueryId { ltime: query.ltime, id: query.id };
            let Some(deadline) = self.open.get(&id).map(|open| open.deadline) else { return };
            let named = named(&query);
            let addressed = |name: &Name| named.as_ref().is_none_or(|named| named.contains(&**name));
            let others: Vec<Name> = others.into_iter().filter(addressed).collect();
            query.flags |= serf::Query::NO_BROADCAST;
            let mut copy = Vec::with_capacity(body.len());
            query.encode(&mut copy);
            frame::encode_user(&copy, &mut frame);
            if let Some(open) = self.open.get_mut(&id) {
                let silent = |name: &&Name| !open.acks.contains(*name) && !open.responses.contains(*name);
                open.unreached = others.iter().filter(silent).cloned().insert_all();
            }
            (others, deadline, Some(id))
        } else {
            let Ok(event) = serf::UserEvent::decode(message) else { return };
            if self.events.bytes() > ANSWERS_MAX {
                return;
            }
            let slot = Some((event.ltime, iter::once((event.name, event.payload))));
            let mut state = Vec::with_capacity(body.len() + 64);
            let (clocks, event) = (self.clocks.now(), iter::once(slot));
            encode_push_pull(clocks, iter::empty(), iter::empty(), event, &[], &mut state);
            frame::encode_push_pull(false, iter::empty::<PushNode<'_>>(), &state, &mut frame);
            (others, cx.now + EVENT_TIME, None)
        };
        let frame = Bytes::from(frame);
        for to in others {
            let copy = Transfer::new(to, frame.clone(), until);
            self.transfer(cx, members, transport, Transfer { offer: Some(offer), query, ..copy });
        }
    }
}

/// The members in a query's node filter; `None`: it has none.
fn named<'a>(query: &serf::Query<'a>) -> Option<BTreeSet<&'a str>> {
    let lists = query.filters.iter().filter_map(|filter| match filter {
        Ok(Filter::Nodes(names)) => Some(names),
        _ => None,
    });
    let mut lists = lists.peekable();
    lists.peek()?;
    Some(lists.flatten().insert_all())
}
