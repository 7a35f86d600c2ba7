//! Multiplexes requests and responses on the channel between an agent and the store host.
//!
//! Each part of the channel holds one or more frames: a kind (1 byte), a request ID (4), a length (2) and that many bytes.
//! A long message is cut into chunks, which take turns with other messages.
//!
//! | kind | meaning | sender |
//! |---|---|---|
//! | 0 chunk | a piece of a request or response, with more to come | both |
//! | 1 last chunk | its last or only piece | both |
//! | 2 cancel | nobody waits for the response anymore | agent |
//! | 2 reconnect | a new channel should replace this one. Agents up to version 0.4.0 ignore it | store host |
//! | 3 ping | the store host echoes it | both |
//! | 4 refused | the request was not executed, with the reason | store host |

use std::collections::{HashMap, VecDeque};

use bytes::{BufMut as _, Bytes, BytesMut};
use tidings_core::Malformed;
use tidings_core::requests::REQUEST_MAX;

use super::message::{read_answer, read_request};
use crate::tls::{Channel, PART_MAX};

/// The path of the request that opens a channel. An incompatible format needs a new path.
pub const CHANNEL_PATH: &str = "/member/store/channel/1";
/// Maximum bytes of a chunk.
pub(super) const CHUNK: usize = 16 << 10;
/// No further frame is added to a part of this size.
const PART_FULL: usize = 16 << 10;
const HEADER: usize = 7;
const _: () = assert!(PART_FULL + HEADER + CHUNK <= PART_MAX);
/// Credit that only urgent frames may use, so that they need not wait until the peer has read the bulk data.
const RESERVED_CREDIT: usize = 4;

const MORE: u8 = 0;
const LAST: u8 = 1;
const CANCEL: u8 = 2;
const PING: u8 = 3;
const REFUSED: u8 = 4;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// A complete request or response.
    Body(u32, Bytes),
    Cancel(u32),
    Ping,
    Refused(u32, String),
}

impl Message {
    /// The response to a request from a peer that has lost its admission.
    pub(crate) fn denied(id: u32) -> Message {
        Message::Refused(id, "its 'store_tls' settings no longer allow this connection".to_owned())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    /// Goes before all other messages, unless it needs more than one chunk.
    Urgent,
    Normal,
}

/// What flows in one direction of a channel.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Direction {
    /// Long messages whose chunks take turns. Further ones wait.
    interleaved_max: usize,
    message_max: usize,
}

impl Direction {
    pub(crate) const REQUESTS: Direction = Direction { interleaved_max: 8, message_max: REQUEST_MAX };
    /// The store host never has this many long responses at once, so none of them waits for the end of another.
    pub(crate) const RESPONSES: Direction = Direction { interleaved_max: 64, message_max: usize::MAX };
}

struct Queued<T> {
    kind: u8,
    id: u32,
    rest: Bytes,
    /// Handed back when the whole message has been written.
    receipt: T,
}

/// The messages that wait to be written. Normal messages of one chunk keep their order.
pub(crate) struct Outbox<T> {
    direction: Direction,
    urgent: VecDeque<Queued<T>>,
    short: VecDeque<Queued<T>>,
    /// The long messages that take turns.
    long: VecDeque<Queued<T>>,
    long_waiting: VecDeque<Queued<T>>,
    is_turn_of_long: bool,
    has_asked_to_reconnect: bool,
}

