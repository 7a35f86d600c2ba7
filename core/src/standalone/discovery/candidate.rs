//! Leader election: a candidate's lease, and how long it may safely lead.

use core::time::Duration;

use super::backoff::Backoff;
use super::{Outcome, REQUEST_TIMEOUT};
use crate::Time;

/// Renewals of a lease per TTL.
const RENEWALS: u32 = 5;
/// How long after the last confirmed renewal a release is retried. A store that restarts after more than a TTL gives
/// all leases their full time, so a late release still lets the next candidate lead sooner.
const RESIGN_TIME: Duration = Duration::from_secs(3600);

/// The next request to the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionRequest {
    /// Acquire a lease at the end of the queue. Pending requests about an earlier lease are obsolete.
    Stand,
    /// Wait until the lease is first in the queue, without a time-out and concurrently with other requests. The
    /// response goes to [`Candidate::handle_turn`]. Replaces an earlier wait, which may never be answered.
    Turn,
    /// Renew the lease. The response counts only if a quorum still has the lease.
    Hold,
    /// Release the lease, and stop waiting for leadership. A leader also sends this if its lease is already gone, to
    /// report that its work has ended.
    Resign,
}

#[doc(hidden)]
pub use self::ElectionRequest as Bid;

/// The state of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionState {
    /// It does not lead yet.
    Waiting,
    /// It leads.
    Leading {
        /// The fencing token. It grows with every leader; storage must reject writes with a smaller one.
        token: u64,
        /// No other candidate leads until then, unless the store loses confirmed writes. Each renewal extends it; the
        /// leader must stop when it is reached.
        sure_until: Time,
    },
    /// It must not lead any longer, and its work has to end by [`Candidate::end_by`].
    Lost,
    /// It has resigned.
    Resigned,
}

#[doc(hidden)]
pub use self::ElectionState as Standing;

/// Takes part in one election until it loses leadership or resigns.
///
/// The store keeps a lease for one TTL after it *receives* a renewal. The leader counts from the moment at which it *sent*
/// the last renewal that a quorum has confirmed, which is earlier:
///
/// | part of the TTL | what has happened by then |
/// |---|---|
/// | 2/3 | [`ElectionState::Lost`]: the work is signalled to stop |
/// | 4/5 | [`end_by`](Self::end_by): it has ended, by force if need be |
/// | 1 | the lease expires, and the next candidate leads |
///
/// So no two leaders work at a time, even if the clock of one runs 10 % slow and the store's 10 % fast.
#[derive(Clone, Debug)]
pub struct Candidate {
    ttl: Duration,
    backoff: Backoff,
    /// When the last confirmed request for the lease was sent. `None`: there is no lease.
    confirmed: Option<Time>,
    /// The same while leading; it outlives the lease. `None`: it has never led.
    led: Option<Time>,
    /// When the next request about the lease is due.
    due: Time,
    pending: Option<(ElectionRequest, Time)>,
    lead: LeadState,
    lead_backoff: Backoff,
    standing: ElectionState,
    is_resigning: bool,
}

/// The wait for leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeadState {
    /// The request is due at this time.
    Due(Time),
    /// The request was sent at this time.
    Requested(Time),
    /// Leadership was granted, with this fencing token.
    Granted(u64),
}

impl Candidate {
    /// Creates a candidate whose lease expires `ttl` after the last renewal. The RNG seed is for back-off jitter.
    #[must_use]
    pub fn new(ttl: Duration, seed: [u8; 32], now: Time) -> Self {
        let mut other = seed;
        other[0] ^= 1;
        Candidate {
            ttl,
            backoff: Backoff::new(seed),
            confirmed: None,
            led: None,
            due: now,
            pending: None,
            lead: LeadState::Due(now),
            lead_backoff: Backoff::new(other),
            standing: ElectionState::Waiting,
            is_resigning: false,
        }
    }

