//! Standing for an election, and knowing how long one may believe that one leads.

use core::time::Duration;

use super::backoff::Backoff;
use super::{Outcome, REQUEST_TIMEOUT};
use crate::Time;

/// Renewals of a seat in its TTL.
const RENEWALS: u32 = 5;
/// For so long after the last confirmed renewal the store is asked to take a seat back. A store that was away longer than a
/// TTL and then starts again gives all seats their full time, so that this still lets the next candidate lead sooner.
const RESIGN_TIME: Duration = Duration::from_secs(3600);

/// What to ask the store for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionRequest {
    /// Take a seat behind all others. What was asked about an earlier seat is of no interest any more.
    Stand,
    /// Wait until the seat is the first one, which may take for ever: other requests are made meanwhile. Its answer goes
    /// to [`Candidate::handle_turn`]. It takes the place of an earlier one, whose answer may never come.
    Turn,
    /// Renew the seat, where the answer counts only if a quorum still has it.
    Hold,
    /// Give the seat up. The wait for its turn ends.
    Resign,
}

#[doc(hidden)]
pub use self::ElectionRequest as Bid;

/// How a candidate stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionState {
    /// Others lead, or nobody.
    Waiting,
    /// It leads.
    Leading {
        /// Grows with every leader: who writes shows it, and what is written to refuses smaller ones.
        token: u64,
        /// Nobody else leads until then, unless the store forgets what it has confirmed. It moves on with each renewal;
        /// when it has come, the leader has to have stopped.
        sure_until: Time,
    },
    /// It must not lead any longer, and its work has to end by [`Candidate::end_by`].
    Lost,
    /// It has resigned.
    Resigned,
}

#[doc(hidden)]
pub use self::ElectionState as Standing;

/// Stands for one election until it has led and lost, or resigns.
///
/// The store keeps a seat for one TTL after it *receives* a renewal. The leader counts from the moment at which it *sent*
/// the last renewal that a quorum has confirmed, which is earlier:
///
/// | part of the TTL | what has happened by then |
/// |---|---|
/// | 2/3 | [`ElectionState::Lost`]: the work is asked to end |
/// | 4/5 | [`end_by`](Self::end_by): it has ended, by force if need be |
/// | 1 | the store gives the seat to the next candidate |
///
/// So no two leaders work at a time, even if the clock of one runs 10 % slow and the store's 10 % fast.
#[derive(Clone, Debug)]
pub struct Candidate {
    ttl: Duration,
    backoff: Backoff,
    /// Sent when the store last confirmed the seat. `None`: there is no seat.
    confirmed: Option<Time>,
    /// The same for the lead, whatever has become of the seat since. `None`: it has never led.
    led: Option<Time>,
    /// The next request about the seat itself is due.
    due: Time,
    pending: Option<(ElectionRequest, Time)>,
    turn: LeadState,
    turn_backoff: Backoff,
    standing: ElectionState,
    is_resigning: bool,
}

/// Whether it is our turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeadState {
    /// To be asked at this moment.
    Due(Time),
    /// Asked then.
    Asked(Time),
    /// It has come, with this token.
    Come(u64),
}

