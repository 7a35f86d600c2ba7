//! Finds the difference of two sets at a cost in bytes that follows the difference, not the sets: a rateless
//! invertible Bloom lookup table (Yang, Gilad, Alizadeh: Practical Rateless Set Reconciliation,
//! SIGCOMM 2024).
//!
//! A set of 64-bit digests becomes an endless sequence of *coded symbols*. Each holds the XOR of the digests that fall
//! into it, that of their checks, and their number. Symbol 0 holds all digests, symbol `i` each with probability `1 /
//! (1 + i / 2)`. Symbols are linear: those of one set minus those of another are those of the difference. A symbol of
//! the difference with a single digest reveals it, and peeling it from the others reveals the next; that takes about
//! 1.35 to 1.7 symbols per differing digest. The size of the difference need not be known: one side sends symbols until
//! the other has decoded it.
//!
//! ```
//! use tidings_core::registry::sketch::{Decoder, Sketch};
//!
//! let digest = |i: u64| i.wrapping_mul(0x9e37_79b9_7f4a_7c15);
//! let ours = || (0..1_000).map(digest);
//! let theirs = || (1..1_002).map(digest);
//! let key = 7;
//!
//! let mut sender = Sketch::new(key);
//! sender.grow(16, theirs());
//! let mut message = Vec::new();
//! sender.encode(0..16, &mut message);
//!
//! let mut decoder = Decoder::new(Sketch::new(key), 1_000);
//! assert!(decoder.accept(&message, ours())?);
//! let difference = decoder.into_difference().expect("it is complete");
//! assert_eq!(difference.only_remote.len(), 2);
//! assert_eq!(difference.only_local, [digest(0)]);
//! # Ok::<(), tidings_core::registry::sketch::SketchError>(())
//! ```
//!
//! # Wire format
//! A symbol is 11 bytes, big-endian: the sum (8), then 20 bits of check and 4 bits of count. The
//! count may wrap: it matters only where one digest is left, and there it is 1 or -1. The check may
//! be short, as a digest is also accepted only in symbols it falls into.
//!
//! Bytes until the full difference is known, where every changed record is a digest on either
//! side: on average 36 each for 1 or 10 of them, 31 for 100 and 30 for 1,000, whatever the size of
//! the sets.
//!
//! # Hostile peers
//! A digest's symbols and check depend on a key that both sides use. An attacker with the key can craft digests that
//! never decode; a new key per exchange, or a secret one, prevents that. Invalid symbols are detected, or end at the
//! symbol limit. A peer can make the decoder report digests that do not exist, so look up those reported as local.

use alloc::vec::Vec;
use core::ops::Range;

use self::walk::{Walk, window_end};
use crate::collections::hash;

mod decoder;
#[cfg(test)]
mod tests;
mod walk;

pub use self::decoder::{Decoder, Difference, SketchError};

/// Bytes of a coded symbol on the wire.
pub const SYMBOL_BYTES: usize = 11;
/// Symbols of a set that can be made; enough for a difference of twelve million digests.
pub const SYMBOLS_MAX: usize = 1 << 24;

const CHECK_BITS: u32 = 20;
const COUNT_BITS: u32 = 4;
/// Digests that are added to new symbols together.
const GROUP: usize = 256;
const _: () = assert!(8 * SYMBOL_BYTES as u32 == u64::BITS + CHECK_BITS + COUNT_BITS);

/// One coded symbol: of a set, or of the difference of two.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Symbol {
    /// The exclusive-or of the digests.
    sum: u64,
    /// The exclusive-or of their checks.
    check: u32,
    /// Their number, wrapping; below zero where the other set has more.
    count: u32,
}

impl Symbol {
    /// Adds a digest `by` 1, or takes it out by -1.
    fn toggle(&mut self, item: u64, hash: u64, by: i8) {
        self.sum ^= item;
        self.check ^= check(hash);
        self.count = self.count.wrapping_add_signed(by.into());
    }

    /// This minus another one, as far as the wire carries it.
    fn minus(self, other: Symbol) -> Symbol {
        let count = self.count.wrapping_sub(other.count);
        Symbol { sum: self.sum ^ other.sum, check: self.check ^ other.check, count }
    }

    /// The count as the wire carries it, signed: -8 to 7.
    fn count(self) -> i32 {
        const UNUSED: u32 = u32::BITS - COUNT_BITS;
        (self.count << UNUSED) as i32 >> UNUSED
    }

    fn is_empty(self) -> bool {
        self.sum == 0 && self.check == 0 && self.count() == 0
    }

    fn encode(self, out: &mut Vec<u8>) {
        let tail = self.check << COUNT_BITS | self.count & ((1 << COUNT_BITS) - 1);
        out.extend(self.sum.to_be_bytes());
        out.extend(&tail.to_be_bytes()[1..]);
    }

