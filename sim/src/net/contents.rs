//! Finds the message types in a datagram, for faults that select datagrams by type.

use tidings_core::Config;
use tidings_core::wire::Keyring;
use tidings_core::wire::digest::{self, Digest};
use tidings_core::wire::message::MessageType;
use tidings_core::wire::packet::{Opener, unwrap};

/// A set of message types, including wrapper types such as compound and compressed messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contents(u32);

/// The bit for digests; no message type has this number.
const DIGEST: u32 = 1 << 31;

/// The probe message types. A gossip packet contains none of them.
const PROBES: [MessageType; 4] =
    [MessageType::Ping, MessageType::IndirectPing, MessageType::Ack, MessageType::Nack];

impl Contents {
    /// Decodes a datagram as a host with this configuration would. The result is empty if decoding fails.
    #[must_use]
    pub fn of(payload: &[u8], config: &Config) -> Self {
        let mut contents = Contents::default();
        let Ok(keyring) = Keyring::new(&config.security.keys) else { return contents };
        let (mut plain, mut messages) = (Vec::new(), 0);
        if let Ok(message) = unwrap(payload, config, &keyring, &mut plain) {
            contents.add(message);
            Opener::new().expand(message, &config.packet, |message| {
                messages += 1;
                message.into_iter().for_each(|message| contents.add(message));
            });
        }
        if messages > 1 {
            contents.add(&[MessageType::Compound as u8]);
        }
        contents
    }

    fn add(&mut self, message: &[u8]) {
        if let [kind, digest::TYPE, body @ ..] = message
            && *kind == MessageType::User as u8
        {
            // An `Ages` message precedes all updates gossiped on rings, so it does not count as a digest.
            self.0 |= if let Ok(Digest::Ages(_)) = Digest::decode(body) { 0 } else { DIGEST };
            return;
        }
        self.0 |= message.first().map_or(0, |kind| 1_u32.checked_shl(u32::from(*kind)).unwrap_or(0));
    }

    /// Whether there is a message of this type.
    #[must_use]
    pub const fn have(self, kind: MessageType) -> bool {
        (kind as u32) < u32::BITS && self.0 >> kind as u32 & 1 == 1
    }

    /// Whether the datagram advertises, requests or resends updates.
    #[must_use]
    pub const fn have_digest(self) -> bool {
        self.0 & DIGEST != 0
    }

    /// Whether the datagram is a gossip packet, which has updates but no probe messages.
    #[must_use]
    pub fn are_news(self) -> bool {
        self.0 != 0 && !PROBES.iter().any(|kind| self.have(*kind))
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use tidings_core::wire::compound::Compound;
    use tidings_core::wire::message::{Ack, Message, Suspect};
    use tidings_core::wire::packet::Closer;

    use super::*;

    #[test]
    fn messages_are_found_in_whatever_they_are_wrapped() {
        let mut config = Config::lan("n0", crate::address(0));
        config.security.keys = vec![vec![7; 16].into()];
        config.packet.compression_min = 0;
        let keyring = Keyring::new(&config.security.keys).unwrap();
        let (node, from) = ("n1", "n2");
        let mut parts = Compound::new();
        for incarnation in 0..9 {
            parts.push_with(|out| Message::Suspect(Suspect { incarnation, node, from }).encode(out));
        }
        let close = |parts: &Compound| {
            let (mut message, mut out) = (Vec::new(), BytesMut::new());
            parts.encode(&mut message);
            Closer::new().close(&message, true, &config, &keyring, || [3; 12], &mut out);
            Contents::of(&out, &config)
        };
        let gossip = close(&parts);
        assert!(gossip.have(MessageType::Suspect) && gossip.are_news());
        assert!(gossip.have(MessageType::Compound) && gossip.have(MessageType::Compress));
        assert!(!gossip.have(MessageType::Dead) && !gossip.have(MessageType::HasLabel));
        parts.push_with(|out| Message::Ack(Ack { seq: 1, payload: &[] }).encode(out));
        let answer = close(&parts);
        assert!(answer.have(MessageType::Ack) && !answer.are_news());
        assert_eq!(Contents::of(b"garbage", &config), Contents::default());
    }

    #[test]
    fn digests_are_gossip_unless_they_ride_on_a_probe() {
        let config = Config::lan("n0", crate::address(0));
        let contents = |parts: &Compound| {
            let mut message = Vec::new();
            parts.encode(&mut message);
            Contents::of(&message, &config)
        };
        let mut parts = Compound::new();
        parts.push_with(|out| digest::encode_ages([(3, 1)].into_iter(), out));
        parts.push_with(|out| {
            Message::Suspect(Suspect { incarnation: 1, node: "n1", from: "n2" }).encode(out)
        });
        let gossiped = contents(&parts);
        assert!(gossiped.are_news() && !gossiped.have_digest() && !gossiped.have(MessageType::User));
        parts.clear();
        parts.push_with(|out| digest::encode_have("n1", [7].into_iter(), out));
        let named = contents(&parts);
        assert!(named.are_news() && named.have_digest() && !named.have(MessageType::User));
        parts.push_with(|out| Message::Ack(Ack { seq: 1, payload: &[] }).encode(out));
        let riding = contents(&parts);
        assert!(riding.have_digest() && !riding.are_news());
    }
}
