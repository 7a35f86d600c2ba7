//! The layout of instances in ZooKeeper: the names of their nodes, and the JSON in them.

use std::collections::BTreeMap;
use std::time::SystemTime;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use zookeeper_client::{CreateMode, Stat};

use crate::discovery::clock::system_seed;
use crate::discovery::error::Error;
use crate::discovery::instance::{Health, Instance};
use crate::discovery::store::record;
use crate::discovery::uuid;

/// What Curator puts before the unique part of a name.
const PROTECTED: &str = "_c_";
/// What Curator's latches have behind it.
const LATCH: &str = "-latch-";

/// Whose records they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// `_c_<32 hex>-ID-<sequence>`, as the Go library "reception" has it.
    Reception,
    /// `ID`, as Curator's service discovery has it.
    Curator,
}

impl Layout {
    pub(super) fn parse(name: Option<&str>) -> Result<Layout, Error> {
        match name {
            None => Ok(Layout::Reception),
            Some("curator") => Ok(Layout::Curator),
            Some(other) => Err(Error::Invalid(format!(
                "unknown layout {other:?}: use \"curator\" for Curator's service discovery, or omit layout= for \
                 the default"
            ))),
        }
    }

    /// The name of a new node for an instance; the server appends a number in sequential mode.
    pub(super) fn node(self, id: &str) -> (String, CreateMode) {
        match self {
            Layout::Reception => {
                let unique = uuid(system_seed()).replace('-', "");
                (format!("{PROTECTED}{unique}-{id}-"), CreateMode::EphemeralSequential)
            }
            Layout::Curator => (id.to_owned(), CreateMode::Ephemeral),
        }
    }

    /// The ID of the instance in a node. `None`: it is something else.
    pub(super) fn id(self, node: &str) -> Option<&str> {
        match self {
            Layout::Reception => {
                let (unique, rest) = node.strip_prefix(PROTECTED)?.split_at_checked(32)?;
                let (id, number) = rest.strip_prefix('-')?.rsplit_once('-')?;
                let is_ours = unique.bytes().all(|byte| byte.is_ascii_hexdigit())
                    && !id.is_empty()
                    && number.bytes().all(|byte| byte.is_ascii_digit());
                is_ours.then_some(id)
            }
            Layout::Curator => seat_number(node).is_none().then_some(node),
        }
    }

    pub(super) fn write(self, instance: &Instance) -> Vec<u8> {
        let Instance { service, id, host, port, attributes, tags, .. } = instance;
        if self == Layout::Reception {
            return record::write(instance);
        }
        let payload = attributes.iter().map(|(key, value)| (key.clone(), value.clone().into())).collect();
        let record = Curator {
            name: service.clone(),
            id: id.clone(),
            address: Some(host.clone()),
            port: Some(*port),
            ssl_port: None,
            payload: Value::Object(payload),
            registered: millis(),
            service_type: "DYNAMIC".to_owned(),
            uri_spec: None,
            enabled: None,
            tags: tags.clone(),
        };
        serde_json::to_vec(&record).unwrap_or_default()
    }

