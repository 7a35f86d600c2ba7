//! Whether something may be registered. Everything that [decoding](super::encoding) insists on is checked here
//! first: what one agent accepts can be read by every other, and by its own next run.

use super::check::CheckSpec;
use super::command::RegistryError;
use super::encoding::check_spec::spec_len;
use super::encoding::{ID_MAX, content_len};
use super::record::{Body, Key, Kind};
use super::service::Text;
use crate::wire::limits::NAME_MAX;

/// Bytes of a check's definition: with its record it has to fit an entry of the log.
const SPEC_MAX: usize = 512 << 10;
const _: () = assert!(SPEC_MAX + super::encoding::RECORD_MAX <= crate::log::VALUE_BYTES_MAX);
// A record's key in the log is its node, its ID, and a few bytes between them.
const _: () = assert!(NAME_MAX + ID_MAX + 16 <= crate::log::KEY_BYTES_MAX);

/// Whether a record of this content may be registered, if it may have `max` bytes.
pub(super) fn fits(key: &Key, body: &Body, max: usize) -> Result<(), RegistryError> {
    key_fits(key)?;
    match body {
        Body::Node(node) => {
            in_order("tagged addresses", &node.tagged_addresses)?;
            in_order("node metadata", &node.meta)?;
        }
        Body::Service(service) => {
            short("service name", &service.name, ID_MAX)?;
            in_order("service metadata", &service.meta)?;
            in_order("tagged addresses", &service.tagged_addresses)?;
        }
        Body::Check(check) => {
            short("service ID", &check.service_id, ID_MAX)?;
            short("service name", &check.service_name, ID_MAX)?;
        }
    }
    at_most("registration", content_len(key, body), max)
}

/// Whether there may be a record of this key.
pub(super) fn key_fits(key: &Key) -> Result<(), RegistryError> {
    for node in [&key.owner, &key.node] {
        present("node name", node)?;
        short("node name", node, NAME_MAX)?;
    }
    let what = match key.kind {
        Kind::Node => return Ok(()),
        Kind::Service => "service ID",
        Kind::Check => "check ID",
    };
    present(what, &key.id)?;
    short(what, &key.id, ID_MAX)
}

/// Whether the log can keep a check's definition.
pub(super) fn spec_fits(spec: &CheckSpec) -> Result<(), RegistryError> {
    at_most("check definition", spec_len(spec), SPEC_MAX)
}

fn present(what: &'static str, text: &str) -> Result<(), RegistryError> {
    if text.is_empty() { Err(RegistryError::Unusable { what, why: "is missing" }) } else { Ok(()) }
}

fn short(what: &'static str, text: &str, max: usize) -> Result<(), RegistryError> {
    at_most(what, text.len(), max)
}

pub(super) fn at_most(what: &'static str, size: usize, max: usize) -> Result<(), RegistryError> {
    if size > max { Err(RegistryError::TooLarge { what, size, max }) } else { Ok(()) }
}

fn in_order<T>(what: &'static str, pairs: &[(Text, T)]) -> Result<(), RegistryError> {
    if pairs.is_sorted_by(|a, b| a.0 < b.0) {
        Ok(())
    } else {
        Err(RegistryError::Unusable { what, why: "must be sorted by name, without duplicates" })
    }
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use quickcheck::{Arbitrary, Gen};
    use quickcheck_macros::quickcheck;

    use super::super::check::Check;
    use super::super::encoding::RECORD_MAX;
    use super::super::interner::Interner;
    use super::super::node::NodeInfo;
    use super::super::record::{Record, Stamp, Update};
    use super::super::service::{Address, Service};
    use super::*;
    use crate::wire::msgpack::Reader;

    /// A record whose texts are of any length, most often of one close to a limit.
    #[derive(Clone, Debug)]
    struct Any(Key, Body);

    fn text(g: &mut Gen) -> Text {
        let lengths = [0, 1, 1, 1, 2, 7, 254, 255, 256, 1023, 1024, 1025, 5000];
        let letter = *g.choose(&["a", "b", "c"]).unwrap();
        letter.repeat(*g.choose(&lengths).unwrap()).as_str().into()
    }

    fn pairs<T>(g: &mut Gen, value: impl Fn(&mut Gen) -> T) -> Vec<(Text, T)> {
        (0..u8::arbitrary(g) % 3).map(|_| (text(g), value(g))).collect()
    }

    impl Arbitrary for Any {
        fn arbitrary(g: &mut Gen) -> Self {
            let owner = if bool::arbitrary(g) { text(g) } else { "n".into() };
            let node = if bool::arbitrary(g) { owner.clone() } else { text(g) };
            let (kind, body) = match u8::arbitrary(g) % 3 {
                0 => {
                    let (meta, tagged_addresses) = (pairs(g, text).into(), pairs(g, text).into());
                    (
                        Kind::Node,
                        Body::Node(NodeInfo { meta, tagged_addresses, ..NodeInfo::default() }.into()),
                    )
                }
                1 => {
                    let tagged = pairs(g, |g| Address { address: text(g), port: i64::arbitrary(g) });
                    let service = Service {
                        name: text(g),
                        meta: pairs(g, text).into(),
                        tagged_addresses: tagged.into(),
                        ..Service::default()
                    };
                    (Kind::Service, Body::Service(service))
                }
                _ => {
                    let (service_id, service_name) = (text(g), text(g));
                    let room = RECORD_MAX - *g.choose(&[0, 20, 40, 60, RECORD_MAX]).unwrap();
                    let output = "o".repeat(room).as_str().into();
                    let check = Check { service_id, service_name, output, ..Check::default() };
                    (Kind::Check, Body::Check(check.into()))
                }
            };
            let id = if kind == Kind::Node { "".into() } else { text(g) };
            Any(Key { owner, node, kind, id }, body)
        }
    }

    #[quickcheck]
    fn what_is_accepted_is_understood_and_nothing_else(Any(key, body): Any) -> bool {
        let accepted = fits(&key, &body, RECORD_MAX).is_ok();
        let stamp = Stamp { generation: u64::MAX, version: u64::MAX };
        let mut bytes = Vec::new();
        Update::Put(Record::with_registration_time(5, key, stamp, body, u64::MAX)).encode(&mut bytes);
        accepted == Update::decode(&mut Reader::new(&bytes), 5, &mut Interner::new(1)).is_ok()
    }

    #[test]
    fn a_refusal_names_the_field_its_size_and_the_limit() {
        let key = |node: &str, id: &str| Key {
            owner: "a".into(),
            node: node.into(),
            kind: Kind::Service,
            id: id.into(),
        };
        let service = |name: &str| Body::Service(Service { name: name.into(), ..Service::default() });
        let long = "x".repeat(2000);
        for (key, body, words) in [
            (key("a", &long), service("s"), "the service ID has 2000 bytes; at most 1024 are allowed"),
            (key("a", "s"), service(&long), "the service name has 2000 bytes; at most 1024 are allowed"),
            (key(&long, "s"), service("s"), "the node name has 2000 bytes; at most 255 are allowed"),
            (key("a", ""), service("s"), "the service ID is missing"),
        ] {
            assert_eq!(std::format!("{}", fits(&key, &body, RECORD_MAX).unwrap_err()), words);
        }
    }
}
