//! Records how updates spread from the originator to all members.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::{Decision, Event, Member, State, Time};

use super::alarm::apart;
use crate::digest::Digest;
use crate::machine::host::Host;
use crate::net::HostId;
use crate::rider::Rider;
use crate::world::World;

/// Time of a curve's first point, in seconds. Eager gossip takes a millisecond, while gossip rounds take seconds.
pub(super) const FIRST_POINT: f64 = 1e-4;
/// Number of curve points per factor of ten in time.
const POINTS_PER_DECADE: f64 = 24.0;
/// Number of points in a curve, enough to reach 100 s.
const POINTS: usize = 6 * POINTS_PER_DECADE as usize + 1;
/// Receipts later than this are not attributed to gossip.
const LATE: Duration = Duration::from_secs(60);
/// Maximum number of updates tracked. The rest are only counted.
const ITEMS_MAX: usize = 50_000;

/// The kind of an update that spreads by gossip.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum News {
    /// A user event.
    Event,
    /// A member joined or rejoined. When a new member discovers the existing members, those discoveries are not counted
    /// as joins.
    Join,
    /// A member failed or left.
    Gone,
    /// A member is suspected of having failed. The suspect often proves that it is alive before this update has reached
    /// all members.
    Suspicion,
}

impl News {
    /// All variants.
    pub const ALL: [News; 4] = [News::Event, News::Join, News::Gone, News::Suspicion];

    /// Returns the label used in reports, such as `"user events"`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Event => "user events",
            Self::Join => "joins",
            Self::Gone => "failures and leaves",
            Self::Suspicion => "suspicions",
        }
    }
}

/// One gossiped update, such as a join or a user event, and how fast it spread through the cluster.
#[derive(Clone, Debug)]
pub struct Item {
    /// The kind of update.
    pub news: News,
    /// The name of the user event, or of the member that the update is about.
    pub name: String,
    /// When the first member learned of the update.
    pub first: Time,
    /// Number of members that the update was expected to reach, counted when it first appeared. Excludes members that
    /// were down, frozen, blocked, slow or cut off from the update's source. A membership update counts only the
    /// members whose member list it would change.
    pub population: u32,
    /// How many of the expected receivers ([`population`](Self::population)) got the update within a minute.
    pub reached: u32,
    /// Time until the update reached 50%, 90%, 99% and all of its expected receivers
    /// ([`population`](Self::population)). An entry is `None` if that did not happen within a minute.
    pub times: [Option<Duration>; 4],
    /// Bit set of the hosts that still lack it; freed when the item is old.
    waiting: Vec<u64>,
}

/// The thresholds for [`Item::times`], which records how long an update took to reach 50%, 90%, 99% and 100% of the
/// members.
pub const SHARES: [f64; 4] = [0.5, 0.9, 0.99, 1.0];

/// A histogram of how long gossiped updates of one kind, such as joins, took to reach each member.
#[derive(Clone, Debug)]
pub struct Curve {
    /// Number of updates in the curve.
    pub items: u64,
    /// Number of deliveries there would be if every update reached all its intended members. This is the sum of
    /// [`Item::population`] over the updates.
    pub population: u64,
    /// A histogram of delivery delays: entry `i` counts the deliveries that took longer than `time(i - 1)` and at most
    /// [`time(i)`](Self::time).
    pub heard: Vec<u64>,
}

#[derive(Debug, Default)]
pub(super) struct Spread {
    pub(super) items: Vec<Item>,
    pub(super) curves: BTreeMap<News, Curve>,
    /// The keys of the updates that were not tracked.
    pub(super) left_out: BTreeSet<(News, u64)>,
    by_key: BTreeMap<(News, u64), usize>,
    /// Items before this index have had their `waiting` set freed.
    first_open: usize,
}

impl Spread {
    pub(super) fn on_event<R: Rider>(&mut self, world: &World<R>, host: HostId, event: &Event) {
        if let Event::User(event) = event {
            let mut key = Digest::default();
            key.bytes(event.name.as_bytes());
            key.bytes(&event.payload);
            key.word(event.ltime.0);
            self.on_received(world, host, (News::Event, &event.name, key.get()));
        }
    }

    pub(super) fn on_decision<R: Rider>(
        &mut self,
        world: &World<R>,
        host: HostId,
        decision: &Decision,
        subject: Option<HostId>,
    ) {
        let Decision::State { member, before, after, incarnation, .. } = decision else { return };
        let news = match (before, after) {
            (_, State::Suspect) => News::Suspicion,
            (_, State::Dead | State::Left) => News::Gone,
            (Some(State::Suspect), State::Alive) | (_, State::Forgotten) => return,
            (_, State::Alive) => News::Join,
        };
        let mut key = Digest::default();
        key.bytes(member.as_bytes());
        key.word(u64::from(*incarnation));
        key.word(subject.map_or(0, |subject| u64::from(world.hosts()[subject].life())));
        let is_new = before.is_none() && !self.by_key.contains_key(&(news, key.get()));
        if news == News::Join && is_new && is_known(world, host, member) {
            return;
        }
        self.on_received(world, host, (news, member, key.get()));
    }

