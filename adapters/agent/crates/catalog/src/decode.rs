//! Decodes JSON bodies as Go does (`adapters/agent/docs/http.md#json-bodies`): keys are case-insensitive, `null` means
//! absent, and durations are strings or nanoseconds.

use std::time::Duration;

use serde_json::{Map, Value};
use tidings_agent_runtime::util::quote::Quoted;
use tidings_agent_runtime::util::{duration, text};

/// The case-insensitive names of a field: the API's first, that of configuration files last.
pub type Names = &'static [&'static str];

/// Why a body cannot be decoded. Clients see it after `Request decode failed: `.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("{0}")]
    Json(String),
    /// A value has the wrong type for its field.
    #[error("json: cannot unmarshal {found} into Go {} of type {expected_type}", location(.names))]
    Type { names: Names, found: String, expected_type: &'static str },
    #[error("{error}")]
    Duration { names: Names, error: String },
    #[error("json: unknown field {field:?}")]
    Unknown { field: String, known: Vec<Names> },
}

fn location(names: Names) -> String {
    names.first().map_or("value".into(), |name| format!("struct field .{name}"))
}

impl DecodeError {
    /// The message for configuration files: with their key names, and the allowed values.
    pub fn in_a_file(&self) -> String {
        let key = |names: Names| names.last().map(|name| name.to_ascii_lowercase()).unwrap_or_default();
        match self {
            DecodeError::Json(message) => message.clone(),
            DecodeError::Type { names: [], found, expected_type } => {
                format!("must be {}, not {found}", type_name(expected_type))
            }
            DecodeError::Type { names, found, expected_type } => {
                format!("'{}' must be {}, not {found}", key(names), type_name(expected_type))
            }
            DecodeError::Duration { names, error } => {
                format!("'{}': {error}; {}", key(names), duration::SYNTAX)
            }
            DecodeError::Unknown { field, known } => {
                let mut known: Vec<String> = known.iter().map(|names| key(names)).collect();
                known.sort();
                known.dedup();
                format!("unknown key '{field}'; valid keys are {}", known.join(", "))
            }
        }
    }
}

/// Go's type names, for error messages.
mod go {
    pub(super) const TEXT: &str = "string";
    pub(super) const TEXTS: &str = "[]string";
    pub(super) const NUMBER: &str = "int";
    pub(super) const BOOL: &str = "bool";
    pub(super) const OBJECT: &str = "struct";
    pub(super) const MAP: &str = "map[string]string";
    pub(super) const LIST: &str = "slice";
    pub(super) const DURATION: &str = "time.Duration";
}

/// Describes a Go type in plain English.
fn type_name(kind: &str) -> &'static str {
    match kind {
        go::TEXT => "a string",
        go::TEXTS => "a list of strings",
        go::NUMBER => "a whole number",
        go::BOOL => "true or false",
        go::OBJECT => "an object",
        go::LIST => "a list of objects",
        go::DURATION => "a duration such as \"10s\", or a number of nanoseconds",
        _ => "an object that maps names to values",
    }
}

/// Free-text fields, which are often truncated or in a program's own encoding.
const FREE_TEXT: [&str; 2] = ["Output", "Notes"];

/// Parses a JSON body, in any encoding that files may have. In [`FREE_TEXT`], U+FFFD replaces invalid sequences, as in
/// Go. Elsewhere they are refused: two different names would become one.
///
/// # Errors
/// The body is not JSON. Messages that clients may match on are Go's.
pub fn body(bytes: &[u8]) -> Result<Value, DecodeError> {
    let strict = text::decode(bytes);
    let mut is_lossy = strict.is_err();
    let text = strict.unwrap_or_else(|_| text::decode_lossy(bytes));
    if text.trim().is_empty() {
        return Err(DecodeError::Json("EOF".into()));
    }
    let read = serde_json::from_str(&text).or_else(|error| match replace_lone_surrogates(&text) {
        Some(text) => {
            is_lossy = true;
            serde_json::from_str(&text)
        }
        None => Err(error),
    });
    let value = read.map_err(|error: serde_json::Error| {
        DecodeError::Json(if error.is_eof() {
            "unexpected EOF".into()
        } else {
            format!("json: {}", text::explained(&text, &error))
        })
    })?;
    if is_lossy && let Some(field) = replaced_in("body", &value) {
        return Err(DecodeError::Json(format!("{field:?} contains invalid UTF-8; send the body as UTF-8")));
    }
    Ok(value)
}

/// The name of the first field that has U+FFFD outside of free text.
fn replaced_in<'a>(field: &'a str, value: &'a Value) -> Option<&'a str> {
    match value {
        Value::String(text) => {
            let is_free = FREE_TEXT.iter().any(|name| name.eq_ignore_ascii_case(field));
            (!is_free && text.contains('\u{fffd}')).then_some(field)
        }
        Value::Array(list) => list.iter().find_map(|item| replaced_in(field, item)),
        Value::Object(fields) => fields.iter().find_map(|(name, value)| {
            if name.contains('\u{fffd}') { Some(field) } else { replaced_in(name, value) }
        }),
        _ => None,
    }
}

