//! The network, which decides what happens to each packet that a host sends.
//!
//! A packet's fate depends only on its sender, the number of packets that the sender has sent before, and the active
//! link faults. No packet consumes a random number that another packet could have used. Application traffic (requests,
//! and riders' messages and streams) is counted separately, so it does not change the fate of the protocol's packets.

pub mod condition;
mod contents;
pub mod latency;
mod lost;
pub mod stream;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::BuildHasherDefault;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use smallvec::SmallVec;
use tidings_core::{Config, Time};

use crate::rng::{Purpose, SeededRng};
use crate::util::hash::FastHasher;
#[doc(hidden)]
#[allow(deprecated)]
pub use condition::Condition;
pub use condition::{ConditionId, LinkFault, Links, Sort};
pub use contents::Contents;
pub use latency::Latency;
pub use lost::LostTo;

/// Bytes of IP and UDP headers, which count against a link's rate and its MTU.
pub const HEADER_BYTES: usize = 28;

/// This bit is set in the numbers of parcels and connections that belong to applications (riders and requests).
pub(crate) const APPLICATION: u64 = 1 << 63;

/// Whether the parcel or connection with this number belongs to an application.
pub(crate) const fn is_application(number: u64) -> bool {
    number & APPLICATION != 0
}

/// Hosts by address.
pub type Addresses = HashMap<SocketAddr, HostId, BuildHasherDefault<FastHasher>>;

/// A host's ID. Hosts are numbered from 0 in the order they were added.
pub type HostId = usize;

/// Returns the simulated address that a [`Plan`](crate::Plan) assigns to a host: `10.0.0.1:7946` for host 0,
/// `10.0.0.2:7946` for host 1, and so on.
#[must_use]
pub fn address(host: HostId) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::from(0x0a00_0001 + host as u32), 7946))
}

/// How a message travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// A datagram, which may be lost.
    Datagram,
    /// Part of a stream, which is retransmitted if it does not get through.
    Stream,
}

#[doc(hidden)]
pub use self::Transport as Carriage;

/// A message in flight.
#[derive(Clone, Copy, Debug)]
pub struct Parcel<'a> {
    /// The sending host.
    pub from: HostId,
    /// The destination host.
    pub to: HostId,
    /// Whether the message is a datagram or part of a stream.
    pub carriage: Transport,
    /// The sender's sequence number. Application parcels are counted separately, and have the highest bit set.
    pub number: u64,
    /// The bytes as they were sent.
    pub payload: &'a [u8],
    /// The message types in a datagram. Empty unless [`Net::looks_inside`] is true.
    pub contents: Contents,
}

/// A copy of a message that arrives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Time from sending to arrival.
    pub delay: Duration,
    /// How the copy was damaged, if at all.
    pub damage: Damage,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `Arrival`")]
pub type Copy = Arrival;

/// Damage to a message's bytes in transit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// The message is intact.
    None,
    /// A bit is flipped; the number selects it.
    Flip(u64),
    /// The message is truncated to this many bytes.
    Cut(usize),
}

/// The copies of a message that arrive. There is usually exactly one.
pub type Arrivals = SmallVec<[Arrival; 1]>;

#[doc(hidden)]
#[deprecated(note = "renamed to `Arrivals`")]
pub type Copies = Arrivals;

/// The simulated network, which delays packets between hosts and applies *link faults*, such as packet loss and
/// partitions.
#[derive(Clone, Debug)]
pub struct Net {
    /// The default one-way delay between two hosts. [`zones`](Self::zones) can override it.
    pub latency: Latency,
    /// The one-way delay for each pair of [zones](crate::Plan::zones) (groups of hosts, like racks or regions), the
    /// same in both directions. Pairs that are not listed use `latency`.
    pub zones: HashMap<(u32, u32), Latency>,
    /// The [network zone](crate::Plan::zones) of each host, indexed by host ID. Hosts beyond the end of the list are in
    /// zone 0.
    pub zone_of: Vec<u32>,
    /// The host that owns each address.
    pub addresses: Addresses,
    /// The simulated DNS records: the IP addresses that each hostname resolves to.
    pub names: HashMap<String, Vec<IpAddr>>,
    /// The actual address of each host whose advertised address leads nowhere.
    misaddressed: BTreeMap<HostId, SocketAddr>,
    conditions: Vec<(ConditionId, LinkFault)>,
    /// Hosts between which no link fault applies.
    spared: BTreeSet<HostId>,
    /// The numbers of the scheduled faults that have affected a packet.
    pub(crate) fired: BTreeSet<usize>,
    next_condition: u64,
    seed: u64,
    /// Number of datagrams that hosts have sent so far.
    pub datagrams: u64,
    /// Total size of all datagrams sent so far, in bytes, without IP and UDP headers.
    pub datagram_bytes: u64,
    /// Number of datagrams dropped by link faults.
    pub lost: u64,
    /// The cause of the last of these losses.
    lost_to: LostTo,
    /// Whether blocked links refuse new connections instead of silently dropping them.
    pub(crate) rejects: bool,
}

