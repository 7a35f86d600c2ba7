//! Reads configuration files in JSON or HCL, with Serf's checks and error texts.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde_json::Value;
use thiserror::Error;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::quote::may_hold_secret;
use tidings_agent_runtime::util::{duration, text};

use super::hcl;
use crate::definitions::{Definition, DefinitionKind};
use crate::handlers::filter::EventScript;
use crate::handlers::watch::WatchConfig;
use crate::net::split_addresses;
use crate::settings::row::{Slot, is_secret};
use crate::settings::sections::Block;
use crate::settings::timings::TimingError;
use crate::settings::values::Settings;

/// A larger file is surely not a configuration file.
const FILE_BYTES_MAX: u64 = 16 << 20;

pub(crate) fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own.eq_ignore_ascii_case(extension))
}

/// Parses a text as HCL or JSON, by the file's extension.
///
/// # Errors
/// The syntax is invalid.
pub fn parse_as(path: &Path, text: &str) -> Result<Value, String> {
    if has_extension(path, "hcl") { hcl::parse(text) } else { parse(text) }
}

/// Reads a file, with Serf's error text: `open nope: no such file or directory`.
pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    text::decode(&read_bytes(path)?).map(Cow::into_owned).map_err(|error| error.to_string())
}

pub(crate) fn read_bytes(path: &Path) -> Result<Vec<u8>, String> {
    let failed = |error: io::Error| FileError::new("open", path, error).to_string();
    let file = fs::File::open(path).map_err(failed)?;
    let size = file.metadata().map_err(failed)?.len();
    if size > FILE_BYTES_MAX {
        return Err(format!("the file is too large: {size} bytes (the limit is {FILE_BYTES_MAX})"));
    }
    // A pipe or a device has no size.
    let mut bytes = Vec::new();
    if file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(failed)? as u64 > FILE_BYTES_MAX {
        return Err(format!("the file is too large (the limit is {FILE_BYTES_MAX} bytes)"));
    }
    Ok(bytes)
}

pub(crate) fn decode(text: &str) -> Result<Settings, String> {
    settings_of(&parse(text)?).map_err(|error| error.to_string())
}

/// Why a file's keys or values were rejected. It displays as Serf's error text.
#[derive(Debug, Error)]
pub(crate) enum SettingsError {
    #[error("{text}")]
    Fields { text: String, count: usize, unknown_keys: Vec<String> },
    #[error("{0}")]
    Duration(String),
}

pub(crate) fn settings_of(value: &Value) -> Result<Settings, SettingsError> {
    if !value.is_object() {
        let text = problems(vec![format!("'' expected a map, got '{}'", kind(value))]);
        return Err(SettingsError::Fields { text, count: 1, unknown_keys: Vec::new() });
    }
    let mut settings = Settings::default();
    let mut errors = Vec::new();
    let mut unknown = Vec::new();
    let entries = entries(value);
    let mut seen = BTreeMap::new();
    for (name, value) in &entries {
        let key = name.to_ascii_lowercase();
        if let Some(other) = seen.insert(key.clone(), name) {
            errors.push(format!(
                "'{other}' and '{name}' are the same key (keys are case-insensitive); remove one"
            ));
        }
        match settings.slot(&key) {
            None => unknown.push(name.clone()),
            // As in Serf, durations are parsed after all types are checked.
            Some(slot) => fill(&key, slot, value, &mut errors),
        }
    }
    if !unknown.is_empty() {
        errors.push(format!("'' has invalid keys: {}", unknown.join(", ")));
    }
    if !errors.is_empty() {
        return Err(SettingsError::Fields {
            count: errors.len(),
            text: problems(errors),
            unknown_keys: unknown,
        });
    }
    for (name, value) in &entries {
        if let Some(Slot::Duration(field)) = settings.slot(&name.to_ascii_lowercase())
            && let Some(nanos) = duration::from_json(value)
        {
            // Serf has only top-level durations, and its error omits the key.
            let nanos = nanos.map_err(|error| match name.contains('.') || value.is_number() {
                true => SettingsError::Duration(format!("'{name}': {error}")),
                false => SettingsError::Duration(error.to_string()),
            })?;
            *field = Duration::from_nanos(u64::try_from(nanos).unwrap_or(0));
        }
    }
    Ok(settings)
}

/// The entries of a file, with dotted keys for those in nested groups.
pub(crate) fn entries(file: &Value) -> Vec<(String, &Value)> {
    let mut entries = Vec::new();
    if let Value::Object(object) = file {
        flatten(&mut Settings::default(), "", object, &mut entries);
    }
    entries
}

