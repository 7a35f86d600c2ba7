//! Encoded JSON, with its indented and compressed forms.

use std::io::Write as _;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;

/// Compact JSON. Derived forms are cached, since many clients often get the same response.
#[derive(Debug)]
pub(crate) struct EncodedJson {
    plain: Bytes,
    indented: OnceLock<Bytes>,
    /// Of the plain and of the indented form. `None`: compressing failed.
    compressed: [OnceLock<Option<Bytes>>; 2],
}

impl EncodedJson {
    pub(crate) fn new(plain: Bytes) -> Arc<EncodedJson> {
        Arc::new(EncodedJson { plain, indented: OnceLock::new(), compressed: Default::default() })
    }

    pub(crate) const fn plain(&self) -> &Bytes {
        &self.plain
    }

    /// The bytes in the requested form, and whether they are compressed.
    pub(super) fn form(&self, pretty: bool, gzip: bool) -> (Bytes, bool) {
        let uncompressed =
            || if pretty { self.indented.get_or_init(|| indented(&self.plain)) } else { &self.plain };
        let compressed =
            || self.compressed[usize::from(pretty)].get_or_init(|| compress(uncompressed())).clone();
        match gzip.then(compressed).flatten() {
            Some(bytes) => (bytes, true),
            None => (uncompressed().clone(), false),
        }
    }
}

/// Indents compact JSON by four spaces, and appends a line feed.
pub(super) fn indented(json: &[u8]) -> Bytes {
    let mut out = Vec::with_capacity(3 * json.len());
    let (mut rest, mut depth) = (json, 0);
    let line = |out: &mut Vec<u8>, depth: usize| {
        out.push(b'\n');
        out.resize(out.len() + 4 * depth, b' ');
    };
    while let [first, after @ ..] = rest {
        rest = after;
        match first {
            b'"' => {
                let end = end_of_text(after);
                out.push(b'"');
                out.extend_from_slice(&after[..end]);
                rest = &after[end..];
            }
            b'{' | b'[' => {
                out.push(*first);
                if let [end @ (b'}' | b']'), after @ ..] = after {
                    out.push(*end);
                    rest = after;
                } else {
                    depth += 1;
                    line(&mut out, depth);
                }
            }
            b'}' | b']' => {
                depth = depth.saturating_sub(1);
                line(&mut out, depth);
                out.push(*first);
            }
            b',' => {
                out.push(b',');
                line(&mut out, depth);
            }
            b':' => out.extend_from_slice(b": "),
            other => out.push(*other),
        }
    }
    out.push(b'\n');
    out.into()
}

/// The length of the rest of a string, including its closing quote.
fn end_of_text(bytes: &[u8]) -> usize {
    let mut offset = 0;
    while let Some(next) = bytes[offset..].iter().position(|byte| matches!(byte, b'"' | b'\\')) {
        offset += next + 1;
        if bytes[offset - 1] == b'"' {
            return offset;
        }
        offset = (offset + 1).min(bytes.len());
    }
    bytes.len()
}

pub(super) fn compress(bytes: &[u8]) -> Option<Bytes> {
    let mut encoder = GzEncoder::new(Vec::with_capacity(bytes.len() / 2), Compression::fast());
    encoder.write_all(bytes).ok()?;
    encoder.finish().ok().map(Bytes::from)
}

#[cfg(test)]
mod tests {
    use serde::Serialize as _;
    use serde_json::{Value, json};

    use super::*;

    /// The indentation of `serde_json`.
    fn expected(value: &Value) -> String {
        let mut out = Vec::new();
        let formatter = serde_json::ser::PrettyFormatter::with_indent(b"    ");
        value.serialize(&mut serde_json::Serializer::with_formatter(&mut out, formatter)).unwrap();
        String::from_utf8(out).unwrap() + "\n"
    }

    #[test]
    fn json_is_indented_as_others_do_it() {
        for value in [
            json!(null),
            json!([]),
            json!({}),
            json!("a, {\"b\": \\} \\\\"),
            json!([1, -2.5e9, true, [[], {}], {"a\"b:": "\\", "c": {"d": [""]}}]),
        ] {
            let plain = value.to_string();
            assert_eq!(indented(plain.as_bytes()), expected(&value), "{plain}");
        }
        // Invalid JSON must terminate too.
        for odd in ["\"", "\"\\", "]]", "{"] {
            let _ = indented(odd.as_bytes());
        }
    }

    #[test]
    fn each_form_is_made_once() {
        let written = EncodedJson::new(Bytes::from_static(b"[1]"));
        for (pretty, gzip) in [(false, false), (true, false), (false, true), (true, true)] {
            let (first, second) = (written.form(pretty, gzip), written.form(pretty, gzip));
            assert_eq!(first.0.as_ptr(), second.0.as_ptr());
            assert_eq!((first.1, first.0[..2] == [0x1f, 0x8b]), (gzip, gzip));
        }
        assert_eq!(written.form(true, false).0, "[\n    1\n]\n");
    }
}
