//! Resolves registered addresses, which may be names, to IP addresses (`adapters/agent/docs/dns.md#records`).
//!
//! Names within the zone are followed here, and their addresses are returned under the queried name: a CNAME would hide
//! the name's other records from caches (RFC 1034, section 3.6.2).

use std::net::IpAddr;

use super::answer::Lookup;
use super::host::{Host, Tagged, Usable};
use super::listed::Listing;
use super::maps::Set;
use super::name::Name;
use super::question::{QueryTarget, listed_target, query_target};
use super::record::{Data, Record, kind};

/// Maximum length of a chain of names.
const DEPTH: usize = 3;
/// Maximum further in-zone names that are resolved for one answer.
pub(super) const FOLLOWED_MAX: usize = 64;

/// What is registered as an address.
pub(super) enum Target {
    At(IpAddr),
    Named(Name),
    Nowhere,
}

impl Target {
    pub(super) fn parse(text: &str) -> Target {
        match text.parse() {
            Ok(addr) => Target::At(addr),
            Err(_) => Name::parse(text).map_or(Target::Nowhere, Target::Named),
        }
    }
}

/// Whether an address answers a question of this type.
pub(super) const fn matches_type(kind: u16, addr: IpAddr) -> bool {
    match addr {
        IpAddr::V4(_) => matches!(kind, kind::A | kind::ANY),
        IpAddr::V6(_) => matches!(kind, kind::AAAA | kind::ANY),
    }
}

/// The distinct results: addresses of the requested family, and external names as CNAMEs.
pub(super) struct Reached {
    kind: u16,
    found: Vec<Data>,
    known: Set<Data>,
    /// The lowest TTL along the chain.
    ttl: u32,
    max: usize,
    /// There is more than `max`.
    pub(super) is_full: bool,
    followed: usize,
}

impl Reached {
    pub(super) fn new(kind: u16, max: usize) -> Reached {
        let (found, known) = (Vec::new(), Set::default());
        Reached { kind, found, known, ttl: u32::MAX, max, is_full: false, followed: 0 }
    }

    pub(super) fn reserve(&mut self, instances: usize) {
        self.found.reserve(instances.min(self.max));
        self.known.reserve(instances.min(self.max));
    }

    fn put(&mut self, data: Data) {
        if self.known.contains(&data) {
            return;
        }
        self.is_full = self.found.len() >= self.max;
        if !self.is_full {
            self.known.insert(data.clone());
            self.found.push(data);
        }
    }

    /// The records under a name.
    pub(super) fn records(self, owner: &Name) -> Vec<Record> {
        let ttl = self.ttl;
        self.found.into_iter().map(|data| Record { owner: owner.clone(), ttl, data }).collect()
    }
}

impl Lookup<'_> {
    /// Resolves a target; `depth` names led to it.
    fn reach(&self, target: Target, depth: usize, reached: &mut Reached) {
        match target {
            Target::At(addr) if matches_type(reached.kind, addr) => reached.put(Data::of(addr)),
            Target::Named(name) => match query_target(self.zone, &name) {
                QueryTarget::Foreign | QueryTarget::Reverse(_) => reached.put(Data::Cname(name)),
                // Names may form a loop.
                query_target if depth < DEPTH && reached.followed < FOLLOWED_MAX => {
                    reached.followed += 1;
                    self.follow_name(&name, &query_target, depth + 1, reached);
                }
                _ => {}
            },
            Target::At(_) | Target::Nowhere => {}
        }
    }

    /// Like [`reach`](Self::reach), but a tagged address replaces the target for its IP version.
    fn reach_tagged(&self, tagged: Tagged, target: Target, depth: usize, reached: &mut Reached) {
        let [ipv4, ipv6] = tagged.map(|addr| addr.filter(|addr| matches_type(reached.kind, *addr)));
        let is_replaced = match target {
            Target::At(IpAddr::V4(_)) => ipv4.is_some(),
            Target::At(IpAddr::V6(_)) => ipv6.is_some(),
            Target::Named(_) | Target::Nowhere => ipv4.or(ipv6).is_some(),
        };
        ipv4.into_iter().chain(ipv6).for_each(|addr| reached.put(Data::of(addr)));
        if !is_replaced {
            self.reach(target, depth, reached);
        }
    }

    /// Whether a host is in a remote datacenter, and its addresses are to be translated.
    pub(super) fn is_translated(&self, host: Host<'_>) -> bool {
        self.translates && matches!(host, Host::Listed(node) if node.datacenter != self.zone.datacenter)
    }

    /// Resolves any name in the zone. `target` is what the name stands for in the local datacenter.
    fn follow_name(&self, name: &Name, target: &QueryTarget, depth: usize, reached: &mut Reached) {
        if !matches!(target, QueryTarget::Query(_) | QueryTarget::Nothing) {
            return self.follow(target, depth, reached);
        }
        let Some(listed) = listed_target(self.zone, name) else { return };
        match (&listed.1, self.listings.get(&listed)) {
            (_, None) => _ = self.missing.borrow_mut().insert(listed),
            (_, Some(Err(_))) => {}
            (_, Some(Ok(Listing::Node(node)))) => self.follow_node(Host::Listed(node), depth, reached),
            (address @ QueryTarget::Address(_), Some(Ok(_))) => self.follow(address, depth, reached),
            (target, Some(Ok(listing))) => {
                if let Some((found, ttl)) = self.listed_instances(target, listing) {
                    self.follow_all(ttl, &found, depth, reached);
                }
            }
        }
    }

    /// Resolves a target in the local catalog.
    pub(super) fn follow(&self, query_target: &QueryTarget, depth: usize, reached: &mut Reached) {
        let node = match query_target {
            QueryTarget::Service { name, tag, in_all_zones } => {
                let found = self.instances(name, tag.as_deref(), *in_all_zones, reached.kind);
                return self.follow_all(self.config.service_ttl.of(name), &found, depth, reached);
            }
            QueryTarget::Node(node) => self.catalog.node_in_any_spelling(node),
            QueryTarget::Server => self.catalog.node(&self.zone.agent),
            QueryTarget::Address(Some(addr)) => {
                reached.ttl = reached.ttl.min(self.config.node_ttl);
                return self.reach(Target::At(*addr), depth, reached);
            }
            _ => None,
        };
        if let Some(node) = node.filter(|node| self.sees_node(node)) {
            self.follow_node(Host::Catalog(node), depth, reached);
        }
    }

    /// Resolves a node's address.
    pub(super) fn follow_node(&self, node: Host<'_>, depth: usize, reached: &mut Reached) {
        reached.ttl = reached.ttl.min(self.config.node_ttl);
        self.reach_tagged(node.tagged(self.is_translated(node)), node.target(), depth, reached);
    }

    /// Resolves the addresses of a service's instances.
    pub(super) fn follow_all(&self, ttl: u32, found: &[Usable<'_>], depth: usize, reached: &mut Reached) {
        reached.ttl = reached.ttl.min(ttl);
        for usable in found {
            self.reach_tagged(
                usable.tagged(self.is_translated(usable.host)),
                usable.target(),
                depth,
                reached,
            );
            if reached.is_full {
                break;
            }
        }
    }

    /// The addresses of a name of the zone, of both families, as additional records. External names are left to the
    /// client.
    pub(super) fn addresses(&self, owner: &Name) -> impl Iterator<Item = Record> + use<> {
        let mut reached = Reached::new(kind::ANY, self.records_max);
        self.follow_name(owner, &query_target(self.zone, owner), 0, &mut reached);
        reached.records(owner).into_iter().filter(|record| !matches!(record.data, Data::Cname(_)))
    }
}
