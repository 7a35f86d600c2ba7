//! Maintains one registration in a store.

use core::time::Duration;

use super::backoff::Backoff;
use super::{Outcome, REFUSED_PAUSE, REQUEST_TIMEOUT};
use crate::Time;

/// Renewals of a lease per TTL.
const RENEWALS: u32 = 3;

/// The next request to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistrationRequest {
    /// Write the record, on a new lease.
    Put,
    /// Renew the lease. If the record is not there any more, that is [`Outcome::Gone`] as well.
    Keep,
    /// Delete the record.
    Remove,
}

#[doc(hidden)]
pub use self::RegistrationRequest as Upkeep;

/// The status of a registration, as far as the client knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RegistrationStatus {
    /// The store has not accepted it yet.
    Starting,
    /// The store has it.
    Up,
    /// The last request failed. The store still has the record, unless it lost its data.
    Doubtful,
    /// The store has accepted nothing for a full TTL, so the record has expired. It is rewritten as soon as possible.
    Gone,
}

#[doc(hidden)]
pub use self::RegistrationStatus as Link;

/// Maintains one registration in a store until it is withdrawn.
///
/// One request is pending at a time. After a lost lease, data loss in the store or a deletion by another client, the
/// record is rewritten at once.
///
/// ```
/// use core::time::Duration;
/// use tidings_core::Time;
/// use tidings_core::discovery::{Outcome, Registrar, RegistrationRequest, RegistrationStatus};
///
/// let (start, ttl) = (Time::ZERO, Duration::from_secs(15));
/// let mut registrar = Registrar::new(ttl, [1; 32], start);
/// assert_eq!(registrar.poll_request(start), Some(RegistrationRequest::Put));
/// registrar.handle_outcome(start, Outcome::Done);
/// assert_eq!(registrar.link(start), RegistrationStatus::Up);
/// // A renewal every five seconds.
/// assert_eq!(registrar.poll_timeout(), Some(start + Duration::from_secs(5)));
/// ```
#[derive(Clone, Debug)]
pub struct Registrar {
    ttl: Duration,
    backoff: Backoff,
    /// The store has a record of ours, as far as is known.
    is_stored: bool,
    /// The record must be rewritten.
    is_changed: bool,
    is_leaving: bool,
    is_over: bool,
    /// The request under way, and when it was sent.
    pending: Option<(RegistrationRequest, Time)>,
    /// When the next request is due.
    due: Time,
    /// When the last accepted request was sent.
    accepted: Option<Time>,
    /// The last request has failed.
    has_failed: bool,
    /// The time of the last `poll_request`.
    polled_at: Time,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `Registrar`")]
pub type Keeper = Registrar;

impl Registrar {
    /// Creates a registration that expires `ttl` after the last renewal. The RNG seed is for back-off jitter.
    #[must_use]
    pub fn new(ttl: Duration, seed: [u8; 32], now: Time) -> Self {
        Registrar {
            ttl,
            backoff: Backoff::new(seed),
            is_stored: false,
            is_changed: true,
            is_leaving: false,
            is_over: false,
            pending: None,
            due: now,
            accepted: None,
            has_failed: false,
            polled_at: now,
        }
    }

    /// The time-out of a request; after it, report [`Outcome::Failed`].
    #[must_use]
    pub fn patience(&self) -> Duration {
        // At least two attempts before the lease expires.
        REQUEST_TIMEOUT.min(self.ttl / RENEWALS).max(Duration::from_secs(1))
    }

    /// The record has changed. The store gets the newest one.
    pub fn replace(&mut self, now: Time) {
        self.is_changed = true;
        // A change does not shorten the back-off.
        if !self.has_failed {
            self.due = now;
        }
    }

    /// The registration ends: it is withdrawn, if the store has it.
    pub fn leave(&mut self, now: Time) {
        if !self.is_leaving {
            (self.is_leaving, self.due) = (true, now);
            self.end_if_absent(now);
        }
    }

    /// The next request. It counts as sent, and [`handle_outcome`](Self::handle_outcome) must follow.
    pub fn poll_request(&mut self, now: Time) -> Option<RegistrationRequest> {
        self.polled_at = now;
        if self.pending.is_some() || self.is_over || now < self.due {
            return None;
        }
        let request = match (self.is_leaving, self.is_changed || !self.is_stored) {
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

    /// Handles the outcome of the last request.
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
                (self.is_stored, self.accepted) = (true, Some(sent));
                self.backoff.reset();
                self.due = if self.is_changed || self.is_leaving { now } else { sent + self.ttl / RENEWALS };
            }
            (RegistrationRequest::Keep, Outcome::Gone) => (self.is_stored, self.due) = (false, now),
            (_, Outcome::Refused) => self.due = now + REFUSED_PAUSE,
            (_, Outcome::Gone | Outcome::Failed) => self.due = self.backoff.retry(sent).max(now),
        }
        if self.is_leaving {
            self.end_if_absent(now);
        }
    }

    /// A record that was never written, or has expired, need not be withdrawn.
    fn end_if_absent(&mut self, now: Time) {
        self.is_over |= self.pending.is_none() && (!self.is_stored || self.is_expired(now));
    }

    fn is_expired(&self, now: Time) -> bool {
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
        due.into_iter().chain(forgotten.filter(|at| *at > self.polled_at && !self.is_over)).min()
    }

    /// The status of the registration.
    #[must_use]
    pub fn link(&self, now: Time) -> RegistrationStatus {
        match self.accepted {
            None => RegistrationStatus::Starting,
            Some(_) if self.is_expired(now) => RegistrationStatus::Gone,
            Some(_) if self.has_failed || !self.is_stored => RegistrationStatus::Doubtful,
            Some(_) => RegistrationStatus::Up,
        }
    }
}
