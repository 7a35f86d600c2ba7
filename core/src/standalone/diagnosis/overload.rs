//! Members that are slow or overloaded, by their own reports and those of others.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::analysis::Analysis;
use super::blame::{find_faulty, minority};
use super::{Peer, ProblemKind};

/// A member that accused this many live members is itself at fault.
const ACCUSED_MIN: usize = 2;
/// Stalls in three minutes that are normal, unless one is longer than `STALL_TIMEOUTS_MAX` probe time-outs.
const STALLS_MAX: u32 = 2;
const STALL_TIMEOUTS_MAX: u32 = 4;

pub(super) fn analyze(analysis: &mut Analysis<'_>) {
    slow(analysis);
    full(analysis);
}

/// Members that answer late, stall, or have bad local health.
fn slow(analysis: &mut Analysis<'_>) {
    let timeout = analysis.evidence.patience;
    let is_slow = |peer: &Peer| peer.slowest * 2 >= timeout && !timeout.is_zero() || peer.late > 1;
    let (late, _) = find_faulty(analysis.pairs_where(is_slow), minority);
    let open: Vec<usize> =
        analysis.present().map(|(index, _)| index).filter(|index| !analysis.blamed.contains(index)).collect();
    for who in open {
        let mut seen: Vec<String> = Vec::new();
        let mut by = Vec::new();
        if late.contains(&who) {
            by = analysis.reporters_of(who, is_slow);
            let slowest =
                analysis.reports.iter().filter(|it| it.about == who).map(|it| it.peer.slowest).max();
            let millis = slowest.unwrap_or_default().as_millis();
            seen.push(format!(
                "This member is slow to respond to probes: the slowest response took {millis} ms."
            ));
        }
        if let Some(report) = analysis.by_member.get(&who) {
            if report.stalls > STALLS_MAX || report.stalled > timeout * STALL_TIMEOUTS_MAX {
                let (longest, times) = (report.stalled.as_millis(), report.stalls);
                let plural = if times == 1 { "" } else { "s" };
                seen.push(format!(
                    "The agent process stalled {times} time{plural} in the last few minutes, for up to {longest} ms."
                ));
            }
            if report.health * 2 > report.health_max {
                let (score, most) = (report.health, report.health_max);
                seen.push(format!(
                    "This member is not receiving many of the messages that it expects: its health score is {score} \
                     out of {most} (0 is healthy)."
                ));
            }
        }
        let past = seen.is_empty();
        let accused = analysis.accused_by(who);
        if accused.len() >= ACCUSED_MIN {
            seen.push(format!("This member wrongly reported {} live members as failed.", accused.len()));
            by.extend(accused);
        }
        if seen.is_empty() {
            continue;
        }
        if by.is_empty() {
            by.push(who);
        }
        // Missed messages and false accusations are also what a host shows after it was unplugged.
        let is_network =
            !late.contains(&who) && analysis.by_member.get(&who).is_some_and(|it| it.stalls == 0);
        let (kind, advice) = if !is_network {
            (
                ProblemKind::Slow,
                "Check the host's CPU, memory and disk load, and any container resource limits.",
            )
        } else if past {
            // A member that merges the state of a returning host raises that host's suspicions in its own name.
            seen.push(
                "Either it was cut off from the network, or it passed on the reports of a host that was."
                    .into(),
            );
            (
                ProblemKind::Unsteady,
                "Look for `EventMemberFailed` in another agent's log to find the host, and check its network.",
            )
        } else if analysis.separated.contains(&who) {
            continue;
        } else {
            seen.push("Its agent did not stall, so it was probably cut off from the network.".into());
            (ProblemKind::Isolated, "Check this host's network cable, interface, routes and firewall.")
        };
        analysis.note(kind, &[who], &by, seen.join(" "), advice.into(), past);
    }
}

/// Queues and tables near their bounds.
fn full(analysis: &mut Analysis<'_>) {
    for (who, report) in analysis.by_member.clone().into_iter().filter(|(_, report)| !report.full.is_empty())
    {
        let full = report.full.iter().map(|it| format!("{} ({} of {})", it.what, it.held, it.most));
        let seen = format!("Queues or tables are filling up: {}.", full.collect::<Vec<_>>().join(", "));
        let advice = "Once a queue or table reaches its limit, entries are dropped. Use `tidings monitor` to find \
                      the source of the traffic, and check whether the member is cut off from the cluster.";
        analysis.note(ProblemKind::Queue, &[who], &[who], seen, advice.into(), false);
    }
}
