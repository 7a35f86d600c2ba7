//! The store on its host: it answers calls, and notes what becomes of the lock.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::store::{Change, Commit, Condition, Entry, Operation, Outcome, Session, Store};
use tidings_core::{Node, Time};
use tidings_sim::{Rider, RiderInput, RiderOutput};

use crate::store::linear::{FENCED, KEYS, LOCK, Request, Returned, Version};
use crate::store::paper::{LOCK_DELAY, Shared, TTL, Turn, id};
use crate::support::durable::{DiskMistake, DurableStore};

/// What a keeper may do wrong on purpose, to prove that it is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    Disk(DiskMistake),
    /// What is not there has no index.
    ForgetsDeletes,
    /// Sessions have no lock-delay.
    ForgetsDelay,
    /// The lock is not looked at when its holder writes.
    ForgetsFence,
}

/// An answer to a call, and where it goes.
type Reply = (u32, SocketAddr, Returned);

pub(crate) struct Keeper {
    paper: Shared,
    mistake: Option<Mistake>,
    store: DurableStore<Reply>,
    out: VecDeque<RiderOutput>,
}

impl Rider for Keeper {
    fn handle_input(&mut self, now: Time, _: &Node, input: RiderInput<'_>) {
        match input {
            RiderInput::Started { kept } => self.start(now, kept),
            RiderInput::Timeout => self.expire(now),
            RiderInput::Message { from, payload } => {
                self.expire(now);
                let call = u32::from_be_bytes(payload.try_into().expect("clients send numbers"));
                self.serve(now, call, from);
            }
            RiderInput::Persisted { result, .. } => self.on_persisted(now, result.is_ok()),
            _ => {}
        }
        self.out.extend(self.store.poll_write(now));
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.out.pop_front()
    }

    fn poll_timeout(&self) -> Option<Time> {
        self.store.next_end()
    }
}

impl Keeper {
    pub(crate) fn new(paper: Shared, mistake: Option<Mistake>) -> Self {
        Keeper { paper, mistake, store: DurableStore::of(Store::new(), None), out: VecDeque::new() }
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.mistake == Some(mistake)
    }

    fn start(&mut self, now: Time, bytes: &[u8]) {
        let mistake = if let Some(Mistake::Disk(mistake)) = self.mistake { Some(mistake) } else { None };
        self.store = DurableStore::open(now, bytes, mistake);
        let (promised, index) = (self.paper.borrow().promised, self.store.durable.index());
        if index < promised {
            let text = format!("index {promised} was promised, and the log ends at {index}");
            self.paper.borrow_mut().wrong.get_or_insert(text);
        }
    }

    fn on_persisted(&mut self, now: Time, is_written: bool) {
        let paper = &self.paper;
        let answers = self.store.on_persisted(now, is_written, |store, at, commit| {
            paper.borrow_mut().lock.extend(turn(store, commit).map(|turn| (at, turn)));
        });
        let refused = |(call, to, _)| (call, to, Returned::Failed);
        let answers = answers.unwrap_or_else(|undone: Vec<Reply>| undone.into_iter().map(refused).collect());
        for answer in answers {
            self.answer(answer);
        }
    }

    fn answer(&mut self, (call, to, answer): Reply) {
        let mut paper = self.paper.borrow_mut();
        let told = match &answer {
            Returned::Done(index) => *index,
            Returned::Read(_, index) => index.unwrap_or_default(),
            Returned::All(seen) => seen.iter().map(|seen| seen.index).max().unwrap_or(0),
            Returned::Refused | Returned::Failed => 0,
        };
        paper.promised = paper.promised.max(told);
        paper.calls[call as usize].answer = Some(answer);
        let payload = Bytes::copy_from_slice(&call.to_be_bytes());
        self.out.push_back(RiderOutput::Send { to, payload });
    }

    fn settle(&mut self, now: Time, commit: Option<Commit>, answer: Option<Reply>) {
        if let Some(answer) = self.store.settle(now, commit, answer) {
            self.answer(answer);
        }
    }

    fn expire(&mut self, now: Time) {
        while let Some(commit) = self.store.expire(now) {
            for change in &commit.changes {
                if let Change::End(session) = change {
                    let number = u128::from_be_bytes(session.to_bytes()) as u32;
                    // No client has requested it: it is a call that is never answered.
                    let mut paper = self.paper.borrow_mut();
                    let call = paper.send(Request::End(number));
                    paper.calls[call as usize].reached = true;
                }
            }
            self.settle(now, Some(commit), None);
        }
    }

