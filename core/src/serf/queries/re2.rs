//! Translates expressions in Go's syntax (RE2) for the `regex` crate.
//!
//! Both are of one family; where they read the same text differently, the text is rewritten:
//!
//! | Go | `regex` | written as |
//! |---|---|---|
//! | `\d \s \w \b` and their opposites are ASCII | Unicode | classes, `(?-u:\b)` |
//! | `\Q...\E` quotes | unknown | escaped characters |
//! | `\<` is `<` | start of a word | `<` |
//! | `{` that starts no repetition is itself | an error | `\{` |
//! | `[`, `&`, `~`, second `-` in a class are themselves | operators | escaped |
//! | `\p{^Greek}` is the opposite class | unknown | `\P{Greek}` |
//!
//! Go also limits repetitions, and a Serf agent ignores a query that exceeds the limit.
//!
//! What both refuse is left as it is, for the compiler to explain.

use alloc::string::String;
use alloc::vec::Vec;

/// Go's limit for the count of a repetition, and for the product of nested counts.
const REPEAT_MAX: u32 = 1000;

/// The texts that an expression has to match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alphabet {
    Unicode,
    /// A Unicode class such as `\pL` then compiles to a few bytes instead of tens of kilobytes.
    Ascii,
}

/// Rewrites an expression in Go's syntax for `regex::bytes`.
///
/// # Errors
/// The expression repeats something more often than Go allows.
pub(crate) fn translate(expression: &str, alphabet: Alphabet) -> Result<String, &'static str> {
    let mut out = String::with_capacity(expression.len() + 16);
    let mut rest = expression;
    // The most copies of anything in the last item, in the current group, and in each enclosing group so far.
    let (mut item, mut group, mut enclosing) = (1_u32, 1, Vec::new());
    while let Some(c) = rest.chars().next() {
        let count = repetition(rest);
        item = match (c, count) {
            (_, Some(count)) => item.saturating_mul(count),
            ('(', _) => {
                enclosing.push(core::mem::replace(&mut group, 1));
                1
            }
            (')', _) => core::mem::replace(&mut group, enclosing.pop().unwrap_or(1)),
            _ => 1,
        };
        if item > REPEAT_MAX {
            return Err("invalid repeat count: nothing can be repeated more than 1000 times");
        }
        group = group.max(item);
        rest = match c {
            '\\' => escape(rest, false, alphabet, &mut out),
            '[' => class(rest, alphabet, &mut out),
            '{' if count.is_some() => copy(rest, rest.find('}').map_or(1, |end| end + 1), &mut out),
            '{' => {
                out.push('\\');
                copy(rest, 1, &mut out)
            }
            _ => copy(rest, c.len_utf8(), &mut out),
        };
    }
    Ok(out)
}

/// Copies `len` bytes and returns what follows.
fn copy<'a>(rest: &'a str, len: usize, out: &mut String) -> &'a str {
    let (head, tail) = rest.split_at(len);
    out.push_str(head);
    tail
}

/// Rewrites what a backslash starts.
fn escape<'a>(rest: &'a str, in_class: bool, alphabet: Alphabet, out: &mut String) -> &'a str {
    let Some(c) = rest[1..].chars().next() else { return copy(rest, 1, out) };
    let tail = &rest[1 + c.len_utf8()..];
    let written = match c {
        'd' => "[0-9]",
        'D' => "[^0-9]",
        's' => r"[\t\n\f\r ]",
        'S' => r"[^\t\n\f\r ]",
        'w' => "[0-9A-Za-z_]",
        'W' => "[^0-9A-Za-z_]",
        '<' => "<",
        '>' => ">",
        'b' if !in_class => r"(?-u:\b)",
        'B' if !in_class => r"(?-u:\B)",
        'Q' if !in_class => return quoted(tail, out),
        'p' | 'P' => return unicode_class(c == 'P', tail, alphabet, out),
        'x' if tail.starts_with('{') => {
            let len = rest.find('}').map_or(rest.len(), |end| end + 1);
            return copy(rest, len, out);
        }
        _ => return copy(rest, 1 + c.len_utf8(), out),
    };
    out.push_str(written);
    tail
}

/// Rewrites the name that follows `\p` or `\P`.
fn unicode_class<'a>(is_negated: bool, rest: &'a str, alphabet: Alphabet, out: &mut String) -> &'a str {
    let braced = rest.strip_prefix('{').and_then(|rest| rest.split_once('}'));
    let (name, tail) = braced.unwrap_or_else(|| rest.split_at(rest.chars().next().map_or(0, char::len_utf8)));
    let (name, is_negated) = name.strip_prefix('^').map_or((name, is_negated), |name| (name, !is_negated));
    let (open, close) = if alphabet == Alphabet::Ascii { ("[", "&&[:ascii:]]") } else { ("", "") };
    out.extend([open, if is_negated { r"\P{" } else { r"\p{" }, name, "}", close]);
    tail
}

/// Rewrites quoted text, which ends at `\E` or with the expression.
fn quoted<'a>(rest: &'a str, out: &mut String) -> &'a str {
    let (text, tail) = rest.split_once(r"\E").unwrap_or((rest, ""));
    out.push_str(&regex::escape(text));
    tail
}

