//! What is answered to a question: a function of the catalog
//! (`adapters/agent/docs/dns.md#records`).

use std::net::IpAddr;
use std::time::{SystemTime, UNIX_EPOCH};

use tidings_core::registry::catalog::{Catalog, Instance, Node};
use tidings_core::registry::check::Health;

use super::Set;
use super::name::Name;
use super::question::{QueryTarget, subject};
use super::reach::{FOLLOWED_MAX, Reached, Target};
use super::record::{Data, Rcode, Record, Reply, kind};
use super::truncate::{RECORD_MIN, least};
use super::zone::{Domain, Zone};
use crate::config::DnsConfig;
use crate::rng::SharedRng;

/// Agents that are named as servers of the zone, besides the one that answers.
const OTHER_SERVERS: usize = 2;
/// What every agent says of itself.
const SEGMENT: &str = "consul-network-segment=";
/// What nodes say with such names is told without the name.
const PLAIN: &str = "rfc1035-";

/// What is to be done about a question.
#[derive(Debug)]
pub(super) enum Outcome {
    Reply(Reply),
    /// It is not ours to answer, but perhaps others can; without others this is the answer.
    NotAuthoritative(Reply),
}

/// An instance that may be used, and how it fares.
pub(super) struct Usable<'a> {
    pub(super) instance: Instance<'a>,
    health: Health,
}

/// Whether a question of this type asks for what may stand for an address.
pub(super) const fn asks_for_address(kind: u16) -> bool {
    matches!(kind, kind::A | kind::AAAA | kind::ANY)
}

/// The SOA record of a domain.
pub(super) fn soa(domain: &Domain, config: &DnsConfig) -> Record {
    let soa = &config.soa;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let data = Data::Soa {
        server: domain.server.clone(),
        mail: domain.mail.clone(),
        // Counted in a circle.
        serial: now as u32,
        refresh: soa.refresh,
        retry: soa.retry,
        expire: soa.expire,
        min_ttl: soa.min_ttl,
    };
    Record { owner: domain.name.clone(), ttl: soa.min_ttl, data }
}

/// All that an answer is computed from.
pub(super) struct Lookup<'a> {
    pub(super) catalog: &'a Catalog,
    pub(super) zone: &'a Zone,
    /// Where the names lie that are told: the domain of the question.
    pub(super) domain: &'a Domain,
    pub(super) config: &'a DnsConfig,
    pub(super) dice: &'a SharedRng,
    /// Records that could ever fit into the answer.
    pub(super) records_max: usize,
}

