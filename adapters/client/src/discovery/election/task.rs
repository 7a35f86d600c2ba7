//! The task that sends a candidate's requests to the store.

use std::pin::Pin;
use std::sync::Arc;

use tidings_core::Time;
use tidings_core::discovery::{Candidate, ElectionRequest, ElectionState, Outcome};
use tokio::time::{Instant, sleep_until};

use super::{Election, State, elections};
use crate::discovery::clock::Clock;
use crate::discovery::error::Error;
use crate::discovery::latest;
use crate::discovery::store::Lease;
use crate::discovery::timed;

pub(super) struct Task {
    election: Election,
    /// The encoded proposal.
    proposal: Arc<[u8]>,
    clock: Clock,
    candidate: Candidate,
    seat: Option<Lease>,
    state_tx: latest::Sender<State>,
    /// Why the last request about the lease failed.
    request_error: Option<Error>,
    /// Why the last wait for leadership failed. A full store fails only this wait, while renewals succeed.
    turn_error: Option<Error>,
    /// The current wait for leadership began before the request in flight.
    is_turn_older: bool,
    /// The store has confirmed the lease since the last disconnect.
    is_connected: bool,
}

/// A request in flight. It yields the lease if it created one.
type RequestFuture = Pin<Box<dyn Future<Output = Result<Option<Lease>, Error>> + Send>>;
type LeadFuture = Pin<Box<dyn Future<Output = Result<u64, Error>> + Send>>;

impl Task {
    pub(super) fn new(
        election: Election,
        proposal: Arc<[u8]>,
        clock: Clock,
        candidate: Candidate,
        state_tx: latest::Sender<State>,
    ) -> Task {
        let (seat, request_error, turn_error) = (None, None, None);
        Task {
            election,
            proposal,
            clock,
            candidate,
            seat,
            state_tx,
            request_error,
            turn_error,
            is_turn_older: false,
            is_connected: false,
        }
    }

    pub(super) async fn run(mut self, mut guard_rx: latest::Receiver<()>) {
        let (mut in_flight, mut wait_for_lead): (Option<RequestFuture>, Option<LeadFuture>) = (None, None);
        let mut is_active = true;
        loop {
            let now = self.clock.now();
            while let Some(request) = self.candidate.poll_request(now) {
                self.is_turn_older = request == ElectionRequest::Hold && wait_for_lead.is_some();
                match request {
                    ElectionRequest::Turn => wait_for_lead = Some(self.wait_for_lead()),
                    ElectionRequest::Hold => in_flight = Some(self.send(request)),
                    ElectionRequest::Stand | ElectionRequest::Resign => {
                        (in_flight, wait_for_lead) = (Some(self.send(request)), None)
                    }
                }
            }
            self.publish(None);
            // A leader that was paused loses its lease without a failed request.
            if self.candidate.standing(now) == ElectionState::Lost {
                self.disconnect(now, &Error::unreachable("the store", "the lease was not renewed in time"));
            }
            if self.candidate.is_over() {
                return;
            }
            let next = self.candidate.poll_timeout().map(|time| self.clock.instant(time));
            tokio::select! {
                biased;
                () = dropped(&mut guard_rx), if is_active => {
                    is_active = false;
                    let now = self.clock.now();
                    self.candidate.resign(now);
                    self.candidate.work_ended(now);
                }
                answer = maybe(&mut in_flight) => {
                    in_flight = None;
                    self.take(answer);
                }
                answer = maybe(&mut wait_for_lead) => {
                    wait_for_lead = None;
                    (self.turn_error, self.is_turn_older) = (retried_error(&answer), false);
                    let now = self.clock.now();
                    self.candidate.handle_turn(now, answer.as_ref().copied().map_err(Error::outcome));
                    if let Err(error) = answer {
                        // Other errors of this wait do not affect the lease.
                        if error == Error::Gone {
                            self.disconnect(now, &error);
                        }
                        self.give_up(now, error);
                    }
                }
                () = sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
            }
        }
    }

