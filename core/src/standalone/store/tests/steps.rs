//! Random histories of a store, with few keys and sessions so that they conflict.

use core::time::Duration;
use std::boxed::Box;
use std::vec::Vec;

use bytes::Bytes;
use quickcheck::{Arbitrary, Gen};

use super::{id, session};
use crate::standalone::store::{Behavior, Condition, Operation, Session, Store};

/// The sessions that a history can use.
pub(super) const SESSIONS: [u8; 3] = [1, 2, 3];
/// The keys and prefixes that a history can use.
pub(super) const KEYS: [&str; 7] = ["a", "a/", "a/b", "a/b/c", "b", "\0tidings/a", ""];

#[derive(Clone, Debug)]
pub(super) enum Step {
    Transact(Vec<Operation>),
    Begin(Session),
    Renew(u8),
    End(u8),
    Pass(Duration),
}

impl Arbitrary for Step {
    fn arbitrary(g: &mut Gen) -> Self {
        let number = *g.choose(&SESSIONS).expect("there are some");
        match u8::arbitrary(g) % 16 {
            0..=8 => {
                let operations = 1 + usize::arbitrary(g) % 2 * (usize::arbitrary(g) % 4);
                Step::Transact((0..operations).map(|_| Operation::arbitrary(g)).collect())
            }
            9..=11 => Step::Begin(Session {
                ttl: Duration::from_secs(*g.choose(&[0, 0, 10, 15]).expect("there are some")),
                lock_delay: Duration::from_secs(*g.choose(&[0, 2, 15, 90]).expect("there are some")),
                behavior: *g.choose(&[Behavior::Release, Behavior::Delete]).expect("there are some"),
                ..session(number)
            }),
            12 => Step::Renew(number),
            13 => Step::End(number),
            _ => Step::Pass(Duration::from_secs(u64::arbitrary(g) % 30)),
        }
    }

    fn shrink(&self) -> Box<dyn Iterator<Item = Self>> {
        match self {
            Step::Transact(operations) => Box::new(operations.shrink().map(Step::Transact)),
            _ => Box::new(core::iter::empty()),
        }
    }
}

impl Arbitrary for Operation {
    fn arbitrary(g: &mut Gen) -> Self {
        let key = if u8::arbitrary(g) < 4 { "" } else { g.choose(&KEYS[..6]).expect("there are some") };
        let (key, prefix) = (Bytes::from(key), Bytes::from(*g.choose(&KEYS).expect("there are some")));
        let session = id(*g.choose(&SESSIONS).expect("there are some"));
        // 0 stands for a missing key, 1 for the index that the key has: see `aim`.
        let index = u64::arbitrary(g) % 3;
        match u8::arbitrary(g) % 20 {
            at @ 0..=10 => Operation::Put {
                key,
                value: g.choose(&["", "x", "y"]).map_or(Bytes::new(), |value| Bytes::from(*value)),
                flags: u64::arbitrary(g) % 2,
                condition: match at {
                    0..=1 => Condition::Always,
                    2..=4 => Condition::Index(index),
                    5..=8 => Condition::Lock(session),
                    _ => Condition::Unlock(session),
                },
            },
            11 => Operation::Delete { key, index: None },
            12 => Operation::Delete { key, index: Some(index) },
            13 => Operation::DeleteTree { prefix },
            14 => Operation::Get { key },
            15 => Operation::GetTree { prefix },
            16 => Operation::CheckIndex { key, index },
            17 => Operation::CheckSession { key, session },
            18 => Operation::CheckNotExists { key },
            _ if u8::arbitrary(g) < 32 => Operation::Invalid("nonsense".into()),
            _ => Operation::Get { key },
        }
    }
}

/// Replaces an expected index of 1 with the key's current index, so that the check usually passes.
pub(super) fn aim(store: &Store, operations: &mut [Operation]) {
    for operation in operations {
        let (key, index) = match operation {
            Operation::Put { key, condition: Condition::Index(index), .. }
            | Operation::Delete { key, index: Some(index) }
            | Operation::CheckIndex { key, index } => (key, index),
            _ => continue,
        };
        if *index == 1 {
            *index = store.get(key).map_or(0, |entry| entry.modify_index);
        }
    }
}
