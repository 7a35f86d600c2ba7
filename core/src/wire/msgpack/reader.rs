//! Reading values as tolerantly as Go does.

use super::{Head, Scanner};
use crate::interface::error::Malformed;

/// Reads MessagePack from a slice, front to back, handing out borrowed texts and bytes.
///
/// What it takes is what Go's decoder takes (`core/docs/gossip.md#encoding`): any width and sign
/// for an integer that fits, nil as the zero value of everything, `raw`, `str` and `bin` for texts
/// and bytes. After an error its position is unspecified; the message is to be dropped.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    /// What is not read yet.
    rest: &'a [u8],
    /// Bytes there were at the start.
    len: usize,
    /// Texts must not come as `bin`.
    strict: bool,
}

impl<'a> Reader<'a> {
    /// Starts at the first byte.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes, len: bytes.len(), strict: false }
    }

    /// As [`new`](Self::new), but refuses texts and keys that come as `bin`, as the agent's RPC
    /// does (`adapters/agent/docs/control.md#encoding`).
    #[must_use]
    pub const fn strict(bytes: &'a [u8]) -> Self {
        Reader { rest: bytes, len: bytes.len(), strict: true }
    }

    /// Bytes read so far.
    #[must_use]
    pub const fn position(&self) -> usize {
        self.len - self.rest.len()
    }

    /// The bytes not read yet.
    #[must_use]
    pub const fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Whether everything was read.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Whether the next value is nil.
    #[must_use]
    pub fn is_nil(&self) -> bool {
        matches!(self.rest, [0xc0, ..])
    }

    /// Reads a nil if one is next, and returns whether it did.
    pub fn take_nil(&mut self) -> bool {
        if let [0xc0, rest @ ..] = self.rest {
            self.rest = rest;
            return true;
        }
        false
    }

    /// Reads a byte string of exactly `N` bytes, if one is next in its shortest encoding.
    #[inline]
    pub(crate) fn take_raw<const N: usize>(&mut self) -> Option<[u8; N]> {
        const { assert!(N < 32) };
        let (bytes, rest) = self.rest.strip_prefix(&[0xa0 | N as u8])?.split_first_chunk()?;
        self.rest = rest;
        Some(*bytes)
    }

    /// An unsigned integer.
    ///
    /// # Errors
    /// [`Malformed::Range`] if it is negative, [`Malformed::Type`] if it is no integer.
    pub fn u64(&mut self) -> Result<u64, Malformed> {
        match self.head()? {
            Head::Nil => Ok(0),
            Head::Uint(n) => Ok(n),
            Head::Int(_) => Err(Malformed::Range),
            _ => Err(Malformed::Type),
        }
    }

    /// An unsigned integer of 32 bits.
    ///
    /// # Errors
    /// As [`u64`](Self::u64), and [`Malformed::Range`] if it does not fit.
    pub fn u32(&mut self) -> Result<u32, Malformed> {
        self.u64()?.try_into().map_err(|_| Malformed::Range)
    }

    /// An unsigned integer of 16 bits.
    ///
    /// # Errors
    /// As [`u64`](Self::u64), and [`Malformed::Range`] if it does not fit.
    pub fn u16(&mut self) -> Result<u16, Malformed> {
        self.u64()?.try_into().map_err(|_| Malformed::Range)
    }

    /// An unsigned integer of 8 bits.
    ///
    /// # Errors
    /// As [`u64`](Self::u64), and [`Malformed::Range`] if it does not fit.
    pub fn u8(&mut self) -> Result<u8, Malformed> {
        self.u64()?.try_into().map_err(|_| Malformed::Range)
    }

    /// A signed integer.
    ///
    /// # Errors
    /// [`Malformed::Range`] if it does not fit, [`Malformed::Type`] if it is no integer.
    pub fn i64(&mut self) -> Result<i64, Malformed> {
        match self.head()? {
            Head::Nil => Ok(0),
            Head::Uint(n) => n.try_into().map_err(|_| Malformed::Range),
            Head::Int(n) => Ok(n),
            _ => Err(Malformed::Type),
        }
    }

    /// A number; integers are numbers too.
    ///
    /// # Errors
    /// [`Malformed::Type`] if it is no number.
    pub fn f64(&mut self) -> Result<f64, Malformed> {
        if let [0xcb, rest @ ..] = self.rest
            && let Some((bytes, rest)) = rest.split_first_chunk()
        {
            self.rest = rest;
            return Ok(f64::from_be_bytes(*bytes));
        }
        match self.head()? {
            Head::Nil => Ok(0.0),
            Head::Float(n) => Ok(n),
            Head::Uint(n) => Ok(n as f64),
            Head::Int(n) => Ok(n as f64),
            _ => Err(Malformed::Type),
        }
    }

    /// A boolean; 0 and 1 are accepted too.
    ///
    /// # Errors
    /// [`Malformed::Type`] if it is neither.
    pub fn bool(&mut self) -> Result<bool, Malformed> {
        match self.head()? {
            Head::Nil | Head::Uint(0) => Ok(false),
            Head::Uint(1) => Ok(true),
            Head::Bool(b) => Ok(b),
            _ => Err(Malformed::Type),
        }
    }

    /// A byte string; nil is empty.
    ///
    /// # Errors
    /// [`Malformed::Type`] if it is none, [`Malformed::Truncated`] if it claims more than there is.
    pub fn bytes(&mut self) -> Result<&'a [u8], Malformed> {
        self.raw(true)
    }

    /// A byte string that may also come as an array of integers, as Go takes it for every field of
    /// bytes. Copies into `out` what fits there and returns the length it has on the wire.
    ///
    /// # Errors
    /// As [`bytes`](Self::bytes), and those of [`u8`](Self::u8) for elements.
    #[inline]
    pub fn short_bytes(&mut self, out: &mut [u8]) -> Result<usize, Malformed> {
        if let [0x90..=0x9f | 0xdc | 0xdd, ..] = self.rest {
            let len = self.array_len()?;
            for index in 0..len {
                let byte = self.u8()?;
                if let Some(slot) = out.get_mut(index) {
                    *slot = byte;
                }
            }
            return Ok(len);
        }
        let bytes = self.bytes()?;
        let fits = bytes.len().min(out.len());
        out[..fits].copy_from_slice(&bytes[..fits]);
        Ok(bytes.len())
    }

    /// A text; nil is empty.
    ///
    /// # Errors
    /// [`Malformed::Type`] if it is none, [`Malformed::Truncated`] if it claims more than there is,
    /// [`Malformed::Utf8`] if it is not UTF-8.
    pub fn str(&mut self) -> Result<&'a str, Malformed> {
        core::str::from_utf8(self.text()?).map_err(|_| Malformed::Utf8)
    }

    /// The head of an array; nil has no elements.
    ///
    /// # Errors
    /// [`Malformed::Type`] if it is none, [`Malformed::Truncated`] if it claims more elements than
    /// there are bytes.
    pub fn array_len(&mut self) -> Result<usize, Malformed> {
        match self.head()? {
            Head::Nil => Ok(0),
            head @ Head::Array(len) => self.believe(head).map(|()| len),
            _ => Err(Malformed::Type),
        }
    }

    /// The head of a map: its pairs; nil has none.
    ///
    /// # Errors
    /// [`Malformed::Type`] if it is none, [`Malformed::Truncated`] if it claims more pairs than
    /// there can be in the bytes left.
    pub fn map_len(&mut self) -> Result<usize, Malformed> {
        match self.head()? {
            Head::Nil => Ok(0),
            head @ Head::Map(len) => self.believe(head).map(|()| len),
            _ => Err(Malformed::Type),
        }
    }

    /// Skips one value of any kind, however nested.
    ///
    /// # Errors
    /// [`Malformed::Truncated`] if it is incomplete, [`Malformed::Type`] if it is no MessagePack.
    pub fn skip(&mut self) -> Result<(), Malformed> {
        self.value().map(|_| ())
    }

    /// Skips `count` values, such as the fields that a later version appends.
    pub(crate) fn skip_many(&mut self, count: usize) -> Result<(), Malformed> {
        (0..count).try_for_each(|_| self.skip())
    }

    /// Skips one value and returns its bytes.
    ///
    /// # Errors
    /// As [`skip`](Self::skip).
    pub fn value(&mut self) -> Result<&'a [u8], Malformed> {
        match Scanner::new(self.rest.len()).scan(self.rest) {
            Ok(Some(len)) => self.advance(len),
            Ok(None) | Err(Malformed::TooLarge) => Err(Malformed::Truncated),
            Err(error) => Err(error),
        }
    }

    /// Reads a structure: a map with any of `names` as keys (other keys are skipped, of equal keys
    /// the last wins, missing fields are not reported), an array with the values in the order of
    /// `names` (more are skipped), or nil as an empty map.
    ///
    /// `field` is called with the index of the name and must read exactly one value.
    ///
    /// # Errors
    /// Whatever `field` returns; [`Malformed::Type`] if the value is no structure or a key no
    /// text; [`Malformed::Truncated`] if the bytes end too early.
    #[inline]
    pub fn fields(
        &mut self,
        names: &[&str],
        mut field: impl FnMut(usize, &mut Self) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        let head = self.head()?;
        self.believe(head)?;
        let (len, named) = match head {
            Head::Nil => (0, false),
            Head::Map(len) => (len, true),
            Head::Array(len) => (len, false),
            _ => return Err(Malformed::Type),
        };
        for nth in 0..len {
            let index = if named {
                let key = self.text()?;
                names.iter().position(|name| name.as_bytes() == key)
            } else {
                (nth < names.len()).then_some(nth)
            };
            match index {
                Some(index) => field(index, self)?,
                None => self.skip()?,
            }
        }
        Ok(())
    }

    /// As [`fields`](Self::fields), for a struct of one field. Returns the default if the field is absent.
    pub(crate) fn only_field<T: Default>(
        &mut self,
        name: &str,
        read: impl Fn(&mut Self) -> Result<T, Malformed>,
    ) -> Result<T, Malformed> {
        let mut field = T::default();
        self.fields(&[name], |_, r| read(r).map(|value| field = value))?;
        Ok(field)
    }

    /// The bytes of a text, whether UTF-8 or not.
    #[inline]
    fn text(&mut self) -> Result<&'a [u8], Malformed> {
        self.raw(!self.strict)
    }

    /// The bytes of a text, or of a byte string if that will do.
    #[inline]
    fn raw(&mut self, bin: bool) -> Result<&'a [u8], Malformed> {
        // Nearly all of them are short.
        if let [tag @ 0xa0..=0xbf, rest @ ..] = self.rest {
            self.rest = rest;
            return self.advance(usize::from(tag & 0x1f));
        }
        self.long_raw(bin)
    }

    /// The slow path of [`raw`](Self::raw), separate because the fast path has many callers.
    #[inline(never)]
    fn long_raw(&mut self, bin: bool) -> Result<&'a [u8], Malformed> {
        match self.head()? {
            Head::Nil => Ok(&[]),
            Head::Bin(_) if !bin => Err(Malformed::Type),
            Head::Text(len) | Head::Bin(len) => self.advance(len),
            _ => Err(Malformed::Type),
        }
    }

    #[inline]
    fn head(&mut self) -> Result<Head, Malformed> {
        // Most numbers are small.
        if let [small @ 0..=0x7f, rest @ ..] = self.rest {
            self.rest = rest;
            return Ok(Head::Uint((*small).into()));
        }
        // Every message starts with a short map, and most have a port.
        let (head, len) = match *self.rest {
            [tag @ 0x80..=0x8f, ..] => (Head::Map(usize::from(tag & 0x0f)), 1),
            [0xcd, high, low, ..] => (Head::Uint(u16::from_be_bytes([high, low]).into()), 3),
            _ => Head::parse(self.rest)?,
        };
        self.advance(len)?;
        Ok(head)
    }

    #[inline]
    fn advance(&mut self, len: usize) -> Result<&'a [u8], Malformed> {
        let (bytes, rest) = self.rest.split_at_checked(len).ok_or(Malformed::Truncated)?;
        self.rest = rest;
        Ok(bytes)
    }

    /// Refuses to count further than the bytes left can reach: every value has one at least.
    fn believe(&self, head: Head) -> Result<(), Malformed> {
        if head.children() > self.rest.len() { Err(Malformed::Truncated) } else { Ok(()) }
    }
}