    /// The instance in a node. `None`: this is no record of one.
    pub(super) fn read(self, service: &str, node: &str, data: &[u8], stat: &Stat) -> Option<Instance> {
        let id = self.id(node)?;
        let mut instance = match self {
            Layout::Reception => record::read(service, id, data)?,
            Layout::Curator => {
                let record: Curator = serde_json::from_slice(data).ok()?;
                let port = record.port.or(record.ssl_port).unwrap_or(0);
                let mut instance = Instance::new(service, id, record.address?, port);
                instance.tags = record.tags;
                instance.attributes = match record.payload {
                    Value::Object(payload) => texts(payload),
                    Value::Null => BTreeMap::new(),
                    other => BTreeMap::from([("payload".to_owned(), text(other))]),
                };
                if record.enabled == Some(false) {
                    instance.health = Health::Critical;
                }
                instance
            }
        };
        instance.created = stat.czxid as u64;
        Some(instance)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Curator {
    name: String,
    id: String,
    address: Option<String>,
    port: Option<u16>,
    ssl_port: Option<u16>,
    #[serde(default)]
    payload: Value,
    #[serde(default, rename = "registrationTimeUTC")]
    registered: u64,
    #[serde(default)]
    service_type: String,
    uri_spec: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enabled: Option<bool>,
    /// Curator ignores tags. Its old versions reject them, so an empty list is omitted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    tags: Vec<String>,
}

/// `@class` is type information of Java's serialisers.
fn texts(words: Map<String, Value>) -> BTreeMap<String, String> {
    let fields = words.into_iter().filter(|(key, value)| key != "@class" && !value.is_null());
    fields.map(|(key, value)| (key, text(value))).collect()
}

fn text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

fn millis() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// The node name for a new candidate, without its sequence number.
pub(super) fn seat() -> String {
    format!("{PROTECTED}{}{LATCH}", uuid(system_seed()))
}

/// The sequence number of a candidate's node. `None`: it is not a candidate.
pub(super) fn seat_number(node: &str) -> Option<u64> {
    let (unique, number) = node.strip_prefix(PROTECTED)?.split_at_checked(36)?;
    let number = number.strip_prefix(LATCH)?;
    unique.contains('-').then(|| number.parse().ok())?
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    fn stat() -> Stat {
        Stat {
            czxid: 7,
            mzxid: 0,
            pzxid: 0,
            ctime: 0,
            mtime: 0,
            version: 0,
            cversion: 0,
            aversion: 0,
            ephemeral_owner: 0,
            data_length: 0,
            num_children: 0,
        }
    }

    #[test]
    fn both_layouts_bring_an_instance_back() {
        let mut web = Instance::new("web", "wéb-1-2", "10.0.0.1", 80);
        web.attributes.insert("größe".into(), "\"L\"\n".into());
        web.tags = vec!["blue".into()];
        web.created = 7;
        for layout in [Layout::Reception, Layout::Curator] {
            let (mut node, mode) = layout.node(&web.id);
            if mode == CreateMode::EphemeralSequential {
                node.push_str("0000000012");
            }
            assert_eq!(layout.id(&node), Some("wéb-1-2"));
            assert_eq!(layout.read("web", &node, &layout.write(&web), &stat()), Some(web.clone()));
            assert_eq!(layout.id(&format!("{}0000000003", seat())), None);
        }
    }

    #[test]
    fn records_of_others_are_read() {
        let node = "_c_0123456789abcdef0123456789abcdef-a-0000000001";
        let read = |text: &str| Layout::Reception.read("web", node, text.as_bytes(), &stat());
        let found = read(r#"{"address":"a.example","port":80,"attributes":null}"#).unwrap();
        assert_eq!((found.id.as_str(), found.addr().as_str()), ("a", "a.example:80"));
        assert_eq!(read("{}"), None);

        let read = |text: &str| Layout::Curator.read("web", "a", text.as_bytes(), &stat());
        let found = read(
            r#"{"name":"web","id":"a","address":"h","port":null,"sslPort":443,"payload":{"@class":"java.util.HashMap",
            "n":1,"s":"x","o":null},"registrationTimeUTC":1,"serviceType":"DYNAMIC","uriSpec":{"parts":[]},"enabled":false}"#,
        );
        let found = found.unwrap();
        assert_eq!((found.port, found.health), (443, Health::Critical));
        assert_eq!(format!("{:?}", found.attributes), r#"{"n": "1", "s": "x"}"#);
        let found = read(r#"{"name":"web","id":"a","address":"h","port":1,"payload":"text"}"#).unwrap();
        assert_eq!(found.attributes["payload"], "text");
        assert_eq!(read(r#"{"name":"web","id":"a","address":null,"port":1}"#), None);
    }

    #[test]
    fn candidates_have_sequence_numbers() {
        assert_eq!(seat_number("_c_5bd8f1d6-9a3e-4a52-8d3b-1a4f4a9a1c11-latch-0000000012"), Some(12));
        for other in ["_c_0123456789abcdef0123456789abcdef-latch-0000000001", "latch-0000000001", "", "_c_é"]
        {
            assert_eq!(seat_number(other), None, "{other}");
        }
    }

    quickcheck! {
        fn any_node_is_read_or_passed_over(node: String, data: Vec<u8>) -> bool {
            let protected = format!("{PROTECTED}{node}");
            for layout in [Layout::Reception, Layout::Curator] {
                let _ = (layout.read("web", &node, &data, &stat()), layout.id(&protected));
            }
            let _ = seat_number(&protected);
            true
        }
    }
}
