//! Who does not reach whom, in which way, and who is at fault.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::vec::Vec;

use super::blame::{Pair, find_faulty, minority};
use super::case::Analysis;
use super::{Peer, ProblemKind, StreamTrial};
use crate::wire::member::Status;

pub(super) fn judge(case: &mut Analysis<'_>) {
    unreached(case);
    // What gets through now and then is not blocked.
    losses(case);
    datagrams(case);
    streams(case);
    full_datagrams(case);
    past(case);
}

/// Whether it was pinged by UDP and never answered.
pub(super) fn is_deaf(peer: &Peer) -> bool {
    peer.tries > 0 && peer.small == 0
}

/// Members that say nothing, and whom nobody reaches in any way.
fn unreached(case: &mut Analysis<'_>) {
    let (mut down, mut hanging, mut silent) = (Vec::new(), Vec::new(), Vec::new());
    for (index, member) in case.present() {
        if case.said.contains_key(&index) || case.blamed.contains(&index) {
            continue;
        }
        let tried = case.witnesses(index, |peer| peer.tries > 0);
        let lost = case.witnesses(index, |peer| is_deaf(peer) && peer.stream != StreamTrial::Answered);
        // One of many may have trouble of its own with it.
        let is_lost = lost.len() == tried.len() && (tried.len() > 1 || case.said.len() == 1);
        let is_lost = if tried.is_empty() { member.status == Status::Failed } else { is_lost };
        if !is_lost {
            continue;
        }
        let by = |stream| case.witnesses(index, |peer| peer.stream == stream);
        if !by(StreamTrial::Refused).is_empty() {
            down.push(index);
        } else if !by(StreamTrial::Unanswered).is_empty() {
            hanging.push(index);
        } else {
            silent.push(index);
        }
    }
    for index in down {
        let by = case.witnesses(index, is_deaf);
        let addr = case.member(index).addr;
        let seen = format!("Its host answers, and nobody listens at {addr}.");
        let advice = "Start its agent. If it runs, it listens at another address or port than it advertises.";
        case.find(ProblemKind::Down, &[index], &by, seen, advice.to_owned());
    }
    if isolated(case, &hanging, &silent) {
        return;
    }
    for index in hanging {
        let by = case.witnesses(index, is_deaf);
        let seen = "Connections to it are accepted, and nothing is answered, by UDP neither.".to_owned();
        let advice =
            "See whether its agent is stopped, hangs, or waits for its disk; its log tells of a wrong key.";
        case.find(ProblemKind::Hangs, &[index], &by, seen, advice.to_owned());
    }
    let mut by: Vec<usize> = silent.iter().flat_map(|index| case.witnesses(*index, is_deaf)).collect();
    by.sort_unstable();
    by.dedup();
    if !silent.is_empty() {
        let seen = "Nothing comes back from there, by UDP nor by TCP.".to_owned();
        let advice = if let [only] = silent[..] {
            let ip = case.member(only).addr.ip();
            format!(
                "See whether the host is up, still has the address {ip}, and lets UDP and TCP in: tidings doctor \
                 there shows its side."
            )
        } else {
            format!(
                "See whether these hosts are up. If they are, the network between them and {} is cut: tidings doctor \
                 on one of them shows the other side.",
                case.listed(&by)
            )
        };
        case.find(ProblemKind::Unreachable, &silent, &by, seen, advice);
    }
}

/// Blames the member that asked if several others fail to answer it and none does. Returns whether it is so.
fn isolated(case: &mut Analysis<'_>, hanging: &[usize], silent: &[usize]) -> bool {
    let (asker, count) = (case.asker, hanging.len() + silent.len());
    let is_answered = |peer: &Peer| peer.small > 0 || peer.stream == StreamTrial::Answered;
    if count < 2 || !case.said.keys().eq([&asker]) || case.reports.iter().any(|it| is_answered(it.peer)) {
        return false;
    }
    let (seen, advice) = if hanging.len() > silent.len() {
        (
            format!("{} others accept its connections, and none answers it.", hanging.len()),
            "Compare its key (-encrypt, -keyring-file) and label with theirs: their logs say why they refuse it. Then \
             see whether their agents hang.",
        )
    } else {
        (
            format!("It reaches none of the {} others, by UDP nor by TCP.", case.present().count() - 1),
            "Look at the network of this host first: interface, routes, firewall. Then see whether the others run.",
        )
    };
    case.find(ProblemKind::Isolated, &[asker], &[asker], seen, advice.to_owned());
    case.discredit(asker);
    true
}

