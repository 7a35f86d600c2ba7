//! The indexed evidence, and the findings so far.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::{IpAddr, SocketAddr};

use super::blame::Pair;
use super::{
    Diagnosis, Evidence, Finding, KnownMember, MemberReport, Peer, ProblemKind, Reporter, short_hash,
};
use crate::wire::member::Status;

/// Maximum names in one sentence; the rest are counted.
const NAMES_MAX: usize = 5;

/// One member's report about another. Members are numbered as in [`Evidence::members`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Report<'e> {
    pub(super) from: usize,
    pub(super) about: usize,
    pub(super) peer: &'e Peer,
}

pub(super) struct Analysis<'e> {
    pub(super) evidence: &'e Evidence,
    /// The member at each address; `None`: more than one.
    by_addr: BTreeMap<(IpAddr, u16), Option<usize>>,
    pub(super) originator: usize,
    pub(super) reporters: Vec<(usize, &'e Reporter)>,
    pub(super) by_member: BTreeMap<usize, &'e MemberReport>,
    /// Sorted by `about`.
    pub(super) reports: Vec<Report<'e>>,
    /// Members with a current finding, which explains their other symptoms.
    pub(super) blamed: BTreeSet<usize>,
    /// Members that miss messages because a finding about other members keeps them apart.
    pub(super) separated: BTreeSet<usize>,
    findings: Vec<Finding>,
}

impl<'e> Analysis<'e> {
    pub(super) fn new(evidence: &'e Evidence) -> Self {
        let (mut names, mut hashes, mut by_addr) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for (index, member) in evidence.members.iter().enumerate() {
            names.insert(member.name.as_str(), index);
            if member.status != Status::Left {
                hashes.insert(short_hash(member.name.as_bytes()), index);
                let endpoint = (member.addr.ip(), member.addr.port());
                by_addr.entry(endpoint).and_modify(|one| *one = None).or_insert(Some(index));
            }
        }
        let (mut reporters, mut by_member, mut reports) = (Vec::new(), BTreeMap::new(), Vec::new());
        for reporter in &evidence.witnesses {
            let Some(&from) = names.get(reporter.name.as_str()) else { continue };
            reporters.push((from, reporter));
            by_member.insert(from, &reporter.said);
            for peer in &reporter.said.peers {
                let about = hashes.get(&peer.member).copied().filter(|about| *about != from);
                reports.extend(about.map(|about| Report { from, about, peer }));
            }
        }
        reports.sort_by_key(|report: &Report<'_>| (report.about, report.from));
        let originator = names.get(evidence.asker.as_str()).copied().unwrap_or(0);
        Analysis {
            evidence,
            by_addr,
            originator,
            reporters,
            by_member,
            reports,
            blamed: BTreeSet::new(),
            separated: BTreeSet::new(),
            findings: Vec::new(),
        }
    }

    pub(super) fn member(&self, index: usize) -> &'e KnownMember {
        &self.evidence.members[index]
    }

    /// The members that have not left.
    pub(super) fn present(&self) -> impl Iterator<Item = (usize, &'e KnownMember)> + use<'e> {
        self.evidence.members.iter().enumerate().filter(|(_, member)| member.status != Status::Left)
    }

    /// The only member at this address; port 0 matches all ports.
    pub(super) fn at(&self, addr: SocketAddr) -> Option<usize> {
        let ports = if addr.port() == 0 { 0..=u16::MAX } else { addr.port()..=addr.port() };
        let mut found = self.by_addr.range((addr.ip(), *ports.start())..=(addr.ip(), *ports.end()));
        found.next().filter(|_| found.next().is_none()).and_then(|(_, index)| *index)
    }

    /// Failures and attempts for each pair of members that are not blamed yet.
    pub(super) fn pairs(&self, weigh: impl Fn(&Peer) -> (u32, u32)) -> Vec<Pair> {
        let mut sums: BTreeMap<(usize, usize), (u32, u32)> = BTreeMap::new();
        for report in self.open_reports() {
            let (failed, tried) = weigh(report.peer);
            if tried > 0 {
                let ends = (report.from.min(report.about), report.from.max(report.about));
                let sum = sums.entry(ends).or_default();
                *sum = (sum.0 + failed, sum.1 + tried);
            }
        }
        sums.into_iter().map(|((a, b), (failed, tried))| Pair { a, b, failed, tried }).collect()
    }

    /// As [`pairs`](Self::pairs), for a boolean symptom: a report from either side is enough.
    pub(super) fn pairs_where(&self, holds: impl Fn(&Peer) -> bool) -> Vec<Pair> {
        let tried = |peer: &Peer| (u32::from(holds(peer)), u32::from(peer.tries > 0));
        let once = |pair: Pair| Pair { failed: pair.failed.min(1), tried: 1, ..pair };
        self.pairs(tried).into_iter().map(once).collect()
    }

    /// As [`pairs`](Self::pairs), but directed: member `n` is `2n` as the reporter and `2n + 1` as the target.
    pub(super) fn directed_pairs(&self, weigh: impl Fn(&Peer) -> Option<bool>) -> Vec<Pair> {
        let direction = |report: &Report<'_>| {
            let failed = u32::from(weigh(report.peer)?);
            Some(Pair { a: 2 * report.from, b: 2 * report.about + 1, failed, tried: 1 })
        };
        self.open_reports().filter_map(direction).collect()
    }