    fn on_received<R: Rider>(&mut self, world: &World<R>, host: HostId, what: (News, &str, u64)) {
        let now = world.now();
        let (news, _, key) = what;
        let index = match self.by_key.get(&(news, key)) {
            Some(index) => *index,
            None if self.items.len() >= ITEMS_MAX => {
                self.left_out.insert((news, key));
                return;
            }
            None => self.begin(world, host, what),
        };
        let item = &mut self.items[index];
        let delay = now.since(item.first);
        let Some(word) = item.waiting.get_mut(host / 64).filter(|_| delay <= LATE) else { return };
        if *word & (1 << (host % 64)) == 0 {
            return;
        }
        *word &= !(1 << (host % 64));
        item.reached += 1;
        for (time, share) in item.times.iter_mut().zip(SHARES) {
            if time.is_none() && f64::from(item.reached) >= share * f64::from(item.population) {
                *time = Some(delay);
            }
        }
        let curve = self.curves.get_mut(&news).expect("made with the item");
        if let Some(count) = curve.heard.get_mut(Curve::point(delay)) {
            *count += 1;
        }
    }

    fn begin<R: Rider>(
        &mut self,
        world: &World<R>,
        first: HostId,
        (news, name, key): (News, &str, u64),
    ) -> usize {
        let now = world.now();
        while self.items.get(self.first_open).is_some_and(|old| now.since(old.first) > LATE) {
            self.items[self.first_open].waiting = Vec::new();
            self.first_open += 1;
        }
        let mut waiting = vec![0; world.hosts().len().div_ceil(64)];
        let mut population = 0;
        for host in 0..world.hosts().len() {
            if host == first || can_receive(world, first, host) && changes_view(world, host, news, name) {
                waiting[host / 64] |= 1 << (host % 64);
                population += 1;
            }
        }
        let empty = || Curve { items: 0, population: 0, heard: vec![0; POINTS] };
        let curve = self.curves.entry(news).or_insert_with(empty);
        curve.items += 1;
        curve.population += u64::from(population);
        self.by_key.insert((news, key), self.items.len());
        let name = name.to_owned();
        self.items.push(Item { news, name, first: now, population, reached: 0, times: [None; 4], waiting });
        self.items.len() - 1
    }
}

fn can_receive<R: Rider>(world: &World<R>, from: HostId, to: HostId) -> bool {
    let host = &world.hosts()[to];
    host.node().is_some() && !host.is_hampered() && !apart(world, from, to)
}

/// Whether another host already considers `name` alive. If so, `host` is the newcomer, not the member it learned of.
fn is_known<R: Rider>(world: &World<R>, host: HostId, name: &str) -> bool {
    let holds = |other: &Host<R>| other.member(name).is_some_and(|held| held.state() == State::Alive);
    let others = world.hosts().iter().enumerate().filter(|(other, _)| *other != host);
    others.filter(|(_, other)| other.name() != name).any(|(_, other)| holds(other))
}

/// Whether the update would change a host's view.
fn changes_view<R: Rider>(world: &World<R>, host: HostId, news: News, name: &str) -> bool {
    let machine = world.host(host);
    let state = || machine.member(name).map(Member::state);
    match news {
        News::Event => true,
        _ if machine.name() == name => false,
        News::Join => !matches!(state(), Some(State::Alive | State::Suspect)),
        News::Gone => matches!(state(), Some(State::Alive | State::Suspect)),
        News::Suspicion => state() == Some(State::Alive),
    }
}

impl Curve {
    /// Returns the upper bound of bucket number `point` in the delay histogram [`heard`](Self::heard), in seconds. The
    /// bounds start at 0.1 ms and grow tenfold every 24 buckets.
    #[must_use]
    pub fn time(point: usize) -> f64 {
        FIRST_POINT * libm::pow(10.0, point as f64 / POINTS_PER_DECADE)
    }

    /// Index of the first point at or after `delay`.
    fn point(delay: Duration) -> usize {
        let decades = libm::log10(delay.as_secs_f64().max(FIRST_POINT) / FIRST_POINT);
        libm::ceil(POINTS_PER_DECADE * decades - 1e-9) as usize
    }

    /// Iterates over the cumulative distribution: value `i` is the fraction of members that received an update within
    /// [`time(i)`](Self::time) seconds.
    pub fn shares(&self) -> impl Iterator<Item = f64> + '_ {
        let all = self.population.max(1) as f64;
        self.heard.iter().scan(0, move |sum, count| {
            *sum += count;
            Some(*sum as f64 / all)
        })
    }
}
