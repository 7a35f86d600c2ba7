//! Input that members refused, and which side is at fault. No advice here turns a protection off.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::analysis::Analysis;
use super::{MemberReport, Mismatch, ProblemKind, Refused};

/// Damaged input of one sender that may be an accident.
const DAMAGED_MAX: u32 = 2;

pub(super) fn analyze(analysis: &mut Analysis<'_>) {
    let outvoted = outvoted_reporters(analysis);
    senders(analysis, &outvoted);
}

/// The likely cause of a refusal. To a member with a key a plain datagram looks like a wrong key, and to one without, an
/// encrypted datagram looks damaged.
fn cause(reporter: &MemberReport, refusal: &Refused) -> Mismatch {
    match refusal.why {
        Mismatch::Plain => Mismatch::Key,
        Mismatch::Damaged if reporter.keys.is_empty() && refusal.count > DAMAGED_MAX => Mismatch::Encrypted,
        why => why,
    }
}

/// Whether a refusal only repeats another one of the same host that names the cause.
fn is_redundant(reporter: &MemberReport, refusal: &Refused) -> bool {
    let clearer = match refusal.why {
        Mismatch::Key => Mismatch::Plain,
        Mismatch::Damaged => Mismatch::Encrypted,
        _ => return false,
    };
    reporter.refused.iter().any(|it| it.why == clearer && it.source.ip() == refusal.source.ip())
}

/// How many agents these refusals are about at least. A stream has no port, and may be from the sender of a datagram.
fn count_senders<'r>(refusals: impl Iterator<Item = &'r Refused>) -> usize {
    let mut hosts: BTreeMap<IpAddr, BTreeSet<u16>> = BTreeMap::new();
    for Refused { source, .. } in refusals {
        hosts.entry(source.ip()).or_default().extend(Some(source.port()).filter(|port| *port != 0));
    }
    hosts.values().map(|ports| ports.len().max(1)).sum()
}

/// Reporters that refuse several senders for one reason, and have no member on their side. Returns them with the
/// reason.
fn outvoted_reporters(analysis: &mut Analysis<'_>) -> BTreeSet<(usize, Mismatch)> {
    let mut outvoted = BTreeSet::new();
    for (who, report) in analysis.by_member.clone() {
        for why in report.refused.iter().map(|it| cause(report, it)).collect::<BTreeSet<_>>() {
            let Some((kind, reason, advice)) = describe_outvoted(why) else { continue };
            let count = count_senders(report.refused.iter().filter(|it| cause(report, it) == why));
            if count < 2 || !analysis.partners(who).is_empty() {
                continue;
            }
            let seen = format!(
                "This member is not gossiping with any other member. It rejects traffic from {count} other agents, \
                 because {reason}."
            );
            let advice = format!("If this member should be in the same cluster as those agents, {advice}.");
            analysis.find(kind, &[who], &[who], seen, advice);
            analysis.discredit(who);
            outvoted.insert((who, why));
        }
    }
    outvoted
}

/// Problem and advice for a reporter that refuses all others.
fn describe_outvoted(why: Mismatch) -> Option<(ProblemKind, &'static str, &'static str)> {
    Some(match why {
        Mismatch::Key => (
            ProblemKind::Keys,
            "they use a different gossip key or do not use encryption",
            "restart it with their gossip key (-encrypt, -keyring-file); if they have no key, enable encryption on \
             those agents",
        ),
        Mismatch::Encrypted => (
            ProblemKind::Keys,
            "it has no gossip key and their traffic appears to be encrypted",
            "restart it with their gossip key (-encrypt, -keyring-file)",
        ),
        Mismatch::Label => (
            ProblemKind::Refused,
            "its cluster name differs from theirs",
            "give it the same `cluster_name` as theirs",
        ),
        Mismatch::Version => (
            ProblemKind::Refused,
            "its protocol version is incompatible with theirs",
            "restart it with the same -protocol as theirs",
        ),
        Mismatch::Datacenter => (
            ProblemKind::Refused,
            "its datacenter name differs from theirs",
            "restart it with the same -datacenter as theirs",
        ),
        Mismatch::Network => (
            ProblemKind::Refused,
            "their addresses are outside its allowed networks",
            "compare its list of allowed networks with theirs",
        ),
        Mismatch::Plain | Mismatch::Address | Mismatch::Name | Mismatch::Damaged => return None,
    })
}