impl Candidate {
    /// A candidate whose seat is free again `ttl` after the last sign of life. The seed is for the pauses between
    /// attempts.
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
            turn: LeadState::Due(now),
            turn_backoff: Backoff::new(other),
            standing: ElectionState::Waiting,
            is_resigning: false,
        }
    }

    /// How long an answer is to be awaited, except to [`ElectionRequest::LeadState`]; after that it is [`Outcome::Failed`].
    #[must_use]
    pub fn patience(&self) -> Duration {
        REQUEST_TIMEOUT.min(self.ttl / RENEWALS).max(Duration::from_millis(500))
    }

    /// Gives the seat up, and with it the lead. What it did as the leader has ended before this is called.
    ///
    /// A lead that is [lost](ElectionState::Lost) cannot be given up: see [`work_ended`](Self::work_ended).
    pub fn resign(&mut self, now: Time) {
        self.lose_in_time(now);
        if !self.is_resigning && self.standing != ElectionState::Lost {
            (self.is_resigning, self.due, self.standing) = (true, now, ElectionState::Resigned);
        }
    }

    /// What it did as the leader has ended, after the lead was [lost](ElectionState::Lost): the seat is given back, so that the
    /// next candidate leads at once. Without this the seat is kept until its TTL ends.
    pub fn work_ended(&mut self, now: Time) {
        if !self.is_resigning && self.standing(now) == ElectionState::Lost {
            (self.is_resigning, self.due, self.standing) = (true, now, ElectionState::Lost);
        }
    }

    /// By when all that it did as the leader must have ended. It moves on with each renewal, and is still known after the
    /// lead is lost. `None`: it has not led.
    #[must_use]
    pub fn end_by(&self) -> Option<Time> {
        self.led.map(|sent| sent + self.ttl * 4 / 5)
    }

    /// What to ask the store for now. It counts as sent. Call it until it says `None`: two requests may go side by side.
    pub fn poll_request(&mut self, now: Time) -> Option<ElectionRequest> {
        self.lose_in_time(now);
        if self.pending.is_none() && self.awaits_end() {
            // The work may still be ending. The seat is not renewed, and not given away before its time.
            if self.confirmed.is_some_and(|sent| now >= sent + self.ttl) {
                self.confirmed = None;
            }
            return None;
        }
        if self.pending.is_none() && now >= self.due && !self.is_over() {
            let bid = match (self.is_resigning, self.confirmed) {
                (true, _) => ElectionRequest::Resign,
                (false, None) => ElectionRequest::Stand,
                (false, Some(_)) => ElectionRequest::Hold,
            };
            if bid != ElectionRequest::Hold {
                self.turn = LeadState::Due(Time::MAX);
            }
            self.pending = Some((bid, now));
            return Some(bid);
        }
        match self.turn {
            LeadState::Due(due) if now >= due && self.confirmed.is_some() && !self.is_resigning => {
                self.turn = LeadState::Asked(now);
                Some(ElectionRequest::Turn)
            }
            _ => None,
        }
    }

    /// What came of the last request other than [`ElectionRequest::LeadState`].
    ///
    /// [`Outcome::Refused`] changes nothing here: whether to go on is up to whoever asked, since the next attempt will be
    /// refused as well.
    pub fn handle_outcome(&mut self, now: Time, outcome: Outcome) {
        let Some((bid, sent)) = self.pending.take() else { return };
        match (bid, outcome) {
            (ElectionRequest::Resign, Outcome::Done | Outcome::Gone | Outcome::Refused) => {
                self.confirmed = None
            }
            (ElectionRequest::Stand | ElectionRequest::Hold, Outcome::Done) => {
                self.confirmed = Some(sent);
                self.due = if self.is_resigning { now } else { sent + self.ttl / RENEWALS };
                // A store that was away may know nothing of the wait, and never answer it.
                let is_forgotten = self.backoff.has_failed() && matches!(self.turn, LeadState::Asked(_));
                if bid == ElectionRequest::Stand || is_forgotten {
                    self.turn = LeadState::Due(now);
                }
                self.backoff.reset();
                self.lead_if_sure(now);
            }
            (ElectionRequest::Hold, Outcome::Gone) => self.lose_seat(now),
            (ElectionRequest::Resign, _)
                if self.confirmed.is_none_or(|sent| now.since(sent) > RESIGN_TIME) =>
            {
                self.confirmed = None;
            }
            _ => self.due = self.backoff.retry(sent).max(now),
        }
        self.lose_in_time(now);
    }

    /// What came of [`ElectionRequest::LeadState`]: the token, once the seat is the first one.
    pub fn handle_turn(&mut self, now: Time, turn: Result<u64, Outcome>) {
        let LeadState::Asked(sent) = self.turn else { return };
        match turn {
            Ok(token) => {
                self.turn = LeadState::Come(token);
                self.turn_backoff.reset();
                if self.backoff.has_failed() {
                    // The store is there again: the seat need not wait for the end of a pause.
                    self.due = self.due.min(now);
                }
                self.lead_if_sure(now);
            }
            Err(Outcome::Gone) => self.lose_seat(now),
            Err(_) => self.turn = LeadState::Due(self.turn_backoff.retry(sent).max(now)),
        }
    }

    /// The lead begins, or goes on for longer.
    fn lead_if_sure(&mut self, now: Time) {
        let (LeadState::Come(token), Some(sent)) = (self.turn, self.confirmed) else { return };
        let sure_until = sent + self.ttl * 2 / 3;
        let is_sure = match self.standing {
            // Who began with an older renewal could lose the lead before the next one is confirmed.
            ElectionState::Waiting => now < sent + self.ttl * 2 / RENEWALS,
            ElectionState::Leading { .. } => now < sure_until,
            ElectionState::Lost | ElectionState::Resigned => return,
        };
        if is_sure {
            self.standing = ElectionState::Leading { token, sure_until };
            self.led = self.confirmed;
        } else if self.pending.is_none() {
            self.due = now;
        }
    }

    /// The seat is gone: somebody else may sit in front by now.
    fn lose_seat(&mut self, now: Time) {
        // The store is there: what failed before is no reason for a longer pause.
        self.backoff.reset();
        (self.confirmed, self.due) = (None, self.backoff.retry(now));
        self.turn = LeadState::Due(Time::MAX);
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

    /// The lead is lost, and nobody has said that the work has ended.
    fn awaits_end(&self) -> bool {
        self.standing == ElectionState::Lost && !self.is_resigning
    }

    /// How the candidate stands. It has to be asked again at [`poll_timeout`](Self::poll_timeout).
    #[must_use]
    pub fn standing(&self, now: Time) -> ElectionState {
        match self.standing {
            ElectionState::Leading { sure_until, .. } if now >= sure_until => ElectionState::Lost,
            standing => standing,
        }
    }

    /// Whether there is nothing more to do: the lead is lost or given up, and the seat as well.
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
        let turn = match self.turn {
            LeadState::Due(due) if due < Time::MAX && self.confirmed.is_some() && !self.is_resigning => {
                Some(due)
            }
            _ => None,
        };
        let sure_until = match self.standing {
            ElectionState::Leading { sure_until, .. } => Some(sure_until),
            _ => None,
        };
        [due, turn, sure_until].into_iter().flatten().min()
    }
}
