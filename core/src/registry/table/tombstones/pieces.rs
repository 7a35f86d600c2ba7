//! Stores text as pieces, each of which is either literal or a copy of earlier bytes in the same buffer.
//!
//! IDs repeat a lot: a scheduler's prefix, the name of a service, or, in a check's ID, the whole ID of its instance. Unlike
//! in LZ77, a copy refers to the stored bytes, so one text can be read without decoding those before it.
//!
//! A piece begins with its length. A literal's bytes follow. A copy has [`COPY`] added to its length, and is followed by its
//! distance from the source, as two bytes.

use alloc::vec;
use alloc::vec::Vec;

use smallvec::SmallVec;

const COPY: u8 = 0x80;
const PIECE_MAX: u8 = COPY - 1;
/// Shorter copies would break up the text that later ones could copy in one piece.
const COPY_MIN: usize = 12;
const TABLE_BITS: u32 = 12;

pub(super) type Buffer = SmallVec<[u8; 128]>;

/// Appends text to a buffer. Nobody may change the bytes that the buffer already has.
#[derive(Clone, Debug, Default)]
pub(super) struct Encoder {
    /// Where literal text was last seen, by the hash of its first [`COPY_MIN`] bytes. These are the low bits of offsets, and
    /// only hints, so they may be from another buffer. Empty until copies are enabled.
    offsets: Vec<u16>,
}

fn bucket(text: &[u8; COPY_MIN]) -> usize {
    let [head, tail] =
        [text.first_chunk(), text.last_chunk()].map(|it| it.map_or(0, |it| u64::from_le_bytes(*it)));
    ((head ^ tail.rotate_left(29)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - TABLE_BITS)) as usize
}

impl Encoder {
    /// Until this call, all text is stored as literals, and the encoder takes no memory.
    pub(super) fn enable_copies(&mut self) {
        if self.offsets.is_empty() {
            self.offsets = vec![0; 1 << TABLE_BITS];
        }
    }

    /// The distance and length of earlier bytes that `text` begins with.
    fn find(&self, buffer: &[u8], text: &[u8]) -> Option<(u16, usize)> {
        let distance = (buffer.len() as u16).wrapping_sub(*self.offsets.get(bucket(text.first_chunk()?))?);
        let source = &buffer[buffer.len().checked_sub(distance.into())?..];
        let len = source.iter().zip(text).take(PIECE_MAX.into()).take_while(|(a, b)| a == b).count();
        (len >= COPY_MIN).then_some((distance, len))
    }

    pub(super) fn append(&mut self, buffer: &mut Vec<u8>, mut text: &[u8]) {
        // The offset of the last piece, if that is a literal.
        let mut literal = None;
        while let [byte, rest @ ..] = text {
            if let Some((distance, len)) = self.find(buffer, text) {
                buffer.push(COPY + len as u8);
                buffer.extend(distance.to_le_bytes());
                (text, literal) = (&text[len..], None);
                continue;
            }
            let start = literal.filter(|at| buffer[*at] < PIECE_MAX).unwrap_or_else(|| {
                buffer.push(0);
                buffer.len() - 1
            });
            buffer[start] += 1;
            buffer.push(*byte);
            if let Some(latest) = buffer[start + 1..].last_chunk()
                && let Some(offset) = self.offsets.get_mut(bucket(latest))
            {
                *offset = (buffer.len() - COPY_MIN) as u16;
            }
            (text, literal) = (rest, Some(start));
        }
    }
}

/// Reads the text whose pieces fill `buffer` from `at` to its end. `None` if they are not from an [`Encoder`].
pub(super) fn read(buffer: &[u8], mut at: usize) -> Option<Buffer> {
    let mut text = Buffer::new();
    while let Some((&head, rest)) = buffer.get(at..)?.split_first() {
        let len = usize::from(head & PIECE_MAX);
        let (source, stored_len) = if head < COPY {
            (at + 1, len)
        } else {
            (at.checked_sub(u16::from_le_bytes(*rest.first_chunk()?).into())?, size_of::<u16>())
        };
        text.extend_from_slice(buffer.get(source..source + len)?);
        at += 1 + stored_len;
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::*;
    use crate::collections::hash::mix;

    /// The texts consist of a few phrases, whose bytes also occur in the heads of pieces. The buffer outgrows the range of
    /// a distance.
    #[quickcheck]
    fn every_text_is_restored(seed: u64) {
        let mut draws = (0..).map(|count| mix(seed, count) as usize);
        let mut below = |limit: usize| draws.next().unwrap() % limit;
        let alphabet = &[0, 1, 12, PIECE_MAX, COPY + 12, 0xff][..1 + below(6)];
        let phrases: [Vec<u8>; 8] =
            core::array::from_fn(|_| (0..below(300)).map(|_| alphabet[below(alphabet.len())]).collect());
        let (mut encoder, mut buffer, mut texts) = (Encoder::default(), Vec::new(), Vec::new());
        for number in 0..50 {
            if number == 3 {
                encoder.enable_copies();
            }
            let mut text = Vec::new();
            for _ in 0..below(4) {
                let phrase = &phrases[below(phrases.len())];
                text.extend(&phrase[below(phrase.len() + 1)..]);
            }
            buffer.resize(buffer.len() + [0, 1, 5, 8000][below(4)], alphabet[0]);
            let start = buffer.len();
            encoder.append(&mut buffer, &text);
            texts.push((start, buffer.len(), text));
        }
        for (start, end, text) in texts {
            assert_eq!(read(&buffer[..end], start).as_deref(), Some(&text[..]));
        }
    }
}
