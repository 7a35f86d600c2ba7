//! Members that are slow or overloaded, by what they say themselves and what others see.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::blame::{find_faulty, minority};
use super::case::Analysis;
use super::{Peer, ProblemKind};

/// Live members that one held for failed, from which on it is at fault.
const ACCUSED_MIN: usize = 2;
/// Stalls in three minutes that happen to every host, unless one of them is longer than so many time-outs.
const STALLS_MAX: u32 = 2;
const STALL_TIMEOUTS_MAX: u32 = 4;

pub(super) fn judge(case: &mut Analysis<'_>) {
    slow(case);
    full(case);
}

/// Members that answer late, did not get to run, or miss much of what they should hear.
fn slow(case: &mut Analysis<'_>) {
    let patience = case.evidence.patience;
    let is_slow = |peer: &Peer| peer.slowest * 2 >= patience && !patience.is_zero() || peer.late > 1;
    let (late, _) = find_faulty(case.pairs_where(is_slow), minority);
    let open: Vec<usize> =
        case.present().map(|(index, _)| index).filter(|index| !case.blamed.contains(index)).collect();
    for who in open {
        let mut seen: Vec<String> = Vec::new();
        let mut by = Vec::new();
        if late.contains(&who) {
            by = case.witnesses(who, is_slow);
            let slowest = case.reports.iter().filter(|it| it.about == who).map(|it| it.peer.slowest).max();
            let millis = slowest.unwrap_or_default().as_millis();
            seen.push(format!("Its answers come late; the slowest just now took {millis} ms."));
        }
        if let Some(said) = case.said.get(&who) {
            if said.stalls > STALLS_MAX || said.stalled > patience * STALL_TIMEOUTS_MAX {
                let (longest, times) = (said.stalled.as_millis(), said.stalls);
                seen.push(format!(
                    "Its process did not get to run {times} times in the last minutes, for up to {longest} ms."
                ));
            }
            if said.health * 2 > said.health_max {
                let (score, most) = (said.health, said.health_max);
                seen.push(format!(
                    "It misses much of what it should hear: its health score is {score} of {most}."
                ));
            }
        }
        let past = seen.is_empty();
        let accused = case.accused_by(who);
        if accused.len() >= ACCUSED_MIN {
            seen.push(format!("It held {} members for failed that live.", accused.len()));
            by.extend(accused);
        }
        if seen.is_empty() {
            continue;
        }
        if by.is_empty() {
            by.push(who);
        }
        let advice = "See how busy the host is: processor, memory, disk, and limits of its container.";
        case.note(ProblemKind::Slow, &[who], &by, seen.join(" "), advice.into(), past);
    }
}

/// Queues and tables near their bounds.
fn full(case: &mut Analysis<'_>) {
    let said: Vec<_> = case.said.iter().map(|(who, said)| (*who, *said)).collect();
    for (who, said) in said.into_iter().filter(|(_, said)| !said.full.is_empty()) {
        let full = said.full.iter().map(|it| format!("{}: {} of at most {}", it.what, it.held, it.most));
        let seen = format!("Nearly full: {}.", full.collect::<Vec<_>>().join(", "));
        let advice = "What is beyond the bound is dropped. Look for who sends so much (tidings monitor), or whether the \
                      member is cut off.";
        case.note(ProblemKind::Queue, &[who], &[who], seen, advice.into(), false);
    }
}
