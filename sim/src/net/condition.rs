//! Link faults: what happens to packets on some links while a fault lasts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidings_core::Time;
use tidings_core::wire::message::MessageType;

use super::{
    Arrival, Arrivals, Contents, Damage, HEADER_BYTES, HostId, LostTo, Parcel, Transport, is_application,
};
use crate::rng::{SeededRng, unit};

/// Identifies an active link fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConditionId(pub u64);

/// The links that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Links {
    /// Every link.
    All,
    /// Links with one of these hosts at either end.
    Touching(BTreeSet<HostId>),
    /// Links from one set of hosts to another, and in the reverse direction too if `both` is set.
    Between {
        /// The hosts that send.
        from: BTreeSet<HostId>,
        /// The hosts that receive.
        to: BTreeSet<HostId>,
        /// Also from `to` to `from`.
        both: bool,
    },
    /// Links between hosts in different groups. Hosts without a group together form one more group.
    Across(BTreeMap<HostId, u32>),
    /// Links between hosts that have no group in common. Groups may overlap, as in a bridge or ring partition.
    Apart(BTreeMap<HostId, BTreeSet<u32>>),
    /// The given links, except those with both ends in the given set of hosts.
    Except(Box<Links>, BTreeSet<HostId>),
}

impl Links {
    /// Whether the link from one host to another is included.
    #[must_use]
    pub fn contain(&self, from: HostId, to: HostId) -> bool {
        match self {
            Self::All => true,
            Self::Touching(hosts) => hosts.contains(&from) || hosts.contains(&to),
            Self::Between { from: senders, to: receivers, both } => {
                senders.contains(&from) && receivers.contains(&to)
                    || *both && senders.contains(&to) && receivers.contains(&from)
            }
            Self::Across(groups) => groups.get(&from) != groups.get(&to),
            Self::Apart(groups) => match (groups.get(&from), groups.get(&to)) {
                (Some(a), Some(b)) => a.is_disjoint(b),
                _ => true,
            },
            Self::Except(links, hosts) => {
                links.contain(from, to) && !(hosts.contains(&from) && hosts.contains(&to))
            }
        }
    }
}

/// What a fault does to the parcels on its links.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Nothing passes. Streams detect this only by timing out.
    Block {
        /// Datagrams are blocked.
        datagrams: bool,
        /// Streams are blocked.
        streams: bool,
    },
    /// Packets wait until the fault is lifted, then arrive in order.
    Hold,
    /// This fraction of datagrams is lost. The same fraction of stream parts is delayed by a retransmission.
    Loss(f64),
    /// Losses come in bursts. Each link is a two-state Markov chain that advances with every packet sent on it.
    Burst {
        /// Probability that a packet begins a burst.
        enter: f64,
        /// Probability that a packet ends a burst.
        leave: f64,
        /// Fraction of packets lost during a burst.
        loss: f64,
    },
    /// This fraction of datagrams arrives twice, with the second copy up to this much later.
    Duplicate(f64, Duration),
    /// This fraction of datagrams is delayed by up to this duration, so that later ones overtake them.
    Reorder(f64, Duration),
    /// This fraction of datagrams arrives again much later, after a delay between the two durations.
    Replay(f64, Duration, Duration),
    /// This fraction of datagrams has one bit flipped.
    Corrupt(f64),
    /// This fraction of datagrams is truncated at a random length.
    Truncate(f64),
    /// Every message gets an extra delay, drawn from this distribution.
    Delay(super::Latency),
    /// Datagrams above this size, headers included, are dropped.
    Mtu(usize),
    /// Each link has a limited bandwidth and a bounded queue.
    Rate {
        /// The link's bandwidth.
        bytes_per_second: u64,
        /// Capacity of the link's queue. Datagrams are dropped while the queue is full.
        queue_bytes: u64,
    },
    /// Streams are limited to this many bytes per second on each link. Datagrams are not affected.
    StreamRate(u64),
    /// Datagrams of this kind are dropped.
    Drop(Sort),
    /// Only the n-th datagram on these links, counting from 1, is dropped. Riders' messages are counted separately.
    DropNth(u64),
    /// Each part of a stream has this probability of resetting the stream.
    Reset(f64),
}

