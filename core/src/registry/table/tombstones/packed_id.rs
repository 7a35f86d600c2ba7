//! Stores the hexadecimal digits of an ID in half a byte each.
//!
//! Schedulers make IDs unique with UUIDs, hashes or numbers. The digits are moved to the end, because what is left, the
//! template, is the same for many IDs.

use alloc::string::String;
use alloc::vec::Vec;

use super::pieces::Buffer;

/// These bytes stand for a run of digits, and are followed by its number of pairs. They never occur in UTF-8.
const LOWERCASE_RUN: u8 = 0xff;
const UPPERCASE_RUN: u8 = 0xfe;
/// Separates the template from the digits. It occurs neither in UTF-8 nor as a number of pairs.
const TEMPLATE_END: u8 = 0xfd;
/// Shorter runs are often parts of words.
const PAIRS_MIN: usize = 2;
const PAIRS_MAX: usize = TEMPLATE_END as usize - 1;

fn value_of(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).map(|value| value as u8)
}

pub(super) fn pack(id: &str) -> Buffer {
    let (mut packed, mut digits) = (Buffer::new(), Buffer::new());
    for part in id.as_bytes().chunk_by(|a, b| a.is_ascii_hexdigit() && b.is_ascii_hexdigit()) {
        let is_uppercase = part.iter().any(u8::is_ascii_uppercase);
        if part.len() < 2 * PAIRS_MIN || is_uppercase && part.iter().any(u8::is_ascii_lowercase) {
            packed.extend_from_slice(part);
            continue;
        }
        let marker = if is_uppercase { UPPERCASE_RUN } else { LOWERCASE_RUN };
        // Of an odd number of digits, the first one stays, because it changes least often in a counter.
        let (text, run) = part.split_at(part.len() % 2);
        packed.extend_from_slice(text);
        for pairs in run.as_chunks::<2>().0.chunks(PAIRS_MAX) {
            packed.extend([marker, pairs.len() as u8]);
            digits
                .extend(pairs.iter().filter_map(|[high, low]| Some(value_of(*high)? << 4 | value_of(*low)?)));
        }
    }
    if !digits.is_empty() {
        packed.push(TEMPLATE_END);
        packed.extend_from_slice(&digits);
    }
    packed
}

/// `None` if the bytes are not from [`pack`].
pub(super) fn unpack(packed: &[u8]) -> Option<String> {
    let mut parts = packed.splitn(2, |byte| *byte == TEMPLATE_END);
    let (template, digits) = (parts.next()?, parts.next().unwrap_or_default());
    let mut id = Vec::with_capacity(template.len() + 2 * digits.len());
    let (mut template, mut digits) = (template.iter().copied(), digits.iter());
    while let Some(byte) = template.next() {
        let alphabet = match byte {
            LOWERCASE_RUN => b"0123456789abcdef",
            UPPERCASE_RUN => b"0123456789ABCDEF",
            _ => {
                id.push(byte);
                continue;
            }
        };
        for pair in digits.by_ref().take(template.next()?.into()) {
            id.extend([alphabet[usize::from(pair >> 4)], alphabet[usize::from(pair & 15)]]);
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
        unpack(&pack(&id)) == Some(id)
    }

    #[test]
    fn ids_that_differ_in_a_uuid_share_their_template() {
        let [a, b] = ["6f1c0d52-5a0e-4c43-9d3b-0a8b7e2f4c11", "305d89df-61a7-3fa0-a00b-706729245b54"]
            .map(|uuid| pack(&std::format!("web-{uuid}-http")));
        assert_eq!(a[..a.len() - 16], b[..b.len() - 16]);
    }
}
