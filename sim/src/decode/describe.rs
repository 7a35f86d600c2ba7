//! Human-readable descriptions of messages.

use std::fmt::Write as _;

use tidings_core::wire::digest::{self, Digest, Ids};
use tidings_core::wire::frame::{Frame, PushPull, StreamMessage};
use tidings_core::wire::message::{Message, PushNode};
use tidings_core::wire::serf_message::{self as serf, Filter, SerfType};
use tidings_core::{Refusal, State, Tags};

use super::Decoded;

/// Maximum number of update IDs listed for a digest.
const IDS_MAX: usize = 8;

/// Describes one message of a datagram.
pub(crate) fn in_full(message: Result<Message<'_>, Refusal>) -> String {
    match message {
        Ok(Message::Alive(alive)) => {
            let decoded = Decoded::from(&Message::Alive(alive));
            format!("{decoded} on {}:{}{}", alive.addr, alive.port, tags(alive.meta))
        }
        Ok(Message::User(body)) => user(body),
        Ok(message) => Decoded::from(&message).to_string(),
        Err(refusal) => format!("unreadable ({refusal})"),
    }
}

/// Describes a stream message. For a push/pull, lists only the entries about `members`.
pub(crate) fn frame_in_full(frame: &Frame, members: &[String]) -> String {
    match frame.message() {
        Ok(StreamMessage::Ping(ping)) => format!("ping {} to {}", ping.seq, ping.node),
        Ok(StreamMessage::Ack(ack)) => format!("ack {}", ack.seq),
        Ok(StreamMessage::Error(error)) => format!("error: {}", error.error),
        Ok(StreamMessage::User(body)) => user(body),
        Ok(StreamMessage::PushPull(state)) => full_state(&state, members),
        Ok(StreamMessage::Registry(body)) => format!("registry, {} bytes", body.len()),
        Err(refusal) => format!("unreadable ({refusal})"),
    }
}

fn full_state(state: &PushPull<'_>, members: &[String]) -> String {
    let join = if state.join { " (join)" } else { "" };
    let mut text = format!("full state of {} members{join}", state.nodes.size_hint().1.unwrap_or(0));
    let known = |name: &str| members.iter().any(|member| member == name);
    for PushNode { name, state, incarnation, meta, .. } in
        state.nodes.clone().flatten().filter(|node| known(node.name))
    {
        let state = match state {
            State::Alive => "alive",
            State::Suspect => "suspect",
            State::Left => "left",
            State::Dead | State::Forgotten => "dead",
        };
        // Writing to a string cannot fail.
        let _ = write!(text, ", {state} {name} at {incarnation}{}", tags(meta));
    }
    let Some((_, body)) = state.user_state.split_first() else { return text };
    let Ok(serf) = serf::PushPull::decode(body) else { return text + ", Serf state unreadable" };
    let left: Vec<&str> = serf.left_members.clone().collect();
    for (name, ltime) in serf.status_ltimes.clone().filter(|(name, _)| known(name)) {
        let what = if left.contains(&name) { "leave" } else { "status" };
        let _ = write!(text, ", {name}'s {what} at Lamport time {ltime}");
    }
    let _ = write!(text, ", Lamport clocks {} {} {}", serf.ltime, serf.event_ltime, serf.query_ltime);
    text
}

/// Describes a Serf-layer message. `bytes` starts with the Serf type byte.
fn user(bytes: &[u8]) -> String {
    let Some((&first, body)) = bytes.split_first() else { return "nothing".into() };
    if first == digest::TYPE {
        return about_updates(body);
    }
    let Some(kind) = SerfType::from_u8(first) else { return format!("unreadable (Serf type {first})") };
    let text = match kind {
        SerfType::Leave => serf::Leave::decode(body).map(|leave| {
            let prune = if leave.prune { ", to be pruned" } else { "" };
            format!("{} leaves at Lamport time {}{prune}", leave.node, leave.ltime)
        }),
        SerfType::Join => {
            serf::Join::decode(body).map(|join| format!("{} joins at Lamport time {}", join.node, join.ltime))
        }
        SerfType::UserEvent => serf::UserEvent::decode(body).map(|event| {
            format!("event {} at Lamport time {}, {} bytes", event.name, event.ltime, event.payload.len())
        }),
        SerfType::Query => serf::Query::decode(body).map(|query| request(&query)),
        SerfType::QueryResponse => serf::QueryResponse::decode(body).map(|answer| {
            let kind = if answer.is_ack() { "ack" } else { "response" };
            format!("{kind} from {} to query {} at Lamport time {}", answer.from, answer.id, answer.ltime)
        }),
        SerfType::Relay => serf::Relay::decode(body).map(|relay| {
            // No member relays a relay, but forged bytes may nest them without limit.
            let nested = relay.inner.first() == Some(&first);
            let inner = if nested { "unreadable (nested)".into() } else { user(relay.inner) };
            format!("relay to {}: {inner}", relay.dest_name)
        }),
        SerfType::PushPull
        | SerfType::ConflictResponse
        | SerfType::KeyRequest
        | SerfType::KeyResponse
        | SerfType::Registry => Ok(format!("{}, {} bytes", kind.as_str(), body.len())),
    };
    text.unwrap_or_else(|error| format!("unreadable ({}: {error})", kind.as_str()))
}

