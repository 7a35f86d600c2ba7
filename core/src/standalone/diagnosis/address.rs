//! Advertised addresses that do not lead to their members. They are judged first: their symptoms look like a firewall.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::net::{IpAddr, Ipv4Addr};

use super::analysis::{Analysis, Report};
use super::reachability::is_unacked;
use super::{HostNetwork, ProblemKind, StreamTrial};
use crate::wire::member::Status;

/// The address that Debian and Ubuntu give the host's own name in `/etc/hosts`.
const DEBIAN_HOSTNAME: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 1, 1));

pub(super) fn analyze(analysis: &mut Analysis<'_>) {
    lost(analysis);
    loopback(analysis);
    foreign(analysis);
    families(analysis);
}

fn ip(analysis: &Analysis<'_>, who: usize) -> IpAddr {
    analysis.member(who).addr.ip()
}

fn network(analysis: &Analysis<'_>, who: usize) -> HostNetwork {
    analysis.by_member.get(&who).map(|report| report.network).unwrap_or_default()
}

fn find(analysis: &mut Analysis<'_>, who: usize, by: usize, seen: String, advice: &str) {
    analysis.find(ProblemKind::Address, &[who], &[by], seen, advice.to_owned());
    analysis.discredit(who);
}

/// Hosts that no longer have the address that their agent uses.
fn lost(analysis: &mut Analysis<'_>) {
    for (who, _) in analysis.present() {
        let Some(lost) = network(analysis, who).lost else { continue };
        let seen = format!("The agent uses the address {lost}, which is no longer assigned to its host.");
        let advice = "Assign the old address to the host again, or restart the agent with the host's new address \
                      (-bind, -advertise). If you configure a template, an interface or no address, the agent \
                      switches by itself as soon as the host has a suitable address.";
        find(analysis, who, who, seen, advice);
    }
}

/// Loopback addresses, unless the cluster runs on one host.
fn loopback(analysis: &mut Analysis<'_>) {
    let is_local = |who: &usize| ip(analysis, *who).is_loopback();
    let (mut local, remote): (Vec<usize>, Vec<usize>) =
        analysis.present().map(|(who, _)| who).partition(is_local);
    let mut answered = analysis.reports.iter().filter(|it| it.peer.small > 0);
    if answered.any(|it| remote.is_empty() || is_local(&it.from) != is_local(&it.about)) {
        return;
    }
    if remote.is_empty() {
        // Any other loopback address was chosen on purpose.
        local.retain(|who| ip(analysis, *who) == DEBIAN_HOSTNAME);
    }
    for who in local {
        let seen = format!(
            "This member advertises the loopback address {}, which no other host can reach.",
            ip(analysis, who)
        );
        let advice = "Restart the agent with an address that other hosts can reach (-bind, -advertise). If you \
                      configured a hostname as the address, /etc/hosts resolves that name to this loopback address. \
                      Debian and Ubuntu set up /etc/hosts this way by default.";
        find(analysis, who, analysis.originator, seen, advice);
    }
}

/// Addresses that are not the host's own, and that nothing forwards to it.
fn foreign(analysis: &mut Analysis<'_>) {
    for (who, member) in analysis.present() {
        if !network(analysis, who).advertises_foreign || analysis.blamed.contains(&who) {
            continue;
        }
        // Acks go to the advertised address; the answer on a connection does not.
        let misses_acks = |it: &Report<'_>| {
            it.from == who && is_unacked(it.peer) && it.peer.stream == StreamTrial::Answered
        };
        if analysis.open_reports().any(misses_acks) && analysis.partners(who).is_empty() {
            let addr = member.addr;
            let seen = format!(
                "This member advertises {addr}, but that address is not assigned to its host, and UDP acks sent to it \
                 do not arrive."
            );
            let advice = "Correct the agent's -advertise address. If the agent is behind NAT or in a container, \
                          forward the advertised port to the agent for both UDP and TCP.";
            find(analysis, who, who, seen, advice);
        }
    }
}

