//! Key-value entries and session IDs.

use core::fmt;
use core::str::FromStr;

use bytes::Bytes;
use thiserror::Error;

/// The prefix of the entries in which agents keep their own data, such as prepared queries. They are stored, replicated
/// and backed up like all others, but hidden from clients.
pub const RESERVED: &[u8] = b"\0tidings/";

/// Whether an operation on `prefix` includes `key`. Reserved keys are included only if the prefix itself starts with
/// [`RESERVED`].
#[must_use]
pub fn is_below(key: &[u8], prefix: &[u8]) -> bool {
    key.starts_with(prefix) && (prefix.starts_with(RESERVED) || !key.starts_with(RESERVED))
}

/// A key with its value and metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Any bytes; never empty.
    pub key: Bytes,
    /// Any bytes.
    pub value: Bytes,
    /// An opaque number for the client's own use.
    pub flags: u64,
    /// Number of times the lock was acquired by a new holder since the last plain write.
    pub lock_index: u64,
    /// The session that holds the lock on the key.
    pub session: Option<SessionId>,
    /// Index of the commit that created the key.
    pub create_index: u64,
    /// Index of the last commit that changed it.
    pub modify_index: u64,
}

/// The ID of a session: a UUID.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId([u8; 16]);

/// The text is not a hyphenated UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a valid 36-character UUID")]
pub struct InvalidSessionId;

impl SessionId {
    /// The ID with these bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        SessionId(bytes)
    }

    /// The bytes of the ID.
    #[must_use]
    pub const fn to_bytes(self) -> [u8; 16] {
        self.0
    }
}

impl fmt::Display for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = *b"00000000-0000-0000-0000-000000000000";
        let nibbles = self.0.into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
        for (digit, nibble) in text.iter_mut().filter(|it| **it != b'-').zip(nibbles) {
            *digit = b"0123456789abcdef"[usize::from(nibble)];
        }
        f.write_str(str::from_utf8(&text).map_err(|_| fmt::Error)?)
    }
}

impl fmt::Debug for SessionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for SessionId {
    type Err = InvalidSessionId;

    fn from_str(text: &str) -> Result<Self, InvalidSessionId> {
        let text = text.as_bytes();
        let hyphens = [8, 13, 18, 23];
        if text.len() != 36 || hyphens.iter().any(|at| text[*at] != b'-') {
            return Err(InvalidSessionId);
        }
        let digit = |byte: u8| char::from(byte).to_digit(16).ok_or(InvalidSessionId);
        let mut digits =
            text.iter().enumerate().filter(|(at, _)| !hyphens.contains(at)).map(|(_, byte)| *byte);
        let mut id = [0; 16];
        for byte in &mut id {
            let (high, low) = (digits.next().unwrap_or(b'-'), digits.next().unwrap_or(b'-'));
            *byte = (digit(high)? << 4 | digit(low)?) as u8;
        }
        Ok(SessionId(id))
    }
}

#[cfg(test)]
mod tests {
    use std::string::ToString as _;

    use quickcheck_macros::quickcheck;

    use super::*;

    #[quickcheck]
    fn names_are_read_as_they_are_written(high: u64, low: u64) {
        let id = SessionId((u128::from(high) << 64 | u128::from(low)).to_be_bytes());
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!(id.to_string().to_uppercase().parse(), Ok(id));
    }

    #[test]
    fn other_texts_are_no_names() {
        let id = "8f9d6a1c-0000-0000-0000-00000000000f";
        assert_eq!(id.parse::<SessionId>().unwrap().to_string(), id);
        for wrong in [
            "",
            "abc",
            "8f9d6a1c00000000000000000000000f",
            "8f9d6a1c-0000-0000-0000-00000000000",
            "8f9d6a1c-0000-0000-0000-00000000000g",
            "8f9d6a1c-0000-0000-0000-0000000000-f",
            "8f9d6a1c0-000-0000-0000-00000000000f",
        ] {
            assert_eq!(wrong.parse::<SessionId>(), Err(InvalidSessionId), "{wrong}");
        }
    }
}
