//! Failure detection: ping, indirect ping, ack, nack.

use core::net::{IpAddr, SocketAddr};

use bytes::BufMut;

use super::super::msgpack::{Reader, Writer};
use super::{MessageType, need_ip, read_ip, read_name, write_ip};
use crate::interface::error::Malformed;

/// The reply address that a sender claims. Absent fields are not sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Source<'a> {
    /// The sender's address.
    pub addr: Option<IpAddr>,
    /// The sender's gossip port; 0: absent.
    pub port: u16,
    /// The sender's name; empty: absent.
    pub node: &'a str,
}

impl<'a> Source<'a> {
    /// A source with all fields set.
    #[must_use]
    pub const fn new(addr: SocketAddr, node: &'a str) -> Self {
        Source { addr: Some(addr.ip()), port: addr.port(), node }
    }

    /// Where to answer, if both address and port were given; else the packet's source counts.
    #[must_use]
    pub fn socket(&self) -> Option<SocketAddr> {
        self.addr.filter(|_| self.port != 0).map(|ip| SocketAddr::new(ip, self.port))
    }

    /// Reads the field that has this index among address, port, node.
    fn read(&mut self, index: usize, r: &mut Reader<'a>) -> Result<(), Malformed> {
        match index {
            0 => self.addr = read_ip(r)?,
            1 => self.port = r.u16()?,
            _ => self.node = read_name(r)?,
        }
        Ok(())
    }

    fn count(&self) -> usize {
        usize::from(self.addr.is_some()) + usize::from(self.port != 0) + usize::from(!self.node.is_empty())
    }

    fn write<B: BufMut>(&self, w: &mut Writer<'_, B>) {
        if let Some(addr) = self.addr {
            w.str("SourceAddr");
            write_ip(w, addr);
        }
        if !self.node.is_empty() {
            w.str("SourceNode").str(self.node);
        }
        if self.port != 0 {
            w.str("SourcePort").uint(self.port.into());
        }
    }
}

/// A direct probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ping<'a> {
    /// The sequence number, echoed in the ack.
    pub seq: u32,
    /// The name of the member that is meant; empty: any.
    pub node: &'a str,
    /// The sender's name and address.
    pub source: Source<'a>,
}

impl<'a> Ping<'a> {
    const FIELDS: [&'static str; 5] = ["SeqNo", "Node", "SourceAddr", "SourcePort", "SourceNode"];

    /// Decodes the body.
    ///
    /// # Errors
    /// What is malformed; [`Malformed::TooLarge`] for a name above its limit.
    pub fn decode(body: &'a [u8]) -> Result<Self, Malformed> {
        Self::decode_from(&mut Reader::new(body))
    }

    /// Decodes the next value.
    ///
    /// # Errors
    /// As [`decode`](Self::decode).
    pub fn decode_from(reader: &mut Reader<'a>) -> Result<Self, Malformed> {
        let mut this = Ping { seq: 0, node: "", source: Source::default() };
        reader.fields(&Self::FIELDS, |index, r| {
            match index {
                0 => this.seq = r.u32()?,
                1 => this.node = read_name(r)?,
                _ => this.source.read(index - 2, r)?,
            }
            Ok(())
        })?;
        Ok(this)
    }

    /// Appends the message, its type byte first.
    pub fn encode(&self, out: &mut impl BufMut) {
        let mut w = Writer::message(out, MessageType::Ping as u8);
        w.map(2 + self.source.count()).str("Node").str(self.node);
        w.str("SeqNo").uint(self.seq.into());
        self.source.write(&mut w);
    }
}

/// A request to ping another node and relay its ack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndirectPing<'a> {
    /// The sender's sequence number, echoed in the ack or nack.
    pub seq: u32,
    /// The other node's address.
    pub target: IpAddr,
    /// The other node's gossip port; 0: the receiver's own.
    pub port: u16,
    /// The other node's name.
    pub node: &'a str,
    /// Whether the sender requests a nack on failure.
    pub nack: bool,
    /// The sender's name and address.
    pub source: Source<'a>,
}

impl<'a> IndirectPing<'a> {
    const FIELDS: [&'static str; 8] =
        ["SeqNo", "Target", "Port", "Node", "Nack", "SourceAddr", "SourcePort", "SourceNode"];

    /// Decodes the body.
    ///
    /// # Errors
    /// What is malformed; [`Malformed::Address`] without a target, [`Malformed::TooLarge`] for a
    /// name above its limit.
    pub fn decode(body: &'a [u8]) -> Result<Self, Malformed> {
        let (mut seq, mut target, mut port, mut node, mut nack) = (0, None, 0, "", false);
        let mut source = Source::default();
        Reader::new(body).fields(&Self::FIELDS, |index, r| {
            match index {
                0 => seq = r.u32()?,
                1 => target = read_ip(r)?,
                2 => port = r.u16()?,
                3 => node = read_name(r)?,
                4 => nack = r.bool()?,
                _ => source.read(index - 5, r)?,
            }
            Ok(())
        })?;
        Ok(IndirectPing { seq, target: need_ip(target)?, port, node, nack, source })
    }

    /// Appends the message, its type byte first.
    pub fn encode(&self, out: &mut impl BufMut) {
        let mut w = Writer::message(out, MessageType::IndirectPing as u8);
        w.map(5 + self.source.count()).str("Nack").bool(self.nack);
        w.str("Node").str(self.node);
        w.str("Port").uint(self.port.into());
        w.str("SeqNo").uint(self.seq.into());
        self.source.write(&mut w);
        w.str("Target");
        write_ip(&mut w, self.target);
    }
}

/// The answer to a ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ack<'a> {
    /// The number of the ping.
    pub seq: u32,
    /// The coordinate of the answering node. Empty on relayed acks. On a stream, it is empty or an accusation.
    pub payload: &'a [u8],
}

impl<'a> Ack<'a> {
    const FIELDS: [&'static str; 2] = ["SeqNo", "Payload"];

    /// Decodes the body.
    ///
    /// # Errors
    /// What is malformed.
    pub fn decode(body: &'a [u8]) -> Result<Self, Malformed> {
        let mut this = Ack { seq: 0, payload: &[] };
        Reader::new(body).fields(&Self::FIELDS, |index, r| {
            match index {
                0 => this.seq = r.u32()?,
                _ => this.payload = r.bytes()?,
            }
            Ok(())
        })?;
        Ok(this)
    }

    /// Appends the message, its type byte first.
    pub fn encode(&self, out: &mut impl BufMut) {
        let mut w = Writer::message(out, MessageType::Ack as u8);
        w.map(2).str("Payload").bytes_or_nil(self.payload);
        w.str("SeqNo").uint(self.seq.into());
    }
}

/// The answer of a helper whose indirect probe got no ack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Nack {
    /// The number of the indirect ping.
    pub seq: u32,
}

impl Nack {
    /// Decodes the body.
    ///
    /// # Errors
    /// What is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, Malformed> {
        Ok(Nack { seq: Reader::new(body).only_field("SeqNo", Reader::u32)? })
    }

    /// Appends the message, its type byte first.
    pub fn encode(&self, out: &mut impl BufMut) {
        Writer::message(out, MessageType::Nack as u8).map(1).str("SeqNo").uint(self.seq.into());
    }
}
