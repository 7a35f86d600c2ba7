//! A model of the store's keys and locks for the linearizability checker. The simulated store and real agents are both
//! checked against it.

use std::time::Duration;

use tidings_sim::history::{History, Model};

/// Two keys of data, one that is written by the holder of the lock alone, and the lock. A history is about these.
pub const KEYS: [&str; 4] = ["k/a", "k/b", "k/fenced", "k/lock"];
pub const FENCED: usize = 2;
pub const LOCK: usize = 3;

/// An entry as a client has read it; no two writes have the same value. Both are 0 if there is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Version {
    pub value: u32,
    pub index: u64,
}

/// Sessions have numbers, of which none is used twice.
#[derive(Clone, Debug, PartialEq)]
pub enum Request {
    Begin(u32),
    Renew(u32),
    End(u32),
    Read(usize),
    /// Reads all keys at once.
    ReadAll,
    /// Writes all these values, or deletes where the value is 0.
    Write(Vec<(usize, u32)>),
    /// The same if each key is still as it was read.
    Swap(Vec<(usize, Version, u32)>),
    Lock(u32, u32),
    Unlock(u32, u32),
    /// Writes a value if the session holds the lock.
    Fenced(u32, u32),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Returned {
    /// An entry, and the index to wait with for a change of it. `None`: the answer repeats that of the request.
    Read(Version, Option<u64>),
    All([Version; KEYS.len()]),
    /// It is done; written keys have this index.
    Done(u64),
    Refused,
    /// The store could not do it, and has changed nothing.
    Failed,
}

/// Moments are numbers that grow, such as nanoseconds.
#[derive(Clone, Debug)]
pub struct Call {
    pub request: Request,
    pub sent: u64,
    /// It may have reached the store.
    pub reached: bool,
    /// The store's answer, whether it has reached the client or not.
    pub answer: Option<Returned>,
    /// When the client has received the answer.
    pub answered: Option<u64>,
}

/// The values of all keys, and the holder of the lock. 0: none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    values: [u32; KEYS.len()],
    holder: u32,
}

impl State {
    fn with(mut self, key: usize, value: u32) -> State {
        self.values[key] = value;
        self
    }

    /// See [`Model::step`].
    fn after(self, request: &Request, answer: Option<&Returned>) -> Option<State> {
        let refused = answer == Some(&Returned::Refused);
        // Refused if and only if it does not hold.
        let only_if = |holds: bool, then: State| match (holds, refused) {
            (true, false) => Some(then),
            (false, true) => Some(self),
            _ => None,
        };
        match (request, answer) {
            (Request::Read(key), Some(Returned::Read(found, _))) => {
                (self.values[*key] == found.value).then_some(self)
            }
            (Request::ReadAll, Some(Returned::All(found))) => {
                (self.values == found.map(|found| found.value)).then_some(self)
            }
            (Request::Write(writes), _) => {
                Some(writes.iter().fold(self, |state, (key, value)| state.with(*key, *value)))
            }
            (Request::Swap(swaps), _) => {
                let holds = swaps.iter().all(|(key, known, value)| {
                    // Deleting what is not there is no failure.
                    self.values[*key] == known.value || *value == 0 && self.values[*key] == 0
                });
                only_if(holds, swaps.iter().fold(self, |state, (key, _, value)| state.with(*key, *value)))
            }
            // It may be refused for the lock-delay, or because the session has ended.
            (Request::Lock(..), Some(Returned::Refused)) => Some(self),
            (Request::Lock(session, value), _) => (self.holder == 0 || self.holder == *session)
                .then_some(State { holder: *session, ..self.with(LOCK, *value) }),
            (Request::Unlock(session, value), _) => {
                only_if(self.holder == *session, State { holder: 0, ..self.with(LOCK, *value) })
            }
            (Request::Fenced(session, value), _) => {
                only_if(self.holder == *session, self.with(FENCED, *value))
            }
            (Request::End(session), _) if self.holder == *session => Some(State { holder: 0, ..self }),
            _ => Some(self),
        }
    }
}