/// Describes a digest message, with the first few of its updates.
fn about_updates(body: &[u8]) -> String {
    let listed = |ids: Ids<'_>| {
        let more = if ids.iter().len() > IDS_MAX { " ..." } else { "" };
        let ids: Vec<String> = ids.iter().take(IDS_MAX).map(|id| format!("{id:016x}")).collect();
        format!("{}{more}", ids.join(" "))
    };
    match Digest::decode(body) {
        Ok(Digest::Have { from, ids }) => format!("{from} has {}", listed(ids)),
        Ok(Digest::Want { from, ids }) => format!("{from} requests {}", listed(ids)),
        Ok(Digest::Given(ids)) => format!("response to the request for {}", listed(ids)),
        Ok(Digest::Ages(ages)) => format!("ages of {} updates", ages.iter().len()),
        Err(error) => format!("unreadable (digest: {error})"),
    }
}

fn request(query: &serf::Query<'_>) -> String {
    let nodes = query.filters.iter().filter_map(|filter| match filter {
        Ok(Filter::Nodes(nodes)) => Some(nodes),
        _ => None,
    });
    let nodes: Vec<&str> = nodes.flatten().collect();
    let only = if nodes.is_empty() { String::new() } else { format!(", for {}", nodes.join(" and ")) };
    let serf::Query { name, id, ltime, source_node, .. } = query;
    format!("query {name} {id} at Lamport time {ltime} from {source_node}{only}")
}

/// Formats the tags as a suffix, which is empty if there are none.
fn tags(meta: &[u8]) -> String {
    let tags = Tags::decode(meta);
    let words: Vec<String> = tags.iter().map(|(key, value)| format!("{key}={value}")).collect();
    if words.is_empty() { String::new() } else { format!(" tagged {}", words.join(" ")) }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use tidings_core::LamportTime;
    use tidings_core::wire::message::{Alive, Dead, MessageType, Nack, Suspect};

    use super::*;

    #[test]
    fn messages_are_described_briefly() {
        let addr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 3));
        let alive = Alive { node: "n2", addr, port: 7946, meta: &[], incarnation: 4, versions: None };
        let leave = serf::Leave { ltime: LamportTime(7), node: "n2", prune: true };
        let mut intent = Vec::new();
        leave.encode(&mut intent);
        let (mut have, mut given) = (Vec::new(), Vec::new());
        digest::encode_have("n1", [7, 1 << 63].into_iter(), &mut have);
        digest::encode_given(0..9, &mut given);
        let relayed = [&[SerfType::Relay as u8][..], &intent].concat();
        for (message, words) in [
            (Message::Alive(alive), "alive n2 at 4 on 10.0.0.3:7946"),
            (Message::Suspect(Suspect { incarnation: 4, node: "n2", from: "n1" }), "suspect n2 at 4 by n1"),
            (Message::Dead(Dead { incarnation: 4, node: "n2", from: "n1" }), "dead n2 at 4 by n1"),
            (Message::Dead(Dead { incarnation: 4, node: "n2", from: "n2" }), "dead n2 at 4 by n2"),
            (Message::Nack(Nack { seq: 9 }), "nack 9"),
            (Message::User(&intent), "n2 leaves at Lamport time 7, to be pruned"),
            (Message::User(&relayed), "unreadable (relay: "),
            (Message::User(&have[1..]), "n1 has 0000000000000007 8000000000000000"),
            (Message::User(&given[1..]), "response to the request for 0000000000000000 "),
            (Message::User(&[digest::TYPE, 9]), "unreadable (digest: "),
            (Message::User(&[]), "nothing"),
            (Message::User(&[77]), "unreadable (Serf type 77)"),
        ] {
            let mut bytes = Vec::new();
            message.encode(&mut bytes);
            let described = in_full(Message::decode(&bytes));
            assert!(described.starts_with(words), "{described}, not {words}");
        }
        assert!(in_full(Message::decode(&[MessageType::Alive as u8])).starts_with("unreadable"));
    }
}
