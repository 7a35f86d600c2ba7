//! Splits an ID into a template and its hexadecimal digits.
//!
//! Schedulers make IDs unique with UUIDs, hashes or numbers. Without those, many IDs are the same, so they can share a
//! template. The digits take half a byte each.

use alloc::string::String;
use alloc::vec::Vec;

use smallvec::SmallVec;

const DIGITS: &[u8; 16] = b"0123456789abcdef";
/// Stands for a run of digits, and is followed by their number of pairs. It never occurs in UTF-8.
const RUN: u8 = 0xff;
/// Shorter runs are often parts of words.
const PAIRS_MIN: usize = 2;

#[derive(Default)]
pub(super) struct PackedId {
    pub(super) template: SmallVec<[u8; 64]>,
    pub(super) digits: SmallVec<[u8; 32]>,
}

fn value_of(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).filter(|_| !digit.is_ascii_uppercase()).map(|value| value as u8)
}

pub(super) fn pack(id: &str) -> PackedId {
    let mut packed = PackedId::default();
    for part in id.as_bytes().chunk_by(|a, b| value_of(*a).is_some() && value_of(*b).is_some()) {
        // Of an odd number of digits, the first one stays, because it changes least often in a counter.
        let (text, run) = part.split_at(if part.len() < 2 * PAIRS_MIN { part.len() } else { part.len() % 2 });
        packed.template.extend_from_slice(text);
        for pairs in run.as_chunks::<2>().0.chunks(u8::MAX.into()) {
            packed.template.extend([RUN, pairs.len() as u8]);
            packed
                .digits
                .extend(pairs.iter().filter_map(|[high, low]| Some(value_of(*high)? << 4 | value_of(*low)?)));
        }
    }
    packed
}

/// `None` if the parts are not from [`pack`].
pub(super) fn unpack(template: &[u8], digits: &[u8]) -> Option<String> {
    let mut id = Vec::with_capacity(template.len() + 2 * digits.len());
    let (mut template, mut digits) = (template.iter().copied(), digits.iter());
    while let Some(byte) = template.next() {
        if byte != RUN {
            id.push(byte);
            continue;
        }
        for pair in digits.by_ref().take(template.next()?.into()) {
            id.extend([DIGITS[usize::from(pair >> 4)], DIGITS[usize::from(pair & 15)]]);
        }
    }
    String::from_utf8(id).ok()
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::*;

    #[quickcheck]
    fn every_id_is_restored(parts: Vec<(String, u64, u8)>) -> bool {
        let part = |(text, number, count): &(String, u64, u8)| match count % 3 {
            0 => std::format!("{text}{number:X}"),
            1 => std::format!("{text}{number}"),
            _ => std::format!("{text}{}", std::format!("{number:x}").repeat(usize::from(*count / 4))),
        };
        let id: String = parts.iter().take(4).map(part).collect();
        let PackedId { template, digits } = pack(&id);
        unpack(&template, &digits) == Some(id)
    }

    #[test]
    fn ids_that_differ_in_a_uuid_share_their_template() {
        let [a, b] = ["6f1c0d52-5a0e-4c43-9d3b-0a8b7e2f4c11", "305d89df-61a7-3fa0-a00b-706729245b54"]
            .map(|uuid| pack(&std::format!("web-{uuid}-http")));
        assert_eq!((a.template, a.digits.len()), (b.template, 16));
    }
}
