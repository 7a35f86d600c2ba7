//! The messages on a request's stream. The client dials, the server accepts.
//!
//! Each message starts with its kind, the receiver's nonce (8 bytes) and a sequence number (4 bytes), so it cannot be
//! replayed on another stream or later on this one. The kinds follow those of [registry streams](crate::registry).
//!
//! | kind | body | sender |
//! |---|---|---|
//! | 32 open | request size (4), names of the server and the client (texts). The nonce is the client's, for the replies | client |
//! | 33 continue | the server's nonce (8) | server |
//! | 34 part | a part of the request, or of the answer | both |
//! | 35 last part | the same, perhaps empty | both |
//! | 36 read | nothing: a part of the answer was read, and another one may be sent | client |
//! | 37 alive | nothing: a keep-alive, which the client echoes | both |
//! | 38 refused | why it was not executed (text) | server |
//! | 39 upgrade | nothing: the stream is now a [channel](super::channel), on which both sides send `part` and `read` | server |
//!
//! A client asks to [reuse](super::reuse) the stream with a byte of 1 after `open`, and the server agrees with one after
//! `continue`. Earlier releases ignore that byte. Another `open` may then follow an answer. The nonces stay, so it gets no
//! `continue`.

use alloc::vec::Vec;

use crate::interface::error::Malformed;
use crate::wire::msgpack::{Dialect, Reader, Writer};

/// Bytes of a part.
pub(super) const PART: usize = 60 << 10;

const OPEN: u8 = 32;
const CONTINUE: u8 = 33;
const PART_OF: u8 = 34;
const LAST_PART: u8 = 35;
const READ: u8 = 36;
const ALIVE: u8 = 37;
const REFUSED: u8 = 38;
const UPGRADE: u8 = 39;

const REUSE: u8 = 1;

/// Whether the first message of a stream begins a request.
pub(crate) fn is_request(message: &[u8]) -> bool {
    message.first() == Some(&OPEN)
}

/// A message with its replay protection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Frame<'a> {
    /// The receiver's nonce.
    pub(super) tag: u64,
    /// Messages that its sender has sent before.
    pub(super) count: u32,
    pub(super) content: FrameBody<'a>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameBody<'a> {
    Open { size: u32, to: &'a str, from: &'a str, reuse: bool },
    Continue { tag: u64, reuse: bool },
    Part { bytes: &'a [u8], last: bool },
    Read,
    Alive,
    Refused(&'a str),
    Upgrade,
}

impl<'a> Frame<'a> {
    pub(super) fn encode(&self) -> Vec<u8> {
        let kind = match self.content {
            FrameBody::Open { .. } => OPEN,
            FrameBody::Continue { .. } => CONTINUE,
            FrameBody::Part { last: false, .. } => PART_OF,
            FrameBody::Part { last: true, .. } => LAST_PART,
            FrameBody::Read => READ,
            FrameBody::Alive => ALIVE,
            FrameBody::Refused(_) => REFUSED,
            FrameBody::Upgrade => UPGRADE,
        };
        let part = if let FrameBody::Part { bytes, .. } = self.content { bytes } else { &[] };
        let mut out = Vec::with_capacity(32 + part.len());
        out.push(kind);
        out.extend(self.tag.to_be_bytes());
        out.extend(self.count.to_be_bytes());
        match self.content {
            FrameBody::Open { size, to, from, reuse } => {
                out.extend(size.to_be_bytes());
                Writer::new(&mut out, Dialect::Gossip).str(to).str(from);
                out.extend(reuse.then_some(REUSE));
            }
            FrameBody::Continue { tag, reuse } => {
                out.extend(tag.to_be_bytes().into_iter().chain(reuse.then_some(REUSE)))
            }
            FrameBody::Part { bytes, .. } => out.extend_from_slice(bytes),
            FrameBody::Refused(why) => out.extend_from_slice(why.as_bytes()),
            FrameBody::Read | FrameBody::Alive | FrameBody::Upgrade => {}
        }
        out
    }

    pub(super) fn decode(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let (&kind, rest) = bytes.split_first().ok_or(Malformed::Empty)?;
        let (tag, rest) = rest.split_first_chunk().ok_or(Malformed::Truncated)?;
        let (count, body) = rest.split_first_chunk().ok_or(Malformed::Truncated)?;
        let content = match kind {
            OPEN => {
                let (size, names) = body.split_first_chunk().ok_or(Malformed::Truncated)?;
                let mut names = Reader::new(names);
                let (to, from) = (names.str()?, names.str()?);
                FrameBody::Open {
                    size: u32::from_be_bytes(*size),
                    to,
                    from,
                    reuse: names.rest().starts_with(&[REUSE]),
                }
            }
            CONTINUE => {
                let (tag, flags) = body.split_first_chunk().ok_or(Malformed::Truncated)?;
                FrameBody::Continue { tag: u64::from_be_bytes(*tag), reuse: flags.starts_with(&[REUSE]) }
            }
            PART_OF | LAST_PART => FrameBody::Part { bytes: body, last: kind == LAST_PART },
            READ => FrameBody::Read,
            ALIVE => FrameBody::Alive,
            REFUSED => FrameBody::Refused(core::str::from_utf8(body).map_err(|_| Malformed::Utf8)?),
            UPGRADE => FrameBody::Upgrade,
            _ => return Err(Malformed::Type),
        };
        Ok(Frame { tag: u64::from_be_bytes(*tag), count: u32::from_be_bytes(*count), content })
    }
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use quickcheck_macros::quickcheck;

    use super::*;

    #[test]
    fn messages_are_read_as_they_were_written() {
        for content in [
            FrameBody::Open { size: 1 << 20, to: "a", from: "b", reuse: false },
            FrameBody::Open { size: 0, to: "a", from: "b", reuse: true },
            FrameBody::Continue { tag: u64::MAX, reuse: false },
            FrameBody::Continue { tag: 1, reuse: true },
            FrameBody::Part { bytes: b"abc", last: false },
            FrameBody::Part { bytes: b"", last: true },
            FrameBody::Read,
            FrameBody::Alive,
            FrameBody::Refused("why"),
            FrameBody::Upgrade,
        ] {
            let frame = Frame { tag: 7, count: 9, content };
            let bytes = frame.encode();
            assert_eq!(Frame::decode(&bytes), Ok(frame));
            assert_eq!(is_request(&bytes), matches!(content, FrameBody::Open { .. }));
            assert!((0..13).all(|end| Frame::decode(&bytes[..end]).is_err()));
        }
        assert_eq!(Frame::decode(&[11; 20]), Err(Malformed::Type));
    }

    #[quickcheck]
    fn no_message_does_harm(kind: u8, bytes: Vec<u8>) {
        let _ = Frame::decode(&bytes);
        let _ = Frame::decode(&[&[OPEN + kind % 8], &bytes[..]].concat());
    }
}