/// IPv4 and IPv6 members that cannot reach each other. [`is_v6_at_fault`] decides which side has to switch.
fn families(analysis: &mut Analysis<'_>) {
    let is_v6 = |who: usize| ip(analysis, who).is_ipv6();
    let cannot_send = |from: usize, to: usize| {
        let network = network(analysis, from);
        if is_v6(to) { network.lacks_ipv6 } else { network.lacks_ipv4 }
    };
    let mixed: Vec<&Report<'_>> =
        analysis.open_reports().filter(|it| is_v6(it.from) != is_v6(it.about)).collect();
    let dual_stack: BTreeSet<usize> =
        mixed.iter().filter(|it| it.peer.small > 0).flat_map(|it| [it.from, it.about]).collect();
    // A member without the originator's address family cannot send it a report either.
    let seems_single_stack = |it: &Report<'_>| {
        it.peer.stream == StreamTrial::Answered
            && !analysis.by_member.contains_key(&it.about)
            && !dual_stack.contains(&it.about)
            && analysis.reporters_of(it.about, is_unacked).iter().all(|by| is_v6(*by) != is_v6(it.about))
    };
    let is_mismatch = |it: &&Report<'_>| {
        is_unacked(it.peer)
            && (cannot_send(it.from, it.about) || cannot_send(it.about, it.from) || seems_single_stack(it))
    };
    let failed: Vec<&Report<'_>> = mixed.into_iter().filter(is_mismatch).collect();
    if failed.is_empty() {
        return;
    }
    let blames_v6 = is_v6_at_fault(analysis, &failed);
    let by: Vec<usize> = failed.iter().map(|it| it.from).collect();
    let (odd, others): (Vec<usize>, Vec<usize>) =
        ends(&failed).into_iter().partition(|who| is_v6(*who) == blames_v6);
    let (wrong, right) = if blames_v6 { ("IPv6", "IPv4") } else { ("IPv4", "IPv6") };
    let (few, many) = (analysis.listed(&odd), analysis.listed(&others));
    let seen = format!(
        "UDP traffic fails between members that use {wrong} ({few}) and members that use {right} \
        ({many})."
    );
    // Without their reports, it is only a guess that these members are the ones that should switch.
    let is_guess = odd.iter().all(|who| !analysis.by_member.contains_key(who));
    let otherwise = if is_guess {
        format!(" If you intend to use {wrong}, switch {many} to {wrong} instead.")
    } else {
        String::new()
    };
    let advice = format!(
        "Switch {few} to {right} (-bind, -advertise).{otherwise} Alternatively, give every host both an IPv4 and an \
         IPv6 address and make the agents listen on both (-bind=[::])."
    );
    analysis.separated.extend(others);
    analysis.find(ProblemKind::AddressFamily, &odd, &by, seen, advice);
    // The originator comes last, once the reports that only its own side has made are gone.
    let (originator, rest): (Vec<usize>, Vec<usize>) =
        odd.into_iter().partition(|who| *who == analysis.originator);
    for who in rest.into_iter().chain(originator) {
        analysis.discredit(who);
    }
}

fn ends(reports: &[&Report<'_>]) -> BTreeSet<usize> {
    reports.iter().flat_map(|it| [it.from, it.about]).collect()
}

/// A side whose members have both IP versions can switch, so it is at fault even if it is the larger one: many dual-stack
/// clients may have joined a few IPv6-only servers. If the evidence singles out neither side, the smaller one is at fault.
fn is_v6_at_fault(analysis: &Analysis<'_>, failed: &[&Report<'_>]) -> bool {
    let is_v6 = |who: usize| ip(analysis, who).is_ipv6();
    let is_connected = |it: &&Report<'_>| it.peer.stream == StreamTrial::Answered;
    let connected: BTreeSet<usize> = failed.iter().copied().filter(is_connected).map(|it| it.about).collect();
    let connecting: BTreeSet<usize> =
        failed.iter().filter(|it| it.peer.connects).map(|it| it.about).collect();
    let has_both = |who: usize| match analysis.by_member.get(&who) {
        Some(report) => !report.network.lacks_ipv4 && !report.network.lacks_ipv6,
        None if connected.contains(&who) => false,
        // Nothing from the other side reaches this member, so that side considers it failed until it connects and
        // refutes. To connect, it needs that side's version.
        None => connecting.contains(&who) || analysis.member(who).status == Status::Alive,
    };
    let involved = ends(failed);
    let [v4_can_switch, v6_can_switch] = [false, true].map(|v6| {
        let side = involved.iter().filter(|who| is_v6(**who) == v6);
        2 * side.clone().filter(|who| has_both(**who)).count() > side.count()
    });
    if v4_can_switch != v6_can_switch {
        return v6_can_switch;
    }
    let v6 = analysis.present().filter(|(who, _)| is_v6(*who)).count();
    match (2 * v6).cmp(&analysis.present().count()) {
        // The originator's side has both versions if its connections to the other side succeed.
        Ordering::Equal => is_v6(analysis.originator) != connected.is_empty(),
        order => order.is_lt(),
    }
}