impl<T> Outbox<T> {
    pub(crate) const fn new(direction: Direction) -> Self {
        Outbox {
            direction,
            urgent: VecDeque::new(),
            short: VecDeque::new(),
            long: VecDeque::new(),
            long_waiting: VecDeque::new(),
            is_turn_of_long: false,
            has_asked_to_reconnect: false,
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.urgent.len() + self.short.len() + self.long.len() + self.long_waiting.len()
    }

    pub(crate) fn push(&mut self, message: Message, priority: Priority, receipt: T) {
        let (kind, id, rest) = match message {
            Message::Body(id, body) => (LAST, id, body),
            Message::Cancel(id) => (CANCEL, id, Bytes::new()),
            Message::Ping => (PING, 0, Bytes::new()),
            Message::Refused(id, reason) => {
                let len = reason.len().min(CHUNK);
                (REFUSED, id, Bytes::from(reason).slice(..len))
            }
        };
        let queue = match (rest.len() > CHUNK, priority) {
            (true, _) => &mut self.long_waiting,
            (false, Priority::Urgent) => &mut self.urgent,
            (false, Priority::Normal) => &mut self.short,
        };
        queue.push_back(Queued { kind, id, rest, receipt });
    }

    /// Writes as much as the channel's credit allows. `on_written` gets the receipt of each completed message.
    pub(crate) fn flush(&mut self, channel: &mut Channel, mut on_written: impl FnMut(T)) {
        while let Some(part) = self.next_part(channel.credit(), &mut on_written) {
            channel.write(part);
        }
    }

    /// At a server, asks the peer once to replace a channel from before a reload.
    pub(crate) fn retire_if_outdated(&mut self, channel: &Channel, receipt: T) {
        if channel.is_outdated() && !std::mem::replace(&mut self.has_asked_to_reconnect, true) {
            self.push(Message::Cancel(0), Priority::Urgent, receipt);
        }
    }

    fn next_part(&mut self, credit: usize, on_written: &mut impl FnMut(T)) -> Option<Bytes> {
        let mut part = BytesMut::new();
        while credit > 0 && part.len() < PART_FULL {
            let Some(mut next) = self.urgent.pop_front().or_else(|| self.next_normal(credit)) else { break };
            let chunk = next.rest.split_to(next.rest.len().min(CHUNK));
            part.reserve(HEADER + chunk.len());
            part.put_u8(if next.rest.is_empty() { next.kind } else { MORE });
            part.put_u32(next.id);
            part.put_u16(chunk.len() as u16);
            part.put_slice(&chunk);
            if next.rest.is_empty() { on_written(next.receipt) } else { self.long.push_back(next) }
        }
        (!part.is_empty()).then(|| part.freeze())
    }

    /// Short and long messages alternate, so that neither kind starves the other.
    fn next_normal(&mut self, credit: usize) -> Option<Queued<T>> {
        if credit <= RESERVED_CREDIT {
            return None;
        }
        if self.long.len() < self.direction.interleaved_max {
            self.long.extend(self.long_waiting.pop_front());
        }
        self.is_turn_of_long = !self.is_turn_of_long;
        if self.is_turn_of_long {
            self.long.pop_front().or_else(|| self.short.pop_front())
        } else {
            self.short.pop_front().or_else(|| self.long.pop_front())
        }
    }
}

/// Reassembles the messages of a channel.
pub(crate) struct Inbox {
    direction: Direction,
    incomplete: HashMap<u32, BytesMut>,
}

impl Inbox {
    pub(crate) fn new(direction: Direction) -> Inbox {
        Inbox { direction, incomplete: HashMap::new() }
    }

    /// Takes the next complete message from a part. `None`: the part is used up.
    ///
    /// # Errors
    /// The peer has broken the format or a limit, so the channel must be closed.
    pub(crate) fn next(&mut self, part: &mut &[u8]) -> Result<Option<Message>, Malformed> {
        while !part.is_empty() {
            let (&[kind, a, b, c, d, high, low], rest) =
                part.split_first_chunk::<HEADER>().ok_or(Malformed::Truncated)?;
            let (id, len) = (u32::from_be_bytes([a, b, c, d]), u16::from_be_bytes([high, low]));
            let chunk;
            (chunk, *part) = rest.split_at_checked(len.into()).ok_or(Malformed::Truncated)?;
            return Ok(Some(match kind {
                MORE | LAST => {
                    // Copied, so that a watch or a cached response does not keep a whole part in memory.
                    let mut body = self.incomplete.remove(&id).unwrap_or_default();
                    body.extend_from_slice(chunk);
                    let is_one_too_many =
                        kind == MORE && self.incomplete.len() >= self.direction.interleaved_max;
                    if body.len() > self.direction.message_max || is_one_too_many {
                        return Err(Malformed::Range);
                    }
                    if kind == MORE {
                        self.incomplete.insert(id, body);
                        continue;
                    }
                    Message::Body(id, body.freeze())
                }
                CANCEL => Message::Cancel(id),
                PING => Message::Ping,
                REFUSED => Message::Refused(id, String::from_utf8_lossy(chunk).into_owned()),
                _ => return Err(Malformed::Type),
            }));
        }
        Ok(None)
    }
}

/// Fuzzes a part of a channel. Messages that are accepted must survive being sent again.
///
/// # Panics
/// If they do not.
pub fn fuzz(mut part: &[u8]) {
    let (mut inbox, mut outbox) = (Inbox::new(Direction::REQUESTS), Outbox::new(Direction::REQUESTS));
    let mut bodies = HashMap::new();
    while let Ok(Some(message)) = inbox.next(&mut part) {
        if let Message::Body(id, body) = message {
            let _ = (read_request(&body, ""), read_answer(&body));
            bodies.insert(id, body);
        }
    }
    bodies.iter().for_each(|(id, body)| outbox.push(Message::Body(*id, body.clone()), Priority::Normal, ()));
    for message in transfer(&mut outbox, usize::MAX) {
        assert!(matches!(&message, Message::Body(id, body) if bodies.remove(id).as_ref() == Some(body)));
    }
    assert!(bodies.is_empty());
}

/// What arrives if an outbox is flushed while the credit stays the same.
fn transfer(outbox: &mut Outbox<()>, credit: usize) -> Vec<Message> {
    let (mut inbox, mut received) = (Inbox::new(outbox.direction), Vec::new());
    while let Some(part) = outbox.next_part(credit, &mut drop) {
        assert!(part.len() <= PART_MAX);
        let mut part = &part[..];
        received
            .extend(std::iter::from_fn(|| inbox.next(&mut part).expect("the outbox keeps to the limits")));
    }
    received
}

#[cfg(test)]
mod tests {
    use quickcheck::quickcheck;