    fn take(&mut self, answer: Result<Option<Lease>, Error>) {
        let now = self.clock.now();
        self.request_error = retried_error(&answer);
        // A wait that works gives no response. One that has outlasted a successful renewal counts as working.
        if answer.is_ok() && self.is_turn_older {
            self.turn_error = None;
        }
        match answer {
            Ok(seat) => {
                self.seat = seat.or(self.seat.take());
                self.candidate.handle_outcome(now, Outcome::Done);
                // A late response does not restore lost leadership.
                self.is_connected |= self.candidate.standing(now) != ElectionState::Lost;
            }
            Err(error) => {
                self.candidate.handle_outcome(now, error.outcome());
                self.disconnect(now, &error);
                self.give_up(now, error);
            }
        }
    }

    /// Calls the program's callback if this error starts an outage.
    fn disconnect(&mut self, now: Time, error: &Error) {
        if std::mem::take(&mut self.is_connected)
            && self.candidate.standing(now) != ElectionState::Resigned
            && let Some(callback) = &self.election.on_disconnect
        {
            callback.call(error.clone());
        }
    }

    /// Ends a candidacy that the store refuses. A leader continues: it must stop its work first, and the store may accept
    /// a renewal before the TTL expires.
    fn give_up(&mut self, now: Time, error: Error) {
        if error.is_final() && self.candidate.end_by().is_none() {
            self.publish(Some(error));
            self.candidate.resign(now);
        }
    }

    fn send(&self, request: ElectionRequest) -> RequestFuture {
        let (election, seat, time_limit) =
            (self.election.clone(), self.seat.clone(), self.candidate.patience());
        let proposal = self.proposal.clone();
        let in_flight = async move {
            let elections = elections(&*election.store)?;
            match (request, &seat) {
                (ElectionRequest::Stand, _) => {
                    return elections.stand(&election.name, &proposal, election.ttl).await.map(Some);
                }
                (ElectionRequest::Resign, Some(seat)) => elections.resign(seat).await?,
                (_, Some(seat)) => elections.hold(seat).await?,
                (_, None) => return Err(Error::Gone),
            }
            Ok(None)
        };
        Box::pin(timed(time_limit, in_flight))
    }

    fn wait_for_lead(&self) -> LeadFuture {
        let (store, seat) = (self.election.store.clone(), self.seat.clone());
        Box::pin(async move { elections(&*store)?.turn(seat.as_ref().ok_or(Error::Gone)?).await })
    }

    fn publish(&self, error: Option<Error>) {
        let standing = self.candidate.standing(self.clock.now());
        let retried = self.request_error.as_ref().or(self.turn_error.as_ref());
        // A candidate that has withdrawn must not overwrite the errors of the next one.
        if !matches!(standing, ElectionState::Resigned | ElectionState::Lost) {
            self.election.last_error.send_if_modified(|last| {
                let is_new = last.as_ref() != retried;
                *last = retried.cloned();
                is_new
            });
        }
        self.state_tx.send_if_modified(|state| {
            let is_new = state.standing != standing || error.is_some();
            (state.standing, state.end_by) = (standing, self.candidate.end_by());
            state.seat.clone_from(&self.seat);
            state.error = error.or(state.error.take());
            is_new
        });
    }
}

/// The error of a request that will be retried. A lost lease is not a failure of the store.
fn retried_error<T>(result: &Result<T, Error>) -> Option<Error> {
    result.as_ref().err().filter(|error| error.outcome() == Outcome::Failed).cloned()
}

/// Completes when the other side is dropped.
async fn dropped(guard_rx: &mut latest::Receiver<()>) {
    while guard_rx.changed().await.is_ok() {}
}

async fn maybe<T>(future: &mut Option<Pin<Box<dyn Future<Output = T> + Send>>>) -> T {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}
