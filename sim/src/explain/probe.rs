//! Reconstructs the packets of a probe and what happened to each.

use tidings_core::Time;

use super::record::{MemberHistory, Packet, PacketFate, Probe};
use crate::decode::Decoded;
use crate::net::HostId;
use crate::trace::probe_result;

/// Describes a probe packet by packet, in chronological order.
pub(super) fn timeline(history: &MemberHistory, probe: &Probe) -> Vec<String> {
    let mut lines: Vec<(Time, String)> = Vec::new();
    let ended = probe.ended.map_or(Time::MAX, |(at, _)| at);
    let helpers = helpers(history, probe);
    for packet in history.packets.iter().filter(|packet| packet.at >= probe.started) {
        if let Some(what) = role(history, probe, &helpers, packet) {
            let to = packet.to.map_or("an unused address", |to| history.name(to));
            let (from, fate) = (history.name(packet.from), fate(packet, ended));
            lines.push((packet.at, format!("{what} {from} → {to}: {fate}")));
        }
    }
    if let Some(late) = probe.late {
        let text = if helpers.is_empty() {
            "no ack before the timeout"
        } else {
            "no ack before the timeout; starting indirect probes"
        };
        lines.push((late, text.to_owned()));
    }
    let of_probe = |at: Time| Some(at) == probe.late;
    for attempt in history.tries.iter().filter(|attempt| attempt.host == probe.host && of_probe(attempt.at)) {
        let outcome = match &attempt.outcome {
            Some((at, text)) if *at <= ended => format!("{text} at {at}"),
            Some((at, text)) => format!("{text} at {at}, after the probe had ended"),
            None => "no response".to_owned(),
        };
        let (from, to) = (history.name(probe.host), &history.about);
        lines.push((attempt.at, format!("stream {from} → {to}: {outcome}")));
    }
    lines.sort_by_key(|(at, _)| *at);
    let mut timeline: Vec<String> = lines.into_iter().map(|(at, text)| format!("{at}  {text}")).collect();
    if let Some((at, result)) = probe.ended {
        timeline.push(format!("{at}  the probe {}", probe_result(result)));
    }
    for (who, was) in
        [(history.about.as_str(), probe.target_was), (history.name(probe.host), probe.prober_was)]
    {
        if let Some(was) = was {
            timeline.push(format!("{who} {was} at the time"));
        }
    }
    timeline
}

/// A host that received an indirect probe request.
struct Helper {
    host: HostId,
    /// Sequence number of its own ping, if it sent one.
    seq: Option<u32>,
}

fn helpers(history: &MemberHistory, probe: &Probe) -> Vec<Helper> {
    let request = Decoded::IndirectPing { seq: probe.seq, target: history.about.clone() };
    let requests = |packet: &&Packet| {
        packet.from == probe.host && packet.at >= probe.started && packet.messages.contains(&request)
    };
    let helper = |packet: &Packet| {
        let host = packet.to?;
        // A helper sends its ping as soon as the request arrives, so the two times are equal.
        let pings = |ping: &&Packet| ping.from == host && packet.fate == PacketFate::Read(ping.at);
        let seq = history.packets.iter().filter(pings).find_map(|ping| number(history, ping));
        Some(Helper { host, seq })
    };
    history.packets.iter().filter(requests).filter_map(helper).collect()
}

/// The sequence number of the packet's ping to the member being explained, if it has one.
fn number(history: &MemberHistory, packet: &Packet) -> Option<u32> {
    packet.messages.iter().find_map(|message| match message {
        Decoded::Ping { seq, target } if *target == history.about => Some(*seq),
        _ => None,
    })
}

/// The role of a packet in a probe, if any.
fn role(history: &MemberHistory, probe: &Probe, helpers: &[Helper], packet: &Packet) -> Option<&'static str> {
    let from_target = history.host(&history.about).ok() == Some(packet.from);
    let to_prober = packet.to == Some(probe.host);
    let helps = |host: Option<HostId>, seq: u32| {
        helpers.iter().any(|helper| Some(helper.host) == host && helper.seq == Some(seq))
    };
    packet.messages.iter().find_map(|message| match message {
        Decoded::Ping { seq, .. } if packet.from == probe.host => (*seq == probe.seq).then_some("ping"),
        Decoded::Ping { seq, .. } => helps(Some(packet.from), *seq).then_some("ping"),
        Decoded::IndirectPing { seq, .. } if packet.from == probe.host => {
            (*seq == probe.seq).then_some("indirect ping")
        }
        Decoded::Ack { seq } if to_prober => (*seq == probe.seq).then_some("ack"),
        Decoded::Nack { seq } if to_prober => (*seq == probe.seq).then_some("nack"),
        Decoded::Ack { seq } if from_target => helps(packet.to, *seq).then_some("ack"),
        _ => None,
    })
}

/// Describes what had happened to a packet by the time the probe ended.
fn fate(packet: &Packet, ended: Time) -> String {
    match packet.fate {
        PacketFate::Lost(why) => format!("lost to {why}"),
        PacketFate::Read(at) if at <= ended => format!("read at {at}"),
        PacketFate::Read(at) => format!("not read until {at}, after the probe had ended"),
        PacketFate::Underway => "never read".to_owned(),
    }
}
