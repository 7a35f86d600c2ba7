//! Decodes text as editors, other systems and secret stores save it.

use std::borrow::Cow;

use thiserror::Error;

/// The byte-order mark.
const MARK: char = '\u{feff}';

/// The input is not valid text.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error("line {line} is neither UTF-8 nor UTF-16; save the file as UTF-8")]
pub struct NoText {
    /// The first line with such bytes, from 1.
    pub line: usize,
}

/// The text of a file: UTF-8 with or without a byte-order mark, or UTF-16.
///
/// # Errors
/// It is in another encoding.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, NoText> {
    if let Some(units) = utf_16(bytes) {
        let text: Result<String, _> = char::decode_utf16(units).collect();
        return text.map(|text| Cow::Owned(unmarked(&text).to_owned())).map_err(|_| NoText { line: 1 });
    }
    match str::from_utf8(bytes) {
        Ok(text) => Ok(Cow::Borrowed(unmarked(text))),
        Err(error) => {
            let before = &bytes[..error.valid_up_to()];
            Err(NoText { line: 1 + before.iter().filter(|byte| **byte == b'\n').count() })
        }
    }
}

/// Like [`decode`], but replaces invalid bytes with U+FFFD.
pub fn decode_lossy(bytes: &[u8]) -> Cow<'_, str> {
    if let Some(units) = utf_16(bytes) {
        let text = char::decode_utf16(units).map(|unit| unit.unwrap_or(char::REPLACEMENT_CHARACTER));
        return Cow::Owned(unmarked(&text.collect::<String>()).to_owned());
    }
    match String::from_utf8_lossy(bytes) {
        Cow::Borrowed(text) => Cow::Borrowed(unmarked(text)),
        Cow::Owned(text) => Cow::Owned(unmarked(&text).to_owned()),
    }
}

/// Strips white space and byte-order marks around a secret, a name or an address.
pub fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || c == MARK)
}

/// Whether a host can only be meant as an IP address: the last label of a name is never a number. If it is not a valid
/// address, it must not be resolved, since resolvers read `010` as eight.
///
/// ```
/// use tidings_net::text::is_numeric;
///
/// assert!(is_numeric("127.0.0.011") && is_numeric("0x7f000001"));
/// assert!(!is_numeric("10.example") && !is_numeric("db-1"));
/// ```
pub fn is_numeric(host: &str) -> bool {
    let last = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    let digits = last.strip_prefix("0x").or_else(|| last.strip_prefix("0X"));
    match digits {
        Some(hex) => hex.bytes().all(|byte| byte.is_ascii_hexdigit()),
        None => !last.is_empty() && last.bytes().all(|byte| byte.is_ascii_digit()),
    }
}

fn unmarked(text: &str) -> &str {
    text.strip_prefix(MARK).unwrap_or(text)
}

/// The units of UTF-16, which has a mark, or begins with an ASCII character: no text has NULs.
fn utf_16(bytes: &[u8]) -> Option<impl Iterator<Item = u16>> {
    let join = match bytes {
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => u16::from_be_bytes,
        _ => return None,
    };
    // A trailing half unit becomes an invalid one.
    Some(bytes.chunks(2).map(move |pair| pair.try_into().map_or(0xdfff, join)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_taken_as_editors_and_other_systems_save_it() {
        let cases: [&[u8]; 6] = [
            b"{\"a\": \"\xc3\xbc\"}",
            b"\xef\xbb\xbf{\"a\": \"\xc3\xbc\"}",
            b"\xff\xfe{\0\"\0a\0\"\0:\0 \0\"\0\xfc\0\"\0}\0",
            b"\xfe\xff\0{\0\"\0a\0\"\0:\0 \0\"\0\xfc\0\"\0}",
            b"{\0\"\0a\0\"\0:\0 \0\"\0\xfc\0\"\0}\0",
            b"\0{\0\"\0a\0\"\0:\0 \0\"\0\xfc\0\"\0}",
        ];
        for bytes in cases {
            assert_eq!(decode(bytes).as_deref(), Ok("{\"a\": \"ü\"}"), "{bytes:?}");
            assert_eq!(decode_lossy(bytes), "{\"a\": \"ü\"}", "{bytes:?}");
        }
        assert_eq!((decode(b"").as_deref(), decode(b"x").as_deref()), (Ok(""), Ok("x")));
    }

    #[test]
    fn the_line_of_another_encoding_is_named() {
        let error = decode(b"{\n\"a\": \"K\xfchl\"}").unwrap_err();
        assert_eq!(error.to_string(), "line 2 is neither UTF-8 nor UTF-16; save the file as UTF-8");
        assert_eq!(decode_lossy(b"K\xfchl"), "K\u{fffd}hl");
        assert_eq!(decode_lossy(b"\xff\xfea\0b"), "a\u{fffd}");
    }

    #[test]
    fn a_secret_has_no_white_space_around_it() {
        assert_eq!(trimmed("\u{feff}s3 cret \r\n"), "s3 cret");
    }

    quickcheck::quickcheck! {
        fn any_bytes_are_read_or_refused(bytes: Vec<u8>) -> bool {
            decode(&bytes).map_or(true, |text| text == decode_lossy(&bytes))
        }
    }
}