    use super::*;

    fn body(id: u32, len: usize) -> Message {
        Message::Body(id, (0..len).map(|i| (i as u32 ^ id) as u8).collect())
    }

    #[test]
    fn the_format_does_not_change() {
        let mut outbox = Outbox::new(Direction::REQUESTS);
        for message in [
            Message::Body(258, "ab".into()),
            Message::Cancel(3),
            Message::Ping,
            Message::Refused(4, "x".into()),
        ] {
            outbox.push(message, Priority::Normal, ());
        }
        let expected = b"\x01\0\0\x01\x02\0\x02ab\x02\0\0\0\x03\0\0\x03\0\0\0\0\0\0\x04\0\0\0\x04\0\x01x";
        assert_eq!(outbox.next_part(16, &mut drop).unwrap(), expected[..]);
    }

    #[test]
    fn urgent_messages_overtake_others_and_have_credit_of_their_own() {
        let mut outbox = Outbox::new(Direction::RESPONSES);
        outbox.push(body(1, 1 << 20), Priority::Normal, ());
        outbox.push(body(2, 3 * CHUNK), Priority::Urgent, ());
        outbox.push(body(3, 10), Priority::Normal, ());
        outbox.push(body(4, 10), Priority::Urgent, ());
        assert_eq!(transfer(&mut outbox, 0), []);
        assert_eq!(transfer(&mut outbox, RESERVED_CREDIT), [body(4, 10)]);
        outbox.push(body(5, 10), Priority::Urgent, ());
        let expected = [body(5, 10), body(3, 10), body(2, 3 * CHUNK), body(1, 1 << 20)];
        assert!(transfer(&mut outbox, RESERVED_CREDIT + 1) == expected);
    }

    #[test]
    fn a_peer_cannot_make_the_store_host_buffer_without_limit() {
        let chunk = |id: u8| [&[MORE, 0, 0, 0, id, 0xff, 0xff][..], &[0; 0xffff]].concat();
        let accepted = |ids: &mut dyn Iterator<Item = u8>| {
            let mut inbox = Inbox::new(Direction::REQUESTS);
            ids.take_while(|id| inbox.next(&mut &chunk(*id)[..]).is_ok()).count()
        };
        assert_eq!(accepted(&mut (0..100)), 8);
        assert_eq!(accepted(&mut [1; 100].into_iter()), REQUEST_MAX / 0xffff);
    }

    quickcheck! {
        fn every_message_arrives_once_and_unchanged(messages: Vec<(u16, bool)>) -> bool {
            let mut outbox = Outbox::new(Direction::REQUESTS);
            let sent: Vec<_> = (0..).zip(&messages).take(24).map(|(id, (len, _))| body(id, (*len).into())).collect();
            for (message, (_, is_urgent)) in sent.iter().zip(&messages) {
                outbox.push(message.clone(), if *is_urgent { Priority::Urgent } else { Priority::Normal }, ());
            }
            let received = transfer(&mut outbox, 16);
            received.len() == sent.len() && sent.iter().all(|message| received.contains(message)) && outbox.len() == 0
        }
    }
}