    fn serve(&mut self, now: Time, call: u32, from: SocketAddr) {
        let request = {
            let mut paper = self.paper.borrow_mut();
            let call = &mut paper.calls[call as usize];
            call.reached = true;
            call.request.clone()
        };
        let (commit, answer) = match request {
            Request::Begin(session) => {
                let commit = self.store.ahead.create_session(now, self.session(session)).expect("it is new");
                let index = commit.index;
                (Some(commit), Returned::Done(index))
            }
            Request::Renew(session) => {
                self.store.durable.renew_session(now, id(session));
                let renewed = self.store.ahead.renew_session(now, id(session)).is_some();
                (None, if renewed { Returned::Done(0) } else { Returned::Refused })
            }
            Request::End(session) => (self.store.ahead.destroy_session(now, id(session)), Returned::Done(0)),
            Request::Read(key) => {
                let store = &self.store.durable;
                let key = KEYS[key].as_bytes();
                let entry = store.get(key);
                let forgets = self.has(Mistake::ForgetsDeletes) && entry.is_none();
                let index = if forgets { 0 } else { store.index_of(key) };
                let answer = Returned::Read(known(entry), Some(index));
                return self.answer((call, from, answer));
            }
            Request::ReadAll => {
                let (outcome, commit) =
                    self.store.ahead.transact(now, &[Operation::GetTree { prefix: "k/".into() }]);
                let entries = outcome.expect("there is nothing to fail");
                let found = KEYS.map(|key| known(entries.iter().find(|entry| entry.key == key)));
                (commit, Returned::All(found))
            }
            Request::Write(writes) => {
                let writes = writes.into_iter().map(|(key, value)| match value {
                    0 => Operation::Delete { key: KEYS[key].into(), index: None },
                    _ => put(key, value, Condition::Always),
                });
                self.transact(now, &writes.collect::<Vec<_>>())
            }
            Request::Swap(swaps) => {
                let swaps = swaps.into_iter().map(|(key, known, value)| match value {
                    0 => Operation::Delete { key: KEYS[key].into(), index: Some(known.index) },
                    _ => put(key, value, Condition::Index(known.index)),
                });
                self.transact(now, &swaps.collect::<Vec<_>>())
            }
            Request::Lock(session, value) => {
                self.transact(now, &[put(LOCK, value, Condition::Lock(id(session)))])
            }
            Request::Unlock(session, value) => {
                self.transact(now, &[put(LOCK, value, Condition::Unlock(id(session)))])
            }
            Request::Fenced(session, value) => {
                let check = Operation::CheckSession { key: KEYS[LOCK].into(), session: id(session) };
                let both = [check, put(FENCED, value, Condition::Always)];
                self.transact(now, &both[usize::from(self.has(Mistake::ForgetsFence))..])
            }
        };
        self.settle(now, commit, Some((call, from, answer)));
    }

    fn transact(&mut self, now: Time, operations: &[Operation]) -> (Option<Commit>, Returned) {
        let (outcome, commit): (Outcome, _) = self.store.ahead.transact(now, operations);
        let index = commit.as_ref().map_or(0, |commit| commit.index);
        (commit, if outcome.is_ok() { Returned::Done(index) } else { Returned::Refused })
    }

    fn session(&self, number: u32) -> Session {
        Session {
            lock_delay: if self.has(Mistake::ForgetsDelay) { Duration::ZERO } else { LOCK_DELAY },
            ttl: TTL,
            ..Session::new(id(number))
        }
    }
}

/// What becomes of the lock by this.
fn turn(store: &Store, commit: &Commit) -> Option<Turn> {
    let holder = store.get(KEYS[LOCK].as_bytes()).and_then(|entry| entry.session);
    commit.changes.iter().find_map(|change| match change {
        Change::End(session) if holder == Some(*session) => Some(Turn::Freed),
        Change::Put(entry)
            if entry.key == KEYS[LOCK] && entry.session.is_some() && entry.session != holder =>
        {
            Some(Turn::Taken)
        }
        _ => None,
    })
}

fn put(key: usize, value: u32, condition: Condition) -> Operation {
    let value = Bytes::copy_from_slice(&value.to_be_bytes());
    Operation::Put { key: KEYS[key].into(), value, flags: 0, condition }
}

fn known(entry: Option<&Entry>) -> Version {
    entry.map_or_else(Version::default, |entry| Version {
        value: u32::from_be_bytes(entry.value[..].try_into().expect("values are numbers")),
        index: entry.modify_index,
    })
}
