//! Routers: the addresses of each service, from the catalog and from Blued's events.

use std::collections::{BTreeSet, HashMap};
use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_runtime::util::mutex::lock;
use tidings_client::protocol::{Router, RouterAddr};
use tidings_core::Status;
use tidings_core::registry::catalog::Catalog;
use tidings_core::registry::check::Health;

use super::address;
use super::remote_apps::RemoteApps;

/// The cache of checksums is cleared at this size.
const CHECKSUMS_MAX: usize = 4096;

/// The sum of digests, byte by byte: it does not depend on their order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Checksum(pub(super) [u8; 16]);

impl Checksum {
    pub(super) fn add(&mut self, other: Checksum) {
        for (byte, more) in self.0.iter_mut().zip(other.0) {
            *byte = byte.wrapping_add(more);
        }
    }

    /// 32 hexadecimal digits.
    pub(super) fn hex(self) -> String {
        self.0.iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

pub(super) struct Routers {
    directory: LiveCatalog,
    pub(super) remote: RemoteApps,
    /// Checksums by service.
    cache: Mutex<HashMap<String, (Source, Checksum)>>,
}

/// The versions behind a checksum: of the service, of the remote apps and, if there ever were any, of the nodes.
type Source = (u64, u64, u64);

impl Routers {
    pub(super) fn new(directory: LiveCatalog) -> Routers {
        Routers { directory, remote: RemoteApps::default(), cache: Mutex::default() }
    }

    /// The router of a service; `None`: it has no address.
    pub(super) fn of(&self, service: &str) -> Option<Router> {
        router(&self.directory.snapshot(), &self.remote, service)
    }

    /// Whether a service is at an address, from the registry or from events.
    pub(super) fn is_at(&self, service: &str, addr: &str) -> bool {
        self.of(service).is_some_and(|router| router.addrs.iter().any(|it| it.addr == addr))
    }

    pub(super) fn all(&self) -> Vec<Router> {
        let catalog = self.directory.snapshot();
        let remote = self.remote.services();
        let names: BTreeSet<&str> =
            catalog.services().into_keys().chain(&remote).map(|name| &**name).collect();
        names.into_iter().filter_map(|name| router(&catalog, &self.remote, name)).collect()
    }

    /// The checksum of a service's router, or zero if it has none. Cached until its source changes.
    pub(super) fn checksum(&self, service: &str) -> Checksum {
        let catalog = self.directory.snapshot();
        let remote = self.remote.version();
        let nodes = if remote == 0 { 0 } else { catalog.nodes_index() };
        let source = (catalog.service_index(service), remote, nodes);
        let mut cache = lock(&self.cache);
        if let Some((_, sum)) = cache.get(service).filter(|(of, _)| *of == source) {
            return *sum;
        }
        let addrs = addrs(&catalog, &self.remote, service);
        let sum = sum_of(addrs.iter().map(|(_, addr)| addr.as_str()));
        if cache.len() >= CHECKSUMS_MAX {
            cache.clear();
        }
        cache.insert(service.to_owned(), (source, sum));
        sum
    }
}

/// A router as clients and the command line show it.
#[derive(Serialize, Deserialize)]
pub struct RouterJson {
    pub service: String,
    pub addrs: Vec<AddrJson>,
    checksum: String,
}

#[derive(Serialize, Deserialize)]
pub struct AddrJson {
    pub node: String,
    pub addr: String,
}

impl From<Router> for RouterJson {
    fn from(router: Router) -> Self {
        let addrs = router.addrs.into_iter().map(|it| AddrJson { node: it.node, addr: it.addr });
        RouterJson {
            service: router.service,
            addrs: addrs.collect(),
            checksum: STANDARD.encode(router.checksum),
        }
    }
}

pub(super) fn sum_of<'a>(addrs: impl Iterator<Item = &'a str>) -> Checksum {
    let mut sum = Checksum::default();
    addrs.for_each(|addr| sum.add(Checksum(Md5::digest(addr).into())));
    sum
}

fn router(catalog: &Catalog, remote: &RemoteApps, service: &str) -> Option<Router> {
    let addrs = addrs(catalog, remote, service);
    if addrs.is_empty() {
        return None;
    }
    let checksum = sum_of(addrs.iter().map(|(_, addr)| addr.as_str()));
    let addrs = addrs.into_iter().map(|(node, addr)| RouterAddr { addr, node }).collect();
    Some(Router { addrs, checksum: checksum.0.to_vec().into(), service: service.to_owned() })
}

/// The distinct usable nodes and addresses of the service with exactly this name.
fn addrs(catalog: &Catalog, remote: &RemoteApps, service: &str) -> BTreeSet<(String, String)> {
    let usable = catalog
        .service(service)
        .filter(|instance| *instance.service.name == *service && instance.health() != Health::Critical);
    let registered = usable.map(|it| (it.node.name().to_string(), address::of_instance(&it)));
    let remote = remote.of(service).into_iter().filter(|(node, _)| uses_announcements(catalog, node));
    registered.chain(remote.map(|(node, addr)| (node.to_string(), addr.to_string()))).collect()
}

/// Whether a node's announcements count: not if it has failed or left, or if it uses the registry.
pub(super) fn uses_announcements(catalog: &Catalog, node: &str) -> bool {
    let Some(node) = catalog.node(node) else { return true };
    match node.member() {
        Some(member) => member.status() == Status::Alive && node.info().is_none(),
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checksum_does_not_depend_on_the_order() {
        let sum = |addrs: &[&str]| sum_of(addrs.iter().copied());
        assert_eq!(sum(&["a", "b"]), sum(&["b", "a"]));
        assert_eq!(sum(&["a"]).hex(), "0cc175b9c0f1b6a831c399e269772661");
        // 92eb5ffee6ae2fec3ad71c777531578f is the digest of b.
        assert_eq!(sum(&["a", "b"]).hex(), "9eacd4b7a69fe5946b9ab559dea87df0");
        assert_eq!(sum(&[]).hex(), "0".repeat(32));
    }

    #[test]
    fn the_checksum_of_one_address_is_its_digest() {
        for (text, expected) in [
            ("", "d41d8cd98f00b204e9800998ecf8427e"),
            ("a", "0cc175b9c0f1b6a831c399e269772661"),
            ("message digest", "f96b697d7cb7938d525a2f31aaf161d0"),
            (
                "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789",
                "d174ab98d277d9f5a5611c2c9f419d9f",
            ),
            (
                "12345678901234567890123456789012345678901234567890123456789012345678901234567890",
                "57edf4a22be3c955ac49da2e2107b67a",
            ),
        ] {
            assert_eq!(sum_of(std::iter::once(text)).hex(), expected, "{text}");
        }
    }
}
