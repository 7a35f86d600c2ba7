//! Describes decisions as text.

use tidings_core::{Cause, Decision, ProbeResult};

use crate::rider::Rider;
use crate::world::World;

pub(super) const DECISIONS: [&str; 19] = [
    "probe-started",
    "probe-late",
    "extra-probe",
    "probe-refused",
    "firewalled",
    "probe-ended",
    "state",
    "status",
    "suspicion",
    "port-closed",
    "suspicion-extended",
    "suspicion-over",
    "refuted",
    "awareness",
    "broadcast-finished",
    "forgotten",
    "record-written",
    "key-query",
    "key-query-failed",
];

/// Returns a decision's kind, the member it is about, and its description.
pub(super) fn decision(decision: &Decision) -> (&'static str, Option<String>, String) {
    let about = |member: &str| Some(member.to_owned());
    match decision {
        Decision::ProbeStarted { target, seq } => {
            ("probe-started", about(target), format!("pings {target} ({seq})"))
        }
        Decision::ProbeLate { target, seq } => {
            ("probe-late", about(target), format!("{target} is late ({seq}), indirect probes start"))
        }
        Decision::ExtraProbe { target } => {
            ("extra-probe", about(target), format!("{target} is next, outside the round robin"))
        }
        Decision::ProbeRefused { target, seq } => {
            ("probe-refused", about(target), format!("the TCP port of {target} is closed ({seq})"))
        }
        Decision::ProbeEnded { target, seq, result } => {
            ("probe-ended", about(target), format!("{target} ({seq}) {}", probe_result(*result)))
        }
        Decision::State { member, before, after, incarnation, from } => {
            let before = before.map_or("unknown".to_owned(), |before| format!("{before:?}").to_lowercase());
            let after = format!("{after:?}").to_lowercase();
            let text =
                format!("{member} is {after}, was {before}, incarnation {incarnation}, claimed by {from}");
            ("state", about(member), text)
        }
        Decision::Status { member, before, after, ltime } => {
            ("status", about(member), format!("{member} is {after:?}, was {before:?}, time {ltime}"))
        }
        Decision::Suspicion { member, from, confirmations, remaining } => {
            let text = format!("{from} suspects {member}, {confirmations} confirmations, {remaining:?} left");
            ("suspicion", about(member), text)
        }
        Decision::PortClosed { member, from } => {
            ("port-closed", about(member), format!("{from} found the TCP port of {member} closed"))
        }
        Decision::Firewalled { member } => (
            "firewalled",
            about(member),
            format!("a firewall rejects TCP to {member}, so its port is no evidence"),
        ),
        Decision::SuspicionExtended { member, remaining } => {
            ("suspicion-extended", about(member), format!("of {member}, {remaining:?} left"))
        }
        Decision::SuspicionOver { member, confirmations } => {
            ("suspicion-over", about(member), format!("of {member}, {confirmations} confirmations"))
        }
        Decision::Refuted { from, accusation, accused, incarnation } => {
            let text = format!("{from} claimed {accusation:?} at {accused}; now at {incarnation}");
            ("refuted", about(from), text)
        }
        Decision::Awareness { before, after } => {
            ("awareness", None, format!("health score {after}, was {before}"))
        }
        Decision::BroadcastFinished { member, transmits, dropped } => {
            let of = member.as_deref().unwrap_or("the Serf layer");
            let how = if *dropped { "dropped" } else { "done" };
            let text = format!("update of {of} {how} after {transmits} transmits");
            ("broadcast-finished", member.as_deref().and_then(about), text)
        }
        Decision::Forgotten { member } => ("forgotten", about(member), member.to_string()),
        Decision::RecordWritten { key, stamp, digest } => {
            let what = if digest.is_some() { "writes" } else { "deletes" };
            let (kind, id, node) = (key.kind, &key.id, &key.node);
            ("record-written", about(node), format!("{what} {kind:?} {id} on {node} as {stamp}"))
        }
        Decision::KeyQuery { operation } => ("key-query", None, (*operation).to_owned()),
        Decision::KeyQueryFailed { reason } => ("key-query-failed", None, reason.to_string()),
        // Fallback for decisions that the core has but this function does not handle yet.
        other => ("decision", None, format!("{other:?}")),
    }
}

pub(crate) fn probe_result(result: ProbeResult) -> String {
    match result {
        ProbeResult::Acked => "was acked".into(),
        ProbeResult::AckedByStream => "was acked by stream only".into(),
        ProbeResult::Failed { nacks, expected } => {
            format!("failed; {nacks} of {expected} helpers sent a nack")
        }
        _ => format!("{result:?}"),
    }
}

/// The cause of a decision, as a suffix for its line.
pub(super) fn cause<R: Rider>(world: &World<R>, cause: &Cause) -> String {
    match cause {
        Cause::Timer => " (by its timer)".into(),
        Cause::Command => " (by a command)".into(),
        Cause::Packet(from) => format!(" (a packet from {})", world.name_at(*from)),
        Cause::Stream(with) => format!(" (a stream with {})", world.name_at(*with)),
        other => format!(" ({other:?})"),
    }
}
