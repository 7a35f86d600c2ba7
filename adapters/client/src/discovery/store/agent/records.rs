//! Instances as agents write them.

use std::cmp::Reverse;
use std::time::Duration;

use serde_json::{Value, json};

use crate::consul::{HealthEntry, Node, Service};
use crate::discovery::error::Error;
use crate::discovery::instance::{DEFAULT_DEREGISTER_AFTER, Health, Instance, Weights};

use super::instance_key::{InstanceKey, own_id};

/// Consul's limits for metadata.
const PAIRS_MAX: usize = 64;
const KEY_MAX: usize = 128;
const VALUE_MAX: usize = 512;

/// Whether an instance can have these attributes.
pub(super) fn check(instance: &Instance) -> Result<(), Error> {
    let count = instance.attributes.len();
    if count > PAIRS_MAX {
        return Err(Error::Invalid(format!(
            "agents accept at most {PAIRS_MAX} attributes per instance, got {count}"
        )));
    }
    for (key, value) in &instance.attributes {
        let is_usual = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        let problem = if !key.chars().all(is_usual) {
            "name must contain only A-Z, a-z, 0-9, - and _".to_owned()
        } else if key.len() > KEY_MAX {
            format!("name is {} bytes long; at most {KEY_MAX} are allowed", key.len())
        } else if key.starts_with("consul-") {
            "name starts with the reserved prefix consul-".to_owned()
        } else if value.len() > VALUE_MAX {
            format!("value is {} bytes long; at most {VALUE_MAX} are allowed", value.len())
        } else {
            continue;
        };
        return Err(Error::Invalid(format!("agents do not accept the attribute {key:?}: its {problem}")));
    }
    Ok(())
}

/// The body of a registration request.
pub(super) fn registration(
    instance: &Instance,
    host: &str,
    instance_key: &InstanceKey,
    ttl: Duration,
) -> Value {
    let mut check = json!({
        "CheckID": instance_key.check(),
        "Status": "passing",
        "DeregisterCriticalServiceAfter": written(instance.deregister_after.unwrap_or(DEFAULT_DEREGISTER_AFTER)),
    });
    match &instance.health_url {
        Some(url) => {
            let interval = written(instance.check_interval.unwrap_or(ttl / 3).max(Duration::from_secs(1)));
            (check["HTTP"], check["Timeout"], check["Interval"]) =
                (json!(url), json!(interval), json!(interval));
        }
        None => check["TTL"] = json!(written(ttl)),
    }
    json!({
        "ID": instance_key.id,
        "Name": instance.service,
        "Address": host,
        "Port": instance.port,
        "Tags": instance.tags,
        "Meta": instance.attributes,
        "Weights": { "Passing": instance.weights.passing, "Warning": instance.weights.warning },
        "Check": check,
    })
}

/// Formats a duration for the HTTP API.
pub(super) fn written(time: Duration) -> String {
    if time.subsec_nanos() == 0 { format!("{}s", time.as_secs()) } else { format!("{}ms", time.as_millis()) }
}

pub(super) fn instances(entries: Vec<HealthEntry>) -> Vec<Instance> {
    let of = |entry: HealthEntry| {
        let health = entry.health();
        let instance = instance(entry.service, entry.node, health);
        Instance { created: entry.registered_at.unwrap_or(instance.created), ..instance }
    };
    let mut found: Vec<Instance> = entries.into_iter().map(of).collect();
    // An instance that got its ID back appears twice, until the agent removes the expired record.
    found.sort_by(|a, b| {
        (a.key(), a.health, Reverse(a.created)).cmp(&(b.key(), b.health, Reverse(b.created)))
    });
    found.dedup_by(|a, b| a.key() == b.key());
    found
}