    /// The time-out of all requests except [`ElectionRequest::Turn`]; after it, report [`Outcome::Failed`].
    #[must_use]
    pub fn patience(&self) -> Duration {
        REQUEST_TIMEOUT.min(self.ttl / RENEWALS).max(Duration::from_millis(500))
    }

    /// Releases the lease and leadership. The leader's work must have ended before this call.
    ///
    /// Has no effect once leadership is [lost](ElectionState::Lost): see [`work_ended`](Self::work_ended).
    pub fn resign(&mut self, now: Time) {
        self.lose_in_time(now);
        if !self.is_resigning && self.standing != ElectionState::Lost {
            (self.is_resigning, self.due, self.standing) = (true, now, ElectionState::Resigned);
        }
    }

    /// Reports that the work has ended after leadership was [lost](ElectionState::Lost). This releases the lease, so
    /// that the next candidate need not wait for it to expire.
    pub fn work_ended(&mut self, now: Time) {
        if !self.is_resigning && self.standing(now) == ElectionState::Lost {
            (self.is_resigning, self.due, self.standing) = (true, now, ElectionState::Lost);
        }
    }

    /// The deadline for all of the leader's work. Each renewal extends it, and it remains after leadership is lost.
    /// `None`: it has not led.
    #[must_use]
    pub fn end_by(&self) -> Option<Time> {
        self.led.map(|sent| sent + self.ttl * 4 / 5)
    }

    /// The next request, which counts as sent. Call this until it returns `None`: two requests may be concurrent.
    pub fn poll_request(&mut self, now: Time) -> Option<ElectionRequest> {
        self.lose_in_time(now);
        if self.pending.is_none() && self.awaits_end() {
            // The work may still be ending, so the lease is neither renewed nor released.
            if self.confirmed.is_some_and(|sent| now >= sent + self.ttl) {
                self.confirmed = None;
            }
            return None;
        }
        if self.pending.is_none() && now >= self.due && !self.is_over() {
            let request = match (self.is_resigning, self.confirmed) {
                (true, _) => ElectionRequest::Resign,
                (false, None) => ElectionRequest::Stand,
                (false, Some(_)) => ElectionRequest::Hold,
            };
            if request != ElectionRequest::Hold {
                self.lead = LeadState::Due(Time::MAX);
            }
            self.pending = Some((request, now));
            return Some(request);
        }
        match self.lead {
            LeadState::Due(due) if now >= due && self.confirmed.is_some() && !self.is_resigning => {
                self.lead = LeadState::Requested(now);
                Some(ElectionRequest::Turn)
            }
            _ => None,
        }
    }

    /// Handles the outcome of the last request other than [`ElectionRequest::Turn`].
    ///
    /// [`Outcome::Refused`] does not end the candidacy: the caller decides whether to continue, since the next attempt
    /// will be refused too.
    pub fn handle_outcome(&mut self, now: Time, outcome: Outcome) {
        let Some((request, sent)) = self.pending.take() else { return };
        match (request, outcome) {
            (ElectionRequest::Resign, Outcome::Done | Outcome::Gone | Outcome::Refused) => {
                self.confirmed = None
            }
            (ElectionRequest::Stand | ElectionRequest::Hold, Outcome::Done) => {
                self.confirmed = Some(sent);
                self.due = if self.is_resigning { now } else { sent + self.ttl / RENEWALS };
                // A store that was unavailable may have lost the wait, and never answer it.
                let is_forgotten = self.backoff.has_failed() && matches!(self.lead, LeadState::Requested(_));
                if request == ElectionRequest::Stand || is_forgotten {
                    self.lead = LeadState::Due(now);
                }
                self.backoff.reset();
                self.lead_if_safe(now);
            }
            (ElectionRequest::Hold, Outcome::Gone) => self.lose_lease(now),
            (ElectionRequest::Resign, _)
                if self.confirmed.is_none_or(|sent| now.since(sent) > RESIGN_TIME) =>
            {
                self.confirmed = None;
            }
            // A longer pause could end leadership although the store has long been back.
            (ElectionRequest::Hold, _) if matches!(self.standing, ElectionState::Leading { .. }) => {
                self.due = self.backoff.retry(sent).min(sent + self.ttl / RENEWALS).max(now);
            }
            _ => self.due = self.backoff.retry(sent).max(now),
        }
        self.lose_in_time(now);
    }