/// Rewrites a class, from its `[` to its `]`.
fn class<'a>(rest: &'a str, alphabet: Alphabet, out: &mut String) -> &'a str {
    // A closing bracket at the start is a member.
    let head = ["[^]", "[]", "[^", "["].iter().find(|head| rest.starts_with(**head)).map_or(0, |h| h.len());
    let mut rest = copy(rest, head, out);
    let mut after_dash = false;
    while let Some(c) = rest.chars().next() {
        let dash = c == '-' && !after_dash;
        rest = match c {
            ']' => return copy(rest, 1, out),
            '\\' => escape(rest, true, alphabet, out),
            '[' if rest.starts_with("[:") && rest.contains(":]") => {
                copy(rest, rest.find(":]").map_or(1, |end| end + 2), out)
            }
            _ if matches!(c, '[' | '&' | '~') || c == '-' && after_dash => {
                out.push('\\');
                copy(rest, 1, out)
            }
            _ => copy(rest, c.len_utf8(), out),
        };
        after_dash = dash;
    }
    rest
}

/// The largest count of a repetition such as `{2,5}` at the start. Any other opening brace stands for itself.
fn repetition(rest: &str) -> Option<u32> {
    let count = |text: &str| {
        let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        is_number.then(|| text.parse().unwrap_or(u32::MAX))
    };
    let (inside, _) = rest.strip_prefix('{')?.split_once('}')?;
    match inside.split_once(',') {
        None => count(inside),
        Some((min, "")) => count(min),
        Some((min, max)) => count(min).and(count(max)),
    }
}

#[cfg(test)]
mod tests {
    use std::string::String;

    use quickcheck_macros::quickcheck;
    use regex::bytes::Regex;

    use super::{Alphabet, translate};

    fn matches(expression: &str, text: &str) -> bool {
        let result =
            |alphabet| compile(expression, alphabet).is_some_and(|regex| regex.is_match(text.as_bytes()));
        let is_match = result(Alphabet::Unicode);
        assert!(!text.is_ascii() || result(Alphabet::Ascii) == is_match, "{expression} on {text:?}");
        is_match
    }

    fn compile(expression: &str, alphabet: Alphabet) -> Option<Regex> {
        Regex::new(&translate(expression, alphabet).ok()?).ok()
    }

    #[test]
    fn expressions_match_what_they_match_in_go() {
        for (expression, yes, no) in [
            (r"^\d+$", "42", "\u{664}\u{662}"),
            (r"^\D$", "\u{664}", "4"),
            (r"^\w+$", "web_1", "w\u{e9}b"),
            (r"^[\w-]+$", "web-1", "w\u{e9}b"),
            (r"^[^\d\s]+$", "ab", "a b"),
            (r"\bweb\b", "a web b", "webs"),
            (r"^\s$", "\t", "\u{a0}"),
            (r"^\Qa.b*\E+$", "a.b***", "axb"),
            (r"^\Qa.b", "a.b", "axb"),
            (r"^\<a\>$", "<a>", "a"),
            (r"^a{,2}$", "a{,2}", "aa"),
            (r"^a{2}$", "aa", "a{2}"),
            (r"^a{1,}$", "aaa", "a{1,}"),
            (r"^{$", "{", ""),
            (r"^x}$", "x}", "x"),
            (r"^[a&&b]+$", "a&b", "c"),
            (r"^[[a]$", "[", "]"),
            (r"^[]a]$", "]", "["),
            (r"^[^]a]$", "b", "]"),
            (r"^[[:digit:]x]+$", "1x", "y"),
            (r"^[+--]+$", "+,-", "."),
            (r"^\p{L}\x{41}$", "\u{e9}A", "1A"),
            (r"^\p{Greek}$", "\u{3b1}", "a"),
            (r"^\p{^Greek}$", "a", "\u{3b1}"),
            (r"^\P{^Greek}$", "\u{3b1}", "a"),
            (r"^[^\pL\p{^N}]$", "1", "a"),
            (r"(?i)^\p{Lu}\PL$", "a1", "aa"),
            (r"^(a{10}){100}|b{1000}|(c{2})d{999}|c$", "c", "a"),
            (r"(?i)^WEB$", "web", "wab"),
            (r"^a.c$", "a\u{e9}c", "a\nc"),
            (r"^$", "", "a"),
        ] {
            assert!(matches(expression, yes), "{expression} on {yes:?}");
            assert!(!matches(expression, no), "{expression} on {no:?}");
        }
    }

    #[test]
    fn broken_expressions_stay_broken() {
        for expression in ["(", "[a", "*", r"a\", "[z-a]", r"\p{Nothing}", "(?z)", r"\Q(\E(", r"\p", r"\p{L"]
        {
            assert!(compile(expression, Alphabet::Unicode).is_none(), "{expression}");
        }
        for expression in
            ["a{1001}", "a{1,1001}", "a{1001,}", "(a{10}b){101}", "((a{11})|b){100}", "a{99999999999}"]
        {
            assert!(translate(expression, Alphabet::Unicode).is_err(), "{expression}");
        }
    }

    #[quickcheck]
    fn any_text_is_rewritten_without_panic(expression: String) -> bool {
        translate(&expression, Alphabet::Ascii).ok().is_none_or(|text| text.len() >= expression.len() / 4)
    }

    #[quickcheck]
    fn quoted_text_matches_itself_alone(text: String) -> bool {
        let text = text.replace("\\E", "");
        matches(&std::format!(r"^\Q{text}\E$"), &text)
    }
}