fn flatten<'a>(
    settings: &mut Settings,
    before: &str,
    object: &'a serde_json::Map<String, Value>,
    entries: &mut Vec<(String, &'a Value)>,
) {
    for (name, value) in object {
        let name = format!("{before}{name}");
        match (settings.slot(&name.to_ascii_lowercase()), value) {
            (Some(Slot::Group | Slot::Choice(_)), Value::Object(within)) => {
                flatten(settings, &format!("{name}."), within, entries);
            }
            _ => entries.push((name, value)),
        }
    }
}

/// Parses JSON. Rejects trailing text and duplicate keys, which Serf ignores.
fn parse(text: &str) -> Result<Value, String> {
    if text.trim().is_empty() {
        return Err("EOF".to_owned());
    }
    text::json(text).map_err(|error| match error.is_eof() {
        true => "unexpected EOF".to_owned(),
        false
            if error.to_string().starts_with("trailing characters")
                && text::cause(text, &error).is_none() =>
        {
            format!("{error}: a file must contain a single JSON object with all its settings")
        }
        false => text::explained(text, &error),
    })
}

fn problems(mut errors: Vec<String>) -> String {
    errors.sort();
    let mut text = format!("{} error(s) decoding:\n", errors.len());
    for error in errors {
        text.push_str("\n* ");
        text.push_str(&error);
    }
    text
}

/// Checks a value's type and stores it; `null` counts as absent.
fn fill(key: &str, slot: Slot<'_>, value: &Value, errors: &mut Vec<String>) {
    let wrong = |expected: &str| {
        let shown = shown(key, value);
        format!(
            "'{key}' expected type '{expected}', got unconvertible type '{}', value: '{shown}'",
            kind(value)
        )
    };
    match (slot, value) {
        (_, Value::Null) | (Slot::Ignored, _) => {}
        (Slot::Text(field) | Slot::Addresses(field), Value::String(given)) => {
            *field = text::trimmed(given).to_owned()
        }
        (Slot::Choice(field), Value::String(given)) => *field = text::trimmed(given).to_owned(),
        (Slot::Choice(field), Value::Bool(on)) => *field = on.to_string(),
        (Slot::Choice(field), Value::Number(number)) => *field = number.to_string(),
        (Slot::Addresses(field), Value::Array(items)) => *field = join_addresses(key, items, errors),
        (Slot::Text(_) | Slot::Addresses(_) | Slot::Choice(_), _) => errors.push(wrong("string")),
        (Slot::Duration(_), Value::String(_) | Value::Number(_)) => {}
        (Slot::Duration(_), _) => errors.push(wrong("string")),
        (Slot::Bool(field), Value::Bool(on)) => *field = *on,
        (Slot::Switch(field), Value::Bool(on)) => *field = Some(*on),
        (Slot::Bool(_) | Slot::Switch(_), _) => errors.push(wrong("bool")),
        (Slot::Int(field), Value::Number(number)) => match text::integer(number) {
            Some(n) => *field = n,
            None => errors.push(wrong("int")),
        },
        (Slot::Int(_), _) => errors.push(wrong("int")),
        (Slot::Texts(field), Value::Array(items)) => {
            for (index, item) in items.iter().enumerate() {
                let given = text_item(&format!("{key}[{index}]"), item, errors);
                field.extend(given.map(|given| text::trimmed(&given).to_owned()));
            }
        }
        (Slot::Handlers(field), Value::Array(items)) => {
            for (index, item) in items.iter().enumerate() {
                fill_handler(&format!("{key}[{index}]"), field, item, errors);
            }
        }
        // One block of HCL.
        (Slot::Handlers(field), Value::Object(_)) => fill_handler(key, field, value, errors),
        (Slot::Texts(_) | Slot::Handlers(_), _) => {
            let kind = kind(value).split([' ', '[']).next().unwrap_or("map").to_owned();
            errors.push(format!("'{key}': source data must be an array or slice, got {kind}"));
        }
        (Slot::Map(field), Value::Object(items)) => {
            for (name, item) in items {
                let text = text_item(&format!("{key}[{name}]"), item, errors);
                field.extend(text.map(|text| (name.clone(), text)));
            }
        }
        (Slot::Map(_) | Slot::Group, _) => {
            errors.push(format!("'{key}' expected a map, got '{}'", kind(value)))
        }
        (Slot::Watches(field), _) => {
            // One block of HCL is an object.
            let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
            for (index, item) in items.iter().enumerate() {
                match WatchConfig::parse(item) {
                    Ok(watch) => field.push(watch),
                    Err(error) => errors.push(format!("'{key}[{index}]': {error}")),
                }
            }
        }
        (Slot::Access(field), _) => field.push(Block::new(value.clone())),
        (Slot::Definitions(field), _) => fill_definitions(key, field, value, errors),
        (Slot::Timing(settings, timing), _) => match timing.read(value) {
            Ok(amount) => settings.put(timing, amount),
            Err(TimingError::Type(expected)) => errors.push(wrong(expected)),
            Err(TimingError::Value(problem)) => errors.push(problem),
        },
    }
}

