//! Follows a member's last decision back to its cause.

use tidings_core::{ProbeResult, State, Time};

use super::record::{Change, ChangeKind, MemberHistory, Origin, PacketFate};
use super::{Step, probe, word};
use crate::net::HostId;

/// The steps from a change back to its origin.
pub(super) fn walk(history: &MemberHistory, last: usize) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut next = Some(last);
    while let Some(index) = next {
        let change = &history.changes[index];
        let mut step = Step {
            at: change.at,
            member: history.name(change.host).to_owned(),
            what: what(history, change),
            details: Vec::new(),
        };
        next = match change.cause {
            Origin::Packet(..) if ran_out(history, change).is_none() => by_packet(history, index, &mut step),
            Origin::Stream(peer) => by_stream(history, index, peer, &mut step),
            Origin::Command => {
                step.details.push("caused by a command from this member's application".into());
                None
            }
            Origin::Own | Origin::Packet(..) => by_itself(history, index, &mut step),
        };
        steps.push(step);
    }
    steps
}

fn what(history: &MemberHistory, change: &Change) -> String {
    let about = &history.about;
    match &change.what {
        ChangeKind::Started { held: Some(held) } => format!("starts with {about} marked as {}", word(*held)),
        ChangeKind::Started { held: None } => format!("starts without knowing about {about}"),
        ChangeKind::Stopped => "stops".into(),
        ChangeKind::Refuted { from, accusation, incarnation } => {
            format!(
                "is declared {} by {from} and refutes it with incarnation {incarnation}",
                word(*accusation)
            )
        }
        ChangeKind::Suspicion { from } => format!("learns that {from} also suspects {about}"),
        ChangeKind::State { before, after, incarnation, from } => {
            let before = before.map_or("unknown", word);
            let mut text = format!(
                "marks {about} as {} at incarnation {incarnation} (previously {before})",
                word(*after)
            );
            if matches!(after, State::Suspect | State::Dead) && ran_out(history, change).is_none() {
                text.push_str(&format!("; reported by {from}"));
            }
            text
        }
    }
}

/// If the change is a failure declared because the host's own suspicion timed out, returns the number of confirmations.
fn ran_out(history: &MemberHistory, change: &Change) -> Option<u32> {
    let ChangeKind::State { after: State::Dead, .. } = change.what else { return None };
    let over = history.overs.iter().find(|(at, host, _)| *at == change.at && *host == change.host);
    over.map(|(_, _, confirmations)| *confirmations)
}

/// The last change at `host` that precedes `index`, is no later than `not_after`, and satisfies `fits`.
fn before(
    history: &MemberHistory,
    index: usize,
    host: HostId,
    not_after: Time,
    fits: impl Fn(&ChangeKind) -> bool,
) -> Option<usize> {
    history.changes[..index]
        .iter()
        .rposition(|change| change.host == host && change.at <= not_after && fits(&change.what))
}

/// Finds the source of a received update: the sender's own change that matches what it sent.
fn at_sender(history: &MemberHistory, index: usize, sender: HostId, sent: Time) -> Option<usize> {
    let described = &history.changes[index].what;
    let find = |fits: &dyn Fn(&ChangeKind) -> bool| before(history, index, sender, sent, fits);
    match described {
        ChangeKind::State { after: State::Suspect, from, .. }
        | ChangeKind::Suspicion { from }
        | ChangeKind::Refuted { from, accusation: State::Suspect, .. } => {
            let same = |what: &ChangeKind| match what {
                ChangeKind::State { after: State::Suspect, from: accuser, .. }
                | ChangeKind::Suspicion { from: accuser } => accuser == from,
                _ => false,
            };
            let any = |what: &ChangeKind| {
                matches!(
                    what,
                    ChangeKind::State { after: State::Suspect | State::Dead, .. }
                        | ChangeKind::Suspicion { .. }
                )
            };
            find(&same).or_else(|| find(&any))
        }
        ChangeKind::State { after: State::Alive, incarnation, .. } => find(&|what| match what {
            ChangeKind::State { after: State::Alive, incarnation: known, .. }
            | ChangeKind::Refuted { incarnation: known, .. } => known == incarnation,
            _ => false,
        }),
        ChangeKind::State { after, .. } | ChangeKind::Refuted { accusation: after, .. } => {
            find(&|what| matches!(what, ChangeKind::State { after: known, .. } if known == after))
        }
        ChangeKind::Started { .. } | ChangeKind::Stopped => None,
    }
}

