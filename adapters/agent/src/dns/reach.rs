//! Where something is reached: addresses, and the names that lead to them (`adapters/agent/docs/dns.md#records`).
//!
//! Names within the zone are followed here, and their addresses are told under the name that was asked: an alias
//! beside other records would hide these from whoever keeps answers (RFC 1034, section 3.6.2).

use std::net::IpAddr;

use tidings_core::registry::catalog::{Instance, Node};

use super::Set;
use super::answer::{Lookup, Usable};
use super::name::Name;
use super::question::{QueryTarget, subject};
use super::record::{Data, Record, kind};

/// Names that are followed from one to the next.
const DEPTH: usize = 3;
/// Names of our own that are looked up for one answer, besides what it is about.
pub(super) const FOLLOWED_MAX: usize = 64;

/// What is registered as an address.
pub(super) enum Target {
    At(IpAddr),
    Named(Name),
    Nowhere,
}

impl Target {
    fn parse(text: &str) -> Target {
        match text.parse() {
            Ok(addr) => Target::At(addr),
            Err(_) => Name::parse(text).map_or(Target::Nowhere, Target::Named),
        }
    }

    pub(super) fn of_node(node: &Node) -> Target {
        match (node.gossip_addr(), node.info()) {
            (Some(addr), _) => Target::At(addr.ip()),
            (None, Some(info)) => Target::parse(&info.address),
            (None, None) => Target::Nowhere,
        }
    }

    pub(super) fn of(instance: &Instance<'_>) -> Target {
        match &*instance.service.address {
            "" => Target::of_node(instance.node),
            address => Target::parse(address),
        }
    }
}

/// Whether an address answers a question of this type.
const fn is_asked(kind: u16, addr: IpAddr) -> bool {
    match addr {
        IpAddr::V4(_) => matches!(kind, kind::A | kind::ANY),
        IpAddr::V6(_) => matches!(kind, kind::AAAA | kind::ANY),
    }
}

/// What was found, everything once: addresses of the family that was asked for, and the names of others that may
/// have some, as aliases.
pub(super) struct Reached {
    kind: u16,
    found: Vec<Data>,
    known: Set<Data>,
    /// The least TTL of all that led here.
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
    /// What is reached at a place; `depth` names led to it.
    fn reach(&self, place: Target, depth: usize, reached: &mut Reached) {
        match place {
            Target::At(addr) if is_asked(reached.kind, addr) => reached.put(Data::of(addr)),
            Target::Named(name) => match subject(self.zone, &name) {
                QueryTarget::Foreign | QueryTarget::Reverse(_) => reached.put(Data::Cname(name)),
                // Names may lead back to where they came from.
                subject if depth < DEPTH && reached.followed < FOLLOWED_MAX => {
                    reached.followed += 1;
                    self.follow(&subject, depth + 1, reached);
                }
                _ => {}
            },
            Target::At(_) | Target::Nowhere => {}
        }
    }

    /// What is reached under a name of the zone.
    pub(super) fn follow(&self, subject: &QueryTarget, depth: usize, reached: &mut Reached) {
        let node = match subject {
            QueryTarget::Service { name, tag } => {
                return self.follow_all(name, &self.instances(name, tag.as_deref()), depth, reached);
            }
            QueryTarget::Node(node) => self.catalog.node_in_any_spelling(node),
            QueryTarget::Server => self.catalog.node(&self.zone.agent),
            QueryTarget::Address(Some(addr)) => {
                reached.ttl = reached.ttl.min(self.config.node_ttl);
                return self.reach(Target::At(*addr), depth, reached);
            }
            _ => None,
        };
        if let Some(node) = node {
            self.follow_node(node, depth, reached);
        }
    }

    /// Where a node is reached.
    pub(super) fn follow_node(&self, node: &Node, depth: usize, reached: &mut Reached) {
        reached.ttl = reached.ttl.min(self.config.node_ttl);
        self.reach(Target::of_node(node), depth, reached);
    }

    /// Where instances of a service are reached.
    pub(super) fn follow_all(
        &self,
        service: &str,
        found: &[Usable<'_>],
        depth: usize,
        reached: &mut Reached,
    ) {
        reached.ttl = reached.ttl.min(self.config.service_ttl.of(service));
        for usable in found {
            self.reach(Target::of(&usable.instance), depth, reached);
            if reached.is_full {
                break;
            }
        }
    }

    /// The addresses of a name of the zone, of both families, as additional records. Names of others are left to who
    /// reads them.
    pub(super) fn addresses(&self, owner: &Name) -> impl Iterator<Item = Record> + use<> {
        let mut reached = Reached::new(kind::ANY, self.records_max);
        self.follow(&subject(self.zone, owner), 0, &mut reached);
        reached.records(owner).into_iter().filter(|record| !matches!(record.data, Data::Cname(_)))
    }
}
