//! Writes scripts the way a person would: without defaults, and with three lines per fault.

use std::fmt::Write as _;

use toml::{Table, Value};

use super::{Scenario, Script};
use crate::streams;

/// The output order of keys and sections. Others follow in alphabetical order.
const ORDER: [&str; 26] = [
    "name",
    "members",
    "time",
    "quiet",
    "converged",
    "known",
    "seeds",
    "shuffle_ties",
    "profile",
    "core",
    "at",
    "every",
    "times",
    "for",
    "within",
    "seen_by",
    "stream",
    "random",
    "timings",
    "config",
    "registry",
    "variant",
    "net",
    "fault",
    "work",
    "expect",
];

impl Script {
    /// Serializes the script so that [`Script::parse`] returns an equal one.
    #[must_use]
    pub fn to_text(&self) -> String {
        Scenario::of(self).to_text()
    }
}

impl Scenario {
    pub(crate) fn to_text(&self) -> String {
        write(self).unwrap_or_else(|error| format!("# cannot serialize the script: {error}\n"))
    }
}

fn write(scenario: &Scenario) -> Result<String, toml::ser::Error> {
    let mut script = scenario.script.clone();
    script.streams().into_iter().for_each(streams::omit);
    let mut table = Table::try_from(&script)?;
    table.extend(Table::try_from(&scenario.tuning)?);
    if !scenario.expect.is_empty() {
        table.insert("expect".into(), Value::try_from(&scenario.expect)?);
    }
    let (mut sections, plain): (Vec<_>, Vec<_>) =
        table.iter().partition(|(key, value)| is_section(key, value));
    let mut text = lines(plain);
    sections.sort_by_key(in_order);
    for (key, value) in sections {
        match value {
            Value::Array(parts) => {
                for part in parts.iter().filter_map(Value::as_table) {
                    text.push_str(&format!("\n[[{key}]]\n{}", lines(part.iter().collect())));
                }
            }
            Value::Table(table) => text.push_str(&format!("\n[{key}]\n{}", lines(table.iter().collect()))),
            _ => {}
        }
    }
    Ok(text)
}

/// Whether a part of the script is written under its own TOML header.
fn is_section(key: &str, value: &Value) -> bool {
    match value {
        Value::Table(_) => key != "core",
        Value::Array(parts) => parts.first().is_some_and(Value::is_table),
        _ => false,
    }
}

fn in_order<'k>((key, _): &(&'k String, &Value)) -> (usize, &'k String) {
    (ORDER.iter().position(|known| known == key).unwrap_or(ORDER.len()), key)
}

/// Formats one line per key.
fn lines(mut keys: Vec<(&String, &Value)>) -> String {
    keys.sort_by_key(in_order);
    let mut text = String::new();
    for (key, value) in keys {
        // Writing to a string cannot fail.
        let _ = match value {
            Value::Table(what) if ["do", "eventually", "always", "never"].contains(&key.as_str()) => {
                what.iter().try_for_each(|(kind, keys)| writeln!(text, "{key}.{kind} = {keys}"))
            }
            value => writeln!(text, "{key} = {value}"),
        };
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_written_as_by_hand() {
        let text = "\
name = \"a story\"
members = 8
time = \"1m\"
core = { members = [0, 1], others = \"deaf\" }

[random]
faults = 2
members_min = 4

[config]
probe_interval = \"2s\"

[[variant]]
members = \"random 2\"
config = { snapshot = true }

[[fault]]
at = \"5s\"
for = \"20s\"
do.loss = { rate = 0.5 }

[[fault]]
at = \"7s\"
stream = 9
do.partition = { shape = { apart = [3] } }

[[work]]
at = \"2s\"
every = \"1s\"
times = 3
do.event = { members = \"random 1\", name = \"tick\" }
";
        let script = Script::parse(text).unwrap();
        assert_eq!(script.to_text(), text);
    }
}
