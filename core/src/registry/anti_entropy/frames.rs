//! The messages on a registry stream.
//!
//! | kind | body | sender |
//! |---|---|---|
//! | 0 hello | key of the sketch (4 bytes; 1: that of key 0, and nothing is left out), number of records (4), coded symbols | the dialler |
//! | 1 more | how many symbols (2) | the accepter |
//! | 2 symbols | coded symbols | the dialler |
//! | 3 need | digests (8 each); more of them follow | the accepter |
//! | 4 need, the last | digests | the accepter |
//! | 5 need all | nothing | the accepter |
//! | 6 updates | updates; more frames of them follow | both |
//! | 7 updates, the last | updates, perhaps none | both |
//! | 8 credit | nothing: a frame of updates was taken in, and another one may be sent | both |
//! | 8 incomplete | the byte 1: the sender's own first sync is in progress. Version 0.3.0 ignores it as a late credit | the accepter, first |
//! | 8 full | the byte 2: the sender counts records as held that it had no room for. Version 0.4.0 ignores it | the accepter, first |
//! | 8 busy | the byte 3: the sender ends this session because of a large transfer. Version 0.4.0 ignores it | both, last |
//! | 9 fetch | keys with stamps (in a deletion's form) | the dialler |
//! | 10 write | records to be written about the accepter, or the deletion of one | the dialler |
//! | 11 written | why not (text); empty: it is in force | the accepter |
//!
//! Each frame is sent as `84, length, frame`.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::interface::error::Malformed;
use crate::registry::interner::Interner;
use crate::registry::record::Update;
use crate::wire::msgpack::Reader;

/// Bytes that a frame of updates is filled to. A single larger record still travels in one frame.
pub(crate) const FRAME_FILL: usize = 60 << 10;
/// Digests in one frame that requests records.
pub(crate) const NEED_PER_FRAME: usize = FRAME_FILL / 8;

const HELLO: u8 = 0;
const MORE: u8 = 1;
const SYMBOLS: u8 = 2;
const NEED: u8 = 3;
const NEED_LAST: u8 = 4;
const NEED_ALL: u8 = 5;
const UPDATES: u8 = 6;
const UPDATES_LAST: u8 = 7;
const CREDIT: u8 = 8;
const FETCH: u8 = 9;
const WRITE: u8 = 10;
const WRITTEN: u8 = 11;

/// A message of a registry stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Frame<'a> {
    Hello { key: u32, records: u32, symbols: &'a [u8] },
    More(u16),
    Symbols(&'a [u8]),
    Need { digests: &'a [u8], last: bool },
    NeedAll,
    Updates { updates: &'a [u8], last: bool },
    Credit,
    Incomplete,
    Full,
    Busy,
    Fetch(&'a [u8]),
    Write(&'a [u8]),
    Written(&'a [u8]),
}

impl<'a> Frame<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let (kind, body) = match *self {
            Frame::Hello { key, records, symbols } => {
                return [&[HELLO][..], &key.to_be_bytes(), &records.to_be_bytes(), symbols].concat();
            }
            Frame::More(count) => return [&[MORE][..], &count.to_be_bytes()].concat(),
            Frame::Symbols(symbols) => (SYMBOLS, symbols),
            Frame::Need { digests, last } => (if last { NEED_LAST } else { NEED }, digests),
            Frame::NeedAll => (NEED_ALL, &[][..]),
            Frame::Updates { updates, last } => (if last { UPDATES_LAST } else { UPDATES }, updates),
            Frame::Credit => (CREDIT, &[][..]),
            Frame::Incomplete => (CREDIT, &[1][..]),
            Frame::Full => (CREDIT, &[2][..]),
            Frame::Busy => (CREDIT, &[3][..]),
            Frame::Fetch(keys) => (FETCH, keys),
            Frame::Write(updates) => (WRITE, updates),
            Frame::Written(text) => (WRITTEN, text),
        };
        [&[kind], body].concat()
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (&kind, body) = bytes.split_first().ok_or(Malformed::Empty)?;
        Ok(match kind {
            HELLO => {
                let (key, rest) = body.split_first_chunk().ok_or(Malformed::Truncated)?;
                let (records, symbols) = rest.split_first_chunk().ok_or(Malformed::Truncated)?;
                let (key, records) = (u32::from_be_bytes(*key), u32::from_be_bytes(*records));
                Frame::Hello { key, records, symbols }
            }
            MORE => {
                let (count, _) = body.split_first_chunk().ok_or(Malformed::Truncated)?;
                Frame::More(u16::from_be_bytes(*count))
            }
            SYMBOLS => Frame::Symbols(body),
            NEED | NEED_LAST => Frame::Need { digests: body, last: kind == NEED_LAST },
            NEED_ALL => Frame::NeedAll,
            UPDATES | UPDATES_LAST => Frame::Updates { updates: body, last: kind == UPDATES_LAST },
            CREDIT if body == [1] => Frame::Incomplete,
            CREDIT if body == [2] => Frame::Full,
            CREDIT if body == [3] => Frame::Busy,
            CREDIT => Frame::Credit,
            FETCH => Frame::Fetch(body),
            WRITE => Frame::Write(body),
            WRITTEN => Frame::Written(body),
            _ => return Err(Malformed::Type),
        })
    }
}

/// Reads updates to the end of the bytes.
pub(crate) fn read_updates(bytes: &[u8], seed: u64, texts: &mut Interner) -> Result<Vec<Update>, Malformed> {
    Ok(read_timed_updates(bytes, seed, texts)?.0)
}

/// Also returns how long the properties with a TTL have left, by digest.
pub(crate) fn read_timed_updates(
    bytes: &[u8],
    seed: u64,
    texts: &mut Interner,
) -> Result<(Vec<Update>, BTreeMap<u64, Duration>), Malformed> {
    let mut reader = Reader::new(bytes);
    let (mut updates, mut times_left) = (Vec::new(), BTreeMap::new());
    while !reader.is_empty() {
        let (update, left) = Update::decode_timed(&mut reader, seed, texts)?;
        if let (Update::Put(record), Some(left)) = (&update, left) {
            times_left.insert(record.digest(), left);
        }
        updates.push(update);
    }
    Ok((updates, times_left))
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::*;

    #[test]
    fn frames_are_read_as_they_were_written() {
        for frame in [
            Frame::Incomplete,
            Frame::Full,
            Frame::Busy,
            Frame::Hello { key: 7, records: 100_000, symbols: b"symbols" },
            Frame::More(513),
            Frame::Symbols(b"abc"),
            Frame::Need { digests: b"12345678", last: false },
            Frame::Need { digests: b"", last: true },
            Frame::NeedAll,
            Frame::Updates { updates: b"x", last: false },
            Frame::Updates { updates: b"", last: true },
            Frame::Credit,
            Frame::Fetch(b"y"),
            Frame::Write(b"z"),
            Frame::Written(b""),
        ] {
            assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
        }
        assert_eq!(Frame::decode(&[]), Err(Malformed::Empty));
        assert_eq!(Frame::decode(&[12]), Err(Malformed::Type));
        assert_eq!(Frame::decode(&[HELLO, 1, 2, 3, 4, 5, 6, 7]), Err(Malformed::Truncated));
    }

    #[quickcheck]
    fn no_frame_does_harm(bytes: Vec<u8>) {
        let _ = Frame::decode(&bytes);
        let _ = read_updates(&bytes, 1, &mut Interner::new(1));
    }
}
