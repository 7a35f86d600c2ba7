//! The control messages of ring gossip (`core/docs/gossip.md#digests`).
//!
//! They are sent only to members with the ring marker. Each starts with the type byte of user data, then `TYPE`, then
//! its kind: 0 for `have`, 1 for `want`, 2 for `given` and 3 for `ages`.

use alloc::vec::Vec;

use bytes::BufMut;

use crate::interface::error::Malformed;
use crate::wire::message::MessageType;

/// The first byte of these messages, behind that of user data: a type that Serf does not have.
pub const TYPE: u8 = b'E';
/// Bytes of an ID.
pub const ID_LEN: usize = 8;

/// IDs of updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ids<'a>(&'a [[u8; ID_LEN]]);

impl Ids<'_> {
    /// Iterates over the IDs.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = u64> {
        self.0.iter().map(|id| u64::from_be_bytes(*id))
    }
}

/// A message about updates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Digest<'a> {
    /// The sender advertises these updates.
    Have {
        /// Its name.
        from: &'a str,
        /// The updates that it has.
        ids: Ids<'a>,
    },
    /// The sender requests these updates.
    Want {
        /// Its name.
        from: &'a str,
        /// The updates that it lacks.
        ids: Ids<'a>,
    },
    /// The preceding updates in the packet are the complete response for these IDs.
    Given(Ids<'a>),
    /// How old each of the updates behind it in the packet is.
    Ages(Ages<'a>),
}

/// Ages of updates: milliseconds since the originator sent each, excluding network time, and its hops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ages<'a>(&'a [[u8; AGE_LEN]]);

impl Ages<'_> {
    /// Iterates over the ages.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (u16, u8)> {
        self.0.iter().map(|&[high, low, hops]| (u16::from_be_bytes([high, low]), hops))
    }
}

const HAVE: u8 = 0;
const REQUEST: u8 = 1;
const GIVEN: u8 = 2;
const AGES: u8 = 3;

impl<'a> Digest<'a> {
    /// Reads the body behind the type bytes.
    ///
    /// # Errors
    /// [`Malformed`]: the bytes are no such message, or one of a later version.
    pub fn decode(body: &'a [u8]) -> Result<Self, Malformed> {
        let (&kind, rest) = body.split_first().ok_or(Malformed::Empty)?;
        Ok(match kind {
            HAVE | REQUEST => {
                let (&len, rest) = rest.split_first().ok_or(Malformed::Truncated)?;
                let (from, rest) = rest.split_at_checked(len.into()).ok_or(Malformed::Truncated)?;
                let (from, ids) = (str::from_utf8(from).map_err(|_| Malformed::Utf8)?, Ids(chunks(rest)?));
                if kind == HAVE { Digest::Have { from, ids } } else { Digest::Want { from, ids } }
            }
            GIVEN => Digest::Given(Ids(chunks(rest)?)),
            AGES => Digest::Ages(Ages(chunks(rest)?)),
            _ => return Err(Malformed::Range),
        })
    }
}

fn chunks<const N: usize>(bytes: &[u8]) -> Result<&[[u8; N]], Malformed> {
    let (chunks, rest) = bytes.as_chunks();
    if rest.is_empty() { Ok(chunks) } else { Err(Malformed::Truncated) }
}

fn begin(kind: u8, out: &mut Vec<u8>) {
    out.put_slice(&[MessageType::User as u8, TYPE, kind]);
}

fn named(kind: u8, from: &str, ids: impl Iterator<Item = u64>, out: &mut Vec<u8>) {
    begin(kind, out);
    // Names have 255 bytes at most.
    let from = &from.as_bytes()[..from.len().min(u8::MAX.into())];
    out.put_u8(from.len() as u8);
    out.put_slice(from);
    ids.for_each(|id| out.put_u64(id));
}

/// Appends [`Digest::Have`], type bytes first.
pub fn encode_have(from: &str, ids: impl Iterator<Item = u64>, out: &mut Vec<u8>) {
    named(HAVE, from, ids, out);
}

/// Appends [`Digest::Want`], type bytes first.
pub fn encode_want(from: &str, ids: impl Iterator<Item = u64>, out: &mut Vec<u8>) {
    named(REQUEST, from, ids, out);
}

/// Appends [`Digest::Given`], type bytes first.
pub fn encode_given(ids: impl Iterator<Item = u64>, out: &mut Vec<u8>) {
    begin(GIVEN, out);
    ids.for_each(|id| out.put_u64(id));
}

/// Appends [`Digest::Ages`], type bytes first.
pub fn encode_ages(ages: impl Iterator<Item = (u16, u8)>, out: &mut Vec<u8>) {
    begin(AGES, out);
    for (millis, hops) in ages {
        out.put_u16(millis);
        out.put_u8(hops);
    }
}

/// Bytes of a digest with a sender, beside its IDs.
#[must_use]
pub const fn overhead(from: &str) -> usize {
    4 + from.len()
}

/// Bytes of an age.
pub const AGE_LEN: usize = 3;
/// Bytes of [`Digest::Ages`] beside the ages.
pub const AGES_OVERHEAD: usize = 3;

#[cfg(test)]
mod tests {
    use std::string::String;

    use quickcheck_macros::quickcheck;

    use super::*;

    fn decoded(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut out = Vec::new();
        encode(&mut out);
        assert_eq!(out[..2], [8, b'E']);
        out[2..].to_vec()
    }

    #[quickcheck]
    fn what_is_written_is_read(from: String, sent: Vec<u64>, old: Vec<(u16, u8)>) {
        let from: String = from.chars().take(60).collect();
        let have = decoded(|out| encode_have(&from, sent.iter().copied(), out));
        assert_eq!(have.len() + 2, overhead(&from) + ID_LEN * sent.len());
        let Ok(Digest::Have { from: name, ids }) = Digest::decode(&have) else { panic!("{have:x?}") };
        assert_eq!((name, ids.iter().collect()), (&*from, sent.clone()));
        let request = decoded(|out| encode_want(&from, sent.iter().copied(), out));
        let Ok(Digest::Want { from: name, ids }) = Digest::decode(&request) else { panic!("{request:x?}") };
        assert_eq!((name, ids.iter().collect()), (&*from, sent.clone()));
        let given = decoded(|out| encode_given(sent.iter().copied(), out));
        let Ok(Digest::Given(ids)) = Digest::decode(&given) else { panic!("{given:x?}") };
        assert_eq!(ids.iter().collect::<Vec<_>>(), sent);
        let ages = decoded(|out| encode_ages(old.iter().copied(), out));
        assert_eq!(ages.len() + 2, AGES_OVERHEAD + AGE_LEN * old.len());
        let Ok(Digest::Ages(ages)) = Digest::decode(&ages) else { panic!("{ages:x?}") };
        assert_eq!(ages.iter().collect::<Vec<_>>(), old);
    }

    #[test]
    fn what_is_no_digest_is_refused() {
        for (body, error) in [
            (&b""[..], Malformed::Empty),
            (b"\x00", Malformed::Truncated),
            (b"\x00\x02a", Malformed::Truncated),
            (b"\x00\x01\xff", Malformed::Utf8),
            (b"\x00\x01a1234567", Malformed::Truncated),
            (b"\x01\x01a123456789", Malformed::Truncated),
            (b"\x02123", Malformed::Truncated),
            (b"\x03\x00\x00", Malformed::Truncated),
            (b"\x04", Malformed::Range),
        ] {
            assert_eq!(Digest::decode(body), Err(error), "{body:x?}");
        }
    }
}
