//! Computes the answer to a DNS question from the catalog (`adapters/agent/docs/dns.md#records`).

use std::cell::{Cell, RefCell};
use std::net::IpAddr;

use tidings_agent_access::Caller;
use tidings_agent_config::DnsConfig;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::unix_time;
use tidings_core::registry::catalog::{Catalog, Instance, Node};
use tidings_core::registry::check::Health;

use super::host::{Host, Usable};
use super::listed::Listings;
use super::maps::Set;
use super::name::Name;
use super::question::{ListedTarget, QueryTarget, query_target};
use super::reach::{FOLLOWED_MAX, Reached, Target};
use super::record::{Data, Rcode, Record, Reply, kind};
use super::truncate::{RECORD_MIN, least};
use super::zone::{Domain, Zone};

/// Other agents listed in the zone's NS records.
const OTHER_SERVERS: usize = 2;
/// Meta data with this key prefix is served without its key.
const PLAIN: &str = "rfc1035-";

/// The result of a look-up.
#[derive(Debug)]
pub(super) enum Outcome {
    Reply(Reply),
    /// The question is for the recursors; without any, this is the reply.
    NotAuthoritative(Reply),
}

/// Whether this query type can be answered with an address.
pub(super) const fn is_address_query(kind: u16) -> bool {
    matches!(kind, kind::A | kind::AAAA | kind::ANY)
}