/// A kind of datagram, defined by its contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sort {
    /// Datagrams that contain a message of this type.
    With(MessageType),
    /// Gossip packets: updates, and no probe messages.
    News,
    /// Packets in which a member on rings advertises, requests or resends updates.
    Digest,
}

impl Sort {
    /// Whether a datagram with these contents is of this kind.
    fn has(self, contents: Contents) -> bool {
        match self {
            Self::With(kind) => contents.have(kind),
            Self::News => contents.are_news(),
            Self::Digest => contents.have_digest(),
        }
    }
}

/// An active fault that applies a [`Change`] to a set of links.
#[derive(Clone, Debug)]
pub struct LinkFault {
    links: Links,
    change: Change,
    /// New connections on these links are refused.
    rejects: bool,
    /// Attempts to connect over these links get no response.
    drops_dials: bool,
    /// The largest write, in bytes, that a stream can carry over these links.
    write_max: usize,
    /// The number of the scheduled fault that this belongs to, until it first affects a packet.
    pub(crate) unfired: Option<usize>,
    /// How long the scheduled fault lasts.
    pub(crate) lasts: Duration,
    draw: SeededRng,
    /// Number of datagrams seen so far: from the protocol (index 0) and from applications (index 1).
    seen: [u64; 2],
    /// Links that are currently in a burst. The flag is `false` for protocol traffic and `true` for applications.
    bursts: BTreeSet<(HostId, HostId, bool)>,
    /// When each link will finish sending its queue, for [`Change::Rate`].
    busy_until: BTreeMap<(HostId, HostId), Time>,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `LinkFault`")]
pub type Condition = LinkFault;

/// How long a stream waits before it sends a lost part again.
const RETRANSMIT: Duration = Duration::from_millis(200);
/// Bytes of IP and TCP headers, with timestamps.
const TCP_HEADER_BYTES: usize = 52;

impl LinkFault {
    /// Creates a fault that applies `change` to `links`, with its own RNG stream.
    #[must_use]
    pub fn new(links: Links, change: Change, draw: SeededRng) -> Self {
        let (bursts, busy_until) = (BTreeSet::new(), BTreeMap::new());
        LinkFault {
            links,
            change,
            rejects: false,
            drops_dials: false,
            write_max: usize::MAX,
            unfired: None,
            lasts: Duration::MAX,
            draw,
            seen: [0; 2],
            bursts,
            busy_until,
        }
    }

    /// A firewall that refuses new connections on these links, and lets everything else pass.
    pub(crate) fn firewall(links: Links, draw: SeededRng) -> Self {
        LinkFault {
            rejects: true,
            ..Self::new(links, Change::Block { datagrams: false, streams: false }, draw)
        }
    }

    /// Like [`firewall`](Self::firewall), but new connections time out.
    pub(crate) fn silent_firewall(links: Links, draw: SeededRng) -> Self {
        LinkFault { rejects: false, drops_dials: true, ..Self::firewall(links, draw) }
    }

    /// Like [`Change::Mtu`], but TCP does not learn of the limit either, and keeps resending segments that are too large.
    pub(crate) fn tunnel(links: Links, mtu: usize, draw: SeededRng) -> Self {
        LinkFault { write_max: mtu - TCP_HEADER_BYTES, ..Self::new(links, Change::Mtu(mtu), draw) }
    }

    pub(super) fn drops_write(&self, from: HostId, to: HostId, bytes: usize) -> bool {
        bytes > self.write_max && from != to && self.links.contain(from, to)
    }

    pub(super) fn drops_dials(&self, from: HostId, to: HostId) -> bool {
        self.drops_dials && from != to && self.links.contain(from, to)
    }

    pub(super) fn rejects(&self, from: HostId, to: HostId) -> bool {
        self.rejects && from != to && self.links.contain(from, to)
    }

    pub(super) fn blocks(&self, from: HostId, to: HostId, carriage: Transport) -> bool {
        let Change::Block { datagrams, streams } = self.change else { return false };
        let concerned = match carriage {
            Transport::Datagram => datagrams,
            Transport::Stream => streams,
        };
        concerned && from != to && self.links.contain(from, to)
    }

