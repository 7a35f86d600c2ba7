//! A member's report about itself and its peers, and its wire format (`core/docs/serf.md#evidence`).

use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use core::time::Duration;

use bytes::BufMut;

use crate::error::Malformed;
use crate::hash;
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// Maximum list entries decoded; no member sends as many.
const LIST_MAX: usize = 64;

/// What a member has noticed in the last three minutes, and how it reaches others now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberReport {
    /// Its health score, 0 is best.
    pub health: u32,
    /// The worst score that it can have.
    pub health_max: u32,
    /// The longest time that its process did not get to run though something was due, in whole milliseconds.
    pub stalled: Duration,
    /// How often that was longer than an ack may take.
    pub stalls: u32,
    /// Its wall-clock time of the report, since the Unix epoch, truncated to milliseconds; zero: unknown.
    pub clock: Duration,
    /// [Hashes](short_hash) of its encryption keys, the primary one first; none: it does not encrypt.
    pub keys: Vec<u32>,
    /// Its resources that are near their limits.
    pub full: Vec<FullResource>,
    /// Senders whose input it refused.
    pub refused: Vec<Refused>,
    /// How it reaches others, those with trouble first.
    pub peers: Vec<Peer>,
    /// Number of entries that did not fit the response.
    pub left_out: u32,
    /// What its host knows about its own addresses.
    pub network: HostNetwork,
}

/// What a host knows about its own addresses. The default claims no fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct HostNetwork {
    /// An address that the node listens on or advertises, and that the host had but has no longer.
    pub lost: Option<IpAddr>,
    /// No interface has the advertised address. Behind NAT that is no fault.
    pub advertises_foreign: bool,
    /// The gossip socket cannot send to other hosts over IPv4.
    pub lacks_ipv4: bool,
    /// The gossip socket cannot send to other hosts over IPv6.
    pub lacks_ipv6: bool,
}

/// A queue or table that is nearly full.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FullResource {
    /// The resource: `event queue`.
    pub what: String,
    /// The current amount.
    pub held: u64,
    /// The limit.
    pub most: u64,
}

/// A sender whose input was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused {
    /// Where it came from; with port 0 it came by a stream.
    pub source: SocketAddr,
    /// What was wrong with it.
    pub why: Mismatch,
    /// The member that it was about; empty: none.
    pub about: String,
    /// How often.
    pub count: u32,
}

/// Why a sender is incompatible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
#[repr(u8)]
pub enum Mismatch {
    /// It encrypts with a key that is not known.
    Key = 1,
    /// It does not encrypt.
    Plain = 2,
    /// It encrypts, and the reporter has no key.
    Encrypted = 3,
    /// It has another label.
    Label = 4,
    /// It speaks no common version.
    Version = 5,
    /// It belongs to another datacenter.
    Datacenter = 6,
    /// It is in a network that is not allowed.
    Network = 7,
    /// It expects another member at the reporter's address.
    Address = 8,
    /// It has a name that a member has.
    Name = 9,
    /// What it sends is no gossip, or was damaged.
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

/// How the reporter reaches a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Peer {
    /// The [hash](short_hash) of the member's name.
    pub member: u32,
    /// How many small and as many full datagrams were sent to it just now; zero: it was not tried.
    pub tries: u8,
    /// Small ones that were answered.
    pub small: u8,
    /// Full ones that were answered.
    pub full: u8,
    /// The outcome of a TCP ping.
    pub stream: StreamTrial,
    /// The longest time that an answer took, in whole milliseconds.
    pub slowest: Duration,
    /// It pings the reporter, although it does not answer.
    pub heard: bool,
    /// Of its last eight probes, those that it answered late.
    pub late: u8,
    /// Those that it answered through others alone.
    pub by_helper: u8,
    /// Those that it answered over a stream alone.
    pub by_stream: u8,
    /// Those that it did not answer.
    pub never: u8,
    /// How often it accused the reporter of having failed.
    pub accusations: u8,
}

/// The outcome of a TCP ping to a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum StreamTrial {
    /// None was attempted.
    #[default]
    None = 0,
    /// The member answered.
    Answered = 1,
    /// The connection was established, but the ping was not answered.
    Unanswered = 2,
    /// The host refused the connection: the port is closed.
    Refused = 3,
    /// Nothing came back.
    Silent = 4,
}

impl StreamTrial {
    const ALL: [StreamTrial; 5] = [Self::None, Self::Answered, Self::Unanswered, Self::Refused, Self::Silent];
}

impl Peer {
    /// Whether there is nothing wrong.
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

/// A name or a key in 32 bits. Of 10,000 members two share theirs in one cluster of a hundred.
#[must_use]
pub fn short_hash(bytes: &[u8]) -> u32 {
    hash::bytes(0, bytes) as u32
}

impl MemberReport {
    /// The fields in wire order. Later versions append theirs.
    const FIELDS: [&'static str; 11] = [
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
    ];

    /// Decodes what [`encode`](Self::encode) wrote. Of each list 64 entries are read.
    ///
    /// # Errors
    /// What is malformed.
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
                _ => this.network = HostNetwork::read(r)?,
            }
            Ok(())
        })?;
        Ok(this)
    }

    /// Appends it.
    pub fn encode(&self, out: &mut impl BufMut) {
        let mut w = Writer::new(out, Dialect::Gossip);
        w.array(Self::FIELDS.len()).uint(self.health.into()).uint(self.health_max.into());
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
                    && self.keys.pop().is_none();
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
    const FIELDS: [&'static str; 12] = [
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
    ];

    fn write<B: BufMut>(&self, w: &mut Writer<'_, B>) {
        w.array(Self::FIELDS.len()).uint(self.member.into());
        w.uint(self.tries.into()).uint(self.small.into()).uint(self.full.into());
        w.uint(self.stream as u64).uint(millis(self.slowest)).uint(self.heard.into());
        for count in [self.late, self.by_helper, self.by_stream, self.never, self.accusations] {
            w.uint(count.into());
        }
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
                _ => this.accusations = r.u8()?,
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
