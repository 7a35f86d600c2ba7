//! A fast path for the member records of a push/pull.
//!
//! Serf and Tidings write the same keys in the same order, so a record can be matched against constants without looking up
//! its keys. The general decoder handles every other record, and all errors.

use core::net::{IpAddr, Ipv6Addr};

use super::PushNode;
use crate::wire::limits::{META_MAX, NAME_MAX};
use crate::wire::member::{State, Versions};

/// A record whose values have been located, but not validated.
pub(in crate::wire) struct CanonicalRecord<'a> {
    /// The number of encoded bytes.
    pub(in crate::wire) len: usize,
    addr: &'a [u8],
    incarnation: u32,
    meta: &'a [u8],
    name: &'a [u8],
    port: u32,
    state: u32,
    versions: [u8; 6],
}

impl<'a> CanonicalRecord<'a> {
    /// Returns `None` unless `bytes` start with a complete record in the usual layout.
    #[inline(always)]
    pub(in crate::wire) fn split(bytes: &'a [u8]) -> Option<Self> {
        let (addr, rest) = raw(bytes.strip_prefix(b"\x87\xa4Addr")?)?;
        let (incarnation, rest) = uint(rest.strip_prefix(b"\xabIncarnation")?)?;
        let (meta, rest) = raw(rest.strip_prefix(b"\xa4Meta")?)?;
        let (name, rest) = raw(rest.strip_prefix(b"\xa4Name")?)?;
        let (port, rest) = uint(rest.strip_prefix(b"\xa4Port")?)?;
        let (state, rest) = uint(rest.strip_prefix(b"\xa5State")?)?;
        let (&versions, rest) = rest.strip_prefix(b"\xa3Vsn\xa6")?.split_first_chunk()?;
        Some(CanonicalRecord {
            len: bytes.len() - rest.len(),
            addr,
            incarnation,
            meta,
            name,
            port,
            state,
            versions,
        })
    }

    /// Returns `None` if a value is invalid.
    #[inline(always)]
    pub(in crate::wire) fn decode(&self) -> Option<PushNode<'a>> {
        if self.name.is_empty() || self.name.len() > NAME_MAX || self.meta.len() > META_MAX {
            return None;
        }
        Some(PushNode {
            name: core::str::from_utf8(self.name).ok()?,
            addr: match <[u8; 4]>::try_from(self.addr) {
                Ok(octets) => IpAddr::from(octets),
                Err(_) => Ipv6Addr::from(<[u8; 16]>::try_from(self.addr).ok()?).to_canonical(),
            },
            port: self.port.try_into().ok()?,
            meta: self.meta,
            incarnation: self.incarnation,
            state: *[State::Alive, State::Suspect, State::Dead, State::Left].get(self.state as usize)?,
            versions: Some(Versions::from_bytes(self.versions)),
        })
    }
}

/// Splits off a byte string.
#[inline(always)]
fn raw(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    match bytes {
        [tag @ 0xa0..=0xbf, rest @ ..] => rest.split_at_checked(usize::from(tag & 0x1f)),
        [0xda, high, low, rest @ ..] => rest.split_at_checked(u16::from_be_bytes([*high, *low]).into()),
        [0xc0, rest @ ..] => Some((&[], rest)),
        _ => None,
    }
}

/// Splits off an unsigned integer.
#[inline(always)]
fn uint(bytes: &[u8]) -> Option<(u32, &[u8])> {
    match *bytes {
        [n @ 0..=0x7f, ref rest @ ..] | [0xcc, n, ref rest @ ..] => Some((n.into(), rest)),
        [0xcd, a, b, ref rest @ ..] => Some((u16::from_be_bytes([a, b]).into(), rest)),
        [0xce, a, b, c, d, ref rest @ ..] => Some((u32::from_be_bytes([a, b, c, d]), rest)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::*;
    use crate::wire::msgpack::Reader;

    /// Returns whether the fast path applies.
    fn compare_with_general_decoder(bytes: &[u8]) -> bool {
        let Some(record) = CanonicalRecord::split(bytes) else { return false };
        assert_eq!(Reader::new(bytes).value().map(<[u8]>::len), Ok(record.len));
        assert_eq!(record.decode(), PushNode::decode_from(&mut Reader::new(bytes)).ok());
        true
    }

    #[quickcheck]
    fn intact_and_damaged_records_decode_as_in_the_general_decoder(
        addr: IpAddr,
        port: u16,
        number: u32,
        sizes: (u16, u16),
        damage: u8,
    ) {
        let name = "n".repeat((usize::from(sizes.0) % (NAME_MAX + 40)) >> (damage % 4));
        let meta = alloc::vec![damage; (usize::from(sizes.1) % (META_MAX + 40)) >> (port % 8)];
        let (incarnation, versions, mut bytes) =
            (number >> (damage % 32), Some(Versions::ours(5)), Vec::new());
        PushNode { name: &name, addr, port, meta: &meta, incarnation, state: State::Left, versions }
            .encode(&mut bytes);
        assert!(compare_with_general_decoder(&bytes));
        for at in 0..bytes.len() {
            assert!(!compare_with_general_decoder(&bytes[..at]));
            for flip in [1, 2, damage] {
                bytes[at] ^= flip;
                compare_with_general_decoder(&bytes);
                bytes[at] ^= flip;
            }
        }
    }
}