    pub(super) fn holds(&self, from: HostId, to: HostId) -> bool {
        matches!(self.change, Change::Hold) && from != to && self.links.contain(from, to)
    }

    pub(super) const fn looks_inside(&self) -> bool {
        matches!(self.change, Change::Drop(_))
    }

    /// The cause to report when this fault drops a parcel.
    pub(super) const fn loses_by(&self) -> LostTo {
        match self.change {
            Change::Block { .. } => LostTo::Cut,
            Change::Burst { .. } => LostTo::Burst,
            Change::Mtu(_) => LostTo::Mtu,
            Change::Rate { .. } => LostTo::LinkQueue,
            Change::Drop(_) => LostTo::DropType,
            Change::DropNth(_) => LostTo::DropNth,
            _ => LostTo::Loss,
        }
    }

    /// Applies this fault to the copies in flight. If none is left, the parcel is lost.
    pub(super) fn apply(&mut self, now: Time, parcel: &Parcel<'_>, copies: &mut Arrivals) {
        if !self.links.contain(parcel.from, parcel.to) {
            return;
        }
        let sender = self.draw.part(parcel.from as u64);
        let mut rng = sender.part(parcel.number);
        match parcel.carriage {
            Transport::Datagram => self.apply_to_datagram(now, parcel, &mut rng, copies),
            Transport::Stream => self.apply_to_stream(now, parcel, &mut rng, copies),
        }
    }

    fn apply_to_datagram(
        &mut self,
        now: Time,
        parcel: &Parcel<'_>,
        rng: &mut SeededRng,
        copies: &mut Arrivals,
    ) {
        let size = parcel.payload.len();
        match &self.change {
            Change::Block { datagrams, .. } if *datagrams => copies.clear(),
            Change::Block { .. } | Change::Hold | Change::StreamRate(_) | Change::Reset(_) => {}
            Change::Loss(share) => copies.retain(|_| !rng.chance(*share)),
            Change::Burst { enter, leave, loss } => {
                let link = (parcel.from, parcel.to, is_application(parcel.number));
                let inside =
                    if self.bursts.contains(&link) { !rng.chance(*leave) } else { rng.chance(*enter) };
                if inside {
                    self.bursts.insert(link);
                    copies.retain(|_| !rng.chance(*loss));
                } else {
                    self.bursts.remove(&link);
                }
            }
            Change::Duplicate(share, later) => duplicate(copies, rng, *share, Duration::ZERO, *later),
            Change::Replay(share, soon, late) => duplicate(copies, rng, *share, *soon, *late),
            Change::Reorder(share, later) => {
                for copy in copies.iter_mut().filter(|_| rng.chance(*share)) {
                    copy.delay += later.mul_f64(unit(parcel.number.wrapping_mul(0x9e37_79b9_7f4a_7c15)));
                }
            }
            Change::Corrupt(share) => {
                for copy in copies.iter_mut() {
                    if rng.chance(*share) {
                        copy.damage = Damage::Flip(rng.below(8 * size.max(1) as u64));
                    }
                }
            }
            Change::Truncate(share) => {
                for copy in copies.iter_mut() {
                    if rng.chance(*share) {
                        copy.damage = Damage::Cut(rng.index(size));
                    }
                }
            }
            Change::Delay(latency) => delay_all(copies, latency.delay(rng.u64())),
            Change::Mtu(bytes) => copies.retain(|_| size + HEADER_BYTES <= *bytes),
            Change::Rate { bytes_per_second, queue_bytes } => {
                let (rate, queue) = (*bytes_per_second, *queue_bytes);
                self.queue_up(now, parcel, rate, queue, copies);
            }
            Change::Drop(sort) if sort.has(parcel.contents) => copies.clear(),
            Change::Drop(_) => {}
            Change::DropNth(nth) => {
                let seen = &mut self.seen[usize::from(is_application(parcel.number))];
                *seen += 1;
                let dropped = *seen == *nth;
                copies.retain(|_| !dropped);
            }
        }
    }

