//! The format of an append-only log that can be recovered after a crash at any instant. An agent keeps its own
//! registrations in one, and its [store](crate::store::log) in another; an [actor](crate::actor) its storage.
//!
//! ```
//! use tidings_core::log::{self, Entry};
//!
//! let mut bytes = Vec::new();
//! log::start(&mut bytes);
//! log::append(&mut bytes, Entry::Put { key: b"web", value: b"port 80" })?;
//! log::append(&mut bytes, Entry::Delete { key: b"old" })?;
//!
//! // The last write was torn: its entry is lost, and nothing else.
//! let replay = log::replay(&bytes[..bytes.len() - 1]);
//! assert_eq!(replay.entries().count(), 1);
//! assert_eq!(replay.fault().expect("the cut").to_string(), "byte 33: the log is cut short");
//! bytes.truncate(replay.good_len());
//! assert!(log::replay(&bytes).fault().is_none());
//! # Ok::<(), tidings_core::registry::log::EntryTooLarge>(())
//! ```
//!
//! # The format
//! Numbers are big-endian. The log starts with [`HEADER`], whose last byte is the version of all
//! that follows. Then entry after entry:
//!
//! | bytes | what |
//! |---|---|
//! | 4 | length of the body |
//! | 4 | CRC-32 of the length |
//! | 4 | CRC-32 of the body |
//! | 1 | body: 1 put, 2 delete |
//! | 2 | body: length of the key |
//! | .. | body: the key, and with a put the value |
//!
//! The length has a checksum of its own, so that a truncated entry can be distinguished from a damaged one. The first is
//! what an ordinary crash leaves: its entry is lost, and nothing else. Later entries of a key replace earlier ones. To
//! compact a log, [`start`] a new one and [`append`] the entries that are left.

use alloc::vec::Vec;
use core::fmt;

use thiserror::Error;

#[cfg(test)]
mod tests;

/// The start of a log: seven magic bytes and the format version.
pub const HEADER: [u8; 8] = *b"tdg-log\x01";
/// Bytes of a key at most.
pub const KEY_BYTES_MAX: usize = 4 << 10;
/// Bytes of a value at most.
pub const VALUE_BYTES_MAX: usize = 1 << 20;

/// Bytes of a body before the key.
const BODY_HEAD_BYTES: usize = 3;
/// Bytes of an entry besides its key and value.
pub(crate) const ENTRY_OVERHEAD: usize = 12 + BODY_HEAD_BYTES;
const BODY_BYTES_MAX: usize = BODY_HEAD_BYTES + KEY_BYTES_MAX + VALUE_BYTES_MAX;
const _: () = assert!(KEY_BYTES_MAX <= u16::MAX as usize && BODY_BYTES_MAX <= u32::MAX as usize);

const PUT: u8 = 1;
const DELETE: u8 = 2;

/// A change of the record with this key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Entry<'a> {
    /// Creates or replaces the record.
    Put {
        /// Names the record.
        key: &'a [u8],
        /// The record's content.
        value: &'a [u8],
    },
    /// The record is deleted.
    Delete {
        /// Names the record.
        key: &'a [u8],
    },
}

/// An entry exceeds the size limits. Nothing was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error(
    "the entry is too large for the log: the key is {key_bytes} bytes (limit {KEY_BYTES_MAX}) and the value is \
     {value_bytes} bytes (limit {VALUE_BYTES_MAX})"
)]
pub struct EntryTooLarge {
    /// Bytes of its key.
    pub key_bytes: usize,
    /// Bytes of its value.
    pub value_bytes: usize,
}

/// Where the valid part of a log ends, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The byte offset of the invalid header or entry.
    pub at: usize,
    /// What is wrong there.
    pub defect: Defect,
}

/// What is wrong at the end of a log's valid part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Defect {
    /// The log ends within the header or an entry: the last write was torn.
    #[error("the log is cut short")]
    Torn,
    /// The file is another program's, or another kind of log. Users other than the registry supply their own message.
    #[error("not a registration log")]
    Foreign,
    /// It is a log of another version of the format.
    #[error("the log has format version {0}, but this release only reads version {known}", known = HEADER[7])]
    Version(u8),
    /// The length of an entry is damaged, so nothing behind it can be found.
    #[error("the checksum of an entry's length does not match")]
    LengthChecksum,
    /// An entry is damaged.
    #[error("the checksum of an entry does not match")]
    BodyChecksum,
    /// An entry has a form that no version writes, though its checksums match: another program wrote it.
    #[error("an entry has an unknown format")]
    Form,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "byte {}: {}", self.at, self.defect)
    }
}

/// Starts a log.
pub fn start(out: &mut Vec<u8>) {
    out.extend(HEADER);
}

/// Appends an entry.
///
/// # Errors
/// [`EntryTooLarge`], and nothing is appended.
pub fn append(out: &mut Vec<u8>, entry: Entry<'_>) -> Result<(), EntryTooLarge> {
    let (kind, key, value) = match entry {
        Entry::Put { key, value } => (PUT, key, value),
        Entry::Delete { key } => (DELETE, key, [].as_slice()),
    };
    if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
        return Err(EntryTooLarge { key_bytes: key.len(), value_bytes: value.len() });
    }
    let body_len = ((BODY_HEAD_BYTES + key.len() + value.len()) as u32).to_be_bytes();
    out.extend(body_len);
    out.extend(crc32fast::hash(&body_len).to_be_bytes());
    let sum_at = out.len();
    out.extend([0; 4]);
    out.push(kind);
    out.extend((key.len() as u16).to_be_bytes());
    out.extend(key);
    out.extend(value);
    let sum = crc32fast::hash(&out[sum_at + 4..]);
    out[sum_at..sum_at + 4].copy_from_slice(&sum.to_be_bytes());
    Ok(())
}