fn join_addresses(key: &str, items: &[Value], errors: &mut Vec<String>) -> String {
    let item = |(index, item)| text_item(&format!("{key}[{index}]"), item, errors);
    let given: Vec<String> = items.iter().enumerate().filter_map(item).collect();
    let addresses: Vec<&str> = given.iter().flat_map(|it| split_addresses(text::trimmed(it))).collect();
    let joined = addresses.join(" ");
    if split_addresses(&joined) != addresses {
        errors.push(format!(
            "'{key}': a hostname after a Unix socket needs a port, and each '{{{{' needs a '}}}}'"
        ));
    }
    joined
}

/// Services or checks: one as an object, several as a list of objects, under either key.
pub(crate) fn fill_definitions(
    key: &str,
    field: &mut Vec<Definition>,
    value: &Value,
    errors: &mut Vec<String>,
) {
    let kind_of = if key.starts_with("service") { DefinitionKind::Service } else { DefinitionKind::Check };
    let mut put = |name: String, item: &Value| match item {
        Value::Object(_) => {
            let (file, value) = (PathBuf::new(), item.clone());
            field.push(Definition { kind: kind_of, file, key: name, value });
        }
        _ => errors.push(format!("'{name}' expected a map, got '{}'", kind(item))),
    };
    match value {
        Value::Array(items) => {
            items.iter().enumerate().for_each(|(index, item)| put(format!("{key}[{index}]"), item));
        }
        _ => put(key.to_owned(), value),
    }
}

/// An event handler is a string, or an object with options.
fn fill_handler(path: &str, field: &mut Vec<String>, item: &Value, errors: &mut Vec<String>) {
    if !item.is_object() {
        return field.extend(text_item(path, item, errors).map(|given| text::trimmed(&given).to_owned()));
    }
    let text = item.to_string();
    match EventScript::parse(&text) {
        Ok(_) => field.push(text),
        Err(error) => errors.push(format!("'{path}': {error}")),
    }
}

fn text_item(path: &str, item: &Value, errors: &mut Vec<String>) -> Option<String> {
    match item {
        Value::String(text) => return Some(text.clone()),
        Value::Null => return Some(String::new()),
        _ => errors.push(format!(
            "'{path}' expected type 'string', got unconvertible type '{}', value: '{}'",
            kind(item),
            shown(path, item)
        )),
    }
    None
}

/// Go's names of JSON types, as in Serf's error texts.
fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "nil",
        Value::Bool(_) => "bool",
        Value::Number(_) => "float64",
        Value::String(_) => "string",
        Value::Array(_) => "[]interface {}",
        Value::Object(_) => "map[string]interface {}",
    }
}