    /// Applies this fault to a stream part. Loss appears as delay, and corruption and duplicates are filtered out.
    fn apply_to_stream(
        &mut self,
        now: Time,
        parcel: &Parcel<'_>,
        rng: &mut SeededRng,
        copies: &mut Arrivals,
    ) {
        match &self.change {
            Change::Loss(share) => {
                let mut wait = RETRANSMIT;
                while rng.chance(*share) && wait < Duration::from_secs(30) {
                    delay_all(copies, wait);
                    wait *= 2;
                }
            }
            Change::Reset(share) if rng.chance(*share) => copies.clear(),
            Change::Delay(latency) => delay_all(copies, latency.delay(rng.u64())),
            Change::Rate { bytes_per_second, .. } | Change::StreamRate(bytes_per_second) => {
                let rate = *bytes_per_second;
                self.queue_up(now, parcel, rate, u64::MAX, copies);
            }
            _ => {}
        }
    }

    fn queue_up(&mut self, now: Time, parcel: &Parcel<'_>, rate: u64, queue: u64, copies: &mut Arrivals) {
        let nanos = |bytes: u64| bytes.saturating_mul(1_000_000_000) / rate.max(1);
        let busy = self.busy_until.entry((parcel.from, parcel.to)).or_insert(now);
        let waiting = busy.since(now);
        if waiting.as_nanos() as u64 > nanos(queue) {
            return copies.clear();
        }
        let takes = Duration::from_nanos(nanos((parcel.payload.len() + HEADER_BYTES) as u64));
        *busy = (*busy).max(now) + takes;
        delay_all(copies, waiting + takes);
    }
}

fn delay_all(copies: &mut Arrivals, by: Duration) {
    for copy in copies {
        copy.delay += by;
    }
}

/// With a chance of `share`, adds a copy that arrives between `soon` and `late` after the first.
fn duplicate(copies: &mut Arrivals, rng: &mut SeededRng, share: f64, soon: Duration, late: Duration) {
    if rng.chance(share)
        && let Some(first) = copies.first().cloned()
    {
        copies.push(Arrival { delay: first.delay + rng.between(soon, late), ..first });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::{Latency, Net};
    use crate::rng::Purpose;
    use tidings_core::Config;

    const MS: Duration = Duration::from_millis(1);
    /// A 100-byte payload that starts with a ping's type byte.
    const PING: [u8; 100] = [0; 100];

    fn net(changes: &[(u64, Change)]) -> Net {
        let mut net = Net::new(1);
        net.latency = Latency::Constant(MS);
        for (stream, change) in changes {
            net.impose(LinkFault::new(Links::All, change.clone(), SeededRng::of(5, Purpose::Fault, *stream)));
        }
        net
    }

    fn send(net: &mut Net, number: u64, carriage: Transport) -> Arrivals {
        let contents = Contents::of(&PING, &Config::lan("n0", crate::address(0)));
        let parcel = Parcel { from: 0, to: 1, carriage, number, payload: &PING, contents };
        net.carry(Time::from_nanos(number * 1_000_000), &parcel)
    }

    fn arrived(net: &mut Net, n: u64) -> u64 {
        (0..n).map(|number| send(net, number, Transport::Datagram).len() as u64).sum()
    }

    #[test]
    fn each_change_has_its_effect_on_datagrams() {
        let table: [(Change, std::ops::RangeInclusive<u64>); 14] = [
            (Change::Block { datagrams: true, streams: false }, 0..=0),
            (Change::Block { datagrams: false, streams: true }, 10_000..=10_000),
            (Change::Loss(0.25), 7_300..=7_700),
            (Change::Burst { enter: 0.1, leave: 0.4, loss: 1.0 }, 7_700..=8_300),
            (Change::Duplicate(0.1, MS), 10_800..=11_200),
            (Change::Replay(0.1, MS, 9 * MS), 10_800..=11_200),
            (Change::Mtu(100), 0..=0),
            (Change::Mtu(128), 10_000..=10_000),
            (Change::DropNth(3), 9_999..=9_999),
            (Change::Drop(Sort::With(MessageType::Ping)), 0..=0),
            (Change::Drop(Sort::With(MessageType::Ack)), 10_000..=10_000),
            (Change::Drop(Sort::News), 10_000..=10_000),
            (Change::Reset(1.0), 10_000..=10_000),
            (Change::StreamRate(1), 10_000..=10_000),
        ];
        for (change, expected) in table {
            let got = arrived(&mut net(&[(0, change.clone())]), 10_000);
            assert!(expected.contains(&got), "{change:?}: {got}");
        }
    }

    #[test]
    fn removing_a_fault_shifts_nothing_else() {
        let loss = (7, Change::Loss(0.3));
        let mut alone = net(std::slice::from_ref(&loss));
        let mut beside = net(&[(3, Change::Duplicate(0.5, MS)), loss]);
        for number in 0..1000 {
            let alone = !send(&mut alone, number, Transport::Datagram).is_empty();
            let copies = send(&mut beside, number, Transport::Datagram);
            assert!(!alone || !copies.is_empty(), "packet {number} was not lost before");
        }
    }

    #[test]
    fn a_slow_link_delays_and_then_drops() {
        let mut net = net(&[(0, Change::Rate { bytes_per_second: 128_000, queue_bytes: 1280 })]);
        let (carriage, contents) = (Transport::Datagram, Contents::default());
        let parcel = Parcel { from: 0, to: 1, carriage, number: 0, payload: &PING, contents };
        let delays: Vec<_> =
            (0..20).filter_map(|_| net.carry(Time::ZERO, &parcel).first().map(|copy| copy.delay)).collect();
        assert_eq!(delays[..3], [2 * MS, 3 * MS, 4 * MS], "one millisecond a packet");
        assert_eq!(delays.len(), 11, "ten wait, the rest is dropped");
    }

    #[test]
    fn streams_hide_loss_behind_delay() {
        let mut net = net(&[(0, Change::Loss(0.5)), (1, Change::Corrupt(1.0))]);
        let mut late = 0;
        for number in 0..1000 {
            let copies = send(&mut net, number, Transport::Stream);
            assert_eq!(copies.len(), 1);
            assert_eq!(copies[0].damage, Damage::None);
            late += u32::from(copies[0].delay > MS);
        }
        assert!((400..600).contains(&late), "{late}");
    }

    #[test]
    fn streams_are_slow_while_datagrams_are_not() {
        let mut net = net(&[(0, Change::StreamRate(128_000))]);
        assert_eq!(send(&mut net, 0, Transport::Datagram)[0].delay, MS);
        assert_eq!(send(&mut net, 0, Transport::Stream)[0].delay, 2 * MS);
        assert_eq!(send(&mut net, 0, Transport::Stream)[0].delay, 3 * MS, "one behind the other");
    }

    #[test]
    fn a_share_of_the_parts_of_streams_are_their_last() {
        let mut net = net(&[(0, Change::Reset(0.1))]);
        let last = (0..1000).filter(|number| send(&mut net, *number, Transport::Stream).is_empty()).count();
        assert!((70..130).contains(&last), "{last}");
        assert_eq!(net.lost, 0, "no datagram");
    }

    #[test]
    fn links_are_chosen_by_set_group_and_direction() {
        let set = |hosts: &[HostId]| hosts.iter().copied().collect::<BTreeSet<_>>();
        let one_way = Links::Between { from: set(&[0]), to: set(&[1]), both: false };
        assert!(one_way.contain(0, 1) && !one_way.contain(1, 0));
        let both = Links::Between { from: set(&[0]), to: set(&[1]), both: true };
        assert!(both.contain(1, 0) && !both.contain(1, 2));
        let across = Links::Across([(0, 1), (1, 1)].into());
        assert!(across.contain(0, 2) && !across.contain(0, 1) && !across.contain(2, 3));
        let bridge = Links::Apart([(0, [1].into()), (1, [1, 2].into()), (2, [2].into())].into());
        assert!(bridge.contain(0, 2) && !bridge.contain(0, 1) && !bridge.contain(1, 2));
        let mended = Links::Except(Box::new(across), set(&[0, 2]));
        assert!(!mended.contain(0, 2) && mended.contain(0, 3) && mended.contain(1, 2));
    }
}
