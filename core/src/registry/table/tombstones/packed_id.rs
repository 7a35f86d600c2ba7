//! Splits an ID into a template and its hexadecimal digits.
//!
//! Schedulers make IDs unique with UUIDs, hashes or numbers. Without those, many IDs are the same, so they can share a
//! template. The digits take half a byte each. Other random characters, as in the name of a Kubernetes pod, stay in the
//! template, which can then be stored as its [`Difference`] from a similar one.

use alloc::string::String;
use alloc::vec::Vec;

use smallvec::SmallVec;

/// These bytes stand for a run of digits, and are followed by its number of pairs. They never occur in UTF-8.
const LOWERCASE_RUN: u8 = 0xff;
const UPPERCASE_RUN: u8 = 0xfe;
/// Shorter runs are often parts of words.
const PAIRS_MIN: usize = 2;

pub(super) type Template = SmallVec<[u8; 64]>;

#[derive(Default)]
pub(super) struct PackedId {
    pub(super) template: Template,
    pub(super) digits: SmallVec<[u8; 32]>,
}

fn value_of(digit: u8) -> Option<u8> {
    char::from(digit).to_digit(16).map(|value| value as u8)
}

pub(super) fn pack(id: &str) -> PackedId {
    let mut packed = PackedId::default();
    for part in id.as_bytes().chunk_by(|a, b| a.is_ascii_hexdigit() && b.is_ascii_hexdigit()) {
        let is_uppercase = part.iter().any(u8::is_ascii_uppercase);
        if part.len() < 2 * PAIRS_MIN || is_uppercase && part.iter().any(u8::is_ascii_lowercase) {
            packed.template.extend_from_slice(part);
            continue;
        }
        let marker = if is_uppercase { UPPERCASE_RUN } else { LOWERCASE_RUN };
        // Of an odd number of digits, the first one stays, because it changes least often in a counter.
        let (text, run) = part.split_at(part.len() % 2);
        packed.template.extend_from_slice(text);
        for pairs in run.as_chunks::<2>().0.chunks(u8::MAX.into()) {
            packed.template.extend([marker, pairs.len() as u8]);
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

/// A template that begins and ends like another one, its base.
pub(super) struct Difference<'a> {
    /// The number of bytes from the start of the base.
    pub(super) prefix: usize,
    pub(super) middle: &'a [u8],
    /// The number of bytes from the end of the base.
    pub(super) suffix: usize,
}

impl<'a> Difference<'a> {
    pub(super) fn new(base: &[u8], template: &'a [u8]) -> Self {
        let prefix = base.iter().zip(template).take_while(|(a, b)| a == b).count();
        let rest = &template[prefix..];
        let suffix = base.iter().rev().zip(rest.iter().rev()).take_while(|(a, b)| a == b).count();
        Difference { prefix, middle: &rest[..rest.len() - suffix], suffix }
    }

    /// `None` if the base is too short.
    pub(super) fn apply(&self, base: &[u8]) -> Option<Template> {
        let mut template = Template::from_slice(base.get(..self.prefix)?);
        template.extend_from_slice(self.middle);
        template.extend_from_slice(&base[base.len().checked_sub(self.suffix)?..]);
        Some(template)
    }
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

    /// Only two different bytes, so that prefixes and suffixes are common, and often overlap.
    #[quickcheck]
    fn every_template_is_restored(base: Vec<bool>, template: Vec<bool>) -> bool {
        let [base, template] =
            [base, template].map(|it| Vec::from_iter(it.into_iter().take(6).map(u8::from)));
        Difference::new(&base, &template).apply(&base).as_deref() == Some(&template[..])
    }

    #[test]
    fn ids_that_differ_in_a_uuid_share_their_template() {
        let [a, b] = ["6f1c0d52-5a0e-4c43-9d3b-0a8b7e2f4c11", "305d89df-61a7-3fa0-a00b-706729245b54"]
            .map(|uuid| pack(&std::format!("web-{uuid}-http")));
        assert_eq!((a.template, a.digits.len()), (b.template, 16));
    }
}
