//! From the bytes of a question to those of its answer.

use std::cell::RefCell;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use tidings_agent_access::{Caller, Credentials, Gate, Scope};
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::DnsConfig;
use tidings_agent_member::dns_status::counts::{Counts, QueryKind};
use tidings_agent_member::lookup::Lookups;
use tidings_agent_member::lookup::near::Source;
use tidings_agent_runtime::threads::bulk;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::answer::{Lookup, Outcome, is_address_query, soa};
use super::encode::Style;
use super::listed::{self, Client, Listing, Listings};
use super::name::Name;
use super::question::{ListedTarget, listed_target};
use super::reach::FOLLOWED_MAX;
use super::record::{Data, Rcode, Record, Reply, kind};
use super::recursor::{Failure, Recursors};
use super::request::{Parsed, Request, parse};
use super::truncate::{SizeLimit, Transport, fitted};
use super::zone::{Domain, Zone};

/// Maximum external names resolved for one answer.
const FOREIGN_MAX: usize = 8;

/// Answers questions from the catalog, or through the recursors.
#[derive(Clone)]
pub(super) struct Responder {
    pub(super) directory: LiveCatalog,
    pub(super) zone: Zone,
    pub(super) config: DnsConfig,
    /// `dns_config.zone_key`
    pub(super) zone_key: Option<String>,
    pub(super) recursors: Arc<Recursors>,
    pub(super) counts: Arc<Counts>,
    /// `None` for a server without an agent.
    pub(super) lookups: Option<Arc<Lookups>>,
    pub(super) gate: Gate,
}

/// What is to be sent back.
pub(super) enum Response {
    /// The message is not a query: it is dropped.
    Nothing,
    Ready(Vec<u8>),
    /// The answer must wait for the recursors, or for the catalog's first sync.
    Later(PendingQuestion),
}

/// A question that cannot be answered at once.
pub(super) struct PendingQuestion {
    request: Request,
    transport: Transport,
    client: IpAddr,
    known: Resolution,
}

impl PendingQuestion {
    pub(super) const fn is_large(&self) -> bool {
        matches!(self.known, Resolution::Large)
    }

    /// Where the client is. A subnet with an empty prefix means that the client withholds it (RFC 7871, section 7.1.2).
    fn source(&self) -> Source {
        match self.request.edns.as_ref().and_then(|edns| edns.subnet) {
            Some((addr, prefix @ 1..)) => Source::subnet(addr, prefix),
            _ => Source::address(self.client),
        }
    }
}

/// How far a question was resolved locally.
enum Resolution {
    /// The catalog is not synced yet.
    Early,
    /// The answer involves a large service.
    Large,
    /// The question is for the recursors. This is the reply if they all send it back.
    NotAuthoritative(Reply),
    /// The name is that of a prepared query, or lies in a remote datacenter.
    Listed(ListedTarget),
    /// The reply lacks the addresses of these prepared queries and remote names, which are registered as addresses.
    Partial(Reply, Vec<ListedTarget>),
    /// Complete except for external names.
    Reply(Reply),
}

impl Responder {
    /// Answers as far as that can be done at once.
    pub(super) fn respond(&self, bytes: &[u8], transport: Transport, client: IpAddr) -> Response {
        let request = match parse(bytes) {
            Parsed::Nothing => return Response::Nothing,
            Parsed::Refused(head) => {
                self.counts.count(QueryKind::Refused);
                return Response::Ready(head.to_vec());
            }
            Parsed::Request(request) => request,
        };
        let reverse = request.kind == kind::PTR;
        let (response, counted) = self.answered(request, transport, client, Self::record);
        let usual = if reverse { QueryKind::Address } else { QueryKind::Name };
        self.counts.count(counted.unwrap_or(usual));
        response
    }

    /// `is_denied`: ACLs have made the query fail.
    fn record(&self, caller: &Caller, name: &Name, is_denied: bool) {
        super::authorize::record(caller, name);
        if is_denied {
            self.counts.count_denied();
        }
    }