impl Model for State {
    type Call = Request;
    type Reply = Returned;

    fn step(&self, request: &Request, answer: Option<&Returned>) -> Option<State> {
        self.after(request, answer)
    }
}

/// Whether a call matters for keys and locks.
fn counts(call: &&Call) -> bool {
    let reads = matches!(call.request, Request::Read(_) | Request::ReadAll);
    let other = matches!(call.request, Request::Begin(_) | Request::Renew(_));
    let failed = call.answer == Some(Returned::Failed);
    call.reached && !other && !failed && (call.answered.is_some() || !reads)
}

/// Checks a history that begins without keys.
///
/// # Errors
/// The first call that no order explains, and the calls around it.
pub fn check(calls: &[Call]) -> Result<(), String> {
    let calls: Vec<&Call> = calls.iter().filter(counts).collect();
    let starts = calls.iter().enumerate().map(|(index, call)| (call.sent, false, index));
    let ends = calls.iter().enumerate().filter_map(|(index, call)| Some((call.answered?, true, index)));
    // A request and an answer at the same moment count as overlapping.
    let mut events: Vec<(u64, bool, usize)> = starts.chain(ends).collect();
    events.sort_unstable();
    let (mut history, mut ids) = (History::new(), vec![None; calls.len()]);
    for (moment, _, index) in events {
        let (at, Call { request, answer, .. }) = (Duration::from_nanos(moment), calls[index]);
        match ids[index] {
            None => ids[index] = Some(history.start("client", at, request.clone())),
            Some(id) => history.finish(id, at, answer.clone().expect("an answered call has an answer")),
        }
    }
    history.check(State::default()).map_err(|violation| format!("{}\nall calls:\n{history}", violation.what))
}