impl Lookup<'_> {
    /// The answer to a question, everything that belongs to it.
    pub(super) fn answer(&self, name: &Name, kind: u16) -> Outcome {
        Outcome::Reply(match subject(self.zone, name) {
            QueryTarget::Foreign => return Outcome::NotAuthoritative(Reply::failed(Rcode::Refused)),
            _ if matches!(kind, kind::AXFR | kind::IXFR) => Reply::failed(Rcode::NotImp),
            QueryTarget::Reverse(addr) => return self.reverse(name, addr, kind),
            QueryTarget::Zone => self.apex(kind),
            QueryTarget::Between => self.nothing_of_this_type(),
            QueryTarget::Node(node) => match self.catalog.node_in_any_spelling(&node) {
                Some(node) => self.node(name, node, kind),
                // Names of nodes may have dots.
                None if self.catalog.has_nodes_below(&node) => self.nothing_of_this_type(),
                None => self.nothing(),
            },
            QueryTarget::Service { name: service, tag } => self.service(name, &service, tag.as_deref(), kind),
            subject @ (QueryTarget::Address(_) | QueryTarget::Server) => {
                let mut reached = Reached::new(kind, self.records_max);
                if asks_for_address(kind) {
                    self.follow(&subject, 0, &mut reached);
                }
                self.found(reached.records(name))
            }
            QueryTarget::Nothing => self.nothing(),
        })
    }

    /// There is no such name, and none below it.
    fn nothing(&self) -> Reply {
        Reply::negative(Rcode::NxDomain, soa(self.domain, self.config))
    }

    /// The name is there, but has no such records. Resolvers take nothing else for that: neither records of another
    /// type nor an answer that does not say whose it is.
    fn nothing_of_this_type(&self) -> Reply {
        Reply::negative(Rcode::NoError, soa(self.domain, self.config))
    }

    fn found(&self, answers: Vec<Record>) -> Reply {
        if answers.is_empty() { self.nothing_of_this_type() } else { Reply::of(answers) }
    }

    /// What the zone says of itself.
    fn apex(&self, kind: u16) -> Reply {
        match kind {
            kind::SOA => {
                let (authorities, additionals) = self.servers();
                Reply { authorities, additionals, ..Reply::of(vec![soa(self.domain, self.config)]) }
            }
            kind::NS | kind::ANY => {
                let (mut answers, additionals) = self.servers();
                answers.extend((kind == kind::ANY).then(|| soa(self.domain, self.config)));
                Reply { additionals, ..Reply::of(answers) }
            }
            _ => self.nothing_of_this_type(),
        }
    }

    /// The zone's name servers with their addresses: this agent, and others that answer from outside.
    fn servers(&self) -> (Vec<Record>, Vec<Record>) {
        let agent = &self.zone.agent;
        let others = self.catalog.name_servers_from(agent).filter(|node| **node.name() != **agent);
        let named = |node: &Node| self.domain.node(node.name());
        let mut servers: Vec<Name> = others.filter_map(named).take(OTHER_SERVERS).collect();
        servers.extend(self.domain.node(agent));
        self.dice.shuffle(&mut servers);
        let ttl = self.config.node_ttl;
        let record =
            |name: &Name| Record { owner: self.domain.name.clone(), ttl, data: Data::Ns(name.clone()) };
        (servers.iter().map(record).collect(), servers.iter().flat_map(|name| self.addresses(name)).collect())
    }

    /// The name of what is at an address. Only a whole address can have one; `None` has names below it, perhaps.
    fn reverse(&self, owner: &Name, addr: Option<IpAddr>, kind: u16) -> Outcome {
        // Where the zone begins that this would be in is not known here, so that no SOA record can say it.
        let empty = Reply::of(Vec::new());
        let Some(addr) = addr else { return Outcome::NotAuthoritative(empty) };
        let node = || self.domain.node(self.catalog.nodes_at(addr).next()?.name());
        let service = || self.domain.service(&self.catalog.instances_at(addr).next()?.service.name);
        match node().or_else(service) {
            Some(name) if matches!(kind, kind::PTR | kind::ANY) => {
                let (owner, ttl) = (owner.clone(), self.config.node_ttl);
                Outcome::Reply(Reply::of(vec![Record { owner, ttl, data: Data::Ptr(name) }]))
            }
            Some(_) => Outcome::Reply(empty),
            None => Outcome::NotAuthoritative(Reply { rcode: Rcode::NxDomain, ..empty }),
        }
    }

    fn node(&self, owner: &Name, node: &Node, kind: u16) -> Reply {
        let mut answers = Vec::new();
        if asks_for_address(kind) {
            let mut reached = Reached::new(kind, self.records_max);
            self.follow_node(node, 0, &mut reached);
            answers = reached.records(owner);
        }
        let texts = || self.texts(owner, node, self.config.node_ttl);
        if matches!(kind, kind::TXT | kind::ANY) {
            answers.extend(texts());
        }
        let mut reply = self.found(answers);
        if matches!(kind, kind::A | kind::AAAA) && self.config.node_meta_txt && !reply.answers.is_empty() {
            reply.additionals = texts().collect();
        }
        reply
    }

    /// What a node says of itself.
    fn texts<'b>(&self, owner: &'b Name, node: &'b Node, ttl: u32) -> impl Iterator<Item = Record> + use<'b> {
        let own = node.member().is_some().then(|| SEGMENT.to_owned());
        let meta = node.info().map_or(&[][..], |info| &info.meta).iter().map(|(key, value)| {
            if key.starts_with(PLAIN) { value.to_string() } else { format!("{key}={value}") }
        });
        own.into_iter().chain(meta).map(move |text| Record {
            owner: owner.clone(),
            ttl,
            data: Data::Txt(text),
        })
    }

    fn service(&self, owner: &Name, service: &str, tag: Option<&str>, kind: u16) -> Reply {
        let found = self.instances(service, tag);
        if found.is_empty() {
            let between = match tag {
                // Tags may have dots.
                Some(tag) => self.has_tags_below(service, tag),
                // `_web._tcp` lies below `_tcp`.
                None => service.starts_with('_'),
            };
            return if between { self.nothing_of_this_type() } else { self.nothing() };
        }
        if kind == kind::SRV {
            return self.locations(owner, &found, self.config.service_ttl.of(service));
        }
        if !asks_for_address(kind) {
            return self.nothing_of_this_type();
        }
        let mut reached = Reached::new(kind, self.records_max);
        self.follow_all(service, &found, 0, &mut reached);
        let shortened = reached.is_full;
        let mut answers = reached.records(owner);
        answers.truncate(self.config.a_record_limit.unwrap_or(usize::MAX));
        Reply { counted: true, shortened, ..self.found(answers) }
    }

    /// Whether an instance that may be used has a tag that ends in a dot and this.
    fn has_tags_below(&self, service: &str, end: &str) -> bool {
        let below = |tag: &str| tag.strip_suffix(end).is_some_and(|before| before.ends_with('.'));
        let found = self.instances(service, None);
        found.iter().any(|usable| usable.instance.service.tags.iter().any(|tag| below(&tag.to_lowercase())))
    }

    /// The instances of a service that may be used, shuffled.
    pub(super) fn instances(&self, service: &str, tag: Option<&str>) -> Vec<Usable<'_>> {
        let worst = if self.config.only_passing { Health::Passing } else { Health::Warning };
        let tagged = |instance: &Instance<'_>| {
            tag.is_none_or(|tag| instance.service.tags.iter().any(|own| own.to_lowercase() == tag))
        };
        let instances = self.catalog.service(service).filter(tagged);
        let usable = instances.map(|instance| Usable { health: instance.health(), instance });
        let mut found: Vec<_> = usable.filter(|usable| usable.health <= worst).collect();
        self.dice.shuffle(&mut found);
        found
    }

    /// An SRV record of each instance; with them the addresses of what they name, and what their
    /// nodes say of themselves. Everything once.
    fn locations(&self, owner: &Name, found: &[Usable<'_>], ttl: u32) -> Reply {
        let mut reply = Reply { counted: true, ..Reply::of(Vec::new()) };
        let (mut known, mut targets, mut nodes) = (Set::default(), Set::default(), Set::default());
        let (mut followed, mut room) = (0, self.records_max * RECORD_MIN);
        for usable in found {
            let Usable { instance, health } = usable;
            let Some((target, place)) = self.target(instance) else { continue };
            let weights = instance.service.weights;
            let weight = if *health == Health::Passing { weights.passing } else { weights.warning };
            // Any number can be registered as a port.
            let port = u16::try_from(instance.service.port).unwrap_or(0);
            if !known.insert((target.clone(), port, weight)) {
                continue;
            }
            let data = Data::Srv { weight, port, target: target.clone() };
            let record = Record { owner: owner.clone(), ttl, data };
            let least = least(&record);
            if least > room {
                // Whatever else there is, there is no place for it.
                reply.shortened = true;
                break;
            }
            room -= least;
            reply.answers.push(record);
            if targets.insert(target.clone()) {
                match place {
                    Some(addr) => {
                        reply.additionals.push(Record { owner: target, ttl, data: Data::of(addr) });
                    }
                    None if followed < FOLLOWED_MAX => {
                        followed += 1;
                        reply.additionals.extend(self.addresses(&target));
                    }
                    None => {}
                }
            }
            if self.config.node_meta_txt
                && reply.additionals.len() < self.records_max
                && nodes.insert(instance.node.name())
                && let Some(owner) = self.domain.node(instance.node.name())
            {
                reply.additionals.extend(self.texts(&owner, instance.node, ttl));
            }
        }
        if reply.answers.is_empty() {
            return self.nothing_of_this_type();
        }
        reply
    }

    /// What an SRV record of an instance names, and its address if that is known.
    fn target(&self, instance: &Instance<'_>) -> Option<(Name, Option<IpAddr>)> {
        let own = !instance.service.address.is_empty();
        match Target::of(instance) {
            Target::At(addr) if own => Some((self.domain.address(addr)?, Some(addr))),
            Target::At(addr) => {
                // A node whose name is none in the DNS still has an address.
                let name = self.domain.node(instance.node.name()).or_else(|| self.domain.address(addr))?;
                Some((name, Some(addr)))
            }
            Target::Named(name) => Some((name, None)),
            Target::Nowhere => None,
        }
    }
}
