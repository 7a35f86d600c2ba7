//! What there is to know of names beside the table of members: intents that came early, who was pruned, and whose
//! removal is under way.
//!
//! A prune that somebody misses is made up for by those who have heard it, whoever asked for it: they remember the
//! names that they have forgotten as members, as long as anybody may still hold one. So a peer whose state shows such
//! a member is told again; a member that another one brings back by hearsay is forgotten when it is found dead; and
//! one that lives after all is asked, and says so to everyone.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use crate::config::Config;
use crate::context::Context;
use crate::lamport::LamportTime;
use crate::serf::members::intent::{Intent, IntentKind, RecentIntents};
use crate::serf::members::removal::Removal;
use crate::serf::{Serf, user_message};
use crate::swim::Swim;
use crate::swim::table::member::{Member, State};
use crate::swim::table::members::Name;
use crate::time::Time;
use crate::wire::serf_message::{Leave, PushPull};

/// Pruned names that are remembered; of more, those pruned longest ago are forgotten.
pub(crate) const PRUNED_MAX: usize = 4096;
/// Members that a peer is told to prune after one exchange of states; the next one tells it more.
const REMINDERS_MAX: usize = 64;

/// The names, each table with its own bound. A node has one only while there is something in it.
#[derive(Clone, Debug, Default)]
pub(crate) struct NonMembers {
    /// The newest intent about each unknown name.
    pub(crate) intents: RecentIntents,
    /// The leave intent by which each name was pruned.
    pub(crate) pruned: RecentIntents,
    /// Members whose removal is seen to.
    pub(crate) removals: BTreeMap<Name, Removal>,
}

impl Serf {
    pub(crate) fn absent(&mut self) -> &mut NonMembers {
        self.absent.get_or_insert_with(Box::default)
    }

    /// Forgets what is too old to matter.
    pub(crate) fn expire_absent(&mut self, now: Time, config: &Config) {
        let Some(absent) = &mut self.absent else { return };
        let members = &config.members;
        absent.intents.expire(now, members.recent_intent_timeout);
        // After that time, nobody holds the member any more.
        absent.pruned.expire(now, members.reconnect_timeout.max(members.tombstone_timeout));
        if absent.intents.is_empty() && absent.pruned.is_empty() && absent.removals.is_empty() {
            self.absent = None;
        }
    }

    /// When a name was pruned, if it has said nothing since.
    pub(crate) fn pruned(&self, name: &str) -> Option<LamportTime> {
        Some(self.absent.as_ref()?.pruned.get(name)?.ltime)
    }

    /// A name is pruned; whether that is news.
    pub(crate) fn record_prune(&mut self, now: Time, name: &str, ltime: LamportTime) -> bool {
        let intent = Intent { kind: IntentKind::Leave, ltime, received: now };
        self.absent().pruned.record(PRUNED_MAX, name, intent)
    }

    /// A name has joined at this time, which ends what was pruned before it.
    pub(crate) fn forget_prune(&mut self, name: &str, joined: LamportTime) {
        if self.pruned(name).is_some_and(|pruned| pruned < joined) {
            self.absent().pruned.forget(name);
        }
    }

    /// A peer has shown its state, on a stream to it or one that was `accepted` from it. If it holds members
    /// that were pruned, it is told.
    pub(crate) fn resend_prunes(
        &self,
        cx: &mut Context,
        swim: &mut Swim,
        (peer, accepted): (SocketAddr, bool),
        state: &PushPull<'_>,
    ) {
        if self.absent.as_ref().is_none_or(|absent| absent.pruned.is_empty()) {
            return;
        }
        let held = state.status_ltimes.clone().take(cx.config.members.max);
        let pruned = held.filter_map(|(node, ltime)| {
            // As long as SWIM remembers it, the peer may still take it for alive; one of the original would
            // hide it then, should it live.
            let gone = swim.members.get(node).is_none();
            let pruned = self.pruned(node).filter(|_| gone)?;
            // Told at the old time, it is no news to all who have heard it.
            Some(Leave { ltime: pruned.max(ltime.next()), node, prune: true })
        });
        let reminders: Vec<_> = pruned.take(REMINDERS_MAX).collect();
        if reminders.is_empty() {
            return;
        }
        let Some(peer) = (if accepted { sole_member_at(swim, peer.ip()) } else { Some(peer) }) else {
            return;
        };
        for leave in reminders {
            swim.packets.send_direct(cx, peer, &user_message(|out| leave.encode(out)));
        }
    }
}

/// Where the peer of an accepted stream gossips at, whose port is another one: at the address of the only member on
/// its host. Of several there, each is told when this node dials it.
fn sole_member_at(swim: &Swim, ip: IpAddr) -> Option<SocketAddr> {
    let here = |member: &&Member| member.state == State::Alive && member.addr().ip() == ip;
    let mut there = swim.members.view().iter().filter(here);
    let sole = there.next()?;
    there.next().is_none().then(|| sole.addr())
}
