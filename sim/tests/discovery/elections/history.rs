//! What has happened in a run: which leader worked when, and with which token. It is judged as it happens.

use std::cell::RefCell;
use std::rc::Rc;

use tidings_core::Time;
use tidings_core::store::{SessionId, Store};

/// How far a renewal by a holder has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// It is on its way to the store.
    Sent,
    /// The store has renewed the session, and the answer is on its way.
    Received,
    /// The holder has the answer.
    Confirmed,
}

/// The time for which a contender holds the lock and is at work.
#[derive(Clone, Copy, Debug)]
struct Term {
    token: u64,
    /// When it began, or a renewal let it go on for longer.
    confirmed: Time,
    /// Then the work has ended by force, also if nothing else runs on its host.
    end_by: Time,
    /// When the holder saw it end.
    ended: Option<Time>,
}

impl Term {
    fn end(&self) -> Time {
        self.ended.map_or(self.end_by, |ended| ended.min(self.end_by))
    }
}

#[derive(Debug, Default)]
pub(super) struct History {
    /// How many may be at work at a time.
    pub(super) holders: usize,
    terms: Vec<Term>,
    /// The leader that began the last term.
    pub(super) last_holder: usize,
    /// Renewals by holders that have come to each stage.
    renewals: [usize; 3],
    /// The store that was there last, from which one that starts with an empty disk takes over.
    pub(super) last_store: Store,
    /// Numbers that were given out.
    numbers: u64,
    /// Nothing goes wrong any more.
    pub(super) is_calm: bool,
    /// The first thing that should not have happened.
    pub(super) wrong: Option<String>,
}

pub(super) type Shared = Rc<RefCell<History>>;

impl History {
    /// A unique number.
    pub(super) fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    pub(super) fn session_id(&mut self) -> SessionId {
        SessionId::from_bytes(u128::from(self.number()).to_be_bytes())
    }

    pub(super) fn renewal_is(&mut self, stage: Stage) {
        self.renewals[stage as usize] += 1;
    }

    pub(super) fn renewals(&self, stage: Stage) -> usize {
        self.renewals[stage as usize]
    }

    /// A contender begins to work. `stood`: when it requested its session. Returns the number of the term.
    pub(super) fn begin(&mut self, now: Time, who: usize, token: u64, stood: Time, end_by: Time) -> usize {
        let others = self.at_work(now).count();
        if others >= self.holders {
            self.wrong.get_or_insert(format!("at work: {who} begins at {now} beside {others}"));
        }
        // Where several hold a lock, concurrent holders have no order.
        let is_earlier = |term: &&Term| self.holders == 1 || term.end() < stood;
        let newest = self.terms.iter().filter(is_earlier).map(|term| term.token).max().unwrap_or(0);
        if token <= newest {
            self.wrong.get_or_insert(format!("token: {who} begins at {now} with {token} after {newest}"));
        }
        if self.terms.iter().any(|term| term.token == token) {
            self.wrong
                .get_or_insert(format!("token: {who} begins at {now} with {token}, which was used before"));
        }
        self.last_holder = who;
        self.terms.push(Term { token, confirmed: now, end_by, ended: None });
        self.terms.len() - 1
    }

    /// A holder looks at its work, which may go on until `end_by`. Returns whether it does: it may have ended by force.
    pub(super) fn go_on(&mut self, now: Time, term: usize, end_by: Time) -> bool {
        let term = &mut self.terms[term];
        if term.end() <= now {
            return false;
        }
        if end_by > term.end_by {
            (term.confirmed, term.end_by) = (now, end_by);
        }
        true
    }

    pub(super) fn end(&mut self, now: Time, term: usize) {
        self.terms[term].ended = Some(now);
    }

    fn at_work(&self, now: Time) -> impl Iterator<Item = &Term> {
        self.terms.iter().filter(move |term| term.end() > now)
    }

    /// How many are at work whose lock was confirmed since then.
    pub(super) fn confirmed_since(&self, since: Time, now: Time) -> usize {
        self.at_work(now).filter(|term| term.confirmed >= since).count()
    }

    /// How many terms have ended before their force was needed.
    pub(super) fn ended(&self) -> usize {
        self.terms.iter().filter(|term| term.ended.is_some()).count()
    }

    pub(super) fn terms(&self) -> usize {
        self.terms.len()
    }
}
