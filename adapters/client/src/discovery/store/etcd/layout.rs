//! The keys and values of instances and candidates in etcd.

use std::collections::BTreeMap;

use bytes::Bytes;
use tidings_net::etcd::calls::prefix;
use tidings_net::etcd::messages::{KeyValue, RangeRequest};

use crate::discovery::error::Error;
use crate::discovery::instance::Instance;
use crate::discovery::store::record;

/// The key prefix and the format of instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    /// Neither begins nor ends with a slash.
    prefix: String,
    form: Form,
}

/// The format of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// `ID`: a [`record`].
    Record,
    /// `HOST:PORT`: the attributes alone.
    Attributes,
}

impl Layout {
    /// Looks a layout up by its name in URLs. An empty prefix selects the layout's default.
    pub(super) fn new(name: Option<&str>, prefix: &str) -> Result<Layout, Error> {
        let (usual, form) = match name {
            None => ("discovery", Form::Record),
            Some("reception") => ("", Form::Record),
            Some("discoverd") => ("discover/services", Form::Attributes),
            Some(other) => {
                return Err(Error::Invalid(format!(
                    "unknown etcd:// layout {other:?}: use reception or discoverd, or omit layout= for the default"
                )));
            }
        };
        let parts: Vec<&str> = prefix.split('/').filter(|part| !part.is_empty()).collect();
        let prefix = if parts.is_empty() { usual.to_owned() } else { parts.join("/") };
        Ok(Layout { prefix, form })
    }

    /// The prefix of services. Unlike that of elections, it begins with a slash.
    pub(super) fn services(&self) -> String {
        format!("/{}", self.elections())
    }

    /// The prefix of elections, as in `etcdctl elect PREFIX/NAME`.
    pub(super) fn elections(&self) -> String {
        if self.prefix.is_empty() { String::new() } else { format!("{}/", self.prefix) }
    }

    /// All instances of a service.
    pub(super) fn service(&self, name: &str) -> RangeRequest {
        prefix(format!("{}{name}/", self.services()).into())
    }

    /// All candidates of an election.
    pub(super) fn election(&self, name: &str) -> RangeRequest {
        prefix(format!("{}{name}/", self.elections()).into())
    }

    pub(super) fn seat(&self, election: &str, lease: i64) -> String {
        format!("{}{election}/{lease:x}", self.elections())
    }

    pub(super) fn check(&self, instance: &Instance) -> Result<(), Error> {
        if self.form == Form::Attributes && !instance.tags.is_empty() {
            let id = &instance.id;
            return Err(Error::Invalid(format!(
                "instance {id:?} has tags, which layout=discoverd cannot store: use attributes instead"
            )));
        }
        if self.form == Form::Attributes {
            instance.check_unweighted("discoverd")?;
        }
        Ok(())
    }

    /// The key and the value of an instance.
    pub(super) fn write(&self, instance: &Instance) -> (String, Bytes) {
        let (id, value) = match self.form {
            Form::Record => (instance.id.clone(), record::write(instance)),
            Form::Attributes => {
                (instance.addr(), serde_json::json!(instance.attributes).to_string().into_bytes())
            }
        };
        (format!("{}{}/{id}", self.services(), instance.service), value.into())
    }

    /// Decodes a record of a service. `None`: it is not an instance.
    pub(super) fn read(&self, service: &str, kv: &KeyValue) -> Option<Instance> {
        let (name, id) = self.names(&kv.key)?;
        let mut instance = match self.form {
            Form::Record => record::read(service, id, &kv.value)?,
            Form::Attributes => {
                let (host, port) = id.rsplit_once(':')?;
                let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
                // Without any it is `null`.
                let attributes: Option<BTreeMap<String, String>> = serde_json::from_slice(&kv.value).ok()?;
                let mut instance = Instance::new(service, id, bare.unwrap_or(host), port.parse().ok()?);
                instance.attributes = attributes.unwrap_or_default();
                instance
            }
        };
        instance.created = kv.create_revision.unsigned_abs();
        (name == service).then_some(instance)
    }