    /// Handles the outcome of [`ElectionRequest::Turn`]: the fencing token, once the lease is first in the queue.
    pub fn handle_turn(&mut self, now: Time, lead: Result<u64, Outcome>) {
        let LeadState::Requested(sent) = self.lead else { return };
        match lead {
            Ok(token) => {
                self.lead = LeadState::Granted(token);
                self.lead_backoff.reset();
                if self.backoff.has_failed() {
                    // The store is available again, so skip the back-off.
                    self.due = self.due.min(now);
                }
                self.lead_if_safe(now);
            }
            Err(Outcome::Gone) => self.lose_lease(now),
            Err(_) => self.lead = LeadState::Due(self.lead_backoff.retry(sent).max(now)),
        }
    }

    /// Starts or extends leadership if the last renewal is recent enough.
    fn lead_if_safe(&mut self, now: Time) {
        let (LeadState::Granted(token), Some(sent)) = (self.lead, self.confirmed) else { return };
        let sure_until = sent + self.ttl * 2 / 3;
        let is_safe = match self.standing {
            // With an older renewal, leadership could end before the next one is confirmed.
            ElectionState::Waiting => now < sent + self.ttl * 2 / RENEWALS,
            ElectionState::Leading { .. } => now < sure_until,
            ElectionState::Lost | ElectionState::Resigned => return,
        };
        if is_safe {
            self.standing = ElectionState::Leading { token, sure_until };
            self.led = self.confirmed;
        } else if self.pending.is_none() {
            self.due = now;
        }
    }

    /// The store no longer has the lease.
    fn lose_lease(&mut self, now: Time) {
        // The store has answered, so earlier failures no longer count.
        self.backoff.reset();
        // A former leader still resigns once its work has ended, because its successor may be waiting for that.
        if self.led.is_none() {
            (self.confirmed, self.due) = (None, self.backoff.retry(now));
        }
        self.lead = LeadState::Due(Time::MAX);
        if let ElectionState::Leading { .. } = self.standing {
            self.standing = ElectionState::Lost;
        }
    }

    fn lose_in_time(&mut self, now: Time) {
        if let ElectionState::Leading { sure_until, .. } = self.standing
            && now >= sure_until
        {
            self.standing = ElectionState::Lost;
        }
    }

    /// Leadership is lost, and the end of the work has not been reported.
    fn awaits_end(&self) -> bool {
        self.standing == ElectionState::Lost && !self.is_resigning
    }

    /// The candidate's state. Check it again at [`poll_timeout`](Self::poll_timeout).
    #[must_use]
    pub fn standing(&self, now: Time) -> ElectionState {
        match self.standing {
            ElectionState::Leading { sure_until, .. } if now >= sure_until => ElectionState::Lost,
            standing => standing,
        }
    }

    /// Whether the candidacy has ended: both leadership and the lease are lost or released.
    #[must_use]
    pub fn is_over(&self) -> bool {
        matches!(self.standing, ElectionState::Lost | ElectionState::Resigned)
            && self.pending.is_none()
            && self.confirmed.is_none()
    }

    /// When to come back at the latest. `None`: once there is an answer, or never if all is over.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Time> {
        if self.is_over() {
            return None;
        }
        let due = match self.confirmed {
            Some(sent) if self.awaits_end() => Some(sent + self.ttl),
            _ => Some(self.due),
        };
        let due = due.filter(|_| self.pending.is_none());
        let lead = match self.lead {
            LeadState::Due(due) if due < Time::MAX && self.confirmed.is_some() && !self.is_resigning => {
                Some(due)
            }
            _ => None,
        };
        let sure_until = match self.standing {
            ElectionState::Leading { sure_until, .. } => Some(sure_until),
            _ => None,
        };
        [due, lead, sure_until].into_iter().flatten().min()
    }
}
