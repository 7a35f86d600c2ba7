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
        let seen = format!("TCP connections to {addr} are refused, and UDP probes get no response.");
        let advice = "Start the agent on that host. If it is already running, check that no firewall rejects this \
                      port, and that the agent listens on the address that it advertises.";
        analysis.find(ProblemKind::Down, &[index], &by, seen, advice.to_owned());
    }
    if isolated(analysis, &hanging, &silent) {
        return;
    }
    for index in hanging {
        let by = analysis.reporters_of(index, is_unacked);
        let seen = "This member accepts TCP connections, but does not respond over TCP or UDP.".to_owned();
        let advice = "Check whether the agent process is suspended, hung or blocked on disk I/O. Also check its log for a \
             gossip key mismatch.";
        analysis.find(ProblemKind::Hangs, &[index], &by, seen, advice.to_owned());
    }
    let mut by: Vec<usize> =
        silent.iter().flat_map(|index| analysis.reporters_of(*index, is_unacked)).collect();
    by.sort_unstable();
    by.dedup();
    if !silent.is_empty() {
        let seen = "No response over UDP or TCP.".to_owned();
        let advice = if let [only] = silent[..] {
            let ip = analysis.member(only).addr.ip();
            format!(
                "Check that the host is up, still has the address {ip}, and allows inbound UDP and TCP. Run \
                 `tidings doctor` on that host to see the problem from its side."
            )
        } else {
            format!(
                "Check that these hosts are up. If they are, a network partition separates them from {}. Run \
                 `tidings doctor` on one of the unreachable hosts to diagnose the other side of the partition.",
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
            format!(
                "{} other members accept this member's TCP connections, but none of them responds.",
                hanging.len()
            ),
            "Check that this member has the same gossip key (-encrypt, -keyring-file) and `cluster_name` as the \
             other members. Their logs show why they reject its traffic. If the settings match, check whether the \
             other agents are hung.",
        )
    } else {
        (
            format!(
                "This member cannot reach any of the other {} members over UDP or TCP.",
                analysis.present().count() - 1
            ),
            "Check this host's network interface, routes and firewall first. Then check that the other agents are \
             running.",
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
    const PLACES: &str = "Check firewalls, security groups and published container ports.";
    let addr = analysis.member(who).addr;
    let groups = Groups::around(analysis, who);
    let (port, results, protocols) = (addr.port(), groups.describe(analysis), groups.protocols());
    let sends = !analysis.reporters_of(who, |peer| is_unacked(peer) && peer.heard).is_empty();
    let receives = analysis.reports.iter().any(|it| it.from == who && it.peer.heard && is_unacked(it.peer));
    if groups.is_partial() {
        let peers = analysis.listed(&groups.blocked());
        (
            format!("Only some members can reach this member. {results}"),
            format!("Allow {protocols} between {addr} and {peers}, in both directions. {PLACES}"),
        )
    } else if sends && !receives {
        (
            format!("This member can send UDP packets, but does not receive any. {results}"),
            format!("Allow inbound {protocols} to {addr}. {PLACES}"),
        )
    } else if receives && !sends {
        (
            format!(
                "This member receives UDP packets, but the packets that it sends do not arrive. {results}"
            ),
            format!("Allow outbound {protocols} from this member to port {port} on the other members."),
        )
    } else {
        (
            format!("This member does not respond to UDP probes. {results}"),
            format!("Allow inbound and outbound {protocols} on port {port} for {addr}. {PLACES}"),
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
        let seen = format!(
            "UDP packets from {from_name} do not reach {to_name}, but packets in the opposite direction get \
             through.{tcp}"
        );
        let advice = format!(
            "Check the network path between the two hosts, and make sure that the firewall on {to_name} allows \
             traffic from {addr}."
        );
        return analysis.note(ProblemKind::OneWay, &[from, to], &by, seen, advice, false);
    }
    let seen =
        format!("UDP fails in both directions between {} and {}.{tcp}", analysis.name(a), analysis.name(b));
    let advice = if analysis.present().count() > 2 {
        "Each of these two members can reach other members, so check the routes and firewalls between the \
         two hosts."
            .to_owned()
    } else {
        format!(
            "Allow {protocols} between the two hosts. Check firewalls, security groups and published container ports."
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
            "TCP connections to this member fail, but UDP works.".to_owned(),
            format!(
                "Allow inbound TCP to {addr}. Gossip uses the same port for UDP and TCP. Also check the ports of \
                 this host's services, which lookups still offer."
            ),
        ),
        Direction::From(member) => (
            "TCP connections from this member to the others fail, but UDP works.".to_owned(),
            format!(
                "Allow outbound TCP from this member to port {} on the other members.",
                member.addr.port()
            ),
        ),
        Direction::Between { from, to, port } => (
            format!("TCP connections from {from} to {to} fail, but UDP works."),
            format!("Allow TCP from {from} to port {port} on {to}."),
        ),
    });
}

/// Full datagrams that are lost where small ones pass.
fn full_datagrams(analysis: &mut Analysis<'_>) {
    let failed = |peer: &Peer| (peer.small > 1).then_some(peer.full == 0);
    let advice = "A link on the path, such as a tunnel, VPN or overlay network, has a smaller MTU than the hosts and \
                  drops large packets. Lower the MTU of the hosts' interfaces to match that link, and allow ICMP so \
                  that path MTU discovery works.";
    note_directions(analysis, ProblemKind::Mtu, failed, |direction| {
        let path = match direction {
            Direction::To(_) => "to this member".to_owned(),
            Direction::From(_) => "from this member".to_owned(),
            Direction::Between { from, to, .. } => format!("from {from} to {to}"),
        };
        (format!("Large UDP packets {path} are dropped, but small ones get through."), advice.to_owned())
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
    let share = |lost: u32, sent: u32| format!("{lost} of {sent} UDP probes got no response.");
    let advice = "Check the host's network interfaces for errors and dropped packets (`ip -s link`), and check \
                  whether the host or its network is overloaded.";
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
        let seen = format!("Between {} and {}, {}", analysis.name(a), analysis.name(b), share(failed, tried));
        let advice = "Check the network interfaces between the two hosts for errors and dropped packets (`ip -s link`).";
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
    let advice =
        "If this happens again, run `tidings doctor` while the probes are failing, to get more detail.";
    for who in faulty {
        let by = analysis.reporters_of(who, |peer| missed(peer) > 0);
        let seen =
            "This member missed some probes in the last few minutes, but is responding now.".to_owned();
        analysis.note(ProblemKind::Unsteady, &[who], &by, seen, advice.to_owned(), true);
    }
    for Pair { a, b, .. } in links {
        let seen = "Some probes between these members failed in the last few minutes, but they can reach each other \
                    now."
            .to_owned();
        analysis.note(ProblemKind::Unsteady, &[a, b], &[a, b], seen, advice.to_owned(), true);
    }
}
