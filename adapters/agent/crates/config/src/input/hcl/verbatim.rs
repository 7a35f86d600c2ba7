//! Strings, heredocs and integers as Consul's HCL 1 reads them. A rule that is read as other bytes protects another key.

use super::Parser;

impl Parser<'_> {
    /// Parses a quoted string. From `${` to its closing brace, everything is plain text, even quotes and backslashes.
    pub(super) fn verbatim_string(&mut self) -> Result<String, String> {
        let start = self.at;
        self.take("\"");
        let (mut bytes, mut braces) = (Vec::new(), 0_usize);
        loop {
            let Some(c) = self.peek().filter(|c| *c != '\n' || braces > 0) else {
                self.at = start;
                let missing = if braces > 0 { "'}' after '${' in" } else { "closing quote for" };
                return self.wrong(format!("missing {missing} the string that starts"));
            };
            if braces == 0 && self.take("${") {
                bytes.extend(b"${");
                braces = 1;
                continue;
            }
            self.at += c.len_utf8();
            match c {
                '"' if braces == 0 => break,
                '\\' if braces == 0 => {
                    match self.escaped_byte() {
                        Some(byte) => bytes.push(byte),
                        None => push(&mut bytes, self.escape()?),
                    }
                    continue;
                }
                '{' if braces > 0 => braces += 1,
                '}' if braces > 0 => braces -= 1,
                _ => {}
            }
            push(&mut bytes, c);
        }
        String::from_utf8(bytes).or_else(|_| {
            self.at = start;
            self.wrong(
                "the escaped bytes are not valid UTF-8 (use \\u for a character) in the string that starts",
            )
        })
    }

    /// Parses `xHH` or three octal digits after a backslash. Both stand for a byte, and not for a character.
    pub(super) fn escaped_byte(&mut self) -> Option<u8> {
        let text = self.rest().get(..3)?;
        let (digits, radix) = text.strip_prefix('x').map_or((text, 8), |digits| (digits, 16));
        let byte = u8::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+'))?;
        self.at += text.len();
        Some(byte)
    }

    /// Parses the lines of a heredoc, after its first. Returns `None`, and consumes nothing, if Consul would find no end.
    ///
    /// `<<-` removes the indentation of the closing delimiter, but only if every line has it.
    pub(super) fn verbatim_heredoc(&mut self, delimiter: &str, is_indented: bool) -> Option<String> {
        let (rest, mut length) = (self.rest(), 0);
        for line in rest.split_inclusive('\n') {
            let indent = line.strip_suffix('\n').and_then(|line| line.strip_suffix(delimiter));
            // With `<<-`, Consul overlooks a delimiter that is not indented.
            let is_end =
                |indent: &&str| indent.trim_ascii().is_empty() && !(is_indented && indent.is_empty());
            let Some(indent) = indent.filter(is_end) else {
                length += line.len();
                continue;
            };
            self.at += length + line.len();
            let body = &rest[..length];
            if !is_indented {
                return Some(format!("{body}{indent}"));
            }
            let stripped: Option<String> =
                body.split_inclusive('\n').map(|it| it.strip_prefix(indent)).collect();
            return Some(stripped.unwrap_or_else(|| body.to_owned()));
        }
        None
    }
}

fn push(bytes: &mut Vec<u8>, c: char) {
    bytes.extend(c.encode_utf8(&mut [0; 4]).bytes());
}

/// Whether Consul reads a number as an integer with a prefix: `0x1f`, or `0443` in octal.
pub(super) fn has_radix(word: &str) -> bool {
    let digits = word.trim_start_matches('-');
    digits.starts_with("0X") || digits.starts_with('0') && digits.bytes().all(|it| it.is_ascii_digit())
}
