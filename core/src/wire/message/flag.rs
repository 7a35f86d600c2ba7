//! Keys that fast failure detection adds to suspect and alive messages (`core/docs/gossip.md#rules`). Serf and
//! older versions skip them, as they do all unknown keys.
//!
//! Each key has the value 1, and follows the standard keys. A suspect message can carry any of them. An alive message
//! with a new incarnation carries `Restart` to announce a restart, and suspect messages repeat that flag for members
//! that joined after the announcement.

use alloc::vec::Vec;

use super::super::msgpack::{Dialect, Reader, Writer};
use super::MessageType;

/// What is known about a member beside its state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Flag {
    /// The accuser found its TCP port closed.
    Closed,
    /// It has announced a restart.
    Restart,
    /// Its TCP port looks closed even while it runs.
    Firewalled,
}

const FLAGS: [Flag; 3] = [Flag::Closed, Flag::Restart, Flag::Firewalled];
const KEYS: [&str; 3] = ["Closed", "Restart", "Firewall"];

impl Flag {
    /// The flag of a suspect or alive message, its type byte first.
    pub(crate) fn of(message: &[u8]) -> Option<Flag> {
        let (&kind, body) = message.split_first()?;
        // Nearly all messages have the usual number of keys, and are not read a second time.
        let usual_map = if kind == MessageType::Alive as u8 { 0x86 } else { 0x83 };
        if !(usual_map + 1..=0x8f).contains(body.first()?) {
            return None;
        }
        let mut flag = None;
        let read = Reader::new(body).fields(&KEYS, |index, reader| {
            flag = (reader.u32()? == 1).then_some(FLAGS[index]).or(flag);
            Ok(())
        });
        read.ok().and(flag)
    }

    /// Adds the flag to the one encoded message in the buffer.
    pub(crate) fn append_to(self, message: &mut Vec<u8>) {
        if self == Flag::Firewalled {
            // Version 0.2.0 skips the new key, but ignores a closed port during a restart too. The last known key counts.
            Flag::Restart.append_to(message);
        }
        // Behind the type stands the head of a map of less than 15 keys.
        message[1] += 1;
        Writer::new(message, Dialect::Gossip).str(KEYS[self as usize]).uint(1);
    }
}

#[cfg(test)]
mod tests {
    use super::super::Suspect;
    use super::*;

    #[test]
    fn a_flag_is_one_more_key() {
        let suspect = Suspect { incarnation: 7, node: "b", from: "a" };
        let mut message = Vec::new();
        suspect.encode(&mut message);
        assert_eq!(Flag::of(&message), None);
        Flag::Closed.append_to(&mut message);
        assert_eq!(message, b"\x03\x84\xa4From\xa1a\xabIncarnation\x07\xa4Node\xa1b\xa6Closed\x01");
        assert_eq!((Flag::of(&message), Suspect::decode(&message[1..])), (Some(Flag::Closed), Ok(suspect)));
    }

    #[test]
    fn a_firewall_looks_like_a_restart_to_older_versions() {
        let mut message = Vec::new();
        Suspect { incarnation: 7, node: "b", from: "a" }.encode(&mut message);
        Flag::Firewalled.append_to(&mut message);
        assert!(message.starts_with(b"\x03\x85") && message.ends_with(b"\xa7Restart\x01\xa8Firewall\x01"));
        assert_eq!(Flag::of(&message), Some(Flag::Firewalled));
    }

    #[test]
    fn only_a_known_key_with_the_value_one_is_a_flag() {
        for (key, expected) in [
            (&b"\xa6Closed\x01"[..], Some(Flag::Closed)),
            (b"\xa7Restart\x01", Some(Flag::Restart)),
            (b"\xa6Closed\x00", None),
            (b"\xa6Closed\xa1x", None),
            (b"\xa5Other\x01", None),
        ] {
            let message = [b"\x03\x84", key, b"\xa4From\xa1a\xabIncarnation\x07\xa4Node\xa1b"].concat();
            assert_eq!(Flag::of(&message), expected, "{key:?}");
        }
    }
}
