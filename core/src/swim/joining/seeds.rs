//! Seed addresses, at which this node finds its cluster whichever starts first (`core/docs/gossip.md#seeds`).
//!
//! One contact is not enough: hosts that start together before their network is up may each find a different part of
//! the cluster, or only themselves. So the search never ends. A round costs a look-up per host name and a connection
//! per address without a known live member, of which a complete cluster has none.
//!
//! While the node is alone, the pause between rounds doubles from 1 s to the retry interval. Once it knows other
//! members, the pause grows to 4 intervals. A retry limit counts full intervals, so the quick first rounds do not use
//! it up.
//!
//! A cluster that has lost all its seeds searches faster, because their replacements know no other address. One contact
//! merges the whole cluster, so the members share that work: the more they are, the longer each one pauses.
//!
//! Seeds do not replace a list of former members, because either may have the only live address. That list continues as a
//! *side search* with its own rounds, so that its dead addresses do not delay the seeds. It ends once it has found its members,
//! because a member may later move to another cluster.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use crate::collections::shared_code::InsertAll as _;
use crate::collections::trie::Record as _;
use crate::context::Context;
use crate::context::notice::JoinOutcome;
use crate::context::timers::{Key, Tick};
use crate::interface::command::{Seeds, Token};
use crate::interface::event::{Event, SeedsTried};
use crate::interface::time::Time;
use crate::members::member::Status;
use crate::members::table::Members;
use crate::swim::Swim;
use crate::swim::joining::join::ADDRESSES_MAX;
use crate::swim::joining::join_table::{Join, JoinRequest, JoinStep, OldEvents};
use crate::transport::Transport;

/// The shortest time between two rounds.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The time after the first round that found no member; then it doubles up to the interval. Hosts and networks that start
/// together are mostly there a moment later.
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// Maximum number of intervals between rounds, once other members are known.
const INTERVALS_MAX: u32 = 4;
/// While all seeds are lost, pauses are counted in steps of this fraction of the interval: 3 s with the agent's default.
const STEPS_PER_INTERVAL: u32 = 10;
/// The longest pause of a node that has lost all its peers too. Nobody shares its search, but each round logs a warning.
const STEPS_ALONE: u32 = 3;
/// Maximum number of former members to contact in a round. Each one that responds costs a full state exchange.
pub(super) const FORMER_MEMBERS_MAX: usize = 16;

/// An address without the zone that an IPv6 seed may have, because members do not advertise zones.
type Endpoint = SocketAddr;

const fn endpoint(addr: SocketAddr) -> Endpoint {
    SocketAddr::new(addr.ip(), addr.port())
}

/// Splits `name/address`. Only the name can contain a slash.
pub(super) fn split_former_member(entry: &str) -> Option<(&str, &str)> {
    entry.rsplit_once('/')
}

#[derive(Clone, Debug)]
pub(crate) struct SeedSearch {
    seeds: Seeds,
    /// Consecutive rounds that ended with other members known.
    rounds: u32,
    /// Rounds that found no member, in a row.
    failed: u32,
    /// Sum of the pauses after those rounds, without jitter.
    waited: Duration,
    /// One is under way.
    running: bool,
    /// The addresses of the last round.
    endpoints: Vec<Endpoint>,
    /// The search for former members that was under way when these seeds were set.
    side: Option<Box<SeedSearch>>,
    /// When a side search first had peers.
    found_at: Option<Time>,
}

impl SeedSearch {
    fn retain_former_members(&mut self, keeps: impl Fn(&str) -> bool) {
        self.seeds.addresses.retain(|it| split_former_member(it).is_none_or(|(name, _)| keeps(name)));
    }

    /// The join that makes up a round, and its addresses.
    fn request(&mut self, members: &Members) -> (JoinRequest, Vec<String>) {
        // Two parts of a cluster exchange all events. A node whose peers have all failed is such a part, too.
        let has_peers = members.others_alive();
        let is_member = has_peers || members.with_status(Status::Failed) > 0;
        let old_events = match (self.seeds.replay, is_member) {
            (true, _) => OldEvents::Deliver,
            (false, true) => OldEvents::SkipIfNew,
            (false, false) => OldEvents::Skip,
        };
        let request = JoinRequest {
            token: Token(0),
            old_events,
            first_only: false,
            announce: !has_peers,
            seeds: true,
            former_members: self.seeds.former_members,
        };
        let addresses = &mut self.seeds.addresses;
        if !self.seeds.former_members {
            return (request, addresses.clone());
        }
        // A long list takes several rounds. Any address may be the only live one.
        let count = addresses.len().min(if has_peers { FORMER_MEMBERS_MAX } else { ADDRESSES_MAX });
        let next = addresses[..count].to_vec();
        addresses.rotate_left(count);
        (request, next)
    }

