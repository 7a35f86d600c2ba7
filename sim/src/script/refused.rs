//! Errors for invalid values, with the line, the key and what is allowed.

use std::fmt::Display;

use toml::de::{DeTable, DeValue};

/// An invalid value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refused {
    /// The value's path of keys and list indices, such as `fault.0.do.loss.rate`.
    pub(super) path: String,
    why: String,
}

impl Refused {
    pub(crate) fn new(path: impl Display, why: impl Display) -> Self {
        Refused { path: path.to_string(), why: why.to_string() }
    }

    /// Formats the error with its position in the script's text.
    pub(crate) fn describe(&self, text: &str) -> String {
        let names: Vec<&str> =
            self.path.split('.').filter(|step| !step.starts_with(|c: char| c.is_ascii_digit())).collect();
        let (key, why) = (names.join("."), &self.why);
        let Ok(root) = DeTable::parse(text) else { return format!("{key}: {why}") };
        let root = DeValue::Table(root.into_inner());
        let (mut found, mut location) = (&root, None);
        for step in self.path.split('.') {
            let next = step.parse::<usize>().map_or_else(|_| found.get(step), |number| found.get(number));
            match next {
                Some(next) => (found, location) = (next.get_ref(), Some(next.span())),
                // An absent key is reported at its parent.
                None => return format!("{}{key}: {why}", line(text, location.map(|span| span.start))),
            }
        }
        let value = location.clone().and_then(|span| text.get(span)).and_then(|value| value.lines().next());
        let line = line(text, location.map(|span| span.start));
        match value.unwrap_or_default() {
            header if header.trim_matches(['[', ']']) == key => format!("{line}{header}: {why}"),
            value => format!("{line}{key} = {value}: {why}"),
        }
    }
}

fn line(text: &str, location: Option<usize>) -> String {
    let before = location.and_then(|location| text.get(..location));
    before.map_or_else(String::new, |before| format!("line {}: ", before.matches('\n').count() + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_however_its_keys_are_written() {
        for (text, told) in [
            ("a = 1\nb.c.d = [ 7 ]\n", "line 2: b.c.d = [ 7 ]: no"),
            ("[b]\n# more\nc = { d = 'x' }", "line 3: b.c.d = 'x': no"),
            ("\n[b.c]\n\nd = [\n 1,\n]", "line 4: b.c.d = [: no"),
            ("a = 1\n[b.c]\ne = 2", "line 2: b.c.d: no"),
            ("a = 1", "b.c.d: no"),
            ("a =", "b.c.d: no"),
        ] {
            assert_eq!(Refused::new("b.c.d", "no").describe(text), told, "{text}");
        }
        let second = Refused::new("fault.1.do.x", "no");
        assert_eq!(second.describe("[[fault]]\ndo.x = 1\n[[fault]]\ndo.x = 2"), "line 4: fault.do.x = 2: no");
    }
}