/// A value for an error message. Lists and objects are omitted, since any of their items may be a secret.
fn shown(key: &str, value: &Value) -> String {
    match value {
        _ if is_secret(key) => "...".to_owned(),
        Value::String(text) if !may_hold_secret(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        _ => "...".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_files_get_the_error_texts_of_serf() {
        let cases = [
            (r#"{"nope": 1}"#, "1 error(s) decoding:\n\n* '' has invalid keys: nope"),
            (r#"{"node_name": "#, "unexpected EOF"),
            ("", "EOF"),
            (r#"{"reconnect_interval": "5"}"#, "time: missing unit in duration \"5\""),
            (
                r#"{"tags": {"a": 5}}"#,
                "1 error(s) decoding:\n\n* 'tags[a]' expected type 'string', got unconvertible type 'float64', value: '5'",
            ),
            (
                r#"{"protocol":"4"}"#,
                "1 error(s) decoding:\n\n* 'protocol' expected type 'int', got unconvertible type 'string', value: '4'",
            ),
            (
                r#"{"start_join": "a", "b": 1, "a": 2, "replay_on_join": "x"}"#,
                "3 error(s) decoding:\n\n* '' has invalid keys: a, b\n* 'replay_on_join' expected type 'bool', got unconvertible type 'string', value: 'x'\n* 'start_join': source data must be an array or slice, got string",
            ),
            (
                r#"{"services": [{"name": "a"}, 7], "check": "x"}"#,
                "2 error(s) decoding:\n\n* 'check' expected a map, got 'string'\n* 'services[1]' expected a map, got 'float64'",
            ),
            (
                r#"{"dns_config": {"nope": 1, "soa": {"retry": "x"}, "node_ttl": true}}"#,
                "3 error(s) decoding:\n\n* '' has invalid keys: dns_config.nope\n* 'dns_config.node_ttl' expected type 'string', got unconvertible type 'bool', value: 'true'\n* 'dns_config.soa.retry' expected type 'int', got unconvertible type 'string', value: 'x'",
            ),
            (
                r#"{"dns_config": {"node_ttl": "5"}}"#,
                "'dns_config.node_ttl': time: missing unit in duration \"5\"",
            ),
            (r#"{"retry_interval": 5}"#, "'retry_interval': time: missing unit in duration \"5\""),
            (
                r#"{"node_name": "x"}{"encrypt_key": "k"}"#,
                "trailing characters at line 1 column 19: a file must contain a single JSON object with all \
                 its settings",
            ),
            (r#"{"encrypt_key": "k", "encrypt_key": ""}"#, "duplicate key 'encrypt_key' at line 1 column 34"),
            (
                r#"{"encrypt_key": "k", "Encrypt_Key": ""}"#,
                "1 error(s) decoding:\n\n* 'Encrypt_Key' and 'encrypt_key' are the same key (keys are \
                 case-insensitive); remove one",
            ),
            (r#"{"dns_config": 5}"#, "1 error(s) decoding:\n\n* 'dns_config' expected a map, got 'float64'"),
            (
                r#"{"event_handlers": ["a", {"filter": "user", "script": "b", "timeout": "5"}]}"#,
                "1 error(s) decoding:\n\n* 'event_handlers[1]': 'timeout': time: missing unit in duration \"5\"; a duration is a number with a unit, such as 10s or 1m30s",
            ),
            (
                r#"{"event_handlers": {"filter": "users", "http": "http://h"}}"#,
                "1 error(s) decoding:\n\n* 'event_handlers': Event 'users' invoking 'http://h/'",
            ),
            ("[1]", "1 error(s) decoding:\n\n* '' expected a map, got '[]interface {}'"),
            (r#"{"mdns": {"iface": "eth0"}}"#, "1 error(s) decoding:\n\n* '' has invalid keys: mdns.iface"),
        ];
        for (text, expected) in cases {
            assert_eq!(decode(text).unwrap_err(), expected, "{text}");
        }
    }

    #[test]
    fn keys_match_in_any_letter_case_and_null_is_as_good_as_absent() {
        let settings = decode(
            r#"{"Node_Name": "x", "PROTOCOL": 4.0, "tags": {"a": null}, "bind": null, "snapshot_path": "",
                "reconnect_timeout": "1.5h", "event_handlers": ["a", "b"]}"#,
        )
        .unwrap();
        assert_eq!(settings.node_name, "x");
        assert_eq!(settings.protocol, 4);
        assert_eq!(settings.tags["a"], "");
        assert_eq!(settings.bind, "");
        assert_eq!(settings.reconnect_timeout.as_secs(), 5400);
        assert_eq!(settings.event_handlers, ["a", "b"]);
    }

    #[test]
    fn nested_keys_are_read() {
        let dns = decode(
            r#"{"recursors": ["192.0.2.1"], "dns_config": {"Node_TTL": "10s", "service_ttl": {"*": "5s"},
                "soa": {"min_ttl": 13}, "enable_truncate": false, "allow_stale": true, "max_stale": "5s"}}"#,
        )
        .unwrap()
        .dns;
        assert_eq!((dns.node_ttl.as_secs(), dns.service_ttl["*"].as_str(), dns.soa_min_ttl), (10, "5s", 13));
        assert_eq!((dns.enable_truncate, dns.recursors.len()), (Some(false), 1));
    }

    #[test]
    fn arbitrary_bytes_are_refused_or_taken_without_panic() {
        fn check(text: String) -> bool {
            let _ = decode(&text);
            let _ = decode(&format!("{{\"tags\": {text}}}"));
            true
        }
        quickcheck::quickcheck(check as fn(String) -> bool);
    }
}