/// Converts an instance. If its node is unknown, that is the default.
pub(super) fn instance(service: Service, node: Node, health: Health) -> Instance {
    let (mut attributes, mut tags) = (service.meta.unwrap_or_default(), service.tags.unwrap_or_default());
    // The library "reception" stored attributes this way before Consul had metadata.
    if attributes.is_empty()
        && let [tag] = &tags[..]
        && let Ok(parsed) = serde_json::from_str(tag)
    {
        (attributes, tags) = (parsed, Vec::new());
    }
    let Node { name: node, address, .. } = node;
    let host = if service.address.is_empty() { address } else { service.address };
    let id = own_id(&service.name, service.id);
    Instance {
        node: Some(node).filter(|node| !node.is_empty()),
        attributes,
        tags,
        health,
        weights: service
            .weights
            .map(|it| Weights { passing: it.passing, warning: it.warning })
            .unwrap_or_default(),
        created: service.create_index,
        ..Instance::new(service.name, id, host, u16::try_from(service.port).unwrap_or(0))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn read(entries: Value) -> Vec<Instance> {
        instances(serde_json::from_value(entries).unwrap())
    }

    #[test]
    fn an_entry_is_an_instance_with_the_worst_of_its_checks() {
        let found = read(json!([{
            "Node": { "ID": "x", "Node": "one", "Address": "10.0.0.1", "Meta": null },
            "Service": {
                "ID": "web-1", "Service": "web", "Tags": null, "Address": "", "Port": 80,
                "Meta": { "zone": "süd" }, "CreateIndex": 7, "ModifyIndex": 9,
            },
            "Checks": [{ "Status": "passing" }, { "Status": "warning", "ServiceID": "web-1" }],
        }]));
        let expected = Instance {
            node: Some("one".into()),
            attributes: BTreeMap::from([("zone".into(), "süd".into())]),
            health: Health::Warning,
            created: 7,
            ..Instance::new("web", "web-1", "10.0.0.1", 80)
        };
        assert_eq!(found, [expected]);
    }

    #[test]
    fn attributes_may_stand_in_the_only_tag() {
        for (tags, meta, attributes, kept) in [
            (json!([r#"{"a":"b"}"#]), json!(null), 1, 0),
            (json!([r#"{"a":"b"}"#, "blue"]), json!({}), 0, 2),
            (json!([r#"{"a":"b"}"#]), json!({ "c": "d", "e": "f" }), 2, 1),
            (json!([r#"{"a":1}"#]), json!({}), 0, 1),
            (json!(["blue"]), json!({}), 0, 1),
        ] {
            let found = read(json!([{
                "Node": { "Node": "one" }, "Service": { "ID": "1", "Service": "web", "Tags": tags, "Meta": meta },
            }]));
            assert_eq!((found[0].attributes.len(), found[0].tags.len()), (attributes, kept), "{tags}");
        }
    }

    #[test]
    fn an_instance_that_stands_there_twice_is_the_healthy_and_newer_one() {
        let entry = |id: &str, status: &str, created: u64| {
            json!({
                "Node": { "Node": "one" }, "Checks": [{ "Status": status }],
                "Service": { "ID": id, "Service": "web", "CreateIndex": created },
            })
        };
        for (first, second, expected) in
            [(("critical", 9), ("passing", 1), 1), (("passing", 1), ("passing", 9), 9)]
        {
            let found = read(json!([entry("1", first.0, first.1), entry("web/1", second.0, second.1)]));
            assert_eq!(found.iter().map(|it| it.created).collect::<Vec<_>>(), [expected]);
        }
    }

    #[test]
    fn attributes_that_agents_refuse_are_named() {
        let (long, longer) = ("k".repeat(129), "v".repeat(513));
        for (key, value, expected) in [
            ("a b", "", r#""a b": its name must contain only"#),
            ("größe", "", "must contain only"),
            (&*long, "", "name is 129 bytes"),
            ("consul-x", "", "reserved prefix"),
            ("key", &*longer, r#""key": its value is 513 bytes"#),
        ] {
            let attributes = BTreeMap::from([(key.to_owned(), value.to_owned())]);
            let instance = Instance { attributes, ..Instance::new("web", "1", "", 0) };
            let error = check(&instance).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        let attributes = |count: usize| (0..count).map(|n| (n.to_string(), "größe".into())).collect();
        let instance = |count| Instance { attributes: attributes(count), ..Instance::new("web", "1", "", 0) };
        assert!(check(&instance(64)).is_ok());
        assert!(check(&instance(65)).unwrap_err().to_string().contains("64 attributes per instance, got 65"));
    }
}
