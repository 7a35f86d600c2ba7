//! Connectivity problems by transport and direction, and the members at fault.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::analysis::Analysis;
use super::blame::{Pair, find_blocked, find_faulty};
use super::groups::{Groups, tcp_between};
use super::{KnownMember, Peer, ProblemKind, StreamTrial};
use crate::wire::member::Status;

pub(super) fn analyze(analysis: &mut Analysis<'_>) {
    unreached(analysis);
    // What gets through now and then is not blocked.
    losses(analysis);
    datagrams(analysis);
    streams(analysis);
    full_datagrams(analysis);
    past(analysis);
}

/// Whether it was pinged by UDP and never answered.
pub(super) fn is_unacked(peer: &Peer) -> bool {
    peer.tries > 0 && peer.small == 0
}

/// Members that sent no report and that no member reaches.
fn unreached(analysis: &mut Analysis<'_>) {
    let (mut down, mut hanging, mut silent) = (Vec::new(), Vec::new(), Vec::new());
    for (index, member) in analysis.present() {
        if analysis.by_member.contains_key(&index) || analysis.blamed.contains(&index) {
            continue;
        }
        let tried = analysis.reporters_of(index, |peer| peer.tries > 0);
        let lost =
            analysis.reporters_of(index, |peer| is_unacked(peer) && peer.stream != StreamTrial::Answered);
        // A single reporter among many may have a link problem of its own.
        let is_lost = lost.len() == tried.len() && (tried.len() > 1 || analysis.by_member.len() == 1);
        let is_lost = if tried.is_empty() { member.status == Status::Failed } else { is_lost };
        if !is_lost {
            continue;
        }
        let by = |stream| analysis.reporters_of(index, |peer| peer.stream == stream);
        if !by(StreamTrial::Refused).is_empty() {
            // A member that still sends pings is running: a firewall refuses the connections.
            if analysis.reporters_of(index, |peer| peer.heard).is_empty() {
                down.push(index);
            }
        } else if !by(StreamTrial::Unanswered).is_empty() {
            hanging.push(index);
        } else {
            silent.push(index);
        }
    }
    for index in down {
        let by = analysis.reporters_of(index, is_unacked);
        let addr = analysis.member(index).addr;
        let seen = format!("Connections to {addr} are refused, and UDP gets no response.");
        let advice = "Start its agent. If the agent is running, look for a firewall that rejects this port, and check \
                      that it listens on the address that it advertises.";
        analysis.find(ProblemKind::Down, &[index], &by, seen, advice.to_owned());
    }
    if isolated(analysis, &hanging, &silent) {
        return;
    }
    for index in hanging {
        let by = analysis.reporters_of(index, is_unacked);
        let seen = "Connections to it are accepted, and it answers by neither TCP nor UDP.".to_owned();
        let advice =
            "See whether its agent is stopped, hangs, or waits for its disk; its log would show a wrong key.";
        analysis.find(ProblemKind::Hangs, &[index], &by, seen, advice.to_owned());
    }
    let mut by: Vec<usize> =
        silent.iter().flat_map(|index| analysis.reporters_of(*index, is_unacked)).collect();
    by.sort_unstable();
    by.dedup();
    if !silent.is_empty() {
        let seen = "Nothing comes back from there, by UDP nor by TCP.".to_owned();
        let advice = if let [only] = silent[..] {
            let ip = analysis.member(only).addr.ip();
            format!(
                "See whether the host is up, still has the address {ip}, and lets UDP and TCP in: tidings doctor \
                 there shows its side."
            )
        } else {
            format!(
                "See whether these hosts are up. If they are, the network between them and {} is cut: tidings doctor \
                 on one of them shows the other side.",
                analysis.listed(&by)
            )
        };
        analysis.find(ProblemKind::Unreachable, &silent, &by, seen, advice);
    }
}

