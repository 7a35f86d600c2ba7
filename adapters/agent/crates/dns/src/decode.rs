//! Decodes the questions and records of a DNS message (RFC 1035, section 4).

use std::net::IpAddr;

use super::name::Name;
use super::record::{Data, Edns, SUBNET, kind};

/// Bytes of a message's header.
pub(super) const HEAD: usize = 12;
/// Labels and pointers that one name may consist of: more labels do not fit into 255 bytes.
const NAME_PARTS_MAX: usize = 128;
/// The minimum UDP payload size; smaller advertised values count as this (RFC 6891, section 6.2.3).
const PAYLOAD_MIN: u16 = 512;

/// Reads a message sequentially. All methods return `None` on malformed input.
#[derive(Clone, Copy)]
pub(super) struct Decoder<'a> {
    message: &'a [u8],
    /// The byte offset of the next item.
    at: usize,
}

/// A decoded record.
pub(super) struct Received {
    pub(super) owner: Name,
    /// In seconds.
    pub(super) ttl: u32,
    pub(super) content: Content,
}

/// The record data that the agent uses.
pub(super) enum Content {
    /// An address or another name.
    Data(Data),
    Opt(Edns),
    /// The target of a PTR record.
    Pointer(Name),
    /// An SRV record.
    Server {
        port: u16,
        target: Name,
    },
    /// Ignored: another type, or malformed data of a type that only mDNS uses.
    Other,
}

impl<'a> Decoder<'a> {
    /// Starts after the header.
    pub(super) const fn new(message: &'a [u8]) -> Decoder<'a> {
        Decoder { message, at: HEAD }
    }

    /// Name, type and class.
    pub(super) fn question(&mut self) -> Option<(Name, u16, u16)> {
        Some((self.name()?, self.word()?, self.word()?))
    }

    pub(super) fn record(&mut self) -> Option<Received> {
        let (owner, kind, class) = self.question()?;
        let ttl = u32::from_be_bytes(self.array()?);
        let len = self.word()?;
        let begin = self.at;
        self.take(len)?;
        // Names in the data may point to anywhere before.
        let mut data = Decoder { message: &self.message[..self.at], at: begin };
        let content = match kind {
            kind::A => Content::Data(Data::A(data.array::<4>()?.into())),
            kind::AAAA => Content::Data(Data::Aaaa(data.array::<16>()?.into())),
            kind::CNAME => Content::Data(Data::Cname(data.name()?)),
            kind::OPT if owner.wire() == [0] => Content::Opt(data.edns(class, ttl)?),
            kind::OPT => return None,
            kind::PTR => return Some(Received { owner, ttl, content: data.pointer() }),
            kind::SRV => return Some(Received { owner, ttl, content: data.server() }),
            _ => return Some(Received { owner, ttl, content: Content::Other }),
        };
        data.is_at_end().then_some(Received { owner, ttl, content })
    }

    fn pointer(&mut self) -> Content {
        self.name().filter(|_| self.is_at_end()).map_or(Content::Other, Content::Pointer)
    }

    fn server(&mut self) -> Content {
        let mut read = || {
            let (_priority, _weight, port) = (self.word()?, self.word()?, self.word()?);
            let target = self.name()?;
            self.is_at_end().then_some(Content::Server { port, target })
        };
        read().unwrap_or(Content::Other)
    }

    /// Decodes an OPT record, which repurposes the class and TTL fields.
    fn edns(&mut self, class: u16, ttl: u32) -> Option<Edns> {
        let mut subnet = None;
        while !self.is_at_end() {
            let (code, len) = (self.word()?, self.word()?);
            let option = self.take(len)?;
            if code == SUBNET && subnet.is_none() {
                // An empty or malformed subnet is ignored.
                subnet = client_subnet(option);
            }
        }
        let [_, version, flags, _] = ttl.to_be_bytes();
        Some(Edns { payload: class.max(PAYLOAD_MIN), version, dnssec: flags & 0x80 != 0, subnet })
    }

    /// Decodes a name, following compression pointers.
    ///
    /// A pointer must lead to before the labels that it ends, which are not read again, so decoding always terminates.
    fn name(&mut self) -> Option<Name> {
        let mut labels = Vec::with_capacity(8);
        let (mut at, mut begin, mut limit) = (self.at, self.at, self.message.len());
        let mut behind = None;
        for _ in 0..NAME_PARTS_MAX {
            let (&len, rest) = self.message.get(at..limit)?.split_first()?;
            match len {
                0 => {
                    self.at = behind.unwrap_or(at + 1);
                    return Name::of_labels(labels);
                }
                1..=63 => {
                    labels.push(rest.get(..usize::from(len))?);
                    at += 1 + usize::from(len);
                }
                0xc0.. => {
                    behind.get_or_insert(at + 2);
                    let target = usize::from(u16::from_be_bytes([len & 0x3f, *rest.first()?]));
                    if target >= begin {
                        return None;
                    }
                    (at, begin, limit) = (target, target, begin);
                }
                // Reserved label types.
                64..0xc0 => return None,
            }
        }
        None
    }

    fn word(&mut self) -> Option<u16> {
        self.array().map(u16::from_be_bytes)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        let taken = *self.message.get(self.at..)?.first_chunk()?;
        self.at += N;
        Some(taken)
    }

    fn take(&mut self, len: u16) -> Option<&'a [u8]> {
        let taken = self.message.get(self.at..)?.get(..usize::from(len))?;
        self.at += taken.len();
        Some(taken)
    }