    /// Counts a round that has ended, and returns the usual pause after it.
    fn end_round(&mut self, alone: bool) -> Duration {
        let wait = self.interval().saturating_mul(intervals(alone, self.rounds));
        // Members that restart together come back within moments, and the last one to have left knows nobody.
        let count = if alone { Some(self.failed) } else { self.seeds.former_members.then_some(self.rounds) };
        (self.rounds, self.failed) = match alone {
            true => (0, self.failed.saturating_add(1)),
            false => (self.rounds.saturating_add(1), 0),
        };
        count.map_or(wait, |count| wait.min(FIRST_WAIT.saturating_mul(1 << count.min(16))))
    }

    fn interval(&self) -> Duration {
        self.seeds.interval.max(INTERVAL_MIN)
    }

    /// Whole intervals that this node has waited while alone.
    fn retries(&self) -> u64 {
        (self.waited.as_nanos() / self.interval().as_nanos()) as u64
    }

    /// The pause after a round that found no seed alive, unless the usual schedule applies.
    fn pause_while_lost(&self, cx: &mut Context, members: &Members) -> Option<Duration> {
        let step = self.interval() / STEPS_PER_INTERVAL;
        // A custom lookup, such as `exec=COMMAND`, may call an API with a rate limit.
        let is_costly = self.seeds.addresses.iter().any(|it| it.contains('='));
        if step < FIRST_WAIT || is_costly || self.seeds.former_members || members.serf_len() <= 1 {
            return None;
        }
        if !members.others_alive() {
            return Some(step.saturating_mul(STEPS_ALONE));
        }
        // Together, the members make up to four rounds per step, until the usual pause is the limit.
        let steps = (members.trie().live() / 2).min((STEPS_PER_INTERVAL * INTERVALS_MAX) as usize) as u32;
        Some(step.saturating_add(cx.rng.part_of(step.saturating_mul(steps))))
    }
}