/// Blames the originator if several members fail to answer it and none does. Returns whether it was blamed.
fn isolated(analysis: &mut Analysis<'_>, hanging: &[usize], silent: &[usize]) -> bool {
    let (originator, count) = (analysis.originator, hanging.len() + silent.len());
    let is_answered = |peer: &Peer| peer.small > 0 || peer.stream == StreamTrial::Answered;
    if count < 2
        || !analysis.by_member.keys().eq([&originator])
        || analysis.reports.iter().any(|it| is_answered(it.peer))
    {
        return false;
    }
    let (seen, advice) = if hanging.len() > silent.len() {
        (
            format!("{} others accept its connections, and none answers it.", hanging.len()),
            "Compare its key (-encrypt, -keyring-file) and `cluster_name` with theirs: their logs show why they refuse \
             it. Then see whether their agents hang.",
        )
    } else {
        (
            format!("It reaches none of the {} others, by UDP nor by TCP.", analysis.present().count() - 1),
            "Look at the network of this host first: interface, routes, firewall. Then see whether the others run.",
        )
    };
    analysis.find(ProblemKind::Isolated, &[originator], &[originator], seen, advice.to_owned());
    analysis.discredit(originator);
    true
}

/// Small datagrams that are never answered.
fn datagrams(analysis: &mut Analysis<'_>) {
    let (faulty, partly_blocked, links) = find_blocked(analysis.pairs_where(is_unacked));
    for who in faulty {
        let by = analysis.reporters_of(who, is_unacked);
        let (seen, advice) = describe_blocked(analysis, who);
        analysis.find(ProblemKind::Udp, &[who], &by, seen, advice);
        if who == analysis.originator && analysis.by_member.len() == 1 {
            analysis.discredit(who);
        }
    }
    for who in partly_blocked {
        let by = analysis.reporters_of(who, is_unacked);
        let (seen, advice) = describe_blocked(analysis, who);
        analysis.note(ProblemKind::Udp, &[who], &by, seen, advice, false);
    }
    for Pair { a, b, .. } in links {
        link(analysis, a, b);
    }
}

/// The observation and the advice for a member that exchanges no datagrams with several peers.
fn describe_blocked(analysis: &Analysis<'_>, who: usize) -> (String, String) {
    const PLACES: &str = "firewall, security group, published port of a container";
    let addr = analysis.member(who).addr;
    let groups = Groups::around(analysis, who);
    let (port, results, protocols) = (addr.port(), groups.describe(analysis), groups.protocols());
    let sends = !analysis.reporters_of(who, |peer| is_unacked(peer) && peer.heard).is_empty();
    let receives = analysis.reports.iter().any(|it| it.from == who && it.peer.heard && is_unacked(it.peer));
    if groups.is_partial() {
        let peers = analysis.listed(&groups.blocked());
        (
            format!("Only some members reach it. {results}"),
            format!("Allow {protocols} between {addr} and {peers}, in both directions: {PLACES}."),
        )
    } else if sends && !receives {
        (
            format!("It sends datagrams, and gets none. {results}"),
            format!("Let {protocols} port {port} in at {addr}: {PLACES}."),
        )
    } else if receives && !sends {
        (
            format!("It gets datagrams, and what it sends by UDP does not arrive. {results}"),
            format!("Let {protocols} out from there to port {port} of the others."),
        )
    } else {
        (
            format!("No datagram to it is answered. {results}"),
            format!("Let {protocols} port {port} in and out at {addr}: {PLACES}."),
        )
    }
}

/// Two members that exchange no datagrams, although both reach others.
fn link(analysis: &mut Analysis<'_>, a: usize, b: usize) {
    let receives = |one: usize, other: usize| {
        analysis.reports.iter().any(|it| it.from == one && it.about == other && it.peer.heard)
    };
    let by: Vec<usize> = [a, b].into_iter().filter(|one| analysis.by_member.contains_key(one)).collect();
    let (tcp, protocols) = tcp_between(analysis, a, b);
    // A member whose pings arrive but that does not ack has not received the ping.
    let one_way = match (receives(a, b), receives(b, a)) {
        (true, false) => Some((a, b)),
        (false, true) => Some((b, a)),
        _ => None,
    };
    if let Some((from, to)) = one_way {
        let (from_name, to_name, addr) = (analysis.name(from), analysis.name(to), analysis.member(from).addr);
        let seen =
            format!("What {from_name} sends by UDP does not get to {to_name}; the other way it passes.{tcp}");
        let advice = format!(
            "Look at what stands between them, and at the firewall of {to_name}: it has to let {addr} in."
        );
        return analysis.note(ProblemKind::OneWay, &[from, to], &by, seen, advice, false);
    }
    let seen = format!("No datagram passes between {} and {}.{tcp}", analysis.name(a), analysis.name(b));
    let advice = if analysis.present().count() > 2 {
        "Both reach other members: look at the routes and firewalls between the two.".to_owned()
    } else {
        format!(
            "Let {protocols} pass between the two: firewalls, security groups, published ports of containers."
        )
    };
    analysis.note(ProblemKind::Udp, &[a, b], &by, seen, advice, false);
}

