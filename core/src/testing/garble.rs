//! Alters outgoing packets, for a deliberate bug.

use alloc::vec::Vec;

use crate::wire::compound::{Compound, parts};
use crate::wire::message::{Message, MessageType, Suspect};
use crate::wire::serf_message::{SerfType, UserEvent};

/// Alters a packet: suspicions get a future incarnation, pings lose their piggybacked suspicion, nacks are doubled, and
/// events get another payload.
pub(crate) fn garble(packet: &mut Vec<u8>) {
    let input = core::mem::take(packet);
    let messages: Vec<&[u8]> = match input.split_first() {
        Some((&first, body)) if first == MessageType::Compound as u8 => {
            parts(body).into_iter().flatten().filter_map(Result::ok).collect()
        }
        _ => [&*input].into(),
    };
    let mut garbled = Compound::new();
    let mut pings = false;
    for message in messages {
        match Message::decode(message) {
            Ok(Message::Ping(_)) => pings = true,
            Ok(Message::Suspect(_)) if pings => continue,
            Ok(Message::Suspect(suspect)) => {
                let suspect = Suspect { incarnation: suspect.incarnation + 1, ..suspect };
                garbled.push_with(|out| suspect.encode(out));
                continue;
            }
            Ok(Message::Nack(_)) => {
                garbled.push(message);
            }
            Ok(Message::User([kind, body @ ..])) if *kind == SerfType::UserEvent as u8 => {
                if let Ok(event) = UserEvent::decode(body) {
                    garbled.push_with(|out| {
                        out.push(MessageType::User as u8);
                        UserEvent { payload: b"garbled", ..event }.encode(out);
                    });
                    continue;
                }
            }
            _ => {}
        }
        garbled.push(message);
    }
    garbled.encode(packet);
}
