//! Quotes strings for messages, as Go's `%q` does.

use std::fmt;

/// Shows a text in double quotes, with Go's escapes.
///
/// ```
/// use tidings_agent_timings::quote::Quoted;
///
/// assert_eq!(Quoted("a \"b\"\n").to_string(), r#""a \"b\"\n""#);
/// ```
#[derive(Clone, Copy, Debug)]
pub struct Quoted<'a>(pub &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("\"")?;
        for c in self.0.chars() {
            match c {
                '"' => f.write_str("\\\"")?,
                '\\' => f.write_str("\\\\")?,
                c => escape(c, f)?,
            }
        }
        f.write_str("\"")
    }
}

/// Displays untrusted text on one line, with Go's escapes for characters that would control a terminal.
///
/// ```
/// use tidings_agent_timings::quote::EscapedText;
///
/// assert_eq!(EscapedText("a \"b\"\n\u{1b}[2J").to_string(), r#"a "b"\n\x1b[2J"#);
/// assert_eq!(EscapedText("1\u{202e}2").to_string(), r"1\u202e2");
/// ```
#[derive(Clone, Copy, Debug)]
pub struct EscapedText<'a>(pub &'a str);

#[doc(hidden)]
pub use self::EscapedText as Tame;

impl fmt::Display for EscapedText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.chars().try_for_each(|c| escape(c, f))
    }
}

/// A message for the log, escaped like [`EscapedText`]. Tabs stay, and lines that begin with a tab or a comma, as in and after
/// Serf's lists of errors: they cannot pass for another entry.
pub struct LogText<'a>(pub &'a str);

impl fmt::Display for LogText<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.char_indices().try_for_each(|(at, c)| match (c, self.0.as_bytes().get(at + 1)) {
            ('\t', _) | ('\n', None | Some(b'\t' | b'\n' | b',')) => write!(f, "{c}"),
            _ => escape(c, f),
        })
    }
}

/// Whether a value has the shape of a credential: a URL with a user or a query, `key=value` pairs, a padded base64 key,
/// or the lines of a PEM file. Error messages must not quote such a value.
pub fn may_hold_secret(value: &str) -> bool {
    value.contains(['@', '=', '\n'])
}

/// The value for an error message, or `...` if it [may hold a secret](may_hold_secret).
pub fn redacted(value: &str) -> &str {
    if may_hold_secret(value) { "..." } else { value }
}

/// Whether this is a bidirectional control character, which can disguise text.
pub const fn is_bidi_control(c: char) -> bool {
    matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape(c: char, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match c {
        '\u{7}' => f.write_str("\\a"),
        '\u{8}' => f.write_str("\\b"),
        '\u{c}' => f.write_str("\\f"),
        '\n' => f.write_str("\\n"),
        '\r' => f.write_str("\\r"),
        '\t' => f.write_str("\\t"),
        '\u{b}' => f.write_str("\\v"),
        c if c.is_ascii_control() => write!(f, "\\x{:02x}", u32::from(c)),
        c if c.is_control() || is_bidi_control(c) => write!(f, "\\u{:04x}", u32::from(c)),
        c => write!(f, "{c}"),
    }
}