/// Connections that fail while datagrams pass.
fn streams(analysis: &mut Analysis<'_>) {
    let failed = |peer: &Peer| {
        let tried = peer.small > 0 && peer.stream != StreamTrial::None;
        tried.then_some(peer.stream != StreamTrial::Answered)
    };
    note_directions(analysis, ProblemKind::Tcp, failed, |direction| match direction {
        Direction::To(KnownMember { addr, .. }) => (
            "No connection to it is answered. UDP passes.".to_owned(),
            format!("Let TCP port {} in at {addr}, as UDP.", addr.port()),
        ),
        Direction::From(member) => (
            "None of its connections to others is answered. UDP passes.".to_owned(),
            format!("Let TCP out from there to port {} of the others.", member.addr.port()),
        ),
        Direction::Between { from, to, port } => (
            format!("No connection from {from} to {to} is answered. UDP passes."),
            format!("Allow TCP from {from} to port {port} of {to}."),
        ),
    });
}

/// Full datagrams that are lost where small ones pass.
fn full_datagrams(analysis: &mut Analysis<'_>) {
    let failed = |peer: &Peer| (peer.small > 1).then_some(peer.full == 0);
    let advice = "Something on the way carries smaller packets (a tunnel, a VPN, an overlay network) and drops larger \
                  ones: give the interfaces its MTU, and let ICMP pass for path MTU discovery.";
    note_directions(analysis, ProblemKind::Mtu, failed, |direction| {
        let path = match direction {
            Direction::To(_) => "to it".to_owned(),
            Direction::From(_) => "from it".to_owned(),
            Direction::Between { from, to, .. } => format!("from {from} to {to}"),
        };
        (format!("Full datagrams {path} are lost, small ones pass."), advice.to_owned())
    });
}

