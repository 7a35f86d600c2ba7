//! Finding the end of a value that arrives in pieces.

use super::Head;
use crate::interface::error::Malformed;

/// Finds where a value ends without reading any byte twice, however it is cut.
///
/// It never runs further than `max` bytes: what claims more is refused as soon as the claim can
/// be seen.
///
/// ```
/// use tidings_core::wire::msgpack::Scanner;
///
/// let mut scanner = Scanner::new(1 << 20);
/// assert_eq!(scanner.scan(b"\x92\xa3on"), Ok(None));
/// assert_eq!(scanner.scan(b"\x92\xa3one\x01rest"), Ok(Some(6)));
/// ```
#[derive(Clone, Debug)]
pub struct Scanner {
    /// Bytes of the value already understood.
    at: usize,
    /// Values still to come, nested ones included. Counting them does what a stack of levels would.
    pending: usize,
    max: usize,
}

impl Scanner {
    /// Starts before a value of at most `max` bytes.
    #[must_use]
    pub const fn new(max: usize) -> Self {
        Scanner { at: 0, pending: 1, max }
    }

    /// Continues the scan. `bytes` always starts with the value's first byte and holds all bytes so far. Returns the
    /// value's length once it is complete.
    ///
    /// # Errors
    /// [`Malformed::TooLarge`] when the value must become longer than `max`, [`Malformed::Type`]
    /// when it is no MessagePack. The scanner stays where it was.
    pub fn scan(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        while self.pending > 0 {
            let Some(rest) = bytes.get(self.at..) else { return Ok(None) };
            let (len, children) = match extent(rest) {
                Ok(extent) => extent,
                Err(Malformed::Truncated) => return Ok(None),
                Err(error) => return Err(error),
            };
            let end = self.at.saturating_add(len);
            let pending = (self.pending - 1).saturating_add(children);
            // Every value has one byte at least.
            if end.saturating_add(pending) > self.max {
                return Err(Malformed::TooLarge);
            }
            (self.at, self.pending) = (end, pending);
        }
        Ok((bytes.len() >= self.at).then_some(self.at))
    }
}

/// Bytes of the value at the start of `bytes`, those of values nested in it apart, and how many of
/// these there are.
#[inline]
fn extent(bytes: &[u8]) -> Result<(usize, usize), Malformed> {
    match bytes {
        // Small numbers and short texts are nearly all there is.
        [0x00..=0x7f, ..] => Ok((1, 0)),
        [tag @ 0xa0..=0xbf, ..] => Ok((1 + usize::from(tag & 0x1f), 0)),
        _ => {
            let (head, len) = Head::parse(bytes)?;
            Ok((len.saturating_add(head.content()), head.children()))
        }
    }
}