    /// The names of the service and the instance in a key. `None`: it is the key of something else.
    pub(super) fn names<'a>(&self, key: &'a [u8]) -> Option<(&'a str, &'a str)> {
        let rest = std::str::from_utf8(key).ok()?.strip_prefix(&self.services())?;
        let names = rest.split_once('/')?;
        (!names.0.is_empty() && !names.1.is_empty() && !names.1.contains('/')).then_some(names)
    }
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    fn kv(key: &str, value: &str) -> KeyValue {
        let (key, value) = (key.to_owned().into(), value.to_owned().into());
        KeyValue { key, value, create_revision: 7, ..KeyValue::default() }
    }

    #[test]
    fn each_layout_has_its_keys() {
        for (name, prefix, services, elections) in [
            (None, "", "/discovery/", "discovery/"),
            (None, "/a//b/", "/a/b/", "a/b/"),
            (Some("reception"), "", "/", ""),
            (Some("discoverd"), "", "/discover/services/", "discover/services/"),
        ] {
            let layout = Layout::new(name, prefix).unwrap();
            assert_eq!((&*layout.services(), &*layout.elections()), (services, elections));
        }
        let error = Layout::new(Some("discovred"), "").unwrap_err().to_string();
        assert!(error.contains(r#"layout "discovred": use reception or discoverd"#), "{error}");
    }

    #[test]
    fn records_of_known_layouts_are_read_and_others_are_skipped() {
        let reception = Layout::new(Some("reception"), "").unwrap();
        let discoverd = Layout::new(Some("discoverd"), "").unwrap();
        let record = r#"{"address":"a","port":1,"attributes":{}}"#;
        for (layout, key, value, expected) in [
            (&reception, "/web/x", record, Some(("x", "a:1"))),
            (&reception, "/web/x/y", record, None),
            (&reception, "/web/", record, None),
            (&reception, "/web/x", "{}", None),
            (&discoverd, "/discover/services/web/10.0.0.1:80", "null", Some(("10.0.0.1:80", "10.0.0.1:80"))),
            (&discoverd, "/discover/services/web/[::1]:80", r#"{"a":"b"}"#, Some(("[::1]:80", "[::1]:80"))),
            (&discoverd, "/discover/services/web/10.0.0.1", "{}", None),
            (&discoverd, "/discover/services/web/10.0.0.1:x", "{}", None),
        ] {
            let read = layout.read("web", &kv(key, value));
            let found = read.as_ref().map(|instance| (&*instance.id, instance.addr()));
            assert_eq!(found, expected.map(|(id, addr)| (id, addr.to_owned())), "{key}");
            assert!(read.is_none_or(|instance| instance.created == 7));
        }
    }

    quickcheck! {
        fn what_is_written_is_read(service: String, id: String, port: u16, attributes: BTreeMap<String, String>) -> bool {
            let name = |text: String| format!("n{}", text.replace('/', ""));
            let instance = Instance { attributes, ..Instance::new(name(service), name(id), "::1", port) };
            [None, Some("discoverd")].into_iter().all(|layout| {
                let layout = Layout::new(layout, "").unwrap();
                let (key, value) = layout.write(&instance);
                let kv = KeyValue { key: key.into(), value, ..KeyValue::default() };
                let read = layout.read(&instance.service, &kv).unwrap();
                Instance { id: instance.id.clone(), ..read } == instance
            })
        }

        fn no_record_does_harm(key: String, value: Vec<u8>) -> bool {
            for name in [None, Some("discoverd")] {
                let layout = Layout::new(name, "").unwrap();
                let kv = KeyValue { value: value.clone().into(), ..kv(&format!("{}web/{key}", layout.services()), "") };
                let _ = layout.read("web", &kv);
            }
            true
        }
    }
}
