//! Parses scripts, with error messages that name the line.

use std::ops::Range;

use tidings_agent_timings::spelling;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::Script;
use super::refused::Refused;
use super::scenario::{KEYS, Scenario, deserialize};

/// Maximum size of a script in bytes. Parsing takes about 70 times as much memory.
pub(crate) const SCRIPT_MAX: usize = 4 << 20;
/// Maximum number of characters in a line of an error message, which can quote a line of the script.
const LINE_MAX: usize = 1500;

impl Script {
    /// Parses and validates a script.
    ///
    /// # Errors
    /// If the script is invalid, returns a message with the line number, the offending TOML key and its allowed values.
    /// A script with `expect`, `profile` or `timings` is an error too, because only a [`Scenario`] can hold them.
    pub fn parse(text: &str) -> Result<Script, String> {
        let (scenario, text) = (Scenario::parse(text)?, &normalized(text));
        let has = |key: &&str| DeTable::parse(text).is_ok_and(|root| root.get_ref().contains_key(*key));
        match KEYS.into_iter().find(has) {
            Some(key) => {
                Err(Refused::new(key, "a `Script` cannot hold this; use `Scenario::parse`").describe(text))
            }
            None => Ok(scenario.script),
        }
    }
}

/// Calls `parse` with the normalized text, and limits the sizes of both the text and the error.
pub(super) fn within_limits<T>(
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<T, String> {
    if text.len() > SCRIPT_MAX {
        return Err(too_large());
    }
    let shorten = |line: &str| match line.char_indices().nth(LINE_MAX) {
        // The end of a line may have the reason for the error.
        Some(_) => {
            let (start, end) = (line.chars().take(LINE_MAX / 10), line.chars().rev().take(LINE_MAX / 2));
            format!(
                "{} ... {}",
                String::from_iter(start),
                String::from_iter(Vec::from_iter(end).iter().rev())
            )
        }
        None => line.to_owned(),
    };
    parse(&normalized(text)).map_err(|error| error.split_inclusive('\n').map(shorten).collect())
}

pub(crate) fn too_large() -> String {
    format!(
        "the script is larger than {} MiB; use `every` and `times`, or `[random]`, to repeat things",
        SCRIPT_MAX >> 20
    )
}

/// Strips the byte-order mark and converts all line endings to `\n`.
pub(super) fn normalized(text: &str) -> String {
    text.trim_start_matches('\u{feff}').replace("\r\n", "\n").replace('\r', "\n")
}

/// Decodes a UTF-8 or UTF-16 file.
pub(crate) fn text_of(bytes: &[u8]) -> Result<String, String> {
    let utf_16 = |join: fn([u8; 2]) -> u16| {
        let units: Option<Vec<u16>> = bytes.chunks(2).map(|pair| pair.try_into().ok().map(join)).collect();
        let text = units.and_then(|units| String::from_utf16(&units).ok());
        text.ok_or_else(|| "the file is not valid UTF-16; save the file as UTF-8".to_owned())
    };
    // UTF-16 begins with a byte-order mark, or with an ASCII character of which one byte is zero.
    match bytes {
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => utf_16(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => utf_16(u16::from_be_bytes),
        _ => str::from_utf8(bytes).map(str::to_owned).map_err(|error| {
            let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
            format!("line {line} is neither UTF-8 nor UTF-16; save the file as UTF-8")
        }),
    }
}

/// Describes any artifact of pasting from a web page or chat, such as a curly quote, on the line with the syntax error.
fn pasted(text: &str) -> Option<&'static str> {
    let at = DeTable::parse(text).err()?.span()?.start;
    let line = text.lines().nth(text.get(..at)?.matches('\n').count())?;
    if line.starts_with("```") {
        return Some("a Markdown code fence; remove it");
    }
    line.chars().find_map(|c| match c {
        '\u{a0}' | '\u{202f}' => Some("a no-break space; replace it with a regular space"),
        '\u{2018}'..='\u{201f}' => Some("a typographic quote; replace it with a straight double quote (\")"),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => {
            Some("a typographic dash; replace it with a plain hyphen (-)")
        }
        _ => None,
    })
}

/// The parser's names of integer types, with their ranges.
const NUMBERS: [(&str, i128, i128); 4] = [
    ("u8", 0, u8::MAX as i128),
    ("u32", 0, u32::MAX as i128),
    ("u64", 0, i64::MAX as i128),
    ("usize", 0, i64::MAX as i128),
];

/// The parser's messages for common mistakes, each with a more helpful one.
const SLIPS: [(&str, &str); 5] = [
    ("`net`, `fault`, `work`", "`net`, `fault`, `work`, `expect`, `profile`, `timings`"),
    (
        "invalid type: map, expected a sequence",
        "this section can be repeated, so its header needs double brackets: `[[...]]`",
    ),
    (
        "wanted exactly 1 element, more than 1 element",
        "this table has several keys, but must have exactly one",
    ),
    (
        "missing field `do`",
        "missing `do`; specify the action as `do.NAME = { ... }` (sim/docs/scripts.md lists the names)",
    ),
    ("expected struct variant", "expected settings in braces: `NAME = { KEY = VALUE }`"),
];

/// Skips a leading Rust type name, which would mean nothing to users.
fn end_of(rest: &str) -> &str {
    rest.trim_start_matches(|c: char| c.is_alphanumeric() || c == ':' || c == ' ')
}

/// The message for a parse error.
pub(super) fn unread(text: &str, error: &toml::de::Error) -> String {
    if let Some(cause) = pasted(text) {
        return format!("{error}this line contains {cause}\n");
    }
    if let Some(refused) = out_of_range(text, error) {
        return refused.describe(text);
    }
    if let Some(hint) = hint(text, error) {
        return format!("{}{hint}\n", reworded(error));
    }
    reworded(error)
}

/// Advice for a name that is misspelled or in the wrong place.
fn hint(text: &str, error: &toml::de::Error) -> Option<String> {
    let message = error.message();
    if message.starts_with("invalid type: string \"zone ") && message.ends_with("usize") {
        let zone = text.get(error.span()?)?;
        return Some(format!(
            "this list takes only member numbers; to select a zone, write {zone} without brackets"
        ));
    }
    let mut names = message.strip_prefix("unknown ")?.split('`').skip(1).step_by(2);
    let unknown = names.next()?;
    if KEYS.contains(&unknown) {
        return Some(format!("`{unknown}` is a top-level key; move it above the first section header"));
    }
    spelling::nearest(unknown, names.chain(KEYS)).map(|name| format!("did you mean `{name}`?"))
}

/// The parser's message, without Rust's terms.
fn reworded(error: &toml::de::Error) -> String {
    let described = SLIPS.iter().find_map(|(known, words)| {
        let (before, after) = error.message().split_once(known)?;
        Some(error.to_string().replace(error.message(), &format!("{before}{words}{}", end_of(after))))
    });
    let words = |described: String, (sort, ..): &(&str, _, _)| {
        described.replace(&format!("expected {sort}\n"), "expected a whole number\n")
    };
    described.unwrap_or_else(|| NUMBERS.iter().fold(error.to_string(), words))
}

/// The message for a number outside its key's type, such as a negative one.
fn out_of_range(text: &str, error: &toml::de::Error) -> Option<Refused> {
    let (location, sort) = (error.span()?, error.message().rsplit_once("expected ")?.1);
    let (_, least, most) = *NUMBERS.iter().find(|(name, ..)| *name == sort)?;
    let number: i128 = text.get(location.clone())?.parse().ok()?;
    let path = path_to(&DeValue::Table(DeTable::parse(text).ok()?.into_inner()), &location)?;
    // The key may allow a narrower range than its type. Validating the nearest representable number reveals that range.
    let nearest =
        format!("{}{}{}", &text[..location.start], number.clamp(least, most), &text[location.end..]);
    let script = deserialize(&nearest).ok().map(|(script, _)| script);
    let refused = script.and_then(|script| script.validate().err()).filter(|refused| refused.path == path);
    let range =
        if most > i128::from(u32::MAX) { "at least 0".into() } else { format!("in the range 0 to {most}") };
    Some(refused.unwrap_or_else(|| Refused::new(path, format!("must be {range}"))))
}

/// The key path of the value at a span of the text.
fn path_to(value: &DeValue<'_>, location: &Range<usize>) -> Option<String> {
    let within = |key: &str, value: &Spanned<DeValue<'_>>| {
        if value.span() == *location {
            return Some(key.to_owned());
        }
        path_to(value.get_ref(), location).map(|rest| format!("{key}.{rest}"))
    };
    match value {
        DeValue::Table(table) => table.iter().find_map(|(key, value)| within(key.get_ref(), value)),
        DeValue::Array(list) => {
            list.iter().enumerate().find_map(|(number, value)| within(&number.to_string(), value))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_errors_show_what_the_key_allows() {
        for (line, described) in [
            ("members = -1", "line 2: members = -1: must be in the range 1 to 1000000"),
            (
                "members = 9\nconfig.protocol = 300",
                "line 3: config.protocol = 300: must be in the range 2 to 5",
            ),
            ("members = 9\nrandom.work = -4", "line 3: random.work = -4: must be at least 0"),
            (
                "members = 9\n[[work]]\nat = '1s'\ndo.query = { name = 'q', relay = 256 }",
                "line 5: work.do.query.relay = 256: must be in the range 0 to 255",
            ),
            (
                "members = 9\n[[fault]]\nat = '1s'\ndo.drop-nth.nth = -2",
                "line 5: fault.do.drop-nth.nth = -2: must be at least 1",
            ),
        ] {
            assert_eq!(Script::parse(&format!("time = '5s'\n{line}")).unwrap_err(), described);
        }
        let word = Script::parse("time = '5s'\nmembers = 'five'").unwrap_err();
        assert!(word.contains("line 2") && word.ends_with("expected a whole number\n"), "{word}");
    }

    #[test]
    fn common_mistakes_get_helpful_messages() {
        for (lines, described) in [
            ("[fault]\nat = '1s'\ndo.clog = {}", "needs double brackets"),
            ("[[fault]]\nat = '1s'\ndo.clog = {}\ndo.suspend = { members = 'all' }", "exactly one"),
            ("[[work]]\nat = '1s'", "missing `do`"),
            ("[[fault]]\nat = '1s'\ndo.partiton = {}", "did you mean `partition`?"),
            ("[[fault]]\nat = '1s'\ndo.crash.members = ['zone 1']", "write 'zone 1' without brackets"),
            ("[registry]\nprofile = 'wan'", "`profile` is a top-level key"),
            ("[[fault]]\nat = '1s'\ndo.freeze = 'all'", "string \"all\", expected settings in braces: `NAME"),
            ("[[fault]]\nat = '1s'\ndo = 'freeze'", "expected settings in braces"),
            ("[net]\nlatency.uniform = '10ms'", "expected settings in braces"),
        ] {
            let error = Script::parse(&format!("time = '5s'\nmembers = 9\n{lines}")).unwrap_err();
            assert!(error.contains("line ") && error.contains(described), "{lines}: {error}");
        }
    }
}
