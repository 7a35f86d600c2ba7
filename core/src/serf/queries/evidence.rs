//! Collects each member's observations of itself and its peers, for a diagnosis (`core/docs/serf.md#evidence`).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;

use bytes::Bytes;

use crate::cluster::Cluster;
use crate::collections::shared_code::{sort_by, sort_by_key};
use crate::context::timers::Key;
use crate::context::trouble_log::{self, ProbeOutcome};
use crate::context::{Context, reply};
use crate::gossip::retransmit_limit::decades;
use crate::interface::command::{QueryParams, Reply, Token};
use crate::interface::error::Refusal;
use crate::interface::evidence::{
    CatalogReport, Evidence, FullResource, KnownMember, MemberReport, Peer, Refused, Reporter, short_hash,
};
use crate::interface::holdings::ResourceUsage;
use crate::interface::time::Time;
use crate::members::member::{Member, Status};
use crate::members::table::{Members, Name};
use crate::serf::Serf;
use crate::serf::queries::open_queries::{PendingQuery, QueryPurpose, ReturnAddress};
use crate::serf::queries::tallies::Tally;
use crate::serf::queries::tidings_only;
use crate::swim::Swim;
use crate::swim::detection::diagnostic_probe::{DiagnosticProbe, ROUNDS};

pub(crate) const QUERY: &str = "_serf_tidings-evidence";

/// Relay factor: the direct path may be the broken one.
const RELAYS: u8 = 2;
/// Limit of stored reports, at any cluster size.
const REPORTERS_MAX: usize = 4096;
/// Bytes of a response, including its envelope.
const ANSWER_MAX: usize = 1024;
/// Bytes that a relay adds to a response, besides the originator's name.
const RELAY_OVERHEAD: usize = 80;
/// Entries of an answer's shorter lists.
const KEYS_MAX: usize = 16;
const REFUSED_MAX: usize = 4;
const FULL_MAX: usize = 4;
/// Queues that cause a warning long before they are full.
const WATCHED: [&str; 3] = ["intent queue", "event queue", "query queue"];

#[derive(Clone, Debug)]
struct EvidenceTally {
    token: Token,
    /// Number of alive members.
    expected: usize,
    reporters: Vec<Reporter>,
}

impl Tally for EvidenceTally {
    fn count(&mut self, now: Time, _: &Members, from: &Name, payload: &[u8]) -> bool {
        if let Ok(report) = MemberReport::decode(payload)
            && self.reporters.len() < REPORTERS_MAX
        {
            self.reporters.push(Reporter { name: String::from(&**from), at: now, said: report });
        }
        self.reporters.len() >= self.expected
    }

    fn finish(self: Box<Self>, _: &mut Serf, cx: &mut Context, cluster: &mut Cluster) {
        let known = |member: &Member| KnownMember {
            name: member.name().into(),
            addr: member.addr(),
            status: member.status,
            testifies: member.identity.keeps_registry(),
        };
        let mut members: Vec<KnownMember> = cluster.members.view().iter().map(known).collect();
        sort_by(&mut members, |a, b| a.name.cmp(&b.name));
        let evidence = Evidence {
            asker: String::from(&*cluster.members.local.name),
            patience: cx.config.probe.timeout,
            members,
            witnesses: self.reporters,
        };
        reply(cx, self.token, Ok(Reply::Examined(Box::new(evidence))));
    }
}

impl Serf {
    /// Queries all members for their reports.
    pub(crate) fn examine(&mut self, cx: &mut Context, cluster: &mut Cluster, swim: &mut Swim, token: Token) {
        let expected = cluster.members.with_status(Status::Alive);
        // The query spreads, then members probe each other for one and a half time-outs, and respond.
        let spread = cx.config.gossip.interval * 5 * decades(expected + 1).max(1);
        let params = QueryParams {
            relay_factor: RELAYS,
            timeout: spread + cx.config.probe.timeout * 5 / 2,
            ..tidings_only::params(QUERY, Bytes::new())
        };
        let tally = EvidenceTally { token, expected, reporters: Vec::new() };
        match self.start_query(cx, cluster, &params, QueryPurpose::Tally(Box::new(tally)), None) {
            Ok((_, Some(back))) => self.answer_evidence(cx, cluster, swim, &back),
            Ok((_, None)) => {}
            Err(error) => reply(cx, token, Err(error)),
        }
    }

    /// Handles an evidence query. The response waits for a diagnostic probe.
    pub(crate) fn answer_evidence(
        &mut self,
        cx: &mut Context,
        Cluster { members, transport, .. }: &mut Cluster,
        swim: &mut Swim,
        back: &ReturnAddress,
    ) {
        let deadline = cx.now + cx.config.probe.timeout * 4;
        if !self.has_room(cx, deadline) || !swim.start_diagnostic_probe(cx, members, transport, back.id) {
            return cx.refuse(back.to, Refusal::Full("the table of queries to answer"));
        }
        self.pending.insert(back.id, PendingQuery { back: back.clone(), deadline, responded: false });
        cx.timers.set(Key::PendingQuery(back.id), deadline);
    }

