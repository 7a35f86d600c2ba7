//! Log records in JSON, with the field names of Consul's `-log-json` (`adapters/agent/docs/process.md#json-logs`).

use std::fmt::Write as _;

use chrono::{DateTime, SecondsFormat, Utc};

use super::logger::Level;
use crate::util::quote::is_bidi_control;

/// Renders a record as one line, without a trailing newline.
pub(super) fn render(
    time: DateTime<Utc>,
    level: Level,
    module: &str,
    message: &str,
    fields: &[(&'static str, impl AsRef<str>)],
) -> String {
    let level = match level {
        Level::Trace => "trace",
        Level::Debug => "debug",
        Level::Info => "info",
        Level::Warn => "warn",
        Level::Err => "error",
    };
    let time = time.to_rfc3339_opts(SecondsFormat::Micros, true);
    let fixed = [("@level", level), ("@message", message), ("@module", module), ("@timestamp", &time)];
    let mut line = String::new();
    for (key, value) in fixed.into_iter().chain(fields.iter().map(|(key, value)| (*key, value.as_ref()))) {
        line.push(if line.is_empty() { '{' } else { ',' });
        push_string(&mut line, key);
        line.push(':');
        push_string(&mut line, value);
    }
    line.push('}');
    line
}

/// Appends a JSON string. It escapes more than JSON requires, because some log readers also split lines at U+0085 and
/// U+2028, and because control characters could act on a terminal.
fn push_string(line: &mut String, text: &str) {
    line.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => line.extend(['\\', c]),
            '\n' => line.push_str("\\n"),
            '\t' => line.push_str("\\t"),
            c if c.is_control() || is_bidi_control(c) => {
                write!(line, "\\u{:04x}", u32::from(c)).expect("writing to a string cannot fail");
            }
            c => line.push(c),
        }
    }
    line.push('"');
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_record_looks_like_one_from_consul() {
        // Recorded from Consul 1.7.3.
        let recorded = r#"{"@level":"info","@message":"Started DNS server","@module":"agent","@timestamp":"2026-12-26T18:07:10.645607Z","address":"127.0.0.1:8600","network":"udp"}"#;
        let time = "2026-12-26T18:07:10.645607Z".parse().unwrap();
        let fields = [("address", "127.0.0.1:8600"), ("network", "udp")];
        assert_eq!(render(time, Level::Info, "agent", "Started DNS server", &fields), recorded);
    }

    #[test]
    fn every_character_survives_and_none_breaks_the_line() {
        let text: String = ('\0'..='\u{2100}').chain(['\u{1f600}']).collect();
        let line = render(Utc::now(), Level::Err, "agent", &text, &[("name", &text)]);
        assert!(!line.contains(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}')));
        let record: Value = serde_json::from_str(&line).unwrap();
        assert_eq!([&record["@message"], &record["name"]], [text.as_str(); 2]);
        assert_eq!(record["@level"], "error");
    }
}
