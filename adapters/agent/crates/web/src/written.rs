//! Encoded JSON, with its indented and compressed forms.

use std::io::Write as _;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use tidings_agent_runtime::threads::bulk;

use super::chunks::{Chunks, CutOff};

/// Compact JSON. Derived forms are cached, since many clients often get the same response.
#[derive(Debug)]
pub struct EncodedJson {
    plain: Bytes,
    indented: OnceLock<Bytes>,
    /// Of the plain and of the indented form. `None`: compressing failed.
    compressed: [OnceLock<Option<Bytes>>; 2],
}

impl EncodedJson {
    pub fn new(plain: Bytes) -> Arc<EncodedJson> {
        Arc::new(EncodedJson { plain, indented: OnceLock::new(), compressed: Default::default() })
    }

    pub const fn plain(&self) -> &Bytes {
        &self.plain
    }

    /// Whether [`form`](Self::form) has nothing to compute.
    pub(super) fn has_form(&self, pretty: bool, gzip: bool) -> bool {
        if gzip {
            self.compressed[usize::from(pretty)].get().is_some()
        } else {
            !pretty || self.indented.get().is_some()
        }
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
pub fn indented(json: &[u8]) -> Bytes {
    let mut out = Indenter::default().indent(json);
    out.push(b'\n');
    out.into()
}

/// Indents compact JSON that may be cut into pieces anywhere.
#[derive(Default)]
struct Indenter {
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
    /// The last byte has opened an object or an array.
    has_opened: bool,
}

impl Indenter {
    fn indent(&mut self, mut json: &[u8]) -> Vec<u8> {
        let mut out = Vec::with_capacity(2 * json.len());
        while let Some(&byte) = json.split_off_first() {
            if self.is_in_string {
                out.push(byte);
                self.is_in_string = self.is_escaped || byte != b'"';
                self.is_escaped = !self.is_escaped && byte == b'\\';
                if self.is_in_string && !self.is_escaped {
                    let plain = json.iter().position(|it| matches!(it, b'"' | b'\\')).unwrap_or(json.len());
                    out.extend_from_slice(&json[..plain]);
                    json = &json[plain..];
                }
                continue;
            }
            let (opens, closes) = (matches!(byte, b'{' | b'['), matches!(byte, b'}' | b']'));
            self.depth = self.depth.saturating_sub(closes.into());
            // An empty object or array stays on one line.
            if std::mem::replace(&mut self.has_opened, opens) != closes {
                self.break_line(&mut out);
            }
            self.depth += usize::from(opens);
            out.push(byte);
            match byte {
                b'"' => self.is_in_string = true,
                b',' => self.break_line(&mut out),
                b':' => out.push(b' '),
                _ => {}
            }
        }
        out
    }

    fn break_line(&self, out: &mut Vec<u8>) {
        out.push(b'\n');
        out.resize(out.len() + 4 * self.depth, b' ');
    }
}

/// Streamed JSON in the requested form.
pub(super) fn chunked_form(mut plain: Chunks, pretty: bool, gzip: bool) -> Chunks {
    if !pretty && !gzip {
        return plain;
    }
    Chunks::spawn(async move |sink| {
        let (mut indenter, mut encoder) =
            (Indenter::default(), gzip.then(|| GzEncoder::new(Vec::new(), Compression::fast())));
        let mut convert = |chunk: &[u8]| {
            let chunk = if pretty { indenter.indent(chunk) } else { chunk.to_vec() };
            let Some(encoder) = &mut encoder else { return Ok(chunk) };
            encoder.write_all(&chunk).map(|()| std::mem::take(encoder.get_mut())).map_err(|_| CutOff)
        };
        while let Some(chunk) = plain.next().await? {
            sink.send(bulk::step(|| convert(&chunk)).await?.into()).await?;
        }
        if pretty {
            sink.send(convert(b"\n")?.into()).await?;
        }
        sink.send(encoder.map_or(Ok(Vec::new()), GzEncoder::finish).map_err(|_| CutOff)?.into()).await
    })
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
            let mut indenter = Indenter::default();
            let bytewise: Vec<u8> = plain.bytes().flat_map(|byte| indenter.indent(&[byte])).collect();
            assert_eq!(bytewise, expected(&value).trim_end().as_bytes(), "{plain}");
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
