//! State outside the member table: early intents, pruned names, and running removals.
//!
//! Every member that receives a prune remembers the name for as long as another member may list it, and so can repair a
//! missed prune. It resends the prune to a peer whose state lists the member, and erases a reintroduced member once
//! that is found dead. A member that is in fact alive is sent a leave intent, which it refutes to all.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;

use crate::config::Config;
use crate::context::Context;
use crate::interface::lamport::LamportTime;
use crate::interface::time::Time;
use crate::members::member::{Member, State};
use crate::members::table::{Members, Name};
use crate::serf::members::intent::{Intent, IntentKind, RecentIntents};
use crate::serf::members::removal::Removal;
use crate::serf::{Serf, user_message};
use crate::transport::Transport;
use crate::wire::serf_message::{Leave, Prune, PushPull};

/// Limit of remembered pruned names, and of reaped ones; the oldest are evicted.
pub(crate) const PRUNED_MAX: usize = 4096;
/// Prunes resent to a peer per push/pull; the rest follow with the next one.
const REMINDERS_MAX: usize = 64;

/// Bounded tables by name, allocated only while one of them has entries.
#[derive(Clone, Debug, Default)]
pub(crate) struct NonMembers {
    /// The newest intent about each unknown name.
    pub(crate) intents: RecentIntents,
    /// The leave intent by which each name was pruned. `received` holds the time at which the entry expires, because
    /// a prune may be older than this node's clock.
    pub(crate) pruned: RecentIntents,
    /// When each name was reaped, so that a peer that reaps later does not bring it back.
    pub(crate) reaped: RecentIntents,
    /// Running removals.
    pub(crate) removals: BTreeMap<Name, Removal>,
}

/// After this time, all members have reaped a name.
pub(super) fn longest_retention(config: &Config) -> Duration {
    config.members.reconnect_timeout.max(config.members.tombstone_timeout)
}

impl Serf {
    pub(crate) fn non_members(&mut self) -> &mut NonMembers {
        self.non_members.get_or_insert_with(Box::default)
    }

    /// Drops expired intents and prunes.
    pub(crate) fn expire_non_members(&mut self, now: Time, config: &Config) {
        let Some(NonMembers { intents, pruned, reaped, removals }) = self.non_members.as_deref_mut() else {
            return;
        };
        intents.expire(now, config.members.recent_intent_timeout);
        pruned.expire(now, Duration::ZERO);
        reaped.expire(now, longest_retention(config));
        if intents.is_empty() && pruned.is_empty() && reaped.is_empty() && removals.is_empty() {
            self.non_members = None;
        }
    }

    /// The intent that arrived before its member did.
    pub(crate) fn early_intent(&self, name: &str) -> Option<Intent> {
        self.non_members.as_ref()?.intents.get(name)
    }

    pub(super) fn record_reap(&mut self, now: Time, name: &str) {
        let reaped = &mut self.non_members().reaped;
        reaped.forget(name);
        reaped.record(
            PRUNED_MAX,
            name,
            Intent { kind: IntentKind::Leave, ltime: LamportTime(0), received: now },
        );
    }

    pub(super) fn reaped_at(&self, name: &str) -> Option<Time> {
        Some(self.non_members.as_ref()?.reaped.get(name)?.received)
    }

    pub(super) fn prunes(&self, now: Time) -> impl Iterator<Item = Prune<'_>> {
        let all = self.non_members.iter().flat_map(|it| it.pruned.iter());
        all.map(move |(name, intent)| Prune {
            name,
            ltime: intent.ltime,
            remaining: intent.received.since(now),
        })
    }

    /// When a name was pruned, unless it has rejoined since.
    pub(crate) fn pruned(&self, name: &str) -> Option<LamportTime> {
        Some(self.non_members.as_ref()?.pruned.get(name)?.ltime)
    }

    /// Records a prune; returns whether it is new.
    pub(crate) fn record_prune(&mut self, cx: &Context, name: &str, ltime: LamportTime) -> bool {
        self.record_prune_until(cx.now + longest_retention(&cx.config), name, ltime)
    }

    pub(super) fn record_prune_until(&mut self, until: Time, name: &str, ltime: LamportTime) -> bool {
        let intent = Intent { kind: IntentKind::Leave, ltime, received: until };
        self.non_members().pruned.record(PRUNED_MAX, name, intent)
    }

    /// Cancels a prune that is older than the member's join.
    pub(crate) fn forget_prune(&mut self, name: &str, joined: LamportTime) {
        if self.pruned(name).is_some_and(|pruned| pruned < joined) {
            self.non_members().pruned.forget(name);
        }
    }

    /// Resends the prunes of members that a peer's state still lists. `accepted`: the peer opened the stream.
    pub(crate) fn resend_prunes(
        &self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
        (peer, accepted): (SocketAddr, bool),
        state: &PushPull<'_>,
    ) {
        if self.non_members.as_ref().is_none_or(|non_members| non_members.pruned.is_empty()) {
            return;
        }
        let held = state.status_ltimes.clone().take(cx.config.members.max);
        let pruned = held.filter_map(|(node, ltime)| {
            // While SWIM remembers the member, the peer may consider it alive, and a Serf agent would hide it even if
            // it is.
            let departed = members.get(node).is_none();
            let pruned = self.pruned(node).filter(|_| departed)?;
            // With the old time, members that have the prune do not forward it again.
            Some(Leave { ltime: pruned.max(ltime.next()), node, prune: true })
        });
        let reminders: Vec<_> = pruned.take(REMINDERS_MAX).collect();
        if reminders.is_empty() {
            return;
        }
        let Some(peer) = (if accepted { sole_member_at(members, peer.ip()) } else { Some(peer) }) else {
            return;
        };
        for leave in reminders {
            transport.packets.send_direct(cx, peer, &user_message(|out| leave.encode(out)));
        }
    }
}

/// The gossip address behind an accepted stream, whose source port differs: that of the only member on the host. If
/// there are several, each gets the prunes when this node dials it.
fn sole_member_at(members: &Members, ip: IpAddr) -> Option<SocketAddr> {
    let here = |member: &&Member| member.state == State::Alive && member.addr().ip() == ip;
    let mut there = members.view().iter().filter(here);
    let sole = there.next()?;
    there.next().is_none().then(|| sole.addr())
}
