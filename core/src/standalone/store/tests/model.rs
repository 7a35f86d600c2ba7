//! A naive model of the rules: linear searches, and a full copy for rollback.

use core::time::Duration;
use std::string::{String, ToString as _};
use std::vec::Vec;

use bytes::Bytes;

use crate::interface::time::Time;
use crate::standalone::store::{
    Behavior, Condition, Entry, Failed, Failure, Operation, Outcome, Session, SessionId,
};

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) index: u64,
    pub(super) sessions_index: u64,
    entries: Vec<Entry>,
    /// Sessions with their expiry times.
    sessions: Vec<(Session, Option<Time>)>,
    /// Keys in lock-delay, and until when.
    delays: Vec<(Bytes, Time)>,
    /// Every change ever made to a key, with its index.
    changes: Vec<(Bytes, u64)>,
}

fn text(key: &Bytes) -> String {
    String::from_utf8_lossy(key).into_owned()
}

fn without_value(entry: Entry) -> Entry {
    Entry { value: Bytes::new(), ..entry }
}

impl Model {
    pub(super) fn entry(&self, key: &[u8]) -> Option<Entry> {
        self.entries.iter().find(|entry| entry.key == key).cloned()
    }

    pub(super) fn below(&self, prefix: &[u8]) -> Vec<Entry> {
        let mut found: Vec<_> =
            self.entries.iter().filter(|entry| entry.key.starts_with(prefix)).cloned().collect();
        found.sort_by(|one, other| one.key.cmp(&other.key));
        found
    }

    /// The entries that an operation on a prefix includes.
    fn tree(&self, prefix: &[u8]) -> Vec<Entry> {
        let mut found = self.below(prefix);
        found.retain(|entry| entry.key.starts_with(b"\0tidings/") == prefix.starts_with(b"\0tidings/"));
        found
    }

    pub(super) fn sessions(&self) -> Vec<Session> {
        let mut found: Vec<_> = self.sessions.iter().map(|(session, _)| session.clone()).collect();
        found.sort_by_key(|session| session.id);
        found
    }

    /// The index of the newest change under a prefix or, if there is none, of the newest change overall.
    pub(super) fn index_below(&self, prefix: &[u8]) -> u64 {
        let newest = |prefix: &[u8]| {
            self.changes.iter().filter(|(key, _)| key.starts_with(prefix)).map(|(_, index)| *index).max()
        };
        newest(prefix).or(newest(b"")).unwrap_or(0)
    }

    pub(super) fn index_of(&self, key: &[u8]) -> u64 {
        self.entry(key).map_or(self.index_below(b""), |entry| entry.modify_index)
    }

    pub(super) fn transact(&mut self, now: Time, operations: &[Operation]) -> Outcome {
        let before = self.clone();
        let (mut results, mut failed) = (Vec::new(), Vec::new());
        self.index += 1;
        for (at, operation) in operations.iter().enumerate() {
            match self.carry_out(now, operation) {
                Ok(more) => results.extend(more),
                Err(failure) => failed.push(Failed { at, failure }),
            }
        }
        if !failed.is_empty() {
            *self = before;
            return Err(failed);
        }
        if self.changes.len() == before.changes.len() {
            self.index = before.index;
        }
        Ok(results)
    }

    fn carry_out(&mut self, now: Time, operation: &Operation) -> Result<Vec<Entry>, Failure> {
        let (Operation::Put { key, .. }
        | Operation::Delete { key, .. }
        | Operation::Get { key }
        | Operation::GetTree { prefix: key }
        | Operation::CheckIndex { key, .. }
        | Operation::CheckSession { key, .. }
        | Operation::CheckNotExists { key }
        | Operation::DeleteTree { prefix: key }) = operation
        else {
            return Err(Failure::Invalid("nonsense".into()));
        };
        if key.is_empty() && !matches!(operation, Operation::DeleteTree { .. }) {
            return Err(Failure::NoKey);
        }
        let found = self.entry(key);
        match (operation, found) {
            (Operation::Put { value, flags, condition, .. }, found) => self
                .put(now, key, value, *flags, *condition, found)
                .map(|entry| [without_value(entry)].into()),
            (Operation::Delete { index: Some(index), .. }, Some(found)) if found.modify_index != *index => {
                Err(Failure::DeleteStale(text(key)))
            }
            (Operation::Delete { .. }, Some(_)) => Ok(self.delete(key)),
            (Operation::Delete { .. }, None) => Ok(Vec::new()),
            (Operation::DeleteTree { prefix }, _) => {
                Ok(self.tree(prefix).into_iter().flat_map(|entry| self.delete(&entry.key)).collect())
            }
            (Operation::Get { .. }, Some(found)) => Ok([found].into()),
            (Operation::Get { .. }, None) => Err(Failure::Missing(text(key))),
            (Operation::GetTree { prefix }, _) => Ok(self.tree(prefix)),
            (Operation::CheckIndex { .. }, None) => Err(Failure::IndexOfMissing(text(key))),
            (Operation::CheckIndex { index, .. }, Some(found)) if found.modify_index != *index => {
                Err(Failure::IndexDiffers { key: text(key), found: found.modify_index, wanted: *index })
            }
            (Operation::CheckSession { .. }, None) => Err(Failure::SessionOfMissing(text(key))),
            (Operation::CheckSession { session, .. }, Some(found)) if found.session != Some(*session) => {
                let found = found.session.map_or(String::new(), |session| session.to_string());
                Err(Failure::SessionDiffers { key: text(key), found, wanted: *session })
            }
            (Operation::CheckNotExists { .. }, Some(_)) => Err(Failure::Exists(text(key))),
            (Operation::CheckNotExists { .. }, None) => Ok(Vec::new()),
            (_, Some(found)) => Ok([without_value(found)].into()),
            (Operation::Invalid(_), None) => unreachable!("it has no key"),
        }
    }

