//! A member's report about itself and its peers, and its wire format (`core/docs/serf.md#evidence`).

use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::time::Duration;

use bytes::BufMut;

use super::CatalogReport;
use crate::collections::hash;
use crate::interface::error::Malformed;
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// Maximum list entries decoded; no member sends as many.
const LIST_MAX: usize = 64;

/// One member's diagnostic report: problems from the last three minutes, and its current connectivity to other members.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberReport {
    /// The member's local health score. 0 is healthy, and higher is worse.
    pub health: u32,
    /// The worst possible value of `health` with the member's configuration.
    pub health_max: u32,
    /// The longest recent stall of the member's process, measured by how late a timer ran, in whole milliseconds.
    pub stalled: Duration,
    /// Number of recent stalls that lasted longer than the probe timeout.
    pub stalls: u32,
    /// The member's wall-clock time when it made the report, since the Unix epoch, in whole milliseconds. Zero if
    /// unknown.
    pub clock: Duration,
    /// [Hashes](short_hash) of the member's gossip keys, primary key first. Empty if the member has no keys.
    pub keys: Vec<u32>,
    /// The member's queues and tables that are nearly full.
    pub full: Vec<FullResource>,
    /// Senders whose messages the member recently rejected.
    pub refused: Vec<Refused>,
    /// The member's connectivity to other members. Peers with problems come first.
    pub peers: Vec<Peer>,
    /// Number of list entries omitted to keep the report within the response size limit.
    pub left_out: u32,
    /// Problems with the network addresses of the member's host.
    pub network: HostNetwork,
    /// The state of the member's catalog, if it has a problem. Members on 0.5.0 or earlier never send it.
    #[doc(hidden)]
    pub catalog: Option<CatalogReport>,
}

/// Problems with a host's network addresses, as detected by the driver. The default value reports no problems.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostNetwork {
    /// An address that the node listens on or advertises, but that is no longer assigned to the host.
    pub lost: Option<IpAddr>,
    /// Whether the advertised address belongs to none of the host's interfaces. This is normal behind NAT.
    pub advertises_foreign: bool,
    /// Whether the gossip socket is unable to send to other hosts over IPv4.
    pub lacks_ipv4: bool,
    /// Whether the gossip socket is unable to send to other hosts over IPv6.
    pub lacks_ipv6: bool,
}

/// A queue or table that is nearly full.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FullResource {
    /// The resource's name, such as `event queue`.
    pub what: String,
    /// The amount in use, in entries or bytes depending on the resource.
    pub held: u64,
    /// The maximum amount allowed, in the same unit as `held`.
    pub most: u64,
}

/// A sender whose messages the reporting member rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The sender's address. The port is 0 if the messages arrived over TCP.
    pub source: SocketAddr,
    /// Why the messages were rejected.
    pub why: Mismatch,
    /// The name of the member that the messages were about, or empty if there is none.
    pub about: String,
    /// Number of messages rejected.
    pub count: u32,
}

/// Why a sender is incompatible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
#[repr(u8)]
pub enum Mismatch {
    /// The sender encrypts with a gossip key that the reporting member does not have.
    Key = 1,
    /// The sender does not encrypt, but the reporting member requires encryption.
    Plain = 2,
    /// The sender encrypts, but the reporting member has no gossip key.
    Encrypted = 3,
    /// The sender uses a different cluster [label](crate::config::Security::label).
    Label = 4,
    /// The sender has no protocol version in common with the cluster.
    Version = 5,
    /// The sender belongs to another datacenter.
    Datacenter = 6,
    /// The sender is in a network that is not allowed.
    Network = 7,
    /// The sender expects a different member at the reporting member's address.
    Address = 8,
    /// The sender claims a name that another member already has.
    Name = 9,
    /// The sender's messages are corrupt, or are not gossip messages.
    Damaged = 10,
}

