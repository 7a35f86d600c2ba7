//! The network: what becomes of a packet that a host sends.
//!
//! A packet's fate depends only on its sender, on how many that has sent before, and on the active link
//! faults. No packet consumes a random number that another could have had. What applications send (messages
//! and streams of riders, requests) is counted apart, so it does not change the fate of the protocol's packets.

pub mod condition;
mod contents;
pub mod latency;
mod lost;
pub mod stream;

use std::collections::{BTreeSet, HashMap};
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

/// Set in the numbers of parcels and connections of applications: riders and requests.
pub(crate) const APPLICATION: u64 = 1 << 63;

/// Whether a parcel or connection of this number belongs to an application.
pub(crate) const fn is_application(number: u64) -> bool {
    number & APPLICATION != 0
}

/// Hosts by address.
pub type Addresses = HashMap<SocketAddr, HostId, BuildHasherDefault<FastHasher>>;

/// Number of a host; hosts are numbered from 0 in the order they were added.
pub type HostId = usize;

/// The address of a host in clusters made by a [`Plan`](crate::Plan).
#[must_use]
pub fn address(host: HostId) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::from(0x0a00_0001 + host as u32), 7946))
}

/// How a message travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// A datagram: it may be lost.
    Datagram,
    /// Part of a stream: what does not get through is tried again.
    Stream,
}

#[doc(hidden)]
pub use self::Transport as Carriage;

/// A message on its way.
#[derive(Clone, Copy, Debug)]
pub struct Parcel<'a> {
    /// The host that sends it.
    pub from: HostId,
    /// The host that it is for.
    pub to: HostId,
    /// How it travels.
    pub carriage: Transport,
    /// How many the sender has sent before. Those of applications are counted apart, and have the highest bit set.
    pub number: u64,
    /// The bytes as they were sent.
    pub payload: &'a [u8],
    /// What a datagram carries; nothing unless [`Net::looks_inside`].
    pub contents: Contents,
}

/// A copy of a message that arrives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Time from sending to arrival.
    pub delay: Duration,
    /// What was done to its bytes.
    pub damage: Damage,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `Arrival`")]
pub type Copy = Arrival;

/// What may happen to a message's bytes on the way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Damage {
    /// Nothing.
    None,
    /// A bit is flipped; the number selects it.
    Flip(u64),
    /// Cut off after this many bytes.
    Cut(usize),
}

/// The copies of a message that arrive: mostly one.
pub type Arrivals = SmallVec<[Arrival; 1]>;

#[doc(hidden)]
#[deprecated(note = "renamed to `Arrivals`")]
pub type Copies = Arrivals;

/// The network between the hosts.
#[derive(Clone, Debug)]
pub struct Net {
    /// One-way delay within a zone, and everywhere without zones.
    pub latency: Latency,
    /// One-way delays between zones, in both directions.
    pub zones: HashMap<(u32, u32), Latency>,
    /// The zone of each host; hosts without one are in zone 0.
    pub zone_of: Vec<u32>,
    /// Which host has an address.
    pub addresses: Addresses,
    /// The addresses that each name resolves to.
    pub names: HashMap<String, Vec<IpAddr>>,
    conditions: Vec<(ConditionId, LinkFault)>,
    /// Hosts between which no link fault applies.
    spared: BTreeSet<HostId>,
    next_condition: u64,
    seed: u64,
    /// Datagrams that hosts have sent so far.
    pub datagrams: u64,
    /// Bytes of these datagrams, without headers.
    pub datagram_bytes: u64,
    /// Datagrams dropped by link faults.
    pub lost: u64,
    /// The cause of the last of these losses.
    lost_to: LostTo,
    /// Blocked links refuse new connections instead of dropping them.
    pub(crate) rejects: bool,
}

impl Net {
    /// A network without faults whose messages take 0.2 to 0.7 ms, as in one rack.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Net {
            latency: Latency::Uniform { min: Duration::from_micros(200), max: Duration::from_micros(700) },
            zones: HashMap::new(),
            zone_of: Vec::new(),
            addresses: Addresses::default(),
            names: HashMap::new(),
            conditions: Vec::new(),
            spared: BTreeSet::new(),
            next_condition: 0,
            seed,
            datagrams: 0,
            datagram_bytes: 0,
            lost: 0,
            lost_to: LostTo::Loss,
            rejects: false,
        }
    }

    /// The zone of a host.
    #[must_use]
    pub fn zone(&self, host: HostId) -> u32 {
        self.zone_of.get(host).copied().unwrap_or(0)
    }

    /// Activates a link fault.
    pub fn impose(&mut self, condition: LinkFault) -> ConditionId {
        let id = ConditionId(self.next_condition);
        self.next_condition += 1;
        self.conditions.push((id, condition));
        id
    }

    /// Ends a link fault, and returns it.
    pub fn lift(&mut self, id: ConditionId) -> Option<LinkFault> {
        let index = self.conditions.iter().position(|(known, _)| *known == id)?;
        Some(self.conditions.remove(index).1)
    }

    /// Ends all link faults.
    pub fn heal(&mut self) {
        self.conditions.clear();
    }

    /// Whether no link fault is active.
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

    /// Whether anything can get from one host to another now.
    #[must_use]
    pub fn passes(&self, from: HostId, to: HostId, carriage: Transport) -> bool {
        self.is_spared(from, to)
            || self.conditions.iter().all(|(_, condition)| !condition.blocks(from, to, carriage))
    }

    /// Whether a firewall refuses new connections from one host to another now.
    pub(crate) fn is_firewalled(&self, from: HostId, to: HostId) -> bool {
        !self.is_spared(from, to) && self.conditions.iter().any(|(_, condition)| condition.rejects(from, to))
    }

    /// The link fault that clogs this link, if any.
    #[must_use]
    pub fn held_by(&self, from: HostId, to: HostId) -> Option<ConditionId> {
        if self.is_spared(from, to) {
            return None;
        }
        let holds = |(_, condition): &&(ConditionId, LinkFault)| condition.holds(from, to);
        self.conditions.iter().find(holds).map(|(id, _)| *id)
    }

    /// Whether an active link fault needs the contents of datagrams.
    #[must_use]
    pub fn looks_inside(&self) -> bool {
        self.conditions.iter().any(|(_, condition)| condition.looks_inside())
    }

    /// The contents of a datagram as a host with this configuration decodes them, if a link fault needs them.
    pub(crate) fn contents(&self, payload: &[u8], config: &Config) -> Contents {
        if self.looks_inside() { Contents::of(payload, config) } else { Contents::default() }
    }

    /// Decides which copies of a parcel sent at `now` arrive, and when. If none of a stream segment does, the
    /// stream ends there.
    pub fn carry(&mut self, now: Time, parcel: &Parcel<'_>) -> Arrivals {
        let base = self.base_delay(parcel.from, parcel.to, parcel.number);
        let mut copies: Arrivals = smallvec::smallvec![Arrival { delay: base, damage: Damage::None }];
        if parcel.from == parcel.to || self.is_spared(parcel.from, parcel.to) {
            return copies;
        }
        for (_, condition) in &mut self.conditions {
            condition.apply(now, parcel, &mut copies);
            if copies.is_empty() {
                self.lost += u64::from(parcel.carriage == Transport::Datagram);
                self.lost_to = condition.loses_by();
                break;
            }
        }
        copies
    }

    /// The cause of the last lost parcel.
    #[must_use]
    pub const fn lost_to(&self) -> LostTo {
        self.lost_to
    }

    /// The delay of a host's message of this number, without link faults.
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