    /// The answer to a question, and its metrics category if it was not answered from the catalog.
    pub(super) fn answered(
        &self,
        request: Request,
        transport: Transport,
        client: IpAddr,
        record: impl FnOnce(&Self, &Caller, &Name, bool),
    ) -> (Response, Option<QueryKind>) {
        if request.edns.as_ref().is_some_and(|edns| edns.version > 0) {
            let refusal = self.ready(&request, transport, Reply::failed(Rcode::BadVers));
            return (refusal, Some(QueryKind::Refused));
        }
        let caller = &self.gate.identify_for(self.gate.or_default_token(Credentials::DNS), Scope::Discovery);
        // Before the lookup, because another thread may fill the catalog and declare it ready in between.
        let is_early = !self.directory.is_ready();
        let domain = self.zone.domain_of(&request.name);
        let found = self.with_lookup((&request, transport), caller, domain, &Listings::default(), |lookup| {
            lookup.answer(&request.name, request.kind)
        });
        let others = !self.recursors.is_empty();
        let later = |request, known| Response::Later(PendingQuestion { request, transport, client, known });
        let Some((outcome, missing)) = found else { return (later(request, Resolution::Large), None) };
        let is_unchecked =
            caller.is_rejected() && caller.unavailable().is_some() || caller.bypasses_servers();
        let is_denied = matches!(&outcome, Outcome::Reply(it) if is_unchecked || it.rcode == Rcode::Refused);
        record(self, caller, &request.name, is_denied);
        match outcome {
            // Resolvers would cache the claim that a name does not exist.
            Outcome::Reply(_) if is_unchecked => {
                (self.ready(&request, transport, Reply::failed(Rcode::ServFail)), None)
            }
            Outcome::NotAuthoritative(reply) if is_unchecked && !others && reply.rcode == Rcode::NxDomain => {
                (self.ready(&request, transport, Reply::failed(Rcode::ServFail)), None)
            }
            Outcome::Reply(_) if is_early => (later(request, Resolution::Early), None),
            Outcome::Reply(reply) if reply.rcode == Rcode::NxDomain => match self.listed(&request.name) {
                Some(listed) => (later(request, listed), None),
                None => (self.ready(&request, transport, reply), None),
            },
            Outcome::Reply(reply) if !missing.is_empty() => {
                (later(request, Resolution::Partial(reply, missing)), None)
            }
            Outcome::Reply(reply) if others && self.foreign(&reply, request.kind).next().is_some() => {
                (later(request, Resolution::Reply(reply)), None)
            }
            Outcome::Reply(reply) => (self.ready(&request, transport, reply), None),
            Outcome::NotAuthoritative(_) if self.recursors.loops.intercept_probe(&request.name) => {
                (self.ready(&request, transport, Reply::failed(Rcode::NxDomain)), Some(QueryKind::Others))
            }
            Outcome::NotAuthoritative(reply) if others => {
                (later(request, Resolution::NotAuthoritative(reply)), Some(QueryKind::Others))
            }
            // The address of a reverse lookup may belong to a node that this agent does not know yet.
            Outcome::NotAuthoritative(reply) if reply.rcode == Rcode::NxDomain && is_early => {
                (later(request, Resolution::Early), None)
            }
            Outcome::NotAuthoritative(reply) => {
                let counted = (reply.rcode == Rcode::Refused).then_some(QueryKind::Refused);
                (self.ready(&request, transport, reply), counted)
            }
        }
    }