impl Mismatch {
    const ALL: [Mismatch; 10] = [
        Mismatch::Key,
        Mismatch::Plain,
        Mismatch::Encrypted,
        Mismatch::Label,
        Mismatch::Version,
        Mismatch::Datacenter,
        Mismatch::Network,
        Mismatch::Address,
        Mismatch::Name,
        Mismatch::Damaged,
    ];
}

/// The reporting member's connectivity to one peer, based on test pings and recent probes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Peer {
    /// The [hash](short_hash) of the peer's name.
    pub member: u32,
    /// Number of UDP test pings of each size (small and full-size) sent to the peer. Zero if the peer was not tested.
    pub tries: u8,
    /// Number of small test pings that the peer acknowledged.
    pub small: u8,
    /// Number of full-size test pings that the peer acknowledged.
    pub full: u8,
    /// The outcome of a TCP ping.
    pub stream: StreamTrial,
    /// The longest round-trip time of a test ping, in whole milliseconds.
    pub slowest: Duration,
    /// Whether pings from the peer arrive even though pings to the peer go unanswered.
    pub heard: bool,
    /// How many of the last eight probes the peer acknowledged late.
    pub late: u8,
    /// How many of the last eight probes the peer acknowledged only indirectly, through another member.
    pub by_helper: u8,
    /// How many of the last eight probes the peer acknowledged only over TCP.
    pub by_stream: u8,
    /// How many of the last eight probes the peer did not acknowledge.
    pub never: u8,
    /// Number of times the peer claimed that the reporting member had failed.
    pub accusations: u8,
    /// Whether the peer has pinged the reporting member over TCP since their trouble began.
    pub(crate) connects: bool,
}

/// The outcome of a TCP ping to a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum StreamTrial {
    /// No TCP ping was attempted.
    #[default]
    None = 0,
    /// The member answered.
    Answered = 1,
    /// The connection was established, but the ping was not answered.
    Unanswered = 2,
    /// The host refused the connection: the port is closed.
    Refused = 3,
    /// The connection attempt got no response.
    Silent = 4,
}

impl StreamTrial {
    const ALL: [StreamTrial; 5] = [Self::None, Self::Answered, Self::Unanswered, Self::Refused, Self::Silent];
}

impl Peer {
    /// Returns `true` if no ping was lost, no probe was missed or late, and the peer made no accusations.
    #[must_use]
    pub fn is_well(&self) -> bool {
        self.trouble() == 0
    }

    /// A severity score, for sorting.
    pub(crate) fn trouble(&self) -> u32 {
        let lost = 2 * u32::from(self.tries) - u32::from(self.small) - u32::from(self.full);
        let stream = !matches!(self.stream, StreamTrial::None | StreamTrial::Answered);
        let missed = self.late + self.by_helper + self.by_stream + self.never;
        4 * lost + 8 * u32::from(stream) + u32::from(missed) + u32::from(self.accusations)
    }
}

/// Returns a 32-bit hash of a member name or gossip key. Among 10,000 names, the chance of any collision is about 1%.
#[must_use]
pub fn short_hash(bytes: &[u8]) -> u32 {
    hash::bytes(0, bytes) as u32
}

impl MemberReport {
    /// The fields in wire order. Later versions append theirs.
    const FIELDS: [&'static str; 12] = [
        "health",
        "health max",
        "stalled",
        "stalls",
        "clock",
        "keys",
        "full",
        "refused",
        "peers",
        "left out",
        "network",
        "catalog",
    ];