/// Small datagrams that are never answered.
fn datagrams(case: &mut Analysis<'_>) {
    let (guilty, links) = find_faulty(case.pairs_where(is_deaf), minority);
    for who in guilty {
        let addr = case.member(who).addr;
        let port = addr.port();
        let by = case.witnesses(who, is_deaf);
        let heard = !case.witnesses(who, |peer| is_deaf(peer) && peer.heard).is_empty();
        let hears = case.reports.iter().any(|it| it.from == who && it.peer.heard && is_deaf(it.peer));
        let tcp = if case.witnesses(who, |peer| peer.stream == StreamTrial::Answered).is_empty() {
            ""
        } else {
            " TCP passes."
        };
        let (seen, advice) = if heard && !hears {
            (
                format!("It sends datagrams, and gets none.{tcp}"),
                format!(
                    "Let UDP port {port} in at {addr}: firewall, security group, published port of a container."
                ),
            )
        } else if hears && !heard {
            (
                format!("It gets datagrams, and what it sends by UDP does not arrive.{tcp}"),
                format!("Let UDP out from there to port {port} of the others."),
            )
        } else {
            (
                format!("No datagram to it is answered.{tcp}"),
                format!(
                    "Let UDP port {port} in and out at {addr}: firewall, security group, published port of a container."
                ),
            )
        };
        case.find(ProblemKind::Udp, &[who], &by, seen, advice);
        if who == case.asker && case.said.len() == 1 {
            case.discredit(who);
        }
    }
    for Pair { a, b, .. } in links {
        link(case, a, b);
    }
}

/// Two that do not get datagrams of one another, though both get on with others.
fn link(case: &mut Analysis<'_>, a: usize, b: usize) {
    let hears = |one: usize, other: usize| {
        case.reports.iter().any(|it| it.from == one && it.about == other && it.peer.heard)
    };
    let by: Vec<usize> = [a, b].into_iter().filter(|one| case.said.contains_key(one)).collect();
    // Whoever is heard and does not answer has not heard the question.
    let one_way = match (hears(a, b), hears(b, a)) {
        (true, false) => Some((a, b)),
        (false, true) => Some((b, a)),
        _ => None,
    };
    if let Some((from, to)) = one_way {
        let (from_name, to_name, addr) = (case.name(from), case.name(to), case.member(from).addr);
        let seen =
            format!("What {from_name} sends by UDP does not get to {to_name}; the other way it passes.");
        let advice = format!(
            "Look at what stands between them, and at the firewall of {to_name}: it has to let {addr} in."
        );
        return case.note(ProblemKind::OneWay, &[from, to], &by, seen, advice, false);
    }
    let seen = format!("No datagram passes between {} and {}.", case.name(a), case.name(b));
    let advice = if case.present().count() > 2 {
        "Both get on with others: look at the routes and firewalls between the two."
    } else {
        "Let UDP pass between the two: firewalls, security groups, published ports of containers."
    };
    case.note(ProblemKind::Udp, &[a, b], &by, seen, advice.to_owned(), false);
}

/// Connections that fail while datagrams pass.
fn streams(case: &mut Analysis<'_>) {
    let failed = |peer: &Peer| {
        let tried = peer.small > 0 && peer.stream != StreamTrial::None;
        tried.then_some(peer.stream != StreamTrial::Answered)
    };
    let fails = |peer: &Peer| failed(peer) == Some(true);
    each_way(case, failed, |case, way| {
        let port = |who: usize| case.member(who).addr.port();
        let (members, by, seen, advice) = match way {
            Way::To(who) => (
                [who].into(),
                case.witnesses(who, fails),
                "No connection to it is answered. UDP passes.".to_owned(),
                format!("Let TCP port {} in at {}, as UDP.", port(who), case.member(who).addr),
            ),
            Way::From(who) => (
                [who].into(),
                [who].into(),
                "None of its connections to others is answered. UDP passes.".to_owned(),
                format!("Let TCP out from there to port {} of the others.", port(who)),
            ),
            Way::Between(from, to) => (
                Vec::from([from, to]),
                Vec::from([from]),
                format!(
                    "No connection from {} to {} is answered. UDP passes.",
                    case.name(from),
                    case.name(to)
                ),
                format!("Let TCP port {} of {} in from there.", port(to), case.name(to)),
            ),
        };
        case.note(ProblemKind::Tcp, &members, &by, seen, advice, false);
    });
}

