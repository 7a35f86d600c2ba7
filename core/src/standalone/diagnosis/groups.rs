//! Groups a member's peers by their probe results. A firewall rule often covers only part of a cluster, so a result that
//! holds for some peers must not be stated for all.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::analysis::{Analysis, Report};
use super::reachability::is_unacked;
use super::{Peer, StreamTrial};

/// The result of a TCP probe. Failures sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Tcp {
    Refused,
    NoConnection,
    NoResponse,
    Untested,
    Works,
}

impl Tcp {
    const fn of(peer: &Peer) -> Tcp {
        match peer.stream {
            StreamTrial::Refused => Tcp::Refused,
            StreamTrial::Silent => Tcp::NoConnection,
            StreamTrial::Unanswered => Tcp::NoResponse,
            StreamTrial::None => Tcp::Untested,
            StreamTrial::Answered => Tcp::Works,
        }
    }

    const fn has_failed(self) -> bool {
        !matches!(self, Tcp::Untested | Tcp::Works)
    }

    const fn predicate(self) -> &'static str {
        match self {
            Tcp::Refused => "is refused",
            Tcp::NoConnection => "cannot connect",
            Tcp::NoResponse => "connects but gets no response",
            Tcp::Untested => "was not tested",
            Tcp::Works => "works",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Outcome {
    udp_passes: bool,
    tcp: Tcp,
    /// The member probed the peer, instead of the reverse.
    is_outbound: bool,
}

/// The peers of one member, by what passes between them and it.
pub(super) struct Groups(BTreeMap<Outcome, Vec<usize>>);

impl Groups {
    /// Uses each peer's probe of `who`. The probe in the other direction counts if the peer sent none, or if UDP failed
    /// only in that one. Peers that have a finding already are left out.
    pub(super) fn around(analysis: &Analysis<'_>, who: usize) -> Groups {
        let mut by_peer = BTreeMap::<usize, Outcome>::new();
        for &Report { from, about, peer } in analysis.reports.iter().filter(|it| it.peer.tries > 0) {
            let is_outbound = from == who;
            let other = if is_outbound { about } else { from };
            if (is_outbound || about == who) && !analysis.blamed.contains(&other) {
                let outcome = Outcome { udp_passes: !is_unacked(peer), tcp: Tcp::of(peer), is_outbound };
                let kept = by_peer.entry(other).or_insert(outcome);
                if (outcome.udp_passes, is_outbound) < (kept.udp_passes, kept.is_outbound) {
                    *kept = outcome;
                }
            }
        }
        let mut groups = BTreeMap::<Outcome, Vec<usize>>::new();
        for (peer, outcome) in by_peer {
            groups.entry(outcome).or_default().push(peer);
        }
        Groups(groups)
    }

    /// The peers with which UDP fails.
    pub(super) fn blocked(&self) -> Vec<usize> {
        let blocked = self.0.iter().filter(|(outcome, _)| !outcome.udp_passes);
        let mut peers: Vec<usize> = blocked.flat_map(|(_, peers)| peers).copied().collect();
        peers.sort_unstable();
        peers
    }

    /// Whether UDP passes with some peers.
    pub(super) fn is_partial(&self) -> bool {
        self.0.keys().any(|outcome| outcome.udp_passes)
    }

    /// The protocols to allow for the [`blocked`](Self::blocked) peers.
    pub(super) fn protocols(&self) -> &'static str {
        protocols(self.0.keys().any(|outcome| !outcome.udp_passes && outcome.tcp.has_failed()))
    }

    /// A sentence for each group, or one about TCP if all peers have the same result.
    pub(super) fn describe(&self, analysis: &Analysis<'_>) -> String {
        let first = self.0.keys().next().map_or(Tcp::Untested, |outcome| outcome.tcp);
        if self.0.keys().all(|outcome| !outcome.udp_passes && outcome.tcp == first) {
            return format!("TCP {}.", first.predicate());
        }
        let sentence = |(outcome, peers): (&Outcome, &Vec<usize>)| {
            let direction = if outcome.is_outbound { "To" } else { "From" };
            let udp = if outcome.udp_passes { "works" } else { "fails" };
            format!("{direction} {}: UDP {udp}, TCP {}.", analysis.listed(peers), outcome.tcp.predicate())
        };
        self.0.iter().map(sentence).collect::<Vec<_>>().join(" ")
    }
}

const fn protocols(has_tcp_failed: bool) -> &'static str {
    if has_tcp_failed { "UDP and TCP" } else { "UDP" }
}

/// For two members that exchange no datagrams: a sentence for each TCP probe between them, each with a leading space, and
/// the protocols to allow.
pub(super) fn tcp_between(analysis: &Analysis<'_>, a: usize, b: usize) -> (String, &'static str) {
    let probes = || {
        let between = analysis.reports.iter().filter(|it| [(a, b), (b, a)].contains(&(it.from, it.about)));
        between.map(|it| (it, Tcp::of(it.peer))).filter(|(_, tcp)| *tcp != Tcp::Untested)
    };
    let sentence = |(it, tcp): (&Report<'_>, Tcp)| {
        format!(" TCP from {} to {} {}.", analysis.name(it.from), analysis.name(it.about), tcp.predicate())
    };
    (probes().map(sentence).collect(), protocols(probes().any(|(_, tcp)| tcp.has_failed())))
}