    /// Decodes a report written by [`encode`](Self::encode), keeping at most 64 entries of each list.
    ///
    /// # Errors
    /// Returns [`Malformed`] if `bytes` is not a valid report.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut this = MemberReport::default();
        Reader::new(bytes).fields(&Self::FIELDS, |index, r| {
            match index {
                0 => this.health = r.u32()?,
                1 => this.health_max = r.u32()?,
                2 => this.stalled = Duration::from_millis(r.u64()?),
                3 => this.stalls = r.u32()?,
                4 => this.clock = Duration::from_millis(r.u64()?),
                5 => this.keys = list(r, Reader::u32)?,
                6 => this.full = list(r, FullResource::read)?,
                7 => this.refused = list(r, Refused::read)?.into_iter().flatten().collect(),
                8 => this.peers = list(r, Peer::read)?,
                9 => this.left_out = r.u32()?,
                10 => this.network = HostNetwork::read(r)?,
                _ => this.catalog = Some(CatalogReport::read(r)?),
            }
            Ok(())
        })?;
        Ok(this)
    }

    /// Encodes the report and appends it to `out`.
    pub fn encode(&self, out: &mut impl BufMut) {
        let mut w = Writer::new(out, Dialect::Gossip);
        w.array(Self::FIELDS.len() - usize::from(self.catalog.is_none()));
        w.uint(self.health.into()).uint(self.health_max.into());
        w.uint(millis(self.stalled)).uint(self.stalls.into()).uint(millis(self.clock));
        w.array(self.keys.len());
        for key in &self.keys {
            w.uint((*key).into());
        }
        w.array(self.full.len());
        for FullResource { what, held, most } in &self.full {
            w.array(3).str(what).uint(*held).uint(*most);
        }
        w.array(self.refused.len());
        for Refused { source, why, about, count } in &self.refused {
            w.array(4).bytes(&encode_addr(*source)).uint(*why as u64).str(about).uint((*count).into());
        }
        w.array(self.peers.len());
        for peer in &self.peers {
            peer.write(&mut w);
        }
        w.uint(self.left_out.into());
        self.network.write(&mut w);
        if let Some(catalog) = &self.catalog {
            catalog.write(&mut w);
        }
    }

    /// Encodes at most `most` bytes, dropping healthy entries first.
    pub(crate) fn encode_within(mut self, most: usize) -> Vec<u8> {
        let mut out = Vec::new();
        loop {
            out.clear();
            self.encode(&mut out);
            let left_out = out.len() <= most
                || self.peers.pop().is_none()
                    && self.refused.pop().is_none()
                    && self.full.pop().is_none()
                    && self.keys.pop().is_none()
                    && self.catalog.take().is_none();
            if left_out {
                return out;
            }
            self.left_out += 1;
        }
    }
}

impl HostNetwork {
    const FIELDS: [&'static str; 4] = ["lost", "foreign", "lacks IPv4", "lacks IPv6"];

    fn write<B: BufMut>(&self, w: &mut Writer<'_, B>) {
        let lost = self.lost.map(|ip| encode_addr(SocketAddr::new(ip, 0))).unwrap_or_default();
        w.array(Self::FIELDS.len()).bytes(&lost);
        for flag in [self.advertises_foreign, self.lacks_ipv4, self.lacks_ipv6] {
            w.uint(flag.into());
        }
    }

    fn read(r: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut this = HostNetwork::default();
        r.fields(&Self::FIELDS, |index, r| {
            match index {
                0 => this.lost = decode_addr(r.bytes()?).ok().map(|addr| addr.ip()),
                1 => this.advertises_foreign = r.bool()?,
                2 => this.lacks_ipv4 = r.bool()?,
                _ => this.lacks_ipv6 = r.bool()?,
            }
            Ok(())
        })?;
        Ok(this)
    }
}

impl FullResource {
    fn read(r: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut this = FullResource::default();
        r.fields(&["what", "held", "most"], |index, r| {
            match index {
                0 => this.what = r.str()?.into(),
                1 => this.held = r.u64()?,
                _ => this.most = r.u64()?,
            }
            Ok(())
        })?;
        Ok(this)
    }
}

impl Refused {
    /// `None`: for a reason that only later versions know.
    fn read(r: &mut Reader<'_>) -> Result<Option<Self>, Malformed> {
        let (mut source, mut why, mut about, mut count) = (None, 0, "", 0);
        r.fields(&["source", "why", "about", "count"], |index, r| {
            match index {
                0 => source = Some(decode_addr(r.bytes()?)?),
                1 => why = r.u8()?,
                2 => about = r.str()?,
                _ => count = r.u32()?,
            }
            Ok(())
        })?;
        let source = source.ok_or(Malformed::Address)?;
        let why = Mismatch::ALL.into_iter().find(|known| *known as u8 == why);
        Ok(why.map(|why| Refused { source, why, about: about.into(), count }))
    }
}

impl Peer {
    const FIELDS: [&'static str; 13] = [
        "member",
        "tries",
        "small",
        "full",
        "stream",
        "slowest",
        "heard",
        "late",
        "by helper",
        "by stream",
        "never",
        "accusations",
        "connects",
    ];

