//! Consul's settings by their dotted keys, type-checked and merged by Consul's rules.

use std::collections::BTreeMap;

use serde_json::Value;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_agent_runtime::util::text;

use super::table::{self, Type};
use crate::settings::row;

/// Maximum number of problems that are reported for one file.
const PROBLEMS_MAX: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Values(pub(super) BTreeMap<String, Value>);

impl Values {
    /// Reads one file. Invalid entries are left out and added to `problems`, without their values.
    pub(super) fn of(file: &Value, problems: &mut Vec<String>) -> Values {
        let mut values = Values::default();
        values.add_object("", file, problems);
        values
    }

    fn add_object(&mut self, path: &str, value: &Value, problems: &mut Vec<String>) {
        // A block that is repeated in HCL arrives as a list.
        for block in items(value) {
            let Value::Object(entries) = block else {
                let subject = if path.is_empty() { "the file".to_owned() } else { format!("'{path}'") };
                return problems.push(format!("{subject} must be an object"));
            };
            for (name, value) in entries.iter().filter(|(_, value)| !value.is_null()) {
                if problems.len() >= PROBLEMS_MAX {
                    return;
                }
                let key = if path.is_empty() { name.clone() } else { format!("{path}.{name}") }
                    .to_ascii_lowercase();
                if table::first_within(&key).is_some() {
                    self.add_object(&key, value, problems);
                } else if let Err(problem) = self.add(&key, value) {
                    problems.push(format!("'{}' {problem}", EscapedText(&key)));
                }
            }
        }
    }

    fn add(&mut self, key: &str, value: &Value) -> Result<(), &'static str> {
        let Some(row) = table::find(key) else {
            return Err(if row::keys().chain(row::groups()).any(|it| it == key) {
                "is a Tidings setting: move it to a file that you pass to -consul-overlay"
            } else {
                "is not a Consul setting"
            });
        };
        let value = match row.kind {
            Type::Bool => value.as_bool().ok_or("must be true or false")?.into(),
            Type::Int => value.as_number().and_then(text::integer).ok_or("must be an integer")?.into(),
            Type::Text => text::trimmed(value.as_str().ok_or("must be a string")?).into(),
            // As in Go, `null` is an empty string.
            Type::List
                if value.is_array() && items(value).iter().all(|it| it.is_string() || it.is_null()) =>
            {
                items(value).iter().map(|it| it.as_str().unwrap_or_default()).collect()
            }
            Type::List => return Err("must be a list of strings"),
            Type::Map | Type::Blocks if !items(value).iter().all(Value::is_object) => {
                return Err("must be an object");
            }
            Type::Map => Value::Object(
                items(value).iter().filter_map(Value::as_object).flat_map(Clone::clone).collect(),
            ),
            Type::Blocks => items(value).into(),
            Type::Any => value.clone(),
        };
        let is_single = matches!(row.kind, Type::Bool | Type::Int | Type::Text);
        if is_single && self.0.get(key).is_some_and(|earlier| *earlier != value) {
            return Err("is set twice, with different values");
        }
        self.merge(key, value);
        Ok(())
    }

    /// Appends to a list, adds to a map, and replaces anything else. Unlike in our own files, false overrides true.
    pub(super) fn merge(&mut self, key: &str, value: Value) {
        match (self.0.entry(key.to_owned()).or_default(), value) {
            (Value::Array(earlier), Value::Array(later)) => earlier.extend(later),
            (Value::Object(earlier), Value::Object(later)) => earlier.extend(later),
            (earlier, later) => *earlier = later,
        }
    }

    pub(super) fn merge_all(&mut self, later: Values) {
        later.0.into_iter().for_each(|(key, value)| self.merge(&key, value));
    }

    /// Removes the lists, and returns them.
    pub(super) fn take_lists(&mut self) -> Values {
        let (lists, others) =
            std::mem::take(&mut self.0).into_iter().partition(|(_, value)| value.is_array());
        self.0 = others;
        Values(lists)
    }

    pub(super) fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.0.insert(key.to_owned(), value.into());
    }

    pub(super) fn set_default(&mut self, key: &str, value: impl Into<Value>) {
        self.0.entry(key.to_owned()).or_insert_with(|| value.into());
    }

    /// Returns `None` for an empty string too.
    pub(super) fn text(&self, key: &str) -> Option<&str> {
        self.0.get(key)?.as_str().filter(|text| !text.is_empty())
    }

    /// The first of these keys that is set. Consul has renamed many settings, and still accepts the old names.
    pub(super) fn first_text(&self, keys: &[&str]) -> Option<&str> {
        keys.iter().find_map(|key| self.text(key))
    }

    pub(super) fn switch(&self, key: &str) -> Option<bool> {
        self.0.get(key)?.as_bool()
    }

    pub(super) fn is_on(&self, key: &str) -> bool {
        self.switch(key) == Some(true)
    }

    pub(super) fn number(&self, key: &str) -> Option<i64> {
        self.0.get(key)?.as_i64()
    }

    pub(super) fn texts(&self, key: &str) -> Vec<&str> {
        self.0.get(key).into_iter().flat_map(items).filter_map(Value::as_str).collect()
    }

    /// The values as nested objects, as they appear in a file.
    pub(super) fn nested(&self) -> Value {
        let mut file = Value::Object(serde_json::Map::new());
        for (key, value) in &self.0 {
            // `store` can be both a value and an object. Files accept dotted keys too.
            let has_valued_parent =
                key.split_once('.').is_some_and(|(parent, _)| self.0.contains_key(parent));
            let depth = if has_valued_parent { 1 } else { usize::MAX };
            *key.splitn(depth, '.').fold(&mut file, |object, name| &mut object[name]) = value.clone();
        }
        file
    }
}

/// The items of a list, or else the value itself.
pub(super) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}
