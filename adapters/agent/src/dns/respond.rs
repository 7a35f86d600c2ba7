//! From the bytes of a question to those of its answer.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use super::answer::{Lookup, Outcome, is_address_query, soa};
use super::counts::{Counts, QueryKind};
use super::encode::Style;
use super::listed::{self, Listing};
use super::name::Name;
use super::question::{QueryTarget, listed_target};
use super::record::{Data, Rcode, Record, Reply, kind};
use super::recursor::Recursors;
use super::request::{Parsed, Request, parse};
use super::truncate::{SizeLimit, Transport, fitted};
use super::zone::Zone;
use crate::access::{Credentials, Gate};
use crate::catalog::LiveCatalog;
use crate::config::DnsConfig;
use crate::lookup::Lookups;

/// Maximum external names resolved for one answer.
const FOREIGN_MAX: usize = 8;

/// Answers questions from the catalog, or through the recursors.
pub(super) struct Responder {
    pub(super) directory: LiveCatalog,
    pub(super) zone: Zone,
    pub(super) config: DnsConfig,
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
    known: Resolution,
}

/// How far a question was resolved locally.
enum Resolution {
    /// The catalog is not synced yet.
    Early,
    /// The question is for the recursors.
    NotAuthoritative,
    /// The name is that of a prepared query, or lies in this other datacenter.
    Listed(Option<String>, QueryTarget),
    /// Complete except for external names.
    Reply(Reply),
}

impl Responder {
    /// Answers as far as that can be done at once.
    pub(super) fn respond(&self, bytes: &[u8], transport: Transport) -> Response {
        let request = match parse(bytes) {
            Parsed::Nothing => return Response::Nothing,
            Parsed::Refused(head) => {
                self.counts.count(QueryKind::Refused);
                return Response::Ready(head.to_vec());
            }
            Parsed::Request(request) => request,
        };
        let reverse = request.kind == kind::PTR;
        let (response, counted) = self.answered(request, transport);
        let usual = if reverse { QueryKind::Address } else { QueryKind::Name };
        self.counts.count(counted.unwrap_or(usual));
        response
    }

    /// The answer to a question, and its metrics category if it was not answered from the catalog.
    fn answered(&self, request: Request, transport: Transport) -> (Response, Option<QueryKind>) {
        if request.edns.as_ref().is_some_and(|edns| edns.version > 0) {
            let refusal = self.ready(&request, transport, Reply::failed(Rcode::BadVers));
            return (refusal, Some(QueryKind::Refused));
        }
        let records_max = self.room(&request, transport).records();
        let caller = &self.gate.identify(Credentials::DNS);
        let outcome = {
            let catalog = &self.directory.catalog();
            let (zone, config) = (&self.zone, &self.config);
            let domain = zone.domain_of(&request.name);
            let lookup = Lookup { catalog, zone, domain, config, caller, records_max };
            lookup.answer(&request.name, request.kind)
        };
        super::authorize::record(caller, &request.name);
        let others = !self.recursors.is_empty();
        let later = |request, known| Response::Later(PendingQuestion { request, transport, known });
        match outcome {
            Outcome::Reply(_) if !self.directory.is_synced() => (later(request, Resolution::Early), None),
            Outcome::Reply(reply) if reply.rcode == Rcode::NxDomain => match self.listed(&request.name) {
                Some(listed) => (later(request, listed), None),
                None => (self.ready(&request, transport, reply), None),
            },
            Outcome::Reply(reply) if others && self.foreign(&reply, request.kind).next().is_some() => {
                (later(request, Resolution::Reply(reply)), None)
            }
            Outcome::Reply(reply) => (self.ready(&request, transport, reply), None),
            Outcome::NotAuthoritative(_) if others => {
                (later(request, Resolution::NotAuthoritative), Some(QueryKind::Others))
            }
            Outcome::NotAuthoritative(reply) => {
                let counted = (reply.rcode == Rcode::Refused).then_some(QueryKind::Refused);
                (self.ready(&request, transport, reply), counted)
            }
        }
    }

    /// How a name that the catalog lacks may still exist.
    fn listed(&self, name: &Name) -> Option<Resolution> {
        let federation = &self.lookups.as_ref()?.federation;
        let (datacenter, target) = listed_target(&self.zone, name)?;
        let may_exist =
            datacenter.as_ref().is_none_or(|name| !federation.is_settled() || federation.knows(name));
        may_exist.then_some(Resolution::Listed(datacenter, target))
    }

    async fn reply_from_lookup(
        &self,
        pending: &PendingQuestion,
        datacenter: Option<&str>,
        target: &QueryTarget,
    ) -> Reply {
        let Some(lookups) = &self.lookups else { return Reply::failed(Rcode::ServFail) };
        let caller = &self.gate.identify(Credentials::DNS);
        let listing = listed::look_up(lookups, caller, datacenter, target).await;
        if datacenter.is_none() {
            super::authorize::record(caller, &pending.request.name);
        }
        let listing = match listing {
            Ok(listing) => listing,
            Err(Rcode::NxDomain) => {
                let domain = self.zone.domain_of(&pending.request.name);
                return Reply::negative(Rcode::NxDomain, soa(domain, &self.config));
            }
            Err(rcode) => return Reply::failed(rcode),
        };
        let datacenter =
            if let Listing::Execution(it) = &listing { Some(&*it.datacenter) } else { datacenter };
        let PendingQuestion { request, transport, .. } = pending;
        let Some(domain) = &datacenter
            .or(Some(&self.zone.datacenter))
            .and_then(|name| self.zone.domain_of(&request.name).of_datacenter(name))
        else {
            return Reply::failed(Rcode::ServFail);
        };
        let (catalog, records_max) = (&self.directory.catalog(), self.room(request, *transport).records());
        let (zone, config) = (&self.zone, &self.config);
        Lookup { catalog, zone, domain, config, caller, records_max }.listed(
            &request.name,
            request.kind,
            target,
            &listing,
        )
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
        let PendingQuestion { request, transport, known } = pending;
        let reply = if let Resolution::Reply(reply) = known { reply } else { Reply::failed(Rcode::ServFail) };
        self.written(&request, transport, reply)
    }

    /// Waits for the catalog's first sync, and queries the recursors. Late results are left out.
    pub(super) async fn finish(&self, mut pending: PendingQuestion) -> Vec<u8> {
        if let Resolution::Early = pending.known {
            self.directory.synced().await;
            match self.answered(pending.request, pending.transport).0 {
                Response::Later(later) => pending = later,
                Response::Ready(answer) => return answer,
                Response::Nothing => return Vec::new(),
            }
        }
        if let Resolution::Listed(datacenter, target) = &pending.known {
            let reply = self.reply_from_lookup(&pending, datacenter.as_deref(), target).await;
            let is_complete =
                self.recursors.is_empty() || self.foreign(&reply, pending.request.kind).next().is_none();
            pending.known = Resolution::Reply(reply);
            if is_complete {
                return self.alone(pending);
            }
        }
        match &mut pending.known {
            Resolution::Early | Resolution::NotAuthoritative | Resolution::Listed(..) => {
                let PendingQuestion { request, transport, .. } = &pending;
                let room = self.room(request, *transport);
                let answer = self.recursors.forward(request, *transport, room).await;
                answer.unwrap_or_else(|| self.alone(pending))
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