/// Replaces escaped lone surrogates with U+FFFD; `None` if there are none.
fn replace_lone_surrogates(text: &str) -> Option<String> {
    let mut repaired = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(location) = rest.find('\\') {
        let (before, escape) = rest.split_at(location);
        repaired += before;
        let (shown, len) = match (half(escape), escape.get(6..).and_then(half)) {
            (Some(0xd800..0xdc00), Some(0xdc00..)) => (&escape[..12], 12),
            (Some(_), _) => ("\\ufffd", 6),
            (None, _) => {
                let len = 1 + escape[1..].chars().next().map_or(0, char::len_utf8);
                (&escape[..len], len)
            }
        };
        repaired += shown;
        rest = &escape[len..];
    }
    repaired += rest;
    (repaired != text).then_some(repaired)
}

/// The UTF-16 surrogate whose escape begins `text`, if any.
fn half(text: &str) -> Option<u16> {
    let digits = text.strip_prefix("\\u")?.get(..4)?;
    u16::from_str_radix(digits, 16).ok().filter(|code| (0xd800..0xe000).contains(code))
}

/// A JSON object whose fields are consumed one by one. Any that remain are unknown.
#[derive(Debug, Default)]
pub struct Fields {
    left: Map<String, Value>,
    /// The fields requested so far, for error messages.
    known: Vec<Names>,
}

impl Fields {
    /// The fields of a request body.
    pub fn parse(bytes: &[u8]) -> Result<Self, DecodeError> {
        Fields::of(body(bytes)?, &[])
    }

    /// Wraps an object; `null` counts as an empty one.
    pub fn of(value: Value, names: Names) -> Result<Self, DecodeError> {
        match value {
            Value::Object(map) => Ok(Fields::from_map(map)),
            Value::Null => Ok(Fields::default()),
            other => Err(wrong(&other, names, go::OBJECT)),
        }
    }

    /// Removes the value under any of these names. The last one in the body wins.
    pub fn take(&mut self, names: Names) -> Option<Value> {
        self.known.push(names);
        self.remove(names)
    }

    /// Like [`take`](Self::take), for a field that errors do not list as valid.
    pub fn remove(&mut self, names: Names) -> Option<Value> {
        let named = |key: &&String| names.iter().any(|name| name.eq_ignore_ascii_case(key));
        let keys: Vec<String> = self.left.keys().filter(named).cloned().collect();
        let mut found = None;
        for key in keys {
            found = self.left.remove(&key).filter(|value| !value.is_null()).or(found);
        }
        found
    }

    /// Whether a field is present, even as `null`.
    pub fn has(&self, names: Names) -> bool {
        self.left.keys().any(|key| names.iter().any(|name| name.eq_ignore_ascii_case(key)))
    }

    /// Accepts an alias of a field, which errors do not list. `to` wins if it has a value.
    pub(crate) fn rename(&mut self, from: &str, to: &str) {
        let is_there =
            |(key, value): (&String, &Value)| key.eq_ignore_ascii_case(to) && !value.is_null() && value != "";
        let named = self.left.keys().find(|key| key.eq_ignore_ascii_case(from)).cloned();
        let Some(value) = named.and_then(|key| self.left.remove(&key)) else { return };
        if !self.left.iter().any(is_there) {
            self.left.insert(to.to_owned(), value);
        }
    }

    /// A string; empty if absent.
    pub fn text(&mut self, names: Names) -> Result<String, DecodeError> {
        string(self.take(names).unwrap_or_default(), names)
    }

    /// A list of strings; empty if absent.
    pub fn texts(&mut self, names: Names) -> Result<Vec<String>, DecodeError> {
        self.take(names).map_or(Ok(Vec::new()), |value| texts(value, names))
    }

    /// An integer; `None` if absent.
    pub fn number(&mut self, names: Names) -> Result<Option<i64>, DecodeError> {
        match self.take(names) {
            None => Ok(None),
            Some(Value::Number(number)) => match text::integer(&number) {
                Some(number) => Ok(Some(number)),
                None => Err(DecodeError::Type {
                    names,
                    found: format!("number {number}"),
                    expected_type: go::NUMBER,
                }),
            },
            Some(other) => Err(wrong(&other, names, go::NUMBER)),
        }
    }

    /// A boolean; `false` if absent.
    pub fn boolean(&mut self, names: Names) -> Result<bool, DecodeError> {
        match self.take(names) {
            None => Ok(false),
            Some(Value::Bool(flag)) => Ok(flag),
            Some(other) => Err(wrong(&other, names, go::BOOL)),
        }
    }

    /// A duration: Go's text, or nanoseconds. Zero if absent; negative ones are kept as they are.
    pub fn nanos(&mut self, names: Names) -> Result<i64, DecodeError> {
        let Some(value) = self.take(names) else { return Ok(0) };
        match duration::from_json(&value) {
            Some(nanos) => nanos.map_err(|error| DecodeError::Duration { names, error: error.to_string() }),
            None => Err(wrong(&value, names, go::DURATION)),
        }
    }