/// Full datagrams that are lost where small ones pass.
fn full_datagrams(case: &mut Analysis<'_>) {
    let failed = |peer: &Peer| (peer.small > 1).then_some(peer.full == 0);
    let fails = |peer: &Peer| failed(peer) == Some(true);
    let advice = "Something on the way carries smaller packets (a tunnel, a VPN, an overlay network) and drops larger \
                  ones: give the interfaces its MTU, and let ICMP pass, which tells it.";
    each_way(case, failed, |case, way| {
        let (members, by, seen) = match way {
            Way::To(who) => (
                [who].into(),
                case.witnesses(who, fails),
                "Full datagrams to it are lost, small ones pass.".to_owned(),
            ),
            Way::From(who) => {
                ([who].into(), [who].into(), "Full datagrams from it are lost, small ones pass.".to_owned())
            }
            Way::Between(from, to) => (
                Vec::from([from, to]),
                Vec::from([from]),
                format!(
                    "Full datagrams from {} to {} are lost, small ones pass.",
                    case.name(from),
                    case.name(to)
                ),
            ),
        };
        case.note(ProblemKind::Mtu, &members, &by, seen, advice.to_owned(), false);
    });
}

/// Where something does not pass.
#[derive(Clone, Copy, Debug)]
enum Way {
    To(usize),
    From(usize),
    Between(usize, usize),
}

/// Finds out where something fails that needs one way alone, and tells each place.
fn each_way(
    case: &mut Analysis<'_>,
    failed: impl Fn(&Peer) -> Option<bool>,
    tell: impl Fn(&mut Analysis<'_>, Way),
) {
    let (guilty, links) = find_faulty(case.ways(failed), minority);
    let way = |end: usize| if end.is_multiple_of(2) { Way::From(end / 2) } else { Way::To(end / 2) };
    let between = |pair: Pair| Way::Between(pair.a / 2, pair.b / 2);
    for way in guilty.into_iter().map(way).chain(links.into_iter().map(between)) {
        tell(case, way);
    }
}

/// A share of the datagrams that is lost. Where all are lost, that has another reason.
fn losses(case: &mut Analysis<'_>) {
    let weigh = |peer: &Peer| {
        // Where small ones pass and no full one does, that is a reason of its own.
        let (sent, answered) =
            if peer.full == 0 { (peer.tries, peer.small) } else { (2 * peer.tries, peer.small + peer.full) };
        (u32::from(sent - answered), u32::from(sent))
    };
    let few = |lost: u32, sent: u32| lost < 3 || 10 * lost < sent;
    // A single one is lost everywhere.
    let real = |pair: Pair| Pair { failed: if pair.failed < 2 { 0 } else { pair.failed }, ..pair };
    let (guilty, links) = find_faulty(case.pairs(weigh).into_iter().map(real).collect(), few);
    let share = |lost: u32, sent: u32| format!("{lost} of {sent} datagrams were lost, or their answers.");
    let advice = "Look at errors and drops of its interfaces (ip -s link) and at how busy the host and its network are.";
    for who in guilty {
        let reports = case.open_reports().filter(|it| it.from == who || it.about == who);
        let (mut lost, mut sent, mut is_share) = (0, 0, false);
        for report in reports {
            let (lost_here, sent_here) = weigh(report.peer);
            (lost, sent) = (lost + lost_here, sent + sent_here);
            is_share |= 0 < lost_here && lost_here < sent_here;
        }
        if is_share {
            let by = case.witnesses(who, |peer| weigh(peer).0 > 0);
            case.find(ProblemKind::Loss, &[who], &by, share(lost, sent), advice.to_owned());
        }
    }
    for Pair { a, b, failed, tried } in links.into_iter().filter(|pair| pair.failed < pair.tried) {
        let seen = format!("Between {} and {} {}", case.name(a), case.name(b), share(failed, tried));
        let advice =
            "Look at the errors and drops of the interfaces on the way between the two (ip -s link).";
        case.note(ProblemKind::Loss, &[a, b], &[a, b], seen, advice.to_owned(), false);
    }
}

/// Members that were missed in the last minutes, and are reached now.
fn past(case: &mut Analysis<'_>) {
    let missed = |peer: &Peer| u32::from(peer.by_helper + peer.by_stream + peer.never);
    // What is still so was told above.
    let is_well = |peer: &Peer| peer.tries > 0 && peer.small == peer.tries;
    let weigh = |peer: &Peer| if is_well(peer) { (missed(peer), 8) } else { (0, 0) };
    let (guilty, links) = find_faulty(case.pairs(weigh), |failed, _| failed < 3);
    let advice = "If it comes back, ask again while it lasts: more can be seen then.";
    for who in guilty {
        let by = case.witnesses(who, |peer| missed(peer) > 0);
        let seen = "In the last minutes it was missed at times. It answers now.".to_owned();
        case.note(ProblemKind::Unsteady, &[who], &by, seen, advice.to_owned(), true);
    }
    for Pair { a, b, .. } in links {
        let seen = "In the last minutes one of them missed the other at times. They get on now.".to_owned();
        case.note(ProblemKind::Unsteady, &[a, b], &[a, b], seen, advice.to_owned(), true);
    }
}