/// Senders whose input was refused by reporters that are not at fault themselves.
fn senders(analysis: &mut Analysis<'_>, outvoted: &BTreeSet<(usize, Mismatch)>) {
    let mut all: BTreeMap<(Mismatch, SocketAddr, &str), (Vec<usize>, u32)> = BTreeMap::new();
    for (reporter, report) in &analysis.by_member {
        for it in report
            .refused
            .iter()
            .filter(|it| !is_redundant(report, it) && !outvoted.contains(&(*reporter, cause(report, it))))
        {
            // The datagrams and the streams of one member make one finding.
            let member = analysis.at(it.source).filter(|_| it.why != Mismatch::Name);
            let source = member.map_or(it.source, |member| analysis.member(member).addr);
            let (by, count) = all.entry((it.why, source, it.about.as_str())).or_default();
            if by.last() != Some(reporter) {
                by.push(*reporter);
            }
            *count = count.saturating_add(it.count);
        }
    }
    for ((why, source, about), (by, count)) in all {
        if why == Mismatch::Damaged && count <= DAMAGED_MAX {
            continue;
        }
        let member = analysis.at(source);
        let endpoint = if source.port() == 0 { source.ip().to_string() } else { source.to_string() };
        let who = member.map_or_else(|| endpoint.clone(), |member| analysis.name(member));
        let Some((kind, seen, advice)) =
            describe_mismatch(why, &who, &endpoint, about, &analysis.listed(&by))
        else {
            continue;
        };
        // If the member answers now, the problem is fixed.
        let past = member.is_some_and(|member| {
            analysis.by_member.contains_key(&member)
                || !analysis.reporters_of(member, |peer| peer.small > 0).is_empty()
        });
        let named = if why == Mismatch::Name { about.to_owned() } else { who };
        analysis.note_of(kind, [named].into(), &by, seen, advice, past && why != Mismatch::Name);
        if let Some(member) = member.filter(|_| !past && kind == ProblemKind::Keys) {
            // This explains why no member reaches it.
            analysis.blamed.insert(member);
        }
    }
}

/// Problem and advice for the sender `who` at `endpoint`.
fn describe_mismatch(
    why: Mismatch,
    who: &str,
    endpoint: &str,
    about: &str,
    by: &str,
) -> Option<(ProblemKind, String, String)> {
    let (kind, seen, advice) = match why {
        Mismatch::Key => (
            ProblemKind::Keys,
            format!("{by} cannot decrypt gossip from {who}, which uses a different gossip key or no encryption."),
            format!(
                "If {who} belongs to this cluster, restart it with the cluster's gossip key (-encrypt, \
                 -keyring-file); `tidings keys -list` shows the installed keys."
            ),
        ),
        Mismatch::Plain => (
            ProblemKind::Keys,
            format!("{by} rejected unencrypted gossip from {who}, because encryption is required."),
            format!("If {who} belongs to this cluster, restart it with the cluster's gossip key (-encrypt)."),
        ),
        Mismatch::Encrypted => (
            ProblemKind::Keys,
            format!("{who} sends encrypted gossip, but no gossip key is configured on {by}."),
            format!(
                "If {who} belongs to this cluster, configure the same gossip key (-encrypt) on every member that has \
                 no key. Otherwise, remove this cluster's addresses from the join addresses of {who}."
            ),
        ),
        Mismatch::Name => (
            ProblemKind::SharedName,
            format!("Another host, at {endpoint}, is also using the node name {about}."),
            "Give each host a unique node name (-node).".to_owned(),
        ),
        Mismatch::Label => (
            ProblemKind::Refused,
            format!("{who} has a different cluster name than {by}."),
            format!(
                "If {who} belongs to this cluster, give it the same `cluster_name` as the other members. Otherwise, \
                 remove this cluster's addresses from the join addresses of {who}."
            ),
        ),
        Mismatch::Version => (
            ProblemKind::Refused,
            format!("{who} is gossiping about {about}, whose protocol version is not supported by all members."),
            format!(
                "Restart {about} with a -protocol version that the other members support; `tidings members \
                 -detailed` lists their versions."
            ),
        ),
        Mismatch::Datacenter => (
            ProblemKind::Refused,
            format!("{who} is gossiping about {about}, which belongs to a different datacenter."),
            format!(
                "Agents in different datacenters are trying to join each other. Correct `datacenter` on {about}, or \
                 remove this cluster's addresses from the join addresses of {who} (`retry_join`, `start_join`)."
            ),
        ),
        Mismatch::Network => (
            ProblemKind::Refused,
            format!("{who} is outside the networks allowed by {by}."),
            "If that agent belongs to this cluster, give it an address in an allowed network. Otherwise, stop it from \
             trying to join."
                .to_owned(),
        ),
        Mismatch::Damaged => (
            ProblemKind::Refused,
            format!("{by} received corrupted or non-gossip traffic from {who}."),
            format!(
                "Check what is running at {endpoint}. If an agent is running there, either it uses a gossip key that \
                 this cluster does not have, or the network is corrupting its packets."
            ),
        ),
        // That follows from the members' addresses.
        Mismatch::Address => return None,
    };
    Some((kind, seen, advice))
}