    /// Computes a result from the catalog and `listings`. Also returns the targets that were needed but not listed.
    /// `None`: the call must be repeated as large work.
    fn with_lookup<T>(
        &self,
        (request, transport): (&Request, Transport),
        caller: &Caller,
        domain: &Domain,
        listings: &Listings,
        compute: impl FnOnce(&Lookup<'_>) -> T,
    ) -> Option<(T, Vec<ListedTarget>)> {
        let (catalog, records_max) = (&self.directory.snapshot(), self.room(request, transport).records());
        let (zone, config, missing) = (&self.zone, &self.config, RefCell::default());
        let lookup = Lookup {
            catalog,
            zone,
            domain,
            config,
            caller,
            zone_key: self.zone_key.as_deref(),
            translates: self.lookups.as_ref().is_some_and(|it| it.federation.translates()),
            records_max,
            listings,
            missing,
            is_deferred: false.into(),
        };
        let result = compute(&lookup);
        let missing = lookup.missing.take().into_iter().filter(|target| self.may_exist(target));
        (!lookup.is_deferred.get()).then(|| (result, missing.collect()))
    }

    /// Whether a lookup could find the target.
    fn may_exist(&self, (datacenter, _): &ListedTarget) -> bool {
        self.lookups.as_ref().is_some_and(|lookups| {
            let federation = &lookups.federation;
            datacenter.as_ref().is_none_or(|name| !federation.is_settled() || federation.knows(name))
        })
    }

    /// How a name that the catalog lacks may still exist.
    fn listed(&self, name: &Name) -> Option<Resolution> {
        listed_target(&self.zone, name).filter(|target| self.may_exist(target)).map(Resolution::Listed)
    }

    /// The reply to a question that needs lookups: for the `queried` name itself, for the `missing` targets of
    /// registered addresses, and for the targets that their results refer to in turn.
    async fn reply_from_lookups(
        &self,
        pending: &PendingQuestion,
        queried: Option<&ListedTarget>,
        mut missing: Vec<ListedTarget>,
    ) -> Reply {
        let Some(lookups) = &self.lookups else { return Reply::failed(Rcode::ServFail) };
        let caller = self.gate.identify_for(self.gate.or_default_token(Credentials::DNS), Scope::Discovery);
        let client = Client { caller, source: pending.source(), deadline: Instant::now() + listed::TIMEOUT };
        let mut listings = Listings::default();
        if let Some(target @ (datacenter, _)) = queried {
            listings.insert(target.clone(), listed::look_up(lookups, &client, target).await);
            if datacenter.is_none() {
                super::authorize::record(&client.caller, &pending.request.name);
            }
        }
        loop {
            missing.truncate(FOLLOWED_MAX - listings.len());
            listed::look_up_all(lookups, &client, missing, &mut listings).await;
            let compute = || self.reply_from_listings(pending, &client.caller, queried, &listings);
            let (reply, more) = match compute() {
                Some(found) => found,
                None => bulk::run(compute).await.expect("large work defers nothing"),
            };
            if more.is_empty() || listings.len() >= FOLLOWED_MAX {
                // Resolvers would cache an empty answer, although the addresses may exist.
                let has_failed = listings.values().any(|listing| matches!(listing, Err(Rcode::ServFail)));
                if reply.answers.is_empty() {
                    return if has_failed { Reply::failed(Rcode::ServFail) } else { reply };
                }
                let depends_on_subnet =
                    listings.values().any(|it| matches!(it, Ok(Listing::Execution(it)) if it.is_near_client));
                return Reply { depends_on_subnet, ..reply };
            }
            missing = more;
        }
    }

    /// The reply as far as `listings` allow, and the targets that are still missing.
    fn reply_from_listings(
        &self,
        PendingQuestion { request, transport, .. }: &PendingQuestion,
        caller: &Caller,
        queried: Option<&ListedTarget>,
        listings: &Listings,
    ) -> Option<(Reply, Vec<ListedTarget>)> {
        let (question, domain) = ((request, *transport), self.zone.domain_of(&request.name));
        let Some(((datacenter, target), listing)) = queried.and_then(|target| listings.get_key_value(target))
        else {
            return self.with_lookup(question, caller, domain, listings, |lookup| {
                let (Outcome::Reply(reply) | Outcome::NotAuthoritative(reply)) =
                    lookup.answer(&request.name, request.kind);
                reply
            });
        };
        let listing = match listing {
            Ok(listing) => listing,
            Err(Rcode::NxDomain) => {
                return Some((Reply::negative(Rcode::NxDomain, soa(domain, &self.config)), Vec::new()));
            }
            Err(rcode) => return Some((Reply::failed(*rcode), Vec::new())),
        };
        let datacenter = match listing {
            Listing::Execution(execution) => &execution.datacenter,
            _ => datacenter.as_ref().unwrap_or(&self.zone.datacenter),
        };
        let Some(domain) = domain.of_datacenter(datacenter) else {
            return Some((Reply::failed(Rcode::ServFail), Vec::new()));
        };
        self.with_lookup(question, caller, &domain, listings, |lookup| {
            lookup.listed(&request.name, request.kind, target, listing)
        })
    }

    fn ready(&self, request: &Request, transport: Transport, reply: Reply) -> Response {
        Response::Ready(self.written(request, transport, reply))
    }

    fn room(&self, request: &Request, transport: Transport) -> SizeLimit {
        SizeLimit::of(request, transport, &self.config)
    }

    fn written(&self, request: &Request, transport: Transport, reply: Reply) -> Vec<u8> {
        let recursion = !self.recursors.is_empty();
        let style = Style { compress: self.config.compression, recursion, question: true };
        let reply = reply.with_one_alias();
        fitted(request, &reply, self.room(request, transport), style, self.config.truncation)
    }

    /// The answer from the catalog alone, when too many questions wait for other servers.
    pub(super) fn alone(&self, pending: PendingQuestion) -> Vec<u8> {
        let PendingQuestion { request, transport, known, .. } = pending;
        let reply = match known {
            Resolution::Reply(reply) => reply,
            Resolution::Partial(reply, _) if !reply.answers.is_empty() => reply,
            _ => Reply::failed(Rcode::ServFail),
        };
        self.written(&request, transport, reply)
    }

    /// Waits for the catalog's first sync, and queries the recursors. Late results are left out.
    pub(super) async fn finish(&self, mut pending: PendingQuestion) -> Vec<u8> {
        while let Resolution::Early | Resolution::Large = pending.known {
            if self.directory.check_ready().await.is_err() {
                return self.alone(pending);
            }
            let is_large = pending.is_large();
            match bulk::run_if(is_large, || {
                self.answered(pending.request, pending.transport, pending.client, Self::record).0
            })
            .await
            {
                Response::Later(later) => pending = later,
                Response::Ready(answer) => return answer,
                Response::Nothing => return Vec::new(),
            }
        }
        let looked_up = match &pending.known {
            Resolution::Listed(target) => {
                Some(self.reply_from_lookups(&pending, Some(target), Vec::new()).await)
            }
            Resolution::Partial(_, missing) => {
                Some(self.reply_from_lookups(&pending, None, missing.clone()).await)
            }
            _ => None,
        };
        if let Some(reply) = looked_up {
            let is_complete =
                self.recursors.is_empty() || self.foreign(&reply, pending.request.kind).next().is_none();
            pending.known = Resolution::Reply(reply);
            if is_complete {
                return self.alone(pending);
            }
        }
        match &mut pending.known {
            Resolution::Early | Resolution::Large | Resolution::Listed(_) | Resolution::Partial(..) => {
                self.alone(pending)
            }
            Resolution::NotAuthoritative(reply) => {
                let (request, transport) = (&pending.request, pending.transport);
                match self.recursors.forward(request, transport, self.room(request, transport)).await {
                    Ok(answer) => answer,
                    Err(Failure::Looped) => self.written(request, transport, reply.clone()),
                    Err(Failure::Unavailable) => self.alone(pending),
                }
            }
            Resolution::Reply(reply) => {
                self.complete(reply, &pending.request).await;
                self.alone(pending)
            }
        }
    }

    /// The external names in a reply that still lack addresses.
    fn foreign<'a>(&'a self, reply: &'a Reply, kind: u16) -> impl Iterator<Item = &'a Name> {
        let needs_addresses = is_address_query(kind) || kind == kind::SRV;
        let named = reply.answers.iter().filter_map(move |record| match &record.data {
            Data::Cname(name) | Data::Srv { target: name, .. } if needs_addresses => Some(name),
            _ => None,
        });
        named.filter(|name| self.zone.labels_before(name).is_none()).take(FOREIGN_MAX)
    }

    /// Adds the addresses of external names: as additional records for SRV, otherwise under the queried name.
    async fn complete(&self, reply: &mut Reply, request: &Request) {
        let mut names: Vec<Name> = Vec::new();
        for name in self.foreign(reply, request.kind) {
            if !names.contains(name) {
                names.push(name.clone());
            }
        }
        let (found, all) = self.resolve(names, request.kind).await;
        if request.kind == kind::SRV {
            for record in found {
                if !reply.additionals.contains(&record) {
                    reply.additionals.push(record);
                }
            }
            return;
        }
        // Records of one name and type have one TTL (RFC 2181, section 5.2).
        let ttl = found.iter().chain(&reply.answers).map(|record| record.ttl).min().unwrap_or(0);
        for record in found.into_iter().filter(Record::is_address) {
            let record = Record { owner: request.name.clone(), ttl, data: record.data };
            if !reply.answers.iter().any(|known| known.data == record.data) {
                reply.answers.push(record);
            }
        }
        let answered = reply.answers.iter().any(Record::is_address);
        // If no recursor responds, a CNAME is more useful than an empty answer.
        if answered || all {
            reply.answers.retain(|record| !matches!(record.data, Data::Cname(_)));
        }
        if answered {
            reply.answers.iter_mut().for_each(|record| record.ttl = ttl);
        }
        if reply.counted {
            reply.answers.truncate(self.config.a_record_limit.unwrap_or(usize::MAX));
        }
        if reply.answers.is_empty() {
            let domain = self.zone.domain_of(&request.name);
            *reply = Reply::negative(Rcode::NoError, soa(domain, &self.config));
        }
    }

    /// Resolves names concurrently. Returns their records, and whether all queries were answered.
    async fn resolve(&self, names: Vec<Name>, query_type: u16) -> (Vec<Record>, bool) {
        let kinds: &[u16] =
            if matches!(query_type, kind::A | kind::AAAA) { &[query_type] } else { &[kind::A, kind::AAAA] };
        let mut questions = JoinSet::new();
        for name in names {
            for kind in kinds {
                let (recursors, name, kind) = (Arc::clone(&self.recursors), name.clone(), *kind);
                questions.spawn(async move { recursors.resolve(&name, kind).await });
            }
        }
        let (mut found, mut all) = (Vec::new(), true);
        let answers = async {
            while let Some(answer) = questions.join_next().await {
                match answer {
                    Ok(Some(records)) => found.extend(records),
                    _ => all = false,
                }
            }
        };
        let timeout = self.config.recursor_timeout.saturating_mul(self.config.recursors.len() as u32);
        // Results that arrive before the time-out are used.
        let in_time = tokio::time::timeout(timeout.max(Duration::from_millis(1)), answers).await.is_ok();
        (found, all && in_time)
    }
}