    pub(super) fn open_reports(&self) -> impl Iterator<Item = &Report<'e>> {
        let open = |one: usize| !self.blamed.contains(&one);
        self.reports.iter().filter(move |report| open(report.from) && open(report.about))
    }

    /// The members whose report about this one satisfies `holds`.
    pub(super) fn reporters_of(&self, about: usize, holds: impl Fn(&Peer) -> bool) -> Vec<usize> {
        let first = self.reports.partition_point(|report| report.about < about);
        let of = self.reports[first..].iter().take_while(|report| report.about == about);
        of.filter(|report| holds(report.peer)).map(|report| report.from).collect()
    }

    /// The members that exchange datagrams with this one.
    pub(super) fn partners(&self, who: usize) -> BTreeSet<usize> {
        let pinged = self.reports.iter().filter(|it| it.from == who && it.peer.small > 0);
        pinged.map(|it| it.about).chain(self.reporters_of(who, |peer| peer.small > 0)).collect()
    }

    /// Discards the failed pings of a member that is cut off by its own fault: they are no evidence against others. If
    /// it is the originator, neither are missing responses and the statuses in its view.
    pub(super) fn discredit(&mut self, who: usize) {
        self.reports.retain(|report| report.from != who || report.peer.small > 0);
        if who == self.originator {
            let is_unknown = |index: &usize| {
                !self.by_member.contains_key(index) && self.reporters_of(*index, |_| true).is_empty()
            };
            let unknown: Vec<usize> = self.present().map(|(index, _)| index).filter(is_unknown).collect();
            self.blamed.extend(unknown);
        }
    }

    /// The reporters that this member accused of having failed.
    pub(super) fn accused_by(&self, who: usize) -> Vec<usize> {
        self.reporters_of(who, |peer| peer.accusations > 0)
    }

    pub(super) fn name(&self, index: usize) -> String {
        self.member(index).name.clone()
    }

    pub(super) fn names(&self, members: &[usize]) -> Vec<String> {
        members.iter().map(|index| self.name(*index)).collect()
    }

    /// Formats names for a sentence.
    pub(super) fn listed(&self, members: &[usize]) -> String {
        let mut names = self.names(members);
        if names.len() > NAMES_MAX {
            let more = names.len() - NAMES_MAX + 1;
            names.truncate(NAMES_MAX - 1);
            names.push(format!("{more} others"));
        }
        match names.split_last() {
            Some((last, [])) => last.to_owned(),
            Some((last, before)) => format!("{} and {last}", before.join(", ")),
            None => String::new(),
        }
    }

    /// Notes a finding about members; what it explains is not judged again.
    pub(super) fn find(
        &mut self,
        kind: ProblemKind,
        members: &[usize],
        by: &[usize],
        seen: String,
        advice: String,
    ) {
        self.blamed.extend(members);
        self.note(kind, members, by, seen, advice, false);
    }

    /// Notes a finding that explains nothing else, or one of the past.
    pub(super) fn note(
        &mut self,
        kind: ProblemKind,
        members: &[usize],
        by: &[usize],
        seen: String,
        advice: String,
        past: bool,
    ) {
        let members = self.names(members);
        self.note_of(kind, members, by, seen, advice, past);
    }

    /// As [`note`](Self::note), for a sender that may not be a member.
    pub(super) fn note_of(
        &mut self,
        kind: ProblemKind,
        members: Vec<String>,
        by: &[usize],
        seen: String,
        advice: String,
        past: bool,
    ) {
        let mut by = by.to_vec();
        by.sort_unstable();
        by.dedup();
        let by = self.names(&by);
        self.findings.push(Finding { trouble: kind, members, seen, by, advice, past });
    }

    pub(super) fn close(self, most: usize) -> Diagnosis {
        let present = self.findings.iter().filter(|finding| !finding.past);
        let named: BTreeSet<&str> = present.flat_map(|it| &it.members).map(String::as_str).collect();
        let (mut silent, mut mute, mut untried) = (Vec::new(), Vec::new(), Vec::new());
        let tried: BTreeSet<usize> =
            self.reports.iter().filter(|it| it.peer.tries > 0).map(|report| report.about).collect();
        let quiet = self
            .present()
            .filter(|(index, _)| !self.by_member.contains_key(index) && !self.blamed.contains(index));
        for (index, member) in quiet.filter(|(_, member)| !named.contains(member.name.as_str())) {
            let list = if !tried.contains(&index) {
                &mut untried
            } else if member.testifies {
                &mut silent
            } else {
                &mut mute
            };
            list.push(member.name.clone());
        }
        let (members, witnesses) = (self.present().count(), self.by_member.len());
        let mut findings = self.findings;
        // Within one kind, findings with more reporters come first.
        findings.sort_by(|a, b| {
            let rank = |it: &Finding| (it.past, it.trouble.rank(), Reverse(it.by.len()));
            rank(a).cmp(&rank(b)).then_with(|| a.members.cmp(&b.members))
        });
        let more = findings.len().saturating_sub(most);
        findings.truncate(most);
        Diagnosis { findings, more, members, witnesses, silent, mute, untried }
    }
}
