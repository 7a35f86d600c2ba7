//! Parts shared by several entries: maps and lists of strings.

use serde::Serialize;
use serde::ser::Serializer;
use serde_json::{Map, Value, json};
use tidings_client::consul::Pairs;
use tidings_core::Coordinate;
use tidings_core::registry::service::Text;

/// An entry of a list in the API.
pub trait Entry: Serialize {
    /// Replaces its addresses with those tagged `wan`, where it has them.
    fn use_wan_addresses(&mut self) {}
}

/// A map; `null` if it is empty.
pub(crate) fn map_or_null<S: Serializer, K: Serialize, V: Serialize>(
    serializer: S,
    entries: impl Iterator<Item = (K, V)>,
) -> Result<S::Ok, S::Error> {
    let mut entries = entries.peekable();
    if entries.peek().is_none() {
        return serializer.serialize_none();
    }
    serializer.collect_map(entries)
}

pub(super) struct Meta<'a>(pub(super) &'a [(Text, Text)]);

impl Serialize for Meta<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, text)| (&**name, &**text)))
    }
}

/// Meta data; `null` if empty.
pub(crate) struct MetaOrNull<'a>(pub(super) &'a [(Text, Text)]);

impl Serialize for MetaOrNull<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        map_or_null(serializer, self.0.iter().map(|(name, text)| (&**name, &**text)))
    }
}

pub(crate) struct Texts<'a>(pub(super) &'a [Text]);

impl Texts<'_> {
    pub(super) fn to_vec(&self) -> Vec<String> {
        self.0.iter().map(ToString::to_string).collect()
    }
}

impl Serialize for Texts<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.0.iter().map(|text| &**text))
    }
}

/// An owned map; `None` if it is empty.
pub(super) fn pairs(entries: impl Iterator<Item = (impl ToString, impl ToString)>) -> Option<Pairs> {
    Some(entries.map(|(key, value)| (key.to_string(), value.to_string())).collect::<Pairs>())
        .filter(|it| !it.is_empty())
}

/// The fields that the shared types only pass on.
pub(super) fn fields<const N: usize>(fields: [(&str, Value); N]) -> Map<String, Value> {
    fields.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// A coordinate as clients read it.
pub fn coordinate(it: &Coordinate) -> Value {
    json!({ "Vec": it.vec, "Error": it.error, "Adjustment": it.adjustment, "Height": it.height })
}

/// Converts an entry to a JSON value, for further inspection.
pub fn value(entry: &impl Serialize) -> Value {
    serde_json::to_value(entry).expect("all keys of entries are strings")
}