    fn write<B: BufMut>(&self, w: &mut Writer<'_, B>) {
        w.array(Self::FIELDS.len()).uint(self.member.into());
        w.uint(self.tries.into()).uint(self.small.into()).uint(self.full.into());
        w.uint(self.stream as u64).uint(millis(self.slowest)).uint(self.heard.into());
        for count in [self.late, self.by_helper, self.by_stream, self.never, self.accusations] {
            w.uint(count.into());
        }
        w.uint(self.connects.into());
    }

    fn read(r: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut this = Peer::default();
        r.fields(&Self::FIELDS, |index, r| {
            match index {
                0 => this.member = r.u32()?,
                1 => this.tries = r.u8()?,
                2 => this.small = r.u8()?,
                3 => this.full = r.u8()?,
                4 => this.stream = StreamTrial::ALL.get(r.u64()? as usize).copied().unwrap_or_default(),
                5 => this.slowest = Duration::from_millis(r.u64()?),
                6 => this.heard = r.bool()?,
                7 => this.late = r.u8()?,
                8 => this.by_helper = r.u8()?,
                9 => this.by_stream = r.u8()?,
                10 => this.never = r.u8()?,
                11 => this.accusations = r.u8()?,
                _ => this.connects = r.bool()?,
            }
            Ok(())
        })?;
        // Clamp counts that no correct member sends.
        let eight = |count: u8| count.min(8);
        this.tries = eight(this.tries);
        (this.small, this.full) = (this.small.min(this.tries), this.full.min(this.tries));
        (this.late, this.by_helper) = (eight(this.late), eight(this.by_helper));
        (this.by_stream, this.never) = (eight(this.by_stream), eight(this.never));
        Ok(this)
    }
}

fn list<'a, T>(
    r: &mut Reader<'a>,
    mut item: impl FnMut(&mut Reader<'a>) -> Result<T, Malformed>,
) -> Result<Vec<T>, Malformed> {
    let mut all = Vec::new();
    for nth in 0..r.array_len()? {
        let item = item(r)?;
        if nth < LIST_MAX {
            all.push(item);
        }
    }
    Ok(all)
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

/// An address: its bytes, and two of the port.
fn encode_addr(addr: SocketAddr) -> Vec<u8> {
    let mut bytes = match addr {
        SocketAddr::V4(addr) => Vec::from(addr.ip().octets()),
        SocketAddr::V6(addr) => Vec::from(addr.ip().octets()),
    };
    bytes.extend(addr.port().to_be_bytes());
    bytes
}

fn decode_addr(bytes: &[u8]) -> Result<SocketAddr, Malformed> {
    let (ip, port) = bytes.split_last_chunk().ok_or(Malformed::Address)?;
    let port = u16::from_be_bytes(*port);
    if let Ok(octets) = <[u8; 4]>::try_from(ip) {
        return Ok(SocketAddr::new(Ipv4Addr::from(octets).into(), port));
    }
    let octets = <[u8; 16]>::try_from(ip).map_err(|_| Malformed::Address)?;
    Ok(SocketAddr::new(Ipv6Addr::from(octets).into(), port))
}

#[cfg(test)]
mod tests;
