//! The JSON of an instance in stores that keep plain records: `{"address","port","attributes","tags"}`. The names of its
//! service and itself are in its path. Weights other than the default stand in `"weights":{"passing","warning"}`.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};

use crate::discovery::instance::{Instance, Weights};

/// Other writers may omit empty fields, or write `null`.
#[derive(Deserialize)]
struct Record {
    address: String,
    port: u16,
    attributes: Option<BTreeMap<String, String>>,
    tags: Option<Vec<String>>,
    /// Other programs may mean something else by this name.
    #[serde(default)]
    weights: Value,
}

pub(super) fn write(instance: &Instance) -> Vec<u8> {
    to_json(instance).to_string().into_bytes()
}

pub(in crate::discovery) fn to_json(instance: &Instance) -> Value {
    let Instance { host, port, attributes, tags, weights, .. } = instance;
    let mut record = json!({ "address": host, "port": port, "attributes": attributes, "tags": tags });
    if *weights != Weights::default() {
        record["weights"] = json!({ "passing": weights.passing, "warning": weights.warning });
    }
    record
}

/// `None`: this is the record of something else.
pub(in crate::discovery) fn read(service: &str, id: &str, json: &[u8]) -> Option<Instance> {
    let Record { address, port, attributes, tags, weights } = serde_json::from_slice(json).ok()?;
    let mut instance = Instance::new(service, id, address, port);
    (instance.attributes, instance.tags) = (attributes.unwrap_or_default(), tags.unwrap_or_default());
    let weight = |health: &str| u16::deserialize(&weights[health]).unwrap_or(1);
    instance.weights = Weights { passing: weight("passing"), warning: weight("warning") };
    Some(instance)
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    #[test]
    fn records_of_others_are_read_and_what_is_none_is_skipped() {
        let bare = Instance::new("web", "1", "10.0.0.1", 80);
        for (json, expected) in [
            (r#"{"address":"10.0.0.1","port":80,"attributes":null}"#, Some(&bare)),
            (r#"{"port":80,"address":"10.0.0.1","sslPort":1}"#, Some(&bare)),
            (r#"{"address":"10.0.0.1","port":80000}"#, None),
            (r#"{"address":"10.0.0.1"}"#, None),
            ("null", None),
            ("", None),
        ] {
            assert_eq!(read("web", "1", json.as_bytes()).as_ref(), expected, "{json}");
        }
    }

    quickcheck! {
        fn what_is_written_is_read(host: String, port: u16, attributes: BTreeMap<String, String>, tags: Vec<String>) -> bool {
            let instance = Instance { attributes, tags, ..Instance::new("web", "1", host, port) };
            read("web", "1", &write(&instance)) == Some(instance)
        }
    }
}
