//! Generates and recognizes UUIDs.

use std::fmt::Write as _;

use thiserror::Error;

/// The system's random source is unavailable.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("the system's random source is unavailable: {0}")]
pub struct NoRandomBytes(getrandom::Error);

/// A random UUID (version 4).
///
/// # Errors
/// The system's random source is unavailable.
pub fn random() -> Result<String, NoRandomBytes> {
    let mut bytes = crate::env::random::<16>().map_err(NoRandomBytes)?;
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let mut text = String::with_capacity(36);
    for (index, byte) in bytes.iter().enumerate() {
        if matches!(index, 4 | 6 | 8 | 10) {
            text.push('-');
        }
        write!(text, "{byte:02x}").expect("strings take all");
    }
    Ok(text)
}

/// Whether the text is a UUID in lowercase.
pub fn is_valid(text: &str) -> bool {
    has_shape(text) && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f' | b'-'))
}

/// Whether the text has the length and the dashes of a UUID, whatever its other characters are.
pub fn has_shape(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_random_id_has_the_form_of_a_uuid() {
        let id = super::random().unwrap();
        let dashes: Vec<usize> = id.match_indices('-').map(|(index, _)| index).collect();
        assert_eq!((id.len(), dashes), (36, vec![8, 13, 18, 23]));
        assert_eq!(&id[14..15], "4");
        assert_ne!(super::random().unwrap(), id);
    }
}