/// Checks that a client that sends a request after another one was answered gets no older index, and the same entry with the
/// same index.
///
/// # Errors
/// Two answers that contradict each other.
pub fn check_indexes(calls: &[Call]) -> Result<(), String> {
    let reads = calls.iter().filter_map(|call| match (&call.request, &call.answer) {
        (Request::Read(key), Some(Returned::Read(found, Some(index)))) => {
            call.answered.map(|answered| (*key, call.sent, answered, *found, *index))
        }
        _ => None,
    });
    let reads: Vec<_> = reads.collect();
    for (key, _, answered, found, index) in &reads {
        for (_, sent, _, later, now) in reads.iter().filter(|(of, sent, ..)| of == key && sent > answered) {
            if now < index || now == index && later != found {
                return Err(format!("index: {index} with {found:?}, then at {sent} {now} with {later:?}"));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls with when they were sent and answered; 0: never.
    fn history(calls: &[(u64, u64, Request, Returned)]) -> Result<(), String> {
        let calls: Vec<Call> = calls
            .iter()
            .map(|(sent, answered, request, answer)| Call {
                request: request.clone(),
                sent: *sent,
                reached: true,
                answer: Some(answer.clone()),
                answered: (*answered > 0).then_some(*answered),
            })
            .collect();
        check(&calls)
    }

    fn version(value: u32) -> Version {
        Version { value, index: value.into() }
    }

    fn read(value: u32) -> (Request, Returned) {
        (Request::Read(0), Returned::Read(version(value), None))
    }

    fn swap(old: u32, new: u32) -> Request {
        Request::Swap(vec![(0, version(old), new)])
    }

    #[test]
    fn a_read_sees_what_was_answered_before_it() {
        let (request, old) = read(0);
        let new = read(1).1;
        for write in [swap(0, 1), Request::Write(vec![(0, 1)])] {
            let write = (1, 4, write, Returned::Done(1));
            for (from, to, answer, good) in
                [(2, 3, &old, true), (2, 3, &new, true), (5, 6, &new, true), (5, 6, &old, false)]
            {
                let read = (from, to, request.clone(), answer.clone());
                assert_eq!(history(&[write.clone(), read]).is_ok(), good);
            }
        }
        // Once it was read, it is visible to all later reads.
        let reads = |first: &Returned, second: &Returned| {
            let first = (2, 3, request.clone(), first.clone());
            history(&[(1, 9, swap(0, 1), Returned::Done(1)), first, (4, 5, request.clone(), second.clone())])
        };
        assert!(reads(&old, &new).is_ok() && reads(&new, &old).is_err());
    }

    #[test]
    fn a_write_without_an_answer_is_done_late_or_never() {
        let lost = (1, 0, swap(0, 1), Returned::Done(1));
        for values in [[0, 0], [0, 1], [1, 1]] {
            let [first, second] = values.map(read);
            let reads = [(2, 3, first.0, first.1), (4, 5, second.0, second.1)];
            assert!(history(&[&[lost.clone()][..], &reads[..]].concat()).is_ok(), "{values:?}");
        }
        let [first, second] = [1, 0].map(read);
        assert!(history(&[lost, (2, 3, first.0, first.1), (4, 5, second.0, second.1)]).is_err());
    }

    #[test]
    fn many_calls_without_an_answer_do_not_hide_an_old_read() {
        let write = |value| Request::Write(vec![(0, value)]);
        let mut calls: Vec<_> = (2..42).map(|value| (1, 0, write(value), Returned::Done(0))).collect();
        calls.push((2, 3, write(1), Returned::Done(0)));
        let answers = [7, 1, 9].map(read);
        calls.extend((4..).step_by(2).zip(answers).map(|(at, (read, answer))| (at, at + 1, read, answer)));
        // 1 was overwritten when 7 was read, and no client has written it again.
        assert!(history(&calls).is_err());
        calls.remove(calls.len() - 2);
        assert!(history(&calls).is_ok());
    }

    #[test]
    fn of_two_swaps_one_is_done() {
        let both = |one, other| history(&[(1, 3, swap(0, 1), one), (2, 4, swap(0, 2), other)]);
        assert!(both(Returned::Done(1), Returned::Refused).is_ok());
        assert!(both(Returned::Refused, Returned::Done(1)).is_ok());
        assert!(both(Returned::Done(1), Returned::Done(2)).is_err());
        assert!(both(Returned::Refused, Returned::Refused).is_err());
    }

    #[test]
    fn a_transaction_is_seen_whole() {
        let swap = Request::Swap(vec![(0, version(0), 1), (1, version(0), 2)]);
        for both in [swap, Request::Write(vec![(0, 1), (1, 2)])] {
            let all = |a, b| (2, 3, Request::ReadAll, Returned::All([a, b, 0, 0].map(version)));
            let seen = |a, b| history(&[(1, 4, both.clone(), Returned::Done(1)), all(a, b)]);
            assert!(seen(0, 0).is_ok() && seen(1, 2).is_ok());
            assert!(seen(1, 0).is_err() && seen(0, 2).is_err());
        }
    }

    #[test]
    fn a_lock_has_one_holder_and_only_that_one_writes() {
        let lock = |at, session| (at, at + 1, Request::Lock(session, session), Returned::Done(1));
        let fenced = |at, session, answer| (at, at + 1, Request::Fenced(session, 9), answer);
        let end = (3, 4, Request::End(1), Returned::Done(2));
        assert!(history(&[lock(1, 1), lock(5, 2)]).is_err());
        assert!(history(&[lock(1, 1), end.clone(), lock(5, 2)]).is_ok());
        let then =
            |session, answer| history(&[lock(1, 1), end.clone(), lock(5, 2), fenced(7, session, answer)]);
        assert!(then(2, Returned::Done(3)).is_ok() && then(1, Returned::Refused).is_ok());
        assert!(then(1, Returned::Done(3)).is_err() && then(2, Returned::Refused).is_err());
    }
}