    pub fn object(&mut self, names: Names) -> Result<Option<Fields>, DecodeError> {
        self.take(names).map(|value| Fields::of(alone(value), names)).transpose()
    }

    /// Whether every field is null or its type's zero value.
    pub fn is_blank(&self) -> bool {
        let blank = |value: &Value| match value {
            Value::Null | Value::Bool(false) => true,
            Value::String(text) => text.is_empty(),
            Value::Number(number) => number.as_f64() == Some(0.0),
            Value::Array(list) => list.is_empty(),
            Value::Object(map) => map.is_empty(),
            Value::Bool(true) => false,
        };
        self.left.values().all(blank)
    }

    /// A list of objects, or one of them alone; empty if absent.
    pub fn objects(&mut self, names: Names) -> Result<Vec<Fields>, DecodeError> {
        match self.take(names) {
            None => Ok(Vec::new()),
            Some(Value::Array(list)) => list.into_iter().map(|value| Fields::of(value, names)).collect(),
            Some(Value::Object(map)) => Ok(vec![Fields::from_map(map)]),
            Some(other) => Err(wrong(&other, names, go::LIST)),
        }
    }

    /// A map of strings, sorted by key; empty if absent.
    pub fn pairs(&mut self, names: Names) -> Result<Vec<(String, String)>, DecodeError> {
        self.entries(names, go::MAP, string)
    }

    /// A map of string lists, sorted by key; empty if absent.
    pub(crate) fn lists(&mut self, names: Names) -> Result<Vec<(String, Vec<String>)>, DecodeError> {
        self.entries(names, go::MAP, texts)
    }

    /// A map, sorted by key; empty if absent.
    pub fn entries<T>(
        &mut self,
        names: Names,
        kind: &'static str,
        read: impl Fn(Value, Names) -> Result<T, DecodeError>,
    ) -> Result<Vec<(String, T)>, DecodeError> {
        match self.take(names).map(alone) {
            None => Ok(Vec::new()),
            Some(Value::Object(map)) => {
                let mut entries: Vec<(String, T)> = map
                    .into_iter()
                    .map(|(name, value)| Ok((name, read(value, names)?)))
                    .collect::<Result<_, DecodeError>>()?;
                entries.sort_by(|a, b| a.0.cmp(&b.0));
                Ok(entries)
            }
            Some(other) => Err(wrong(&other, names, kind)),
        }
    }

    /// The remaining fields.
    pub fn into_map(self) -> Map<String, Value> {
        self.left
    }

    pub fn from_map(map: Map<String, Value>) -> Self {
        Fields { left: map, known: Vec::new() }
    }

    /// Fails if a field remains, other than the `ignored` ones of newer API versions and those that are `null`.
    pub fn done(self, ignored: &[&str]) -> Result<(), DecodeError> {
        let known = |key: &String| ignored.iter().any(|name| name.eq_ignore_ascii_case(key));
        match self.left.iter().find(|(key, value)| !value.is_null() && !known(key)) {
            Some((key, _)) => Err(DecodeError::Unknown { field: key.clone(), known: self.known }),
            None => Ok(()),
        }
    }

    /// Like [`done`](Self::done), but also accepts any field that is [empty](is_empty).
    pub fn done_or_empty(mut self, ignored: &[&str]) -> Result<(), DecodeError> {
        self.left.retain(|_, value| !is_empty(value));
        self.done(ignored)
    }

    /// A warning for each remaining field that has a value. `place` names the object.
    pub fn into_warnings(self, place: &str) -> impl Iterator<Item = String> {
        let left = self.into_map().into_iter().filter(|(_, value)| !is_empty(value));
        left.map(move |(name, _)| format!("{} is not a field of {place}, and is ignored", Quoted(&name)))
    }
}

/// Whether a value holds only zero values at any depth, like a Go struct that a client left unset.
pub fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::String(text) => text.is_empty(),
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::Array(list) => list.iter().all(is_empty),
        Value::Object(map) => map.values().all(is_empty),
    }
}

/// Unwraps a list of one object: JSON converted from HCL has its blocks in lists.
fn alone(value: Value) -> Value {
    match value {
        Value::Array(mut list) if matches!(list[..], [Value::Object(_)]) => list.remove(0),
        other => other,
    }
}

fn texts(value: Value, names: Names) -> Result<Vec<String>, DecodeError> {
    let Value::Array(list) = value else { return Err(wrong(&value, names, go::TEXTS)) };
    list.into_iter().map(|value| string(value, names)).collect()
}

fn string(value: Value, names: Names) -> Result<String, DecodeError> {
    match value {
        Value::String(text) => Ok(text),
        Value::Null => Ok(String::new()),
        other => Err(wrong(&other, names, go::TEXT)),
    }
}

fn wrong(value: &Value, names: Names, expected_type: &'static str) -> DecodeError {
    let found = match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    DecodeError::Type { names, found: found.to_owned(), expected_type }
}

/// A duration that may not be negative.
pub(crate) fn positive(nanos: i64) -> Duration {
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(0))
}

#[cfg(test)]
mod tests;
