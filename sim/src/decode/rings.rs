//! The ring updates and digests in a datagram.

use std::collections::VecDeque;

use smallvec::SmallVec;
use tidings_core::wire::digest::Digest;
use tidings_core::wire::message::Message;
use tidings_core::wire::serf_message::SerfType;

use super::digest_in;
use crate::util::hash::FastHasher;

/// An update whose age was sent earlier in the same datagram.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AgedUpdate {
    /// Hash of the encoded update.
    pub(crate) id: u64,
    /// For an alive, suspect or dead message, the hash of the name of the member it is about.
    pub(crate) about: Option<u64>,
    /// Number of members that have forwarded the update.
    pub(crate) hops: u8,
    /// Whether the update is a registry change.
    pub(crate) is_change: bool,
    pub(crate) is_suspicion: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RingContent {
    ages: VecDeque<u8>,
    pub(crate) aged: SmallVec<[AgedUpdate; 4]>,
    /// Whether the updates are being resent on request.
    pub(crate) given: bool,
    /// IDs of updates that the sender has.
    pub(crate) named: Vec<u64>,
    /// Whether the datagram contains any digest message. Those are only for members that use ring gossip.
    pub(crate) any: bool,
}

impl RingContent {
    /// Adds the next message of a datagram from `sender`, raw and decoded.
    pub(crate) fn listen(&mut self, sender: &str, bytes: &[u8], message: &Message<'_>) {
        let digest = digest_in(message);
        self.any |= digest.is_some();
        match digest {
            Some(Digest::Ages(ages)) => self.ages = ages.iter().map(|(_, hops)| hops).collect(),
            Some(Digest::Have { ids, .. }) => self.named.extend(ids.iter()),
            Some(Digest::Given(_)) => self.given = true,
            Some(Digest::Want { .. }) => {}
            None => {
                let Some(hops) = self.ages.pop_front() else { return };
                let hops = if is_own(message, sender) { 0 } else { hops };
                let is_change =
                    matches!(message, Message::User([kind, ..]) if *kind == SerfType::Registry as u8);
                let is_suspicion = matches!(message, Message::Suspect(_));
                let about = subject(message).map(|name| FastHasher::of(name.as_bytes()));
                self.aged.push(AgedUpdate {
                    id: FastHasher::of(bytes),
                    about,
                    hops,
                    is_change,
                    is_suspicion,
                });
            }
        }
    }
}

/// The member that an alive, suspect or dead message is about.
const fn subject<'a>(message: &Message<'a>) -> Option<&'a str> {
    match message {
        Message::Alive(alive) => Some(alive.node),
        Message::Suspect(suspect) => Some(suspect.node),
        Message::Dead(dead) => Some(dead.node),
        _ => None,
    }
}

/// Whether the message is the sender's own announcement about itself. If so, the sender is the originator, even though
/// a refutation inherits the age of the accusation it answers.
fn is_own(message: &Message<'_>, sender: &str) -> bool {
    match message {
        Message::Alive(alive) => alive.node == sender,
        Message::Dead(dead) => dead.node == sender && dead.from == sender,
        _ => false,
    }
}
