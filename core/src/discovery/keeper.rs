//! Keeping one registration in a store.

use core::time::Duration;

use super::backoff::Backoff;
use super::{Outcome, REFUSED_PAUSE, REQUEST_TIMEOUT};
use crate::Time;

/// Signs of life in the time after which a store forgets a registration.
const RENEWALS: u32 = 3;

/// What to ask the store for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistrationRequest {
    /// Write the record, on a new lease.
    Put,
    /// Renew the lease. If the record is not there any more, that is [`Outcome::Gone`] as well.
    Keep,
    /// Take the record away.
    Remove,
}

#[doc(hidden)]
pub use self::RegistrationRequest as Upkeep;

/// How a registration stands, as far as can be said here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistrationStatus {
    /// The store has not accepted it yet.
    Starting,
    /// The store has it.
    Up,
    /// The last request failed. The store has it still, unless it lost its memory.
    Doubtful,
    /// The store has accepted nothing for a whole TTL, and has forgotten it by now. It is put there again once that is
    /// possible.
    Gone,
}

#[doc(hidden)]
pub use self::RegistrationStatus as Link;

/// Keeps one registration in a store until it is withdrawn.
///
/// There is one request at a time. A lost lease, a store that has lost its memory and a record that somebody deleted
/// are one and the same: the record is put there again, at once.
///
/// ```
/// use core::time::Duration;
/// use tidings_core::Time;
/// use tidings_core::discovery::{Keeper, Link, Outcome, Upkeep};
///
/// let (start, ttl) = (Time::ZERO, Duration::from_secs(15));
/// let mut keeper = Keeper::new(ttl, [1; 32], start);
/// assert_eq!(keeper.poll_request(start), Some(Upkeep::Put));
/// keeper.handle_outcome(start, Outcome::Done);
/// assert_eq!(keeper.link(start), Link::Up);
/// // A sign of life each five seconds.
/// assert_eq!(keeper.poll_timeout(), Some(start + Duration::from_secs(5)));
/// ```
#[derive(Clone, Debug)]
pub struct Registrar {
    ttl: Duration,
    backoff: Backoff,
    /// The store has a record of ours, as far as is known.
    is_there: bool,
    /// The record is to be written anew.
    is_changed: bool,
    is_leaving: bool,
    is_over: bool,
    /// The request under way, and when it was sent.
    pending: Option<(RegistrationRequest, Time)>,
    /// The next request is due.
    due: Time,
    /// The newest request that the store has accepted was sent then.
    accepted: Option<Time>,
    /// The last request has failed.
    has_failed: bool,
    /// Time stood there when a request was last looked for.
    seen: Time,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `Registrar`")]
pub type Keeper = Registrar;

impl Registrar {
    /// A registration that the store forgets `ttl` after the last sign of life. The seed is for the pauses between
    /// attempts.
    #[must_use]
    pub fn new(ttl: Duration, seed: [u8; 32], now: Time) -> Self {
        Registrar {
            ttl,
            backoff: Backoff::new(seed),
            is_there: false,
            is_changed: true,
            is_leaving: false,
            is_over: false,
            pending: None,
            due: now,
            accepted: None,
            has_failed: false,
            seen: now,
        }
    }

    /// How long an answer is to be awaited; after that it is [`Outcome::Failed`].
    #[must_use]
    pub fn patience(&self) -> Duration {
        // At least two attempts before the store forgets us.
        REQUEST_TIMEOUT.min(self.ttl / RENEWALS).max(Duration::from_secs(1))
    }

    /// The record has changed. The store gets the newest one.
    pub fn replace(&mut self, now: Time) {
        self.is_changed = true;
        // A store that does not answer is not asked more often for that.
        if !self.has_failed {
            self.due = now;
        }
    }

    /// The registration ends: it is withdrawn, if the store has it.
    pub fn leave(&mut self, now: Time) {
        if !self.is_leaving {
            (self.is_leaving, self.due) = (true, now);
            self.end_if_gone(now);
        }
    }

    /// What to ask the store for now. It counts as sent, and [`handle_outcome`](Self::handle_outcome) is to follow.
    pub fn poll_request(&mut self, now: Time) -> Option<RegistrationRequest> {
        self.seen = now;
        if self.pending.is_some() || self.is_over || now < self.due {
            return None;
        }
        let request = match (self.is_leaving, self.is_changed || !self.is_there) {
            (true, _) => RegistrationRequest::Remove,
            (false, true) => RegistrationRequest::Put,
            (false, false) => RegistrationRequest::Keep,
        };
        if request == RegistrationRequest::Put {
            self.is_changed = false;
        }
        self.pending = Some((request, now));
        Some(request)
    }

    /// What came of the last request.
    pub fn handle_outcome(&mut self, now: Time, outcome: Outcome) {
        let Some((request, sent)) = self.pending.take() else { return };
        self.has_failed = matches!(outcome, Outcome::Failed | Outcome::Refused);
        if request == RegistrationRequest::Put && outcome != Outcome::Done {
            self.is_changed = true;
        }
        match (request, outcome) {
            (RegistrationRequest::Remove, Outcome::Done | Outcome::Gone | Outcome::Refused) => {
                self.is_over = true
            }
            (RegistrationRequest::Put | RegistrationRequest::Keep, Outcome::Done) => {
                (self.is_there, self.accepted) = (true, Some(sent));
                self.backoff.reset();
                self.due = if self.is_changed || self.is_leaving { now } else { sent + self.ttl / RENEWALS };
            }
            (RegistrationRequest::Keep, Outcome::Gone) => (self.is_there, self.due) = (false, now),
            (_, Outcome::Refused) => self.due = now + REFUSED_PAUSE,
            (_, Outcome::Gone | Outcome::Failed) => self.due = self.backoff.retry(sent).max(now),
        }
        if self.is_leaving {
            self.end_if_gone(now);
        }
    }

    /// There is nothing to withdraw where the record never came, or which has forgotten it by now.
    fn end_if_gone(&mut self, now: Time) {
        self.is_over |= self.pending.is_none() && (!self.is_there || self.is_forgotten(now));
    }

    fn is_forgotten(&self, now: Time) -> bool {
        self.accepted.is_some_and(|sent| now.since(sent) > self.ttl)
    }

    /// Whether the registration has ended, and there is nothing more to do.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// When to come back at the latest. `None`: once there is an answer, or never if all is over.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        let due = (self.pending.is_none() && !self.is_over).then_some(self.due);
        // Then `link` changes.
        let forgotten = self.accepted.map(|sent| sent + self.ttl + Duration::from_nanos(1));
        due.into_iter().chain(forgotten.filter(|at| *at > self.seen && !self.is_over)).min()
    }

    /// How the registration stands.
    #[must_use]
    pub fn link(&self, now: Time) -> RegistrationStatus {
        match self.accepted {
            None => RegistrationStatus::Starting,
            Some(_) if self.is_forgotten(now) => RegistrationStatus::Gone,
            Some(_) if self.has_failed || !self.is_there => RegistrationStatus::Doubtful,
            Some(_) => RegistrationStatus::Up,
        }
    }
}