/// Intervals between two rounds: one while the node is alone, then a growing number, since missing members search too.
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
    /// Replaces the seed addresses; an empty list ends the search, and the side search.
    pub(crate) fn set_seeds(&mut self, cx: &mut Context, seeds: Seeds) {
        let mut old = self.search.take();
        let side = match &mut old {
            _ if seeds.addresses.is_empty() || seeds.former_members => None,
            Some(old) if !old.seeds.former_members => old.side.take(),
            Some(_) => old.take().inspect(|it| {
                if !it.running {
                    cx.timers.set(Key::FormerMembers, cx.timers.tick(Tick::Seeds));
                }
            }),
            None => None,
        };
        if seeds.addresses.is_empty() {
            return cx.timers.clear_tick(Tick::Seeds);
        }
        // The round that is under way ends by itself, and with it this flag.
        let running = old.is_some_and(|search| search.running);
        let (waited, endpoints) = (Duration::ZERO, Vec::new());
        self.search = Some(
            SeedSearch { seeds, rounds: 0, failed: 0, waited, running, endpoints, side, found_at: None }
                .into(),
        );
        cx.timers.set_tick(Tick::Seeds, cx.now);
    }

    fn side_search(&mut self) -> Option<&mut SeedSearch> {
        self.search.as_mut()?.side.as_deref_mut()
    }

    /// Whether a round that has ended belongs to the side search.
    pub(crate) fn is_side_round(&self, ended: &JoinOutcome) -> bool {
        ended.former_members
            && self.search.as_ref().is_some_and(|it| it.side.as_ref().is_some_and(|it| it.running))
    }

    pub(crate) fn on_former_members_due(
        &mut self,
        cx: &mut Context,
        members: &Members,
        transport: &mut Transport,
    ) {
        let Some(side) = self.side_search().filter(|it| !it.running && !members.local.is_leaving()) else {
            return;
        };
        if members.others_alive() {
            // Reconnecting covers the members that are known, and it gives up after the same time.
            let has_time =
                cx.now.since(*side.found_at.get_or_insert(cx.now)) < cx.config.members.reconnect_timeout;
            side.retain_former_members(|name| has_time && members.get(name).is_none());
        }
        if side.seeds.addresses.is_empty() {
            if let Some(search) = &mut self.search {
                search.side = None;
            }
            return;
        }
        side.running = true;
        let (request, addresses) = side.request(members);
        if self.join(cx, members, transport, request, &addresses).is_err() {
            // The join table is full.
            self.plan_side_round(cx, members);
        }
    }

    fn plan_side_round(&mut self, cx: &mut Context, members: &Members) {
        let Some(side) = self.side_search() else { return };
        side.running = false;
        let wait = side.end_round(!members.others_alive());
        cx.timers.set(Key::FormerMembers, cx.now + wait + cx.rng.part_of(wait / 8));
    }

    /// Whether these are the current seed addresses.
    pub(crate) fn has_seeds(&self, addresses: &[String]) -> bool {
        self.search.as_ref().is_some_and(|search| search.seeds.addresses == addresses)
    }

    /// A round begins, unless one is under way.
    pub(crate) fn on_seeds_tick(&mut self, cx: &mut Context, members: &Members, transport: &mut Transport) {
        let Some(search) =
            self.search.as_mut().filter(|search| !search.running && !members.local.is_leaving())
        else {
            return;
        };
        if search.seeds.former_members && cx.config.members.remember_failed {
            // A member that has left may be in another cluster by now.
            search.retain_former_members(|name| members.get(name).is_none_or(|it| it.status != Status::Left));
        }
        let (request, addresses) = search.request(members);
        let running = self.join(cx, members, transport, request, &addresses).is_ok();
        if !running {
            // The join table is full.
            self.plan_round(cx, members, false);
        }
        if let Some(search) = &mut self.search {
            search.running = running;
        }
    }

    /// Whether no round has ended since the seeds, or the former members, were set.
    pub(super) fn is_first_round(&self, former_members: bool) -> bool {
        let side = self.search.as_ref().and_then(|it| it.side.as_ref()).filter(|_| former_members);
        side.or(self.search.as_ref()).is_some_and(|search| search.rounds == 0 && search.failed == 0)
    }

    /// Whether the seeds are to be joined with replay.
    pub(super) fn seeks_with_replay(&self) -> bool {
        self.search.as_ref().is_some_and(|search| search.seeds.replay)
    }

    /// A round has ended.
    pub(crate) fn on_seeds_tried(&mut self, cx: &mut Context, members: &Members, ended: JoinOutcome) {
        if self.is_side_round(&ended) {
            return self.plan_side_round(cx, members);
        }
        let Some(search) = &mut self.search else { return };
        search.running = false;
        let retries = if bug!(cx, HurriesRetries) { search.failed.into() } else { search.retries() };
        let JoinOutcome { contacted, itself, failures, resolved, .. } = ended;
        search.endpoints = resolved.endpoints;
        let is_lost = contacted == 0 && !itself && !resolved.has_member;
        let Some(next) = self.plan_round(cx, members, is_lost) else { return };
        let alone = !members.others_alive();
        cx.event(Event::SeedsTried(SeedsTried { contacted, itself, failures, alone, next, retries }));
    }

    /// Plans the next round; returns how long it is until then. `is_lost`: the last round found no seed alive.
    fn plan_round(&mut self, cx: &mut Context, members: &Members, is_lost: bool) -> Option<Duration> {
        let alone = !members.others_alive();
        let search = self.search.as_mut()?;
        let wait = search.end_round(alone);
        let shorter = if is_lost { search.pause_while_lost(cx, members) } else { None };
        let wait = shorter.map_or(wait, |it| it.min(wait));
        search.waited = if alone { search.waited.saturating_add(wait) } else { Duration::ZERO };
        // Jitter, for hosts that started together.
        cx.timers.set_tick(Tick::Seeds, cx.now + wait + cx.rng.part_of(wait / 8));
        Some(wait)
    }

    /// Brings the next round forward if the last peer has departed: members may be back at other addresses.
    pub(crate) fn seek_if_alone(&self, cx: &mut Context, members: &Members) {
        let Some(search) = &self.search else { return };
        let soon = cx.now + search.interval();
        if !members.others_alive() && cx.timers.tick(Tick::Seeds) > soon && !search.running {
            cx.timers.set_tick(Tick::Seeds, soon);
        }
    }

    /// Brings the next round forward if a seed has departed, because it may have been the last one.
    pub(crate) fn seek_if_seed(&self, cx: &mut Context, members: &Members, departed: &str) {
        let Some(search) = self.search.as_ref().filter(|it| !it.running) else { return };
        if members.get(departed).is_some_and(|it| search.endpoints.contains(&endpoint(it.addr())))
            && let Some(pause) = search.pause_while_lost(cx, members)
            && cx.timers.tick(Tick::Seeds) > cx.now + pause
        {
            cx.timers.set_tick(Tick::Seeds, cx.now + pause);
        }
    }
}

/// Adds the seed addresses that belong neither to this node nor to a live member.
pub(super) fn add_unknown(members: &Members, join: &mut Join, addrs: Vec<SocketAddr>) {
    let mut unknown: BTreeSet<_> = addrs.iter().copied().map(endpoint).insert_all();
    join.itself |= unknown.remove(&endpoint(members.local.addr));
    join.resolved.endpoints.extend(unknown.iter().take(ADDRESSES_MAX));
    if !unknown.is_empty() {
        for member in members.trie().iter().filter(|member| member.live()) {
            join.resolved.has_member |= unknown.remove(&endpoint(member.addr()));
        }
    }
    let unknown = addrs.into_iter().filter(|addr| unknown.remove(&endpoint(*addr)));
    join.todo.extend(unknown.take(ADDRESSES_MAX).map(JoinStep::Dial));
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