/// The direction in which traffic is blocked.
#[derive(Clone, Debug)]
enum Direction<'e> {
    /// From every peer that probed this member.
    To(&'e KnownMember),
    /// To every peer that this member probed.
    From(&'e KnownMember),
    /// Between these members only. Either side may be a list of names.
    Between { from: String, to: String, port: u16 },
}

/// Notes a finding for each direction that fails. `failed` is `None` for a peer that was not tried; `describe`
/// returns the observation and the advice.
fn note_directions(
    analysis: &mut Analysis<'_>,
    kind: ProblemKind,
    failed: impl Fn(&Peer) -> Option<bool>,
    describe: impl Fn(Direction<'_>) -> (String, String),
) {
    let pairs = analysis.directed_pairs(&failed);
    let (faulty, partly_blocked, links) = find_blocked(pairs.clone());
    let between = |analysis: &Analysis<'_>, from: &[usize], to: &[usize]| Direction::Between {
        from: analysis.listed(from),
        to: analysis.listed(to),
        port: analysis.member(to[0]).addr.port(),
    };
    for end in faulty.into_iter().chain(partly_blocked) {
        let (who, is_source) = (end / 2, end.is_multiple_of(2));
        let peers = |has_failed: bool| -> Vec<usize> {
            let own = pairs.iter().filter(|it| [it.a, it.b].contains(&end) && (it.failed > 0) == has_failed);
            own.map(|it| if is_source { it.b / 2 } else { it.a / 2 }).collect()
        };
        let (failing, working) = (peers(true), peers(false));
        let (mut seen, advice) = describe(match (is_source, working.is_empty()) {
            (true, true) => Direction::From(analysis.member(who)),
            (false, true) => Direction::To(analysis.member(who)),
            (true, false) => between(analysis, &[who], &failing),
            (false, false) => between(analysis, &failing, &[who]),
        });
        if !working.is_empty() {
            let direction = if is_source { "to" } else { "from" };
            seen += &format!(" Traffic {direction} {} is not affected.", analysis.listed(&working));
        }
        let by = if is_source { Vec::from([who]) } else { failing };
        analysis.note(kind, &[who], &by, seen, advice, false);
    }
    for (from, to) in links.into_iter().map(|pair| (pair.a / 2, pair.b / 2)) {
        let (seen, advice) = describe(between(analysis, &[from], &[to]));
        analysis.note(kind, &[from, to], &[from], seen, advice, false);
    }
}

/// A share of the datagrams that is lost. Where all are lost, that has another reason.
fn losses(analysis: &mut Analysis<'_>) {
    let weigh = |peer: &Peer| {
        // Where small ones pass and no full one does, that is a reason of its own.
        let (sent, answered) =
            if peer.full == 0 { (peer.tries, peer.small) } else { (2 * peer.tries, peer.small + peer.full) };
        (u32::from(sent - answered), u32::from(sent))
    };
    let few = |lost: u32, sent: u32| lost < 3 || 10 * lost < sent;
    // A single one is lost everywhere.
    let real = |pair: Pair| Pair { failed: if pair.failed < 2 { 0 } else { pair.failed }, ..pair };
    let (faulty, links) = find_faulty(analysis.pairs(weigh).into_iter().map(real).collect(), few);
    let share = |lost: u32, sent: u32| format!("{lost} of {sent} datagrams were lost, or their answers.");
    let advice = "Look at errors and drops of its interfaces (ip -s link) and at how busy the host and its network are.";
    for who in faulty {
        let reports = analysis.open_reports().filter(|it| it.from == who || it.about == who);
        let (mut lost, mut sent, mut is_share) = (0, 0, false);
        for report in reports {
            let (lost_here, sent_here) = weigh(report.peer);
            (lost, sent) = (lost + lost_here, sent + sent_here);
            is_share |= 0 < lost_here && lost_here < sent_here;
        }
        if is_share {
            let by = analysis.reporters_of(who, |peer| weigh(peer).0 > 0);
            analysis.find(ProblemKind::Loss, &[who], &by, share(lost, sent), advice.to_owned());
        }
    }
    for Pair { a, b, failed, tried } in links.into_iter().filter(|pair| pair.failed < pair.tried) {
        let seen = format!("Between {} and {} {}", analysis.name(a), analysis.name(b), share(failed, tried));
        let advice =
            "Look at the errors and drops of the interfaces on the way between the two (ip -s link).";
        analysis.note(ProblemKind::Loss, &[a, b], &[a, b], seen, advice.to_owned(), false);
    }
}

/// Members that missed probes in the last minutes, and are reachable now.
fn past(analysis: &mut Analysis<'_>) {
    let missed = |peer: &Peer| u32::from(peer.by_helper + peer.by_stream + peer.never);
    // Current problems were reported above.
    let is_well = |peer: &Peer| peer.tries > 0 && peer.small == peer.tries;
    let weigh = |peer: &Peer| if is_well(peer) { (missed(peer), 8) } else { (0, 0) };
    let (faulty, links) = find_faulty(analysis.pairs(weigh), |failed, _| failed < 3);
    let advice = "If it recurs, run tidings doctor while it lasts for more detail.";
    for who in faulty {
        let by = analysis.reporters_of(who, |peer| missed(peer) > 0);
        let seen = "In the last minutes it was missed at times. It answers now.".to_owned();
        analysis.note(ProblemKind::Unsteady, &[who], &by, seen, advice.to_owned(), true);
    }
    for Pair { a, b, .. } in links {
        let seen = "In the last minutes one of them missed the other at times. They reach each other now."
            .to_owned();
        analysis.note(ProblemKind::Unsteady, &[a, b], &[a, b], seen, advice.to_owned(), true);
    }
}
