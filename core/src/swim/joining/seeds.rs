//! Seeds: addresses at which this node finds its cluster, however late either of them comes
//! (`core/docs/gossip.md#seeds`).
//!
//! One member that answered is not the whole cluster: hosts that start together, on a network that is not
//! there yet, may each have found another part of it, or only themselves. So the search never ends. What a
//! round costs is a look-up for each host name, and a connection to each address found where no member is
//! known to live; in a whole cluster there is none.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::command::{Seeds, Token};
use crate::context::Context;
use crate::event::{Event, SeedsTried};
use crate::swim::Swim;
use crate::swim::joining::join_table::{JoinOutcome, JoinRequest};
use crate::timers::Tick;
use crate::trie::Record as _;

/// The shortest time between two rounds.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The time after the first round that found no member; then it doubles up to the interval. Hosts and networks that start
/// together are mostly there a moment later.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// In company, a round comes after at most so many intervals.
const INTERVALS_MAX: u32 = 4;

/// The search as it stands.
#[derive(Clone, Debug)]
pub(crate) struct SeedSearch {
    seeds: Seeds,
    /// Rounds that ended in company, in a row.
    rounds: u32,
    /// Rounds that found no member, in a row.
    failed: u32,
    /// One is under way.
    running: bool,
}

/// How many intervals pass between two rounds: one while the node is alone; then more and more, since whoever
/// is missing looks for this node as well.
const fn intervals(alone: bool, rounds: u32) -> u32 {
    if alone || rounds == 0 {
        1
    } else if rounds < INTERVALS_MAX.ilog2() {
        1 << rounds
    } else {
        INTERVALS_MAX
    }
}

impl Swim {
    /// Looks for the cluster at these addresses from now on; at none if there are none.
    pub(crate) fn set_seeds(&mut self, cx: &mut Context, seeds: Seeds) {
        if seeds.addresses.is_empty() {
            self.search = None;
            return cx.timers.clear_tick(Tick::Seeds);
        }
        // The round that is under way ends by itself, and with it this flag.
        let running = self.search.as_ref().is_some_and(|search| search.running);
        self.search = Some(SeedSearch { seeds, rounds: 0, failed: 0, running }.into());
        cx.timers.set_tick(Tick::Seeds, cx.now);
    }

    /// A round begins, unless one is under way.
    pub(crate) fn on_seeds_tick(&mut self, cx: &mut Context) {
        let company = self.others_alive();
        let Some(search) = self.search.as_ref().filter(|search| !search.running && !self.leaving) else {
            return;
        };
        let addresses = search.seeds.addresses.clone();
        // Two parts that meet tell each other everything, as after a partition.
        let replay = search.seeds.replay || company;
        let wish =
            JoinRequest { token: Token(0), replay, first_only: false, announce: !company, seeds: true };
        let running = self.join(cx, wish, &addresses).is_ok();
        if !running {
            // As many joins as there may be are under way.
            self.plan_round(cx);
        }
        if let Some(search) = &mut self.search {
            search.running = running;
        }
    }

    /// A round has ended.
    pub(crate) fn on_seeds_tried(&mut self, cx: &mut Context, ended: JoinOutcome) {
        let Some(search) = &mut self.search else { return };
        search.running = false;
        let Some(next) = self.plan_round(cx) else { return };
        let JoinOutcome { contacted, itself, failures, .. } = ended;
        let alone = !self.others_alive();
        cx.event(Event::SeedsTried(SeedsTried { contacted, itself, failures, alone, next }));
    }

    /// Plans the next round; returns how long it is until then.
    fn plan_round(&mut self, cx: &mut Context) -> Option<Duration> {
        let alone = !self.others_alive();
        let search = self.search.as_mut()?;
        let interval = search.seeds.interval.max(INTERVAL_MIN);
        let wait = interval.saturating_mul(intervals(alone, search.rounds));
        let first = FIRST_WAIT.saturating_mul(1 << search.failed.min(16));
        let wait = if alone { wait.min(first) } else { wait };
        (search.rounds, search.failed) = match alone {
            true => (0, search.failed.saturating_add(1)),
            false => (search.rounds.saturating_add(1), 0),
        };
        // Hosts that started together must not all come again together.
        cx.timers.set_tick(Tick::Seeds, cx.now + wait + cx.rng.part_of(interval / 8));
        Some(wait)
    }

    /// A member is gone. Whoever is alone then looks for others without delay: they may be back elsewhere.
    pub(crate) fn seek_if_alone(&mut self, cx: &mut Context) {
        let Some(search) = &self.search else { return };
        let soon = cx.now + search.seeds.interval.max(INTERVAL_MIN);
        if !self.others_alive() && cx.timers.tick(Tick::Seeds) > soon && !search.running {
            cx.timers.set_tick(Tick::Seeds, soon);
        }
    }

    /// Of these addresses, those at which neither this node nor a member that is there is known to be; and whether
    /// this node is at one of them.
    pub(crate) fn unknown_addresses(&self, addrs: Vec<SocketAddr>) -> (Vec<SocketAddr>, bool) {
        // An address of IPv6 may have been given with its zone, which members do not tell.
        let place = |addr: SocketAddr| (addr.ip(), addr.port());
        let mut wanted: BTreeSet<_> = addrs.iter().copied().map(place).collect();
        let itself = wanted.remove(&place(self.addr));
        if !wanted.is_empty() {
            for member in self.members.trie().iter().filter(|member| member.live()) {
                wanted.remove(&place(member.addr()));
            }
        }
        (addrs.into_iter().filter(|addr| wanted.remove(&place(*addr))).collect(), itself)
    }
}

#[cfg(test)]
mod tests {
    use super::intervals;

    #[test]
    fn the_search_slows_down_in_company_and_never_ends() {
        for (alone, rounds, expected) in
            [(true, 0, 1), (true, 9, 1), (false, 0, 1), (false, 1, 2), (false, 2, 4), (false, u32::MAX, 4)]
        {
            assert_eq!(intervals(alone, rounds), expected, "alone: {alone}, after {rounds} rounds");
        }
    }
}