    const fn is_at_end(&self) -> bool {
        self.at == self.message.len()
    }
}

/// The client subnet's address and prefix length.
fn client_subnet(option: &[u8]) -> Option<(IpAddr, u8)> {
    let (&[family_high, family, prefix, _scope], address) = option.split_first_chunk()?;
    let address = address.get(..usize::from(prefix).div_ceil(8))?;
    let mut octets = [0; 16];
    octets.get_mut(..address.len())?.copy_from_slice(address);
    match u16::from_be_bytes([family_high, family]) {
        1 if address.len() <= 4 => Some((IpAddr::from(*octets.first_chunk::<4>()?), prefix)),
        2 => Some((octets.into(), prefix)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::Message;
    use hickory_proto::rr::rdata::opt::{EdnsCode, EdnsOption};
    use hickory_proto::rr::{self, RData};
    use quickcheck::quickcheck;

    use super::*;

    /// A header, a question for `web.consul`, and five records: two addresses, a name that ends like the question's, a
    /// text, and an OPT record with a client's subnet and a cookie.
    const MESSAGE: &[u8] = b"\x12\x34\x81\x80\0\x01\0\x04\0\0\0\x01\
        \x03web\x06consul\0\0\x01\0\x01\
        \xc0\x0c\0\x05\0\x01\0\0\0\x09\0\x07\x04node\xc0\x10\
        \xc0\x28\0\x01\0\x01\0\x01\0\x00\0\x04\x0a\0\0\x07\
        \xc0\x28\0\x1c\0\x01\0\0\0\x01\0\x10\x20\x01\x0d\xb8\0\0\0\0\0\0\0\0\0\0\0\x01\
        \xc0\x28\0\x10\0\x01\0\0\0\x01\0\x04\x03a=b\
        \0\0\x29\x01\0\0\0\x80\0\0\x14\0\x08\0\x08\0\x01\x20\0\x0a\x01\x02\x03\0\x0a\0\x04\x01\x02\x03\x04";

    fn read(message: &[u8]) -> Option<(Name, u16, u16, Vec<Received>)> {
        let mut decoder = Decoder::new(message);
        let (name, kind, class) = decoder.question()?;
        let records = (0..5).map(|_| decoder.record()).collect::<Option<Vec<_>>>()?;
        Some((name, kind, class, records))
    }

    fn same(ours: &Received, theirs: &rr::Record) -> bool {
        let is = |ours: &Name, theirs: &rr::Name| theirs.iter().eq(ours.labels());
        let data = match (&ours.content, &theirs.data) {
            (Content::Data(Data::A(ours)), RData::A(theirs)) => *ours == theirs.0,
            (Content::Data(Data::Aaaa(ours)), RData::AAAA(theirs)) => *ours == theirs.0,
            (Content::Data(Data::Cname(ours)), RData::CNAME(theirs)) => is(ours, &theirs.0),
            (Content::Pointer(ours), RData::PTR(theirs)) => is(ours, &theirs.0),
            (Content::Server { port, target }, RData::SRV(theirs)) => {
                *port == theirs.port && is(target, &theirs.target)
            }
            (Content::Other, other) => !matches!(other, RData::A(_) | RData::AAAA(_) | RData::CNAME(_)),
            _ => false,
        };
        data && is(&ours.owner, &theirs.name) && ours.ttl == theirs.ttl
    }

    /// Whether hickory-proto reads in a message what we do. Where only one of them reads it at all, there
    /// is nothing to compare.
    fn agrees(message: &[u8]) -> bool {
        let (Some((name, kind, class, records)), Ok(theirs)) = (read(message), Message::from_vec(message))
        else {
            return true;
        };
        let question = &theirs.queries[0];
        let same_name = question.name.iter().eq(name.labels())
            && (kind, class) == (question.query_type.into(), question.query_class.into());
        let (opts, others): (Vec<_>, Vec<_>) =
            records.iter().partition(|record| matches!(record.content, Content::Opt(_)));
        let edns = match (opts.first().map(|record| &record.content), &theirs.edns) {
            (Some(Content::Opt(ours)), Some(theirs)) => {
                let subnet = match theirs.option(EdnsCode::Subnet) {
                    Some(EdnsOption::Subnet(subnet)) => Some((subnet.addr(), subnet.source_prefix())),
                    _ => None,
                };
                (ours.payload, ours.version, ours.dnssec, ours.subnet)
                    == (theirs.max_payload(), theirs.version(), theirs.flags().dnssec_ok, subnet)
            }
            (None, None) => true,
            _ => false,
        };
        let all = theirs.answers.iter().chain(&theirs.authorities).chain(&theirs.additionals);
        same_name
            && edns
            && others.len() == all.clone().count()
            && others.iter().zip(all).all(|(a, b)| same(a, b))
    }

    #[test]
    fn names_end_where_earlier_ones_stand() {
        let (name, kind, class, records) = read(MESSAGE).unwrap();
        assert_eq!((format!("{name:?}").as_str(), kind, class), ("web.consul.", 1, 1));
        let Content::Data(Data::Cname(node)) = &records[0].content else { panic!() };
        assert_eq!(format!("{node:?}"), "node.consul.");
        assert_eq!((&records[1].owner, records[1].ttl), (node, 1 << 16));
        assert!(
            matches!(&records[1].content, Content::Data(Data::A(addr)) if addr.octets() == [10, 0, 0, 7])
        );
        let Content::Opt(edns) = &records[4].content else { panic!() };
        assert_eq!(edns.subnet, Some(("10.1.2.3".parse().unwrap(), 32)));
        assert_eq!((edns.payload, edns.dnssec), (512, true), "256 bytes mean 512");
        assert!(Message::from_vec(MESSAGE).is_ok() && agrees(MESSAGE));
    }

    #[test]
    fn an_empty_subnet_is_ignored() {
        // Of no family, as `dig +subnet=0` sends it; of an unknown one; without the bytes it announces.
        for option in [&b"\0\0\0\0"[..], b"\0\x09\x08\0\x0a", b"\0\x01\x20\0\x0a", b"\0"] {
            let len = option.len() as u8;
            let opt = [b"\0\0\x29\x04\xd0\0\0\0\0\0", &[len + 4, 0, 8, 0, len][..], option].concat();
            let message = [&[0; HEAD][..], &opt].concat();
            let record = Decoder::new(&message).record().unwrap();
            assert!(matches!(record.content, Content::Opt(Edns { payload: 1232, subnet: None, .. })));
        }
    }

    #[test]
    fn a_message_that_is_cut_off_is_malformed() {
        for len in 0..MESSAGE.len() {
            assert!(read(&MESSAGE[..len]).is_none(), "{len} bytes");
        }
    }

    quickcheck! {
        fn a_damaged_message_is_read_as_others_read_it(damage: Vec<(u8, u8)>) -> bool {
            let mut message = MESSAGE.to_vec();
            for (at, byte) in damage.into_iter().take(3) {
                // After the header, which has the record counts.
                let behind = message.len() - HEAD;
                message[HEAD + usize::from(at) % behind] = byte;
            }
            agrees(&message)
        }
    }
}