/// The SOA record of a domain.
pub(super) fn soa(domain: &Domain, config: &DnsConfig) -> Record {
    let soa = &config.soa;
    let now = unix_time::now().as_secs();
    let data = Data::Soa {
        server: domain.server.clone(),
        mail: domain.mail.clone(),
        // The serial wraps around.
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
    /// The domain of the question, which names in the answer use too.
    pub(super) domain: &'a Domain,
    pub(super) config: &'a DnsConfig,
    pub(super) caller: &'a Caller,
    /// `dns_config.zone_key`
    pub(super) zone_key: Option<&'a str>,
    /// `translate_wan_addrs`
    pub(super) translates: bool,
    /// Records that could ever fit into the answer.
    pub(super) records_max: usize,
    /// The prepared queries and remote names that have been looked up for this answer.
    pub(super) listings: &'a Listings,
    /// Collects the targets that registered addresses refer to, and that `listings` lacks.
    pub(super) missing: RefCell<Set<ListedTarget>>,
    /// A large service was skipped, so the result is invalid, and must be computed again as large work.
    pub(super) is_deferred: Cell<bool>,
}

impl Lookup<'_> {
    /// The complete answer to a question, before truncation.
    pub(super) fn answer(&self, name: &Name, kind: u16) -> Outcome {
        Outcome::Reply(match query_target(self.zone, name) {
            QueryTarget::Foreign => return Outcome::NotAuthoritative(Reply::failed(Rcode::Refused)),
            _ if self.is_refused(name) => Reply::failed(Rcode::Refused),
            _ if matches!(kind, kind::AXFR | kind::IXFR) => Reply::failed(Rcode::NotImp),
            QueryTarget::Reverse(addr) => return self.reverse(name, addr, kind),
            QueryTarget::Zone => self.apex(kind),
            QueryTarget::Between => self.nothing_of_this_type(),
            QueryTarget::Node(node) => {
                match self.catalog.node_in_any_spelling(&node).filter(|it| self.sees_node(it)) {
                    Some(node) => self.node(name, Host::Catalog(node), kind),
                    // Names of nodes may have dots.
                    None if self.sees_nodes_below(&node) => self.nothing_of_this_type(),
                    None => self.nothing(),
                }
            }
            QueryTarget::Service { name: service, tag, in_all_zones } => {
                self.service(name, &service, tag.as_deref(), in_all_zones, kind)
            }
            target @ (QueryTarget::Address(_) | QueryTarget::Server) => self.of_address(name, &target, kind),
            QueryTarget::Query(_) | QueryTarget::Nothing => self.nothing(),
        })
    }

    /// The reply for a name that stands for an address and nothing else.
    pub(super) fn of_address(&self, owner: &Name, target: &QueryTarget, kind: u16) -> Reply {
        let mut reached = Reached::new(kind, self.records_max);
        if is_address_query(kind) {
            self.follow(target, 0, &mut reached);
        }
        self.found(reached.records(owner))
    }

    /// NXDOMAIN: neither the name nor any below it exists.
    pub(super) fn nothing(&self) -> Reply {
        Reply::negative(Rcode::NxDomain, soa(self.domain, self.config))
    }

    /// NODATA: the name exists, but has no records of this type. Resolvers accept neither records of another type nor
    /// an empty answer without the SOA.
    pub(super) fn nothing_of_this_type(&self) -> Reply {
        Reply::negative(Rcode::NoError, soa(self.domain, self.config))
    }

    fn found(&self, answers: Vec<Record>) -> Reply {
        if answers.is_empty() { self.nothing_of_this_type() } else { Reply::of(answers) }
    }

    /// The records of the zone apex.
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

    /// The zone's name servers with their addresses: this agent, and others that serve DNS to other hosts.
    fn servers(&self) -> (Vec<Record>, Vec<Record>) {
        let agent = &self.zone.agent;
        let others = self.catalog.name_servers_from(agent).filter(|node| **node.name() != **agent);
        let named = |node: &Node| self.node_name(Host::Catalog(node)).filter(|_| self.sees_node(node));
        let mut servers: Vec<Name> = others.filter_map(named).take(OTHER_SERVERS).collect();
        if self.caller.sees_on(agent, "") {
            let own = self.catalog.node(agent).and_then(|node| self.node_name(Host::Catalog(node)));
            servers.push(own.unwrap_or_else(|| self.domain.server.clone()));
        }
        fastrand::shuffle(&mut servers);
        let ttl = self.config.node_ttl;
        let record =
            |name: &Name| Record { owner: self.domain.name.clone(), ttl, data: Data::Ns(name.clone()) };
        (servers.iter().map(record).collect(), servers.iter().flat_map(|name| self.addresses(name)).collect())
    }

    /// A reverse look-up. `None` is a partial address, which has no record but may have names below it.
    fn reverse(&self, owner: &Name, addr: Option<IpAddr>, kind: u16) -> Outcome {
        // The apex of the reverse zone is unknown, so there is no SOA record.
        let empty = Reply::of(Vec::new());
        let Some(addr) = addr else { return Outcome::NotAuthoritative(empty) };
        let node = || {
            let node = self.catalog.nodes_at(addr).find(|it| self.sees_node(it))?;
            self.node_name(Host::Catalog(node)).or_else(|| self.domain.address(addr))
        };
        let service = || {
            self.domain
                .service(&self.catalog.instances_at(addr).find(|it| self.sees_instance(it))?.service.name)
        };
        match node().or_else(service) {
            Some(name) if matches!(kind, kind::PTR | kind::ANY) => {
                let (owner, ttl) = (owner.clone(), self.config.node_ttl);
                Outcome::Reply(Reply::of(vec![Record { owner, ttl, data: Data::Ptr(name) }]))
            }
            Some(_) => Outcome::Reply(empty),
            None => Outcome::NotAuthoritative(Reply { rcode: Rcode::NxDomain, ..empty }),
        }
    }

    pub(super) fn node(&self, owner: &Name, node: Host<'_>, kind: u16) -> Reply {
        let mut answers = Vec::new();
        if is_address_query(kind) {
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

    /// A node's meta data as TXT records.
    fn texts<'b>(&self, owner: &'b Name, node: Host<'b>, ttl: u32) -> impl Iterator<Item = Record> + use<'b> {
        node.meta().map(move |(key, value)| {
            let text = if key.starts_with(PLAIN) { value.to_owned() } else { format!("{key}={value}") };
            Record { owner: owner.clone(), ttl, data: Data::Txt(text) }
        })
    }

    fn service(
        &self,
        owner: &Name,
        service: &str,
        tag: Option<&str>,
        in_all_zones: bool,
        kind: u16,
    ) -> Reply {
        let found = self.instances(service, tag, in_all_zones, kind);
        if found.is_empty() {
            let tags = self.healthy(service).flat_map(|(instance, _)| &instance.service.tags);
            return self.no_instances(service, tag, tags.map(|tag| tag.to_lowercase()));
        }
        self.of_instances(owner, &found, self.config.service_ttl.of(service), kind)
    }

    /// The reply for a name without instances. `tags`: those of the service's usable instances, in lower case.
    pub(super) fn no_instances(
        &self,
        service: &str,
        tag: Option<&str>,
        mut tags: impl Iterator<Item = String>,
    ) -> Reply {
        let between = match tag {
            // Tags may have dots.
            Some(end) => tags.any(|tag| tag.strip_suffix(end).is_some_and(|before| before.ends_with('.'))),
            // `_web._tcp` lies below `_tcp`.
            None => service.starts_with('_'),
        };
        if between { self.nothing_of_this_type() } else { self.nothing() }
    }

    /// The records of these instances, in their order.
    pub(super) fn of_instances(&self, owner: &Name, found: &[Usable<'_>], ttl: u32, kind: u16) -> Reply {
        if kind == kind::SRV {
            return self.locations(owner, found, ttl);
        }
        if !is_address_query(kind) {
            return self.nothing_of_this_type();
        }
        let mut reached = Reached::new(kind, self.records_max);
        reached.reserve(found.len());
        self.follow_all(ttl, found, 0, &mut reached);
        let shortened = reached.is_full;
        let mut answers = reached.records(owner);
        answers.truncate(self.config.a_record_limit.unwrap_or(usize::MAX));
        Reply { counted: true, shortened, ..self.found(answers) }
    }

    /// The worst health with which an instance is served.
    pub(super) const fn worst_health(&self) -> Health {
        if self.config.only_passing { Health::Passing } else { Health::Warning }
    }

    fn healthy(&self, service: &str) -> impl Iterator<Item = (Instance<'_>, Health)> {
        if self.catalog.instance_count(service) > bulk::ITEMS && !bulk::is_running() {
            self.is_deferred.set(true);
        }
        let all = self.catalog.service(service).take_while(|_| !self.is_deferred.get());
        let all = all.filter(|it| self.sees_instance(it)).map(|it| (it, it.health()));
        all.filter(|(_, health)| *health <= self.worst_health())
    }

    /// The instances of a service that may be used, shuffled.
    pub(super) fn instances(
        &self,
        service: &str,
        tag: Option<&str>,
        in_all_zones: bool,
        kind: u16,
    ) -> Vec<Usable<'_>> {
        let tagged = |(instance, _): &(Instance<'_>, Health)| {
            tag.is_none_or(|tag| instance.service.tags.iter().any(|own| own.to_lowercase() == tag))
        };
        let usable =
            self.healthy(service).filter(tagged).map(|(instance, health)| Usable::of(instance, health));
        let mut found: Vec<_> = usable.collect();
        let own =
            QueryTarget::Service { name: service.to_owned(), tag: tag.map(str::to_owned), in_all_zones };
        found
            .iter_mut()
            .for_each(|it| it.drop_circular_address(|name| query_target(self.zone, name).is_same_as(&own)));
        if !in_all_zones {
            self.prefer_own_zone(&mut found, kind);
        }
        fastrand::shuffle(&mut found);
        found
    }

    /// An SRV record per instance, with the targets' addresses and the nodes' TXT records, without duplicates.
    fn locations(&self, owner: &Name, found: &[Usable<'_>], ttl: u32) -> Reply {
        let expected = found.len().min(self.records_max);
        let mut reply = Reply { counted: true, ..Reply::of(Vec::with_capacity(expected)) };
        let (mut known, mut targets, mut nodes) = (Set::default(), Set::default(), Set::default());
        reply.additionals.reserve(expected);
        known.reserve(expected);
        targets.reserve(expected);
        nodes.reserve(expected);
        let (mut followed, mut room) = (0, self.records_max * RECORD_MIN);
        for usable in found {
            let Usable { host, port, weight, .. } = *usable;
            let Some((target, target_addr)) = self.target(usable) else { continue };
            // Any number can be registered as a port.
            let port = u16::try_from(port).unwrap_or(0);
            if !known.insert((target.clone(), port, weight)) {
                continue;
            }
            let data = Data::Srv { weight, port, target: target.clone() };
            let record = Record { owner: owner.clone(), ttl, data };
            let least = least(&record);
            if least > room {
                // Further records cannot fit.
                reply.shortened = true;
                break;
            }
            room -= least;
            reply.answers.push(record);
            if targets.insert(target.clone()) {
                match target_addr {
                    Some(addr) => {
                        // A name that encodes an address has only that one.
                        let is_node = || self.node_name(host).is_some_and(|name| name == target);
                        let mut all = host.tagged(self.is_translated(host));
                        if all != [None; 2] && !is_node() {
                            all = [None; 2];
                        }
                        all[usize::from(addr.is_ipv6())].get_or_insert(addr);
                        let record = |addr| Record { owner: target.clone(), ttl, data: Data::of(addr) };
                        reply.additionals.extend(all.into_iter().flatten().map(record));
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
                && nodes.insert(host.name())
                && let Some(owner) = self.node_name(host)
            {
                reply.additionals.extend(self.texts(&owner, host, ttl));
            }
        }
        if reply.answers.is_empty() {
            return self.nothing_of_this_type();
        }
        reply
    }

    /// An instance's SRV target, and its address if known.
    fn target(&self, instance: &Usable<'_>) -> Option<(Name, Option<IpAddr>)> {
        let own = !instance.address.is_empty();
        match instance.target() {
            Target::At(addr) if own => Some((self.domain.address(addr)?, Some(addr))),
            Target::At(addr) => match self.node_name(instance.host) {
                Some(name) => Some((name, Some(addr))),
                None => {
                    // This is the address that the node's name would have resolved to.
                    let tagged = instance.host.tagged(self.is_translated(instance.host));
                    let addr = tagged[usize::from(addr.is_ipv6())].unwrap_or(addr);
                    Some((self.domain.address(addr)?, Some(addr)))
                }
            },
            Target::Named(name) => Some((name, None)),
            Target::Nowhere => None,
        }
    }
}