impl Net {
    /// Creates a network without faults, with a latency of 0.2 to 0.7 ms, as within one rack.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Net {
            latency: Latency::Uniform { min: Duration::from_micros(200), max: Duration::from_micros(700) },
            zones: HashMap::new(),
            zone_of: Vec::new(),
            addresses: Addresses::default(),
            names: HashMap::new(),
            misaddressed: BTreeMap::new(),
            conditions: Vec::new(),
            spared: BTreeSet::new(),
            fired: BTreeSet::new(),
            next_condition: 0,
            seed,
            datagrams: 0,
            datagram_bytes: 0,
            lost: 0,
            lost_to: LostTo::Loss,
            rejects: false,
        }
    }

    /// Returns the number of the [network zone](crate::Plan::zones) (a group of hosts, like a rack) that a host is in.
    #[must_use]
    pub fn zone(&self, host: HostId) -> u32 {
        self.zone_of.get(host).copied().unwrap_or(0)
    }

    /// Moves a host to an address in 172.16.0.0/12, without telling its process.
    pub(crate) fn misaddress(&mut self, host: HostId, port: u16) {
        let actual = SocketAddr::from((Ipv4Addr::from(0xac10_0001 + host as u32), port));
        self.addresses.insert(actual, host);
        self.misaddressed.insert(host, actual);
    }

    pub(crate) fn restore_address(&mut self, host: HostId) {
        self.misaddressed.remove(&host);
    }

    /// The source address of a host's packets.
    pub(crate) fn source(&self, host: HostId, advertised: SocketAddr) -> SocketAddr {
        self.misaddressed.get(&host).copied().unwrap_or(advertised)
    }

    /// The host that receives what `from` sends to an address. A host always reaches itself.
    pub(crate) fn route(&self, from: HostId, to: SocketAddr) -> Option<HostId> {
        self.addresses.get(&to).copied().filter(|host| *host == from || self.source(*host, to) == to)
    }

    /// Activates a link fault, and returns the ID to pass to [`lift`](Self::lift) to end it.
    pub fn impose(&mut self, condition: LinkFault) -> ConditionId {
        let id = ConditionId(self.next_condition);
        self.next_condition += 1;
        self.conditions.push((id, condition));
        id
    }

    /// Ends a link fault, and returns it. Returns `None` if no active fault has this ID.
    pub fn lift(&mut self, id: ConditionId) -> Option<LinkFault> {
        let index = self.conditions.iter().position(|(known, _)| *known == id)?;
        Some(self.conditions.remove(index).1)
    }

    /// Ends all link faults.
    pub fn heal(&mut self) {
        self.conditions.clear();
    }

    /// Returns whether no link fault is active.
    #[must_use]
    pub fn is_calm(&self) -> bool {
        self.conditions.is_empty()
    }

    /// Exempts the links between these hosts from current and future faults.
    pub fn spare(&mut self, hosts: &BTreeSet<HostId>) {
        self.spared.clone_from(hosts);
    }

    fn is_spared(&self, from: HostId, to: HostId) -> bool {
        self.spared.contains(&from) && self.spared.contains(&to)
    }

    /// Returns `true` unless a fault blocks traffic from one host to another. `from` is the sender, and `to` is the
    /// receiver. `carriage` is the kind of traffic to check: datagrams or streams.
    #[must_use]
    pub fn passes(&self, from: HostId, to: HostId, carriage: Transport) -> bool {
        self.is_spared(from, to)
            || self.conditions.iter().all(|(_, condition)| !condition.blocks(from, to, carriage))
    }

    /// Whether a fault that lasts at least `time` blocks or holds the datagrams from one host to another now.
    pub(crate) fn cuts_off(&self, from: HostId, to: HostId, time: Duration) -> bool {
        let cuts = |it: &LinkFault| it.blocks(from, to, Transport::Datagram) || it.holds(from, to);
        !self.is_spared(from, to) && self.conditions.iter().any(|(_, it)| it.lasts >= time && cuts(it))
    }

    /// Whether a firewall refuses new connections from one host to another now.
    pub(crate) fn is_firewalled(&self, from: HostId, to: HostId) -> bool {
        !self.is_spared(from, to) && self.conditions.iter().any(|(_, condition)| condition.rejects(from, to))
    }

    /// Whether a firewall silently drops new connections from one host to another now.
    pub(crate) fn drops_dials(&self, from: HostId, to: HostId) -> bool {
        !self.is_spared(from, to)
            && self.conditions.iter().any(|(_, condition)| condition.drops_dials(from, to))
    }

    /// Whether a tunnel drops the segments of a write of this size now.
    pub(crate) fn drops_write(&self, from: HostId, to: HostId, bytes: usize) -> bool {
        !self.is_spared(from, to) && self.conditions.iter().any(|(_, it)| it.drops_write(from, to, bytes))
    }

    /// Returns the ID of the fault that is holding back packets on a link, if any. Such a fault queues packets until it
    /// ends. `from` is the sending host, and `to` is the receiving host.
    #[must_use]
    pub fn held_by(&self, from: HostId, to: HostId) -> Option<ConditionId> {
        if self.is_spared(from, to) {
            return None;
        }
        let holds = |(_, condition): &&(ConditionId, LinkFault)| condition.holds(from, to);
        self.conditions.iter().find(holds).map(|(id, _)| *id)
    }

    /// Records which faults have kept a packet from entering a link. `is_dialing` means that it opens a stream.
    pub(crate) fn note_stopped(&mut self, from: HostId, to: HostId, transport: Transport, is_dialing: bool) {
        for (_, it) in self.conditions.iter_mut().filter(|(_, it)| it.unfired.is_some()) {
            let stops_dial = is_dialing && (it.rejects(from, to) || it.drops_dials(from, to));
            if stops_dial || it.holds(from, to) || it.blocks(from, to, transport) {
                self.fired.extend(it.unfired.take());
            }
        }
    }

    /// Returns whether an active link fault drops datagrams by message type, which requires decoding them.
    #[must_use]
    pub fn looks_inside(&self) -> bool {
        self.conditions.iter().any(|(_, condition)| condition.looks_inside())
    }

    /// The contents of a datagram as a host with this configuration decodes them, if a link fault needs them.
    pub(crate) fn contents(&self, payload: &[u8], config: &Config) -> Contents {
        if self.looks_inside() { Contents::of(payload, config) } else { Contents::default() }
    }

    /// Decides what happens to a packet, given the latency and the active link faults. `parcel` is the packet, and
    /// `now` is the time at which it is sent.
    ///
    /// Returns each copy that will arrive, with its delay. There is normally one, but faults can duplicate a packet. An
    /// empty result means that a datagram is lost, or that the packet's stream is reset.
    pub fn carry(&mut self, now: Time, parcel: &Parcel<'_>) -> Arrivals {
        let base = self.base_delay(parcel.from, parcel.to, parcel.number);
        let mut copies: Arrivals = smallvec::smallvec![Arrival { delay: base, damage: Damage::None }];
        if parcel.from == parcel.to || self.is_spared(parcel.from, parcel.to) {
            return copies;
        }
        for (_, condition) in &mut self.conditions {
            let before = condition.unfired.map(|_| copies.clone());
            condition.apply(now, parcel, &mut copies);
            self.fired.extend(condition.unfired.take_if(|_| before.as_ref() != Some(&copies)));
            if copies.is_empty() {
                self.lost += u64::from(parcel.carriage == Transport::Datagram);
                self.lost_to = condition.loses_by();
                break;
            }
        }
        copies
    }

    /// Returns why the most recently lost packet was dropped.
    #[must_use]
    pub const fn lost_to(&self) -> LostTo {
        self.lost_to
    }

    /// The delay of the sender's message with this sequence number, before link faults are applied.
    pub(crate) fn base_delay(&self, from: HostId, to: HostId, number: u64) -> Duration {
        let latency = if self.zones.is_empty() {
            &self.latency
        } else {
            let (a, b) = (self.zone(from), self.zone(to));
            self.zones.get(&(a, b)).or_else(|| self.zones.get(&(b, a))).unwrap_or(&self.latency)
        };
        match latency {
            Latency::Constant(delay) => *delay,
            other => {
                let sender = SeededRng::of(self.seed, Purpose::Latency, from as u64);
                other.delay(sender.nth(number))
            }
        }
    }
}