    fn put(
        &mut self,
        now: Time,
        key: &Bytes,
        value: &Bytes,
        flags: u64,
        condition: Condition,
        found: Option<Entry>,
    ) -> Result<Entry, Failure> {
        let there = found.is_some();
        let old = found.unwrap_or(Entry {
            key: key.clone(),
            value: Bytes::new(),
            flags: 0,
            lock_index: 0,
            session: None,
            create_index: self.index,
            modify_index: 0,
        });
        let mut new = Entry { value: value.clone(), flags, ..old.clone() };
        match condition {
            Condition::Index(index) if index != old.modify_index => return Err(Failure::SetStale(text(key))),
            Condition::Always | Condition::Index(_) => new.lock_index = 0,
            Condition::Lock(_) if self.delays.iter().any(|(of, until)| of == key && *until > now) => {
                return Err(Failure::LockDelay(text(key)));
            }
            Condition::Lock(session) if self.sessions.iter().all(|(it, _)| it.id != session) => {
                return Err(Failure::InvalidSession(session));
            }
            Condition::Lock(session) if old.session.is_none() => {
                new.session = Some(session);
                new.lock_index += 1;
            }
            Condition::Lock(session) if old.session == Some(session) => {}
            Condition::Lock(_) => return Err(Failure::Held(text(key))),
            Condition::Unlock(session) if old.session == Some(session) => new.session = None,
            Condition::Unlock(_) => return Err(Failure::NotHeld(text(key))),
        }
        if there && new == old {
            return Ok(old);
        }
        new.modify_index = self.index;
        self.delete(key);
        self.entries.push(new.clone());
        Ok(new)
    }

    fn delete(&mut self, key: &Bytes) -> Vec<Entry> {
        self.entries.retain(|entry| entry.key != key);
        self.changes.push((key.clone(), self.index));
        Vec::new()
    }

    pub(super) fn begin(&mut self, now: Time, session: Session) {
        self.index += 1;
        self.sessions_index = self.index;
        let id = session.id;
        let session = Session { create_index: self.index, modify_index: self.index, ..session };
        self.sessions.push((session, None));
        self.renew(now, id);
    }

    pub(super) fn renew(&mut self, now: Time, id: SessionId) {
        for (session, end) in &mut self.sessions {
            if session.id == id && session.ttl > Duration::ZERO {
                *end = Some(now + session.ttl + session.ttl);
            }
        }
    }

    pub(super) fn end(&mut self, now: Time, id: SessionId) {
        let Some(at) = self.sessions.iter().position(|(session, _)| session.id == id) else { return };
        let (session, _) = self.sessions.remove(at);
        self.index += 1;
        self.sessions_index = self.index;
        for entry in self.below(b"").into_iter().filter(|entry| entry.session == Some(id)) {
            self.delays.push((entry.key.clone(), now + session.lock_delay.min(Duration::from_secs(60))));
            self.delete(&entry.key);
            if session.behavior == Behavior::Release {
                self.entries.push(Entry { session: None, modify_index: self.index, ..entry });
            }
        }
    }

    /// Ends all expired sessions, in order of expiry.
    pub(super) fn pass(&mut self, now: Time) {
        loop {
            let over = self.sessions.iter().filter_map(|(it, end)| end.map(|end| (end, it.id))).min();
            match over {
                Some((end, id)) if end <= now => self.end(now, id),
                _ => return,
            }
        }
    }
}
