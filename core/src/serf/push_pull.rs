//! The Serf layer's part of a push/pull (`core/docs/serf.md#lamport-clocks`).
//!
//! A push/pull can overtake a leave intent, and its receiver applies each status time as a join intent. For a member
//! that is leaving, it therefore carries the time just before the leave, so that the leave intent still takes effect.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;

use crate::cluster::Cluster;
use crate::collections::shared_code::InsertAll as _;
use crate::context::Context;
use crate::gossip::random::Class;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::members::member::{Member, Status};
use crate::serf::events::dedup::EVENTS_PER_TIME_MAX;
use crate::serf::{Serf, user_message};
use crate::wire::serf_message::{Join, Leave, PushPull, UserEvent, encode_push_pull};

impl Serf {
    /// Encodes the user state of a push/pull for these members. `registry` is the registry's digest, empty without one.
    pub(crate) fn encode_state<'m>(
        &'m self,
        members: impl Iterator<Item = &'m Member> + Clone,
        registry: &[u8],
        out: &mut Vec<u8>,
    ) {
        let members = || members.clone().filter(|member| member.status != Status::None);
        let left = members().filter(|member| member.status == Status::Left);
        let events = self.events.slots().map(|slot| {
            slot.map(|(ltime, events)| (ltime, events.iter().map(|event| (&*event.name, &*event.payload))))
        });
        encode_push_pull(
            self.clocks.now(),
            members().map(|member| (member.name(), member.pushed_ltime())),
            left.map(|member| member.name()),
            events,
            registry,
            out,
        );
    }

    /// Encodes clocks, events and registry for comparison, as a state without members and unused slots.
    pub(crate) fn encode_clocks(&self, registry: &[u8], out: &mut Vec<u8>) {
        let events = self
            .events
            .times()
            .map(|(ltime, events)| Some((ltime, events.iter().map(|event| (&*event.name, &*event.payload)))));
        encode_push_pull(self.clocks.now(), iter::empty(), iter::empty(), events, registry, out);
    }

    /// Merges a peer's state. `ignore_old`: this node enters a cluster, and skips its earlier events.
    pub(crate) fn merge_state(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        state: &PushPull<'_>,
        ignore_old: bool,
    ) {
        for (clock, time) in [
            (&mut self.clocks.member, state.ltime),
            (&mut self.clocks.event, state.event_ltime),
            (&mut self.clocks.query, state.query_ltime),
        ] {
            if time.0 > 0 {
                cx.witness(clock, LamportTime(time.0 - 1));
            }
        }
        // A few compressed bytes may hold millions of names or events: read no more than can be stored.
        let members_max = cx.config.members.max;
        let events_max = cx.config.events.buffer.saturating_mul(EVENTS_PER_TIME_MAX);
        let statuses = || state.status_ltimes.clone().take(members_max);
        // A member that left is taken to have left just after its status time.
        let left: BTreeSet<&str> = state.left_members.clone().take(members_max).insert_all();
        for (node, mut ltime) in
            statuses().take_while(|_| !left.is_empty()).filter(|(node, _)| left.contains(node))
        {
            // Unless it is left here too: two members that agree would raise the time and their clocks with each
            // push/pull, as Serf's do.
            if cluster.members.get(node).is_none_or(|member| member.status != Status::Left) {
                ltime = LamportTime(ltime.0.saturating_add(1));
            }
            self.merge_leave(cx, cluster, &Leave { ltime, node, prune: false });
        }
        for (node, ltime) in statuses().filter(|(node, _)| !left.contains(node)) {
            self.merge_join(cx, cluster, &Join { ltime, node });
        }
        if ignore_old && self.joined == Time::ZERO && cluster.members.others_alive() {
            self.joined = cx.now;
        }
        // A former member catches up on missed events, however it rejoins.
        let is_former = !cluster.members.local.is_new() && self.has_participated(cx);
        if ignore_old && !is_former && state.event_ltime <= self.clocks.event.now() {
            if cluster.members.others_alive() {
                self.start_participating(cx, state.event_ltime);
            }
            self.events.raise_min(state.event_ltime);
        }
        let events = state.events.clone().flatten().flat_map(|slot| {
            slot.events.map(move |(name, payload)| UserEvent {
                ltime: slot.ltime,
                name,
                payload,
                coalesce: false,
            })
        });
        for event in events.take(events_max) {
            self.on_user_event(cx, &event);
        }
        if cluster.members.others_alive() {
            cluster.members.local.mark_joined();
            self.start_participating(cx, LamportTime(1));
        }
    }

    /// Applies a status time from a peer's state. A new one for this node belongs to an intent that this node missed. If
    /// that was a forced leave, only a later join intent makes a Serf agent list this node as alive again.
    fn merge_join(&mut self, cx: &mut Context, cluster: &mut Cluster, join: &Join<'_>) {
        let is_new = self.on_join_intent(cx, &mut cluster.members, join);
        if is_new && *join.node == *cluster.members.local.name && !self.leaving.is_leaving() {
            self.announce_join(cx, cluster);
        }
    }

    /// Applies a leave from a peer's state. If the member is alive here, one side is outdated, so the intent is
    /// gossiped for the member to refute. (Serf does not, and may show a returned member as leaving until it restarts.)
    fn merge_leave(&mut self, cx: &mut Context, cluster: &mut Cluster, leave: &Leave<'_>) {
        let lives = cluster.members.get(leave.node).is_some_and(|member| member.status == Status::Alive);
        if self.on_leave_intent(cx, cluster, leave) && lives {
            self.broadcast(cx, cluster, Class::Intent, user_message(|out| leave.encode(out)), None);
        }
    }
}