    fn decode(bytes: &[u8; SYMBOL_BYTES]) -> Symbol {
        let [sum @ .., t0, t1, t2] = *bytes;
        let tail = u32::from_be_bytes([0, t0, t1, t2]);
        Symbol {
            sum: u64::from_be_bytes(sum),
            check: tail >> COUNT_BITS,
            count: tail & ((1 << COUNT_BITS) - 1),
        }
    }
}

/// The hash that determines a digest's symbols and its check. It cannot be chosen without the key.
fn keyed(key: u64, item: u64) -> u64 {
    hash::bytes(key, &item.to_be_bytes())
}

/// The check of a digest with this keyed hash.
fn check(hash: u64) -> u32 {
    (hash >> (u64::BITS - CHECK_BITS)) as u32
}

/// The first coded symbols of a set. The same set and key give the same symbols everywhere.
///
/// Symbols are made in windows that double ([`Sketch::grow`]), each in one pass over the set, and
/// nothing is kept per digest: 16 bytes a symbol are all its memory. They can also be kept up to
/// date while the set changes ([`Sketch::insert`], [`Sketch::remove`]), at a few steps a change, so
/// that a question about a small difference costs no pass at all.
#[derive(Clone, Debug)]
pub struct Sketch {
    key: u64,
    symbols: Vec<Symbol>,
}

impl Sketch {
    /// Makes a sketch without symbols.
    #[must_use]
    pub fn new(key: u64) -> Self {
        Sketch { key, symbols: Vec::new() }
    }

    /// The number of symbols made so far.
    #[must_use]
    pub fn len(&self) -> usize {
        self.symbols.len()
    }

    /// Whether no symbols are made yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.symbols.is_empty()
    }

    /// Makes symbols until there are at least `symbols` of them ([`SYMBOLS_MAX`] at most), in one
    /// pass over `items`; if there are enough, `items` is left alone. It must be the same set each
    /// time (a view of it, if it changes meanwhile), each digest once.
    pub fn grow(&mut self, symbols: usize, items: impl IntoIterator<Item = u64>) {
        let from = self.symbols.len();
        let to = window_end(symbols.min(SYMBOLS_MAX));
        if from >= to {
            return;
        }
        self.symbols.reserve_exact(to - from);
        self.symbols.resize(to, Symbol::default());
        let (mut items, mut group, mut walks) = (items.into_iter().fuse(), Vec::new(), Vec::new());
        loop {
            group.clear();
            group.extend(items.by_ref().take(GROUP).map(|item| (item, 0)));
            if group.is_empty() {
                return;
            }
            group.iter_mut().for_each(|(item, hash)| *hash = keyed(self.key, *item));
            if from == 0 {
                group.iter().for_each(|(item, hash)| self.symbols[0].toggle(*item, *hash, 1));
            }
            let mut start = from;
            while start < to {
                walks.extend(group.iter().map(|(item, hash)| (*item, Walk::before(*hash, start), true)));
                self.fill_window(&mut walks);
                start = window_end(start + 1);
            }
        }
    }

    /// Takes each digest's walk to the end of its window. The walks advance in lockstep and without branches, so that the
    /// CPU can overlap their square roots.
    fn fill_window(&mut self, walks: &mut Vec<(u64, Walk, bool)>) {
        while !walks.is_empty() {
            walks.iter_mut().for_each(|(_, walk, is_inside)| *is_inside = walk.draw());
            let mut kept = 0;
            for index in 0..walks.len() {
                let entry @ (.., is_inside) = walks[index];
                walks[kept] = entry;
                kept += usize::from(is_inside);
            }
            walks.truncate(kept);
            walks.iter().for_each(|(item, walk, _)| self.symbols[walk.at()].toggle(*item, walk.hash, 1));
        }
    }

    /// Adds a digest to the symbols made so far. It must not be in the set.
    pub fn insert(&mut self, item: u64) {
        self.apply(item, 1);
    }

    /// Removes a digest from the symbols made so far. It must be in the set.
    pub fn remove(&mut self, item: u64) {
        self.apply(item, -1);
    }

    /// Appends the encoded symbols of this range, as far as they are made.
    pub fn encode(&self, range: Range<usize>, out: &mut Vec<u8>) {
        let end = range.end.min(self.symbols.len());
        let symbols = self.symbols.get(range.start..end).unwrap_or_default();
        out.reserve(symbols.len() * SYMBOL_BYTES);
        for symbol in symbols {
            symbol.encode(out);
        }
    }

    /// Adds or removes a digest in all of its symbols.
    fn apply(&mut self, item: u64, by: i8) {
        let hash = keyed(self.key, item);
        let mut walk = Walk::from(hash, 0);
        while let Some(symbol) = self.symbols.get_mut(walk.at()) {
            symbol.toggle(item, hash, by);
            walk.advance();
        }
    }
}