/// Reads a log up to its end or its first defect. An empty log is valid: it was about to be started.
#[must_use]
pub fn replay(log: &[u8]) -> Replay<'_> {
    let (header_len, mut defect) = match check_header(log) {
        Ok(len) => (len, None),
        Err(defect) => (0, Some(defect)),
    };
    let mut good_len = header_len;
    while defect.is_none() && good_len < log.len() {
        match Framed::split(&log[good_len..]).and_then(|framed| framed.check().map(|_| framed)) {
            Ok(framed) => good_len = log.len() - framed.rest.len(),
            Err(found) => defect = Some(found),
        }
    }
    Replay {
        entries: Entries { rest: &log[header_len..good_len] },
        good_len,
        fault: defect.map(|defect| Fault { at: good_len, defect }),
    }
}

/// What a log holds.
#[derive(Clone, Copy, Debug)]
pub struct Replay<'a> {
    entries: Entries<'a>,
    good_len: usize,
    fault: Option<Fault>,
}

impl<'a> Replay<'a> {
    /// The valid entries, in the order they were appended.
    #[must_use]
    pub fn entries(&self) -> Entries<'a> {
        self.entries
    }

    /// Length of the valid part. Truncate the log to it before appending; if it is 0, call [`start`] again.
    #[must_use]
    pub fn good_len(&self) -> usize {
        self.good_len
    }

    /// What was wrong with the rest, if there is any.
    #[must_use]
    pub fn fault(&self) -> Option<Fault> {
        self.fault
    }
}

/// The valid entries of a log.
#[derive(Clone, Copy, Debug)]
pub struct Entries<'a> {
    /// Complete, verified entries.
    rest: &'a [u8],
}

impl Entries<'_> {
    /// Bytes of the entries that are still to come.
    pub(crate) const fn bytes_left(&self) -> usize {
        self.rest.len()
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    fn next(&mut self) -> Option<Entry<'a>> {
        // `replay` has verified both checksums.
        let (&[a, b, c, d, ..], rest) = self.rest.split_first_chunk::<12>()?;
        let (body, rest) = rest.split_at_checked(u32::from_be_bytes([a, b, c, d]) as usize)?;
        self.rest = rest;
        decode(body).ok()
    }
}

/// How many bytes the header has; none if the log is empty.
fn check_header(log: &[u8]) -> Result<usize, Defect> {
    let magic = HEADER.len() - 1;
    match log.split_at_checked(magic) {
        None if log.is_empty() => Ok(0),
        None if HEADER.starts_with(log) => Err(Defect::Torn),
        Some((start, rest)) if HEADER.starts_with(start) => match rest.first() {
            None => Err(Defect::Torn),
            Some(version) if *version == HEADER[magic] => Ok(HEADER.len()),
            Some(version) => Err(Defect::Version(*version)),
        },
        None | Some(_) => Err(Defect::Foreign),
    }
}

/// The first entry of some bytes.
#[derive(Clone, Copy, Debug)]
struct Framed<'a> {
    body: &'a [u8],
    body_sum: u32,
    /// What follows it.
    rest: &'a [u8],
}

impl<'a> Framed<'a> {
    /// Finds the end of an entry by its length, if the length's checksum matches.
    fn split(log: &'a [u8]) -> Result<Self, Defect> {
        let (&body_len, rest) = log.split_first_chunk().ok_or(Defect::Torn)?;
        let (&len_sum, rest) = rest.split_first_chunk().ok_or(Defect::Torn)?;
        if crc32fast::hash(&body_len) != u32::from_be_bytes(len_sum) {
            return Err(Defect::LengthChecksum);
        }
        let (&body_sum, rest) = rest.split_first_chunk().ok_or(Defect::Torn)?;
        let body_len = u32::from_be_bytes(body_len) as usize;
        if body_len > BODY_BYTES_MAX {
            return Err(Defect::Form);
        }
        let (body, rest) = rest.split_at_checked(body_len).ok_or(Defect::Torn)?;
        Ok(Framed { body, body_sum: u32::from_be_bytes(body_sum), rest })
    }

    /// The entry, if its body is what was written.
    fn check(&self) -> Result<Entry<'a>, Defect> {
        if crc32fast::hash(self.body) == self.body_sum {
            decode(self.body)
        } else {
            Err(Defect::BodyChecksum)
        }
    }
}

/// Reads the body of an entry.
fn decode(body: &[u8]) -> Result<Entry<'_>, Defect> {
    let (&[kind, len_high, len_low], rest) = body.split_first_chunk().ok_or(Defect::Form)?;
    let key_len = usize::from(u16::from_be_bytes([len_high, len_low]));
    let (key, value) = rest.split_at_checked(key_len).ok_or(Defect::Form)?;
    if key.len() > KEY_BYTES_MAX || value.len() > VALUE_BYTES_MAX {
        return Err(Defect::Form);
    }
    match kind {
        PUT => Ok(Entry::Put { key, value }),
        DELETE if value.is_empty() => Ok(Entry::Delete { key }),
        _ => Err(Defect::Form),
    }
}
