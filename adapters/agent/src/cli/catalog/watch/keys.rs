//! Changes to a KV key, or to the keys with a prefix.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use tidings_agent_command::connection::web::{RequestError, part, typed};
use tidings_agent_command::terminal::Failure;
use tidings_client::consul::KvEntry;

use crate::cli::store::in_path;

/// The keys to watch.
pub(super) enum Keys {
    One(String),
    Prefix(String),
}

/// Entries by key.
pub(super) type Entries = BTreeMap<String, KvEntry>;

impl Keys {
    /// The keys that `-key` or `-prefix` selects, if either was given.
    pub(super) fn of(key: Option<&str>, prefix: Option<&str>) -> Result<Option<Keys>, Failure> {
        // As in `tidings kv`, one leading slash is not part of the key.
        match [key, prefix].map(|word| word.map(|word| word.strip_prefix('/').unwrap_or(word))) {
            [None, None] => Ok(None),
            [Some(_), Some(_)] => Err(Failure::Usage(Some("Specify either -key or -prefix, not both."))),
            [Some(""), None] => {
                Err(Failure::Usage(Some("-key must not be empty. To watch all keys, use -prefix=/.")))
            }
            [Some(key), None] => Ok(Some(Keys::One(key.to_owned()))),
            [None, Some(prefix)] => Ok(Some(Keys::Prefix(prefix.to_owned()))),
        }
    }

    /// The variable that tells the command what is watched.
    pub(super) fn variable(&self) -> (&'static str, String) {
        match self {
            Keys::One(key) => ("TIDINGS_KEY", key.clone()),
            Keys::Prefix(prefix) => ("TIDINGS_PREFIX", prefix.clone()),
        }
    }

    /// A request whose response includes the keys.
    pub(super) fn path(&self) -> String {
        let (Keys::One(name) | Keys::Prefix(name)) = self;
        match (self, in_path(name)) {
            (Keys::One(_), Some(path)) => format!("/v1/kv/{path}"),
            (Keys::Prefix(_), Some(path)) => format!("/v1/kv/{path}?recurse"),
            // A URL cannot hold this name, so read a shorter prefix.
            (_, None) => {
                let plain: String = name.chars().take_while(|c| c.is_alphanumeric()).take(100).collect();
                format!("/v1/kv/{}?recurse", part(&plain))
            }
        }
    }

    /// Picks the keys from a response. Their JSON is what Consul's watches provide: an entry or null for a key, and a list
    /// for a prefix.
    pub(super) fn select(&self, response: Value) -> Result<(Value, Entries), RequestError> {
        let entries: Vec<KvEntry> = typed(&response)?;
        let listed = if let Value::Array(listed) = response { listed } else { Vec::new() };
        let selected = listed.into_iter().zip(entries).filter(|(_, entry)| match self {
            Keys::One(key) => entry.key == *key,
            Keys::Prefix(prefix) => entry.key.starts_with(prefix),
        });
        let (mut json, entries): (Vec<Value>, Entries) =
            selected.map(|(json, entry)| (json, (entry.key.clone(), entry))).unzip();
        let json = match self {
            Keys::One(_) => json.pop().unwrap_or_default(),
            Keys::Prefix(_) => json.into(),
        };
        Ok((json, entries))
    }
}

/// One line for each key that was added, removed or changed. A new index alone is not a change.
pub(super) fn lines(known: &Entries, found: &Entries) -> Vec<String> {
    let removed = known.keys().filter(|key| !found.contains_key(*key)).map(|key| format!("- {key}"));
    let present = found.iter().filter_map(|(key, new)| {
        let mark = match known.get(key) {
            None => '+',
            Some(old) if (&old.value, old.flags, old.holder()) == (&new.value, new.flags, new.holder()) => {
                return None;
            }
            Some(_) => '~',
        };
        let value =
            new.value.as_ref().and_then(|value| BASE64_STANDARD.decode(value).ok()).unwrap_or_default();
        let gap = if value.is_empty() { "" } else { " " };
        Some(format!("{mark} {key}{gap}{}", String::from_utf8_lossy(&value)))
    });
    removed.chain(present).collect()
}