    /// Responds to all queries that waited for the diagnostic probe.
    pub(crate) fn answer_evidence_queries(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        swim: &mut Swim,
        probe: &DiagnosticProbe,
        catalog: CatalogReport,
    ) {
        let member_report = self.member_report(cx, cluster, swim, probe, catalog);
        // A larger response needs TCP, which may be broken.
        let limit = cx.config.queries.response_size_limit.min(ANSWER_MAX);
        for id in &probe.waiting {
            let Some(PendingQuery { back, .. }) = self.pending.get(id) else { continue };
            let taken =
                back.response_overhead(&cluster.members.local.name, limit) + RELAY_OVERHEAD + back.node.len();
            let payload = member_report.clone().encode_within(limit.saturating_sub(taken));
            // An expired query gets no response.
            let _ = self.respond(cx, cluster, *id, &payload);
        }
    }

    fn member_report(
        &self,
        cx: &Context,
        cluster: &Cluster,
        swim: &Swim,
        probe: &DiagnosticProbe,
        catalog: CatalogReport,
    ) -> MemberReport {
        let stalls = cx.trouble_log.stalls();
        let refused = |it: &trouble_log::Refused| Refused {
            source: it.source,
            why: it.why,
            about: String::from(&*it.about),
            count: it.count,
        };
        let mut all: Vec<Refused> = cx.trouble_log.refused_senders().iter().map(refused).collect();
        sort_by_key(&mut all, |refused| Reverse(refused.count));
        all.truncate(REFUSED_MAX);
        let mut keys: Vec<u32> = cluster.transport.packets.keyring().keys().map(short_hash).collect();
        keys.truncate(KEYS_MAX);
        MemberReport {
            health: swim.health_score(),
            health_max: cx.config.awareness.max.saturating_sub(1),
            stalled: stalls.longest,
            stalls: stalls.count,
            clock: probe.time_of_day(cx.now),
            keys,
            full: self.nearly_full(cx, cluster, swim),
            refused: all,
            peers: peers(cx, probe),
            left_out: 0,
            network: probe.network,
            catalog: catalog.has_problem().then_some(catalog),
        }
    }

    /// Queues and tables that are close to their limit.
    fn nearly_full(&self, cx: &Context, cluster: &Cluster, swim: &Swim) -> Vec<FullResource> {
        let warning = cx.config.queues.depth_warning;
        let is_long = |it: &ResourceUsage| WATCHED.contains(&it.what) && it.held >= warning;
        // Those of the Serf layer are full by design, but for two.
        let own = self.holdings(&cx.config).into_iter().filter(|it| it.what.starts_with("queries "));
        let all = swim.holdings(cluster, &cx.config).into_iter().chain(own);
        let full = all.filter(|it| it.held * 5 >= it.most.max(1) * 4 || is_long(it));
        let describe = |it: ResourceUsage| FullResource {
            what: it.what.into(),
            held: it.held as u64,
            most: it.most as u64,
        };
        full.take(FULL_MAX).map(describe).collect()
    }
}

/// Reachability of the members that were just probed, and of those in the trouble log.
fn peers(cx: &Context, probe: &DiagnosticProbe) -> Vec<Peer> {
    let noted = |name: &str| {
        let mut peer = Peer { member: short_hash(name.as_bytes()), ..Peer::default() };
        if let Some(known) = cx.trouble_log.peer(name) {
            peer.heard = known.is_pinging();
            (peer.accusations, peer.connects) = (known.accusations, known.connects);
            let count = |answered| known.history.count(answered);
            (peer.late, peer.by_helper) = (count(ProbeOutcome::Late), count(ProbeOutcome::ByHelper));
            (peer.by_stream, peer.never) = (count(ProbeOutcome::ByStream), count(ProbeOutcome::Never));
        }
        peer
    };
    let tried = probe.targets.iter().map(|target| {
        let peer = noted(&target.identity.name);
        let heard = peer.heard || target.has_pinged;
        let (small, full, stream, slowest) = (target.small, target.full, target.stream, target.slowest);
        Peer { tries: ROUNDS, small, full, stream, slowest, heard, ..peer }
    });
    let is_tried = |name: &str| probe.targets.iter().any(|target| *target.identity.name == *name);
    let others = cx.trouble_log.peers().filter(|(name, _)| !is_tried(name)).map(|(name, _)| noted(name));
    let mut peers: Vec<Peer> = tried.chain(others).collect();
    sort_by_key(&mut peers, |peer| Reverse(peer.trouble()));
    peers
}