fn by_packet(history: &MemberHistory, index: usize, step: &mut Step) -> Option<usize> {
    let Origin::Packet(sender, packet) = history.changes[index].cause else { return None };
    let Some(packet) = packet.map(|packet| &history.packets[packet]) else {
        let sender = sender.map_or("an unused address", |sender| history.name(sender));
        step.details.push(format!("received from {sender} in a corrupted or duplicated packet"));
        return None;
    };
    let messages: Vec<String> = packet.messages.iter().map(ToString::to_string).collect();
    let read =
        if let PacketFate::Read(at) = packet.fate { format!(" and read at {at}") } else { String::new() };
    step.details.push(format!(
        "received from {} in a datagram sent at {}{read}: {}",
        history.name(packet.from),
        packet.at,
        messages.join("; ")
    ));
    let next = at_sender(history, index, packet.from, packet.at);
    if next.is_none() && history.name(packet.from) == history.about {
        step.details.push(format!("this update came from {} itself", history.about));
    }
    next
}

fn by_stream(history: &MemberHistory, index: usize, peer: Option<HostId>, step: &mut Step) -> Option<usize> {
    let change = &history.changes[index];
    let Some(peer) = peer else {
        step.details.push("learned in a push/pull with an unknown peer".into());
        return None;
    };
    let next = at_sender(history, index, peer, change.at).or_else(|| {
        // A member that the peer considers failed only becomes suspect at the receiver, so accept any state change.
        before(history, index, peer, change.at, |what| matches!(what, ChangeKind::State { .. }))
    });
    let held = next.map(|next| &history.changes[next]);
    let since = match held.map(|held| (&held.what, held.at)) {
        Some((ChangeKind::State { after, .. }, at)) => {
            format!(", which had marked it as {} at {at}", word(*after))
        }
        _ => String::new(),
    };
    step.details.push(format!("learned in a push/pull with {}{since}", history.name(peer)));
    next
}

fn by_itself(history: &MemberHistory, index: usize, step: &mut Step) -> Option<usize> {
    let change = &history.changes[index];
    if let Some(confirmations) = ran_out(history, change) {
        step.details.push(format!(
            "the suspicion timed out without being refuted (confirmations from other members: {confirmations})"
        ));
        let begun = before(history, index, change.host, change.at, |what| {
            matches!(what, ChangeKind::State { after: State::Suspect, .. })
        })?;
        for confirmed in &history.changes[begun..index] {
            if let (ChangeKind::Suspicion { from }, true) = (&confirmed.what, confirmed.host == change.host) {
                step.details.push(format!("{}  {from} confirms the suspicion", confirmed.at));
            }
        }
        return Some(begun);
    }
    if matches!(change.what, ChangeKind::State { after: State::Forgotten, .. }) {
        step.details.push(
            "a member that failed or left is forgotten (no longer gossiped about) after a timeout".into(),
        );
        return before(history, index, change.host, change.at, |what| {
            matches!(what, ChangeKind::State { .. })
        });
    }
    let failed = |probe: &&super::record::Probe| {
        let failed = |(at, result): (Time, ProbeResult)| {
            at == change.at && matches!(result, ProbeResult::Failed { .. })
        };
        probe.host == change.host && probe.ended.is_some_and(failed)
    };
    if matches!(change.what, ChangeKind::State { after: State::Suspect, .. } | ChangeKind::Suspicion { .. })
        && let Some(failed) = history.probes.iter().rev().find(failed)
    {
        step.details.push(format!("its own probe {} failed:", failed.seq));
        step.details.extend(probe::timeline(history, failed));
    }
    None
}
