//! A process that contends for a lock, and has work that takes time to end. It does with the core's [`Candidate`] what the
//! client library does, and with the lock what `tidings lock` and `elect` do.

use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

use tidings_client::discovery::Error;
use tidings_client::discovery::store::{Elections, Lease, lock_with_transport};
use tidings_core::discovery::{Candidate, ElectionRequest, ElectionState, Outcome};
use tidings_core::{Node, Time};
use tidings_sim::{Rider, RiderInput, RiderOutput, SeededRng, address};

use super::connection::Connection;
use super::history::{Shared, Stage};
use super::{Setup, relay_of};
use crate::discovery::clock::Clock;
use crate::discovery::time;

/// What a contender may do wrong on purpose, to prove that it is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    /// The lock is given back while the work is still ending.
    ResignsEarly,
    /// A renewal counts from the moment at which its answer came, not from that at which it was sent.
    CountsFromAnswer,
    /// Nothing ends the work by force.
    IsUnguarded,
    /// The work is ended by force, but a twentieth of the TTL too late.
    EndsLate,
}

type Pending<T> = Pin<Box<dyn Future<Output = Result<T, Error>>>>;

/// A request about the seat.
struct Request {
    bid: ElectionRequest,
    /// The candidate as it was before it.
    before: Candidate,
    answer: Pending<Option<Lease>>,
}

/// What it does while it holds the lock.
struct Work {
    /// The number of the term.
    term: usize,
    /// When it ends by itself.
    end: Time,
    /// It was signalled to end.
    is_stopping: bool,
}

pub(super) struct Contender {
    host: usize,
    setup: Setup,
    history: Shared,
    draw: SeededRng,
    clock: Clock,
    connection: Connection,
    agent: Rc<dyn Elections>,
    candidate: Candidate,
    seat: Option<Lease>,
    /// When it requested the seat.
    stood: Time,
    request: Option<Request>,
    turn: Option<Pending<u64>>,
    work: Option<Work>,
    /// When something that it waits for has to be looked at again.
    wake: Option<Time>,
}

impl Rider for Contender {
    fn handle_input(&mut self, now: Time, _: &Node, input: RiderInput<'_>) {
        let time = self.clock.read(now);
        match input {
            RiderInput::Started { .. } => self.candidate = self.new_candidate(time),
            RiderInput::Stream { id, event } => self.connection.on_stream(id, event),
            _ => {}
        }
        time::set(time);
        while self.take_answer(time) || self.send_request(now, time) || self.work(now, time) {}
        self.wake = time::next();
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.connection.poll_output()
    }

    fn poll_timeout(&self) -> Option<Time> {
        let work = self.work.as_ref().map(|work| work.end.min(self.end_by()));
        let next = [self.wake, self.candidate.poll_timeout(), work].into_iter().flatten().min();
        next.map(|next| self.clock.moment(next))
    }
}

impl Contender {
    /// A new process on this host.
    pub(super) fn new(host: usize, setup: Setup, history: Shared, mut draw: SeededRng) -> Self {
        let clock = Clock::of(&mut draw);
        let draw = draw.part(history.borrow_mut().number());
        let addr = address(relay_of(host));
        let connection = Connection::new(addr);
        let agent =
            lock_with_transport(addr.to_string(), Box::new(connection.clone()), "job", setup.holders).into();
        let candidate = Candidate::new(setup.ttl, [0; 32], Time::ZERO);
        let (seat, stood, request, turn, work, wake) = (None, Time::ZERO, None, None, None, None);
        Contender {
            host,
            setup,
            history,
            draw,
            clock,
            connection,
            agent,
            candidate,
            seat,
            stood,
            request,
            turn,
            work,
            wake,
        }
    }

    fn has(&self, mistake: Mistake) -> bool {
        self.setup.mistake == Some(super::Mistake::Contender(mistake))
    }

    fn new_candidate(&mut self, time: Time) -> Candidate {
        Candidate::new(self.agent.safe_time(self.setup.ttl), self.draw.seed(), time)
    }

    /// Passes an answer to the candidate, if one has arrived.
    fn take_answer(&mut self, time: Time) -> bool {
        if let Some(turn) = &mut self.turn
            && let Poll::Ready(token) = time::poll(turn.as_mut())
        {
            self.turn = None;
            self.candidate.handle_turn(time, token.as_ref().copied().map_err(Error::outcome));
            self.check_error(token.err());
            return true;
        }
        let answer = self.request.as_mut().map(|request| time::poll(request.answer.as_mut()));
        let Some(Poll::Ready(answer)) = answer else { return false };
        let Some(Request { bid, before, .. }) = self.request.take() else { return false };
        if self.has(Mistake::CountsFromAnswer) && bid == ElectionRequest::Hold && answer.is_ok() {
            self.candidate = before;
            self.candidate.poll_request(time);
        }
        self.candidate.handle_outcome(time, answer.as_ref().map_or_else(Error::outcome, |_| Outcome::Done));
        match answer {
            Ok(seat) => {
                self.seat = seat.or(self.seat.take());
                if self.work.is_some() {
                    self.history.borrow_mut().renewal_is(Stage::Confirmed);
                }
            }
            Err(error) => self.check_error(Some(error)),
        }
        true
    }

    /// No fault is a reason for a final error: `tidings lock` would end with it.
    fn check_error(&self, error: Option<Error>) {
        if let Some(error) = error.filter(Error::is_final) {
            self.history.borrow_mut().wrong.get_or_insert(format!("refused: {}: {error}", self.host));
        }
    }

    /// Sends the candidate's next request, if there is one.
    fn send_request(&mut self, now: Time, time: Time) -> bool {
        if self.candidate.is_over() && self.work.is_none() {
            if self.setup.works_once && self.candidate.end_by().is_some() {
                return false;
            }
            self.candidate = self.new_candidate(time);
        }
        let before = self.candidate.clone();
        let Some(bid) = self.candidate.poll_request(time) else { return false };
        let (agent, seat, ttl) = (Rc::clone(&self.agent), self.seat.clone(), self.setup.ttl);
        match bid {
            ElectionRequest::Turn => {
                self.turn = Some(Box::pin(async move { agent.turn(&seat.ok_or(Error::Gone)?).await }));
                return true;
            }
            ElectionRequest::Hold if self.work.is_some() => self.history.borrow_mut().renewal_is(Stage::Sent),
            ElectionRequest::Hold => {}
            ElectionRequest::Stand => (self.turn, self.stood) = (None, now),
            ElectionRequest::Resign => self.turn = None,
        }
        let request = async move {
            match (bid, &seat) {
                (ElectionRequest::Stand, _) => return agent.stand("", b"", ttl).await.map(Some),
                (ElectionRequest::Resign, Some(seat)) => agent.resign(seat).await?,
                (_, Some(seat)) => agent.hold(seat).await?,
                (_, None) => return Err(Error::Gone),
            }
            Ok(None)
        };
        let answer = time::timeout(self.candidate.patience(), request);
        let late = || Err(Error::unreachable("the agent", "no answer in time"));
        let answer = Box::pin(async move { answer.await.unwrap_or_else(late) });
        self.request = Some(Request { bid, before, answer });
        true
    }

    /// By when a process beside it ends its work.
    fn end_by(&self) -> Time {
        match self.candidate.end_by() {
            Some(_) if self.has(Mistake::IsUnguarded) => Time::MAX,
            Some(end_by) if self.has(Mistake::EndsLate) => end_by + self.setup.ttl / 20,
            end_by => end_by.unwrap_or(Time::MAX),
        }
    }

    /// Begins to work once it has the lock, and gives that back once the work has ended. Returns whether it has ended.
    fn work(&mut self, now: Time, time: Time) -> bool {
        let (standing, end_by) = (self.candidate.standing(time), self.end_by());
        let forced = self.clock.moment(end_by);
        let Some(work) = &mut self.work else {
            if let ElectionState::Leading { token, .. } = standing {
                let term = self.history.borrow_mut().begin(now, self.host, token, self.stood, forced);
                let [shortest, longest] = self.setup.work;
                let end = time + self.draw.between(shortest, longest);
                self.work = Some(Work { term, end, is_stopping: false });
            }
            return false;
        };
        if standing == ElectionState::Lost && !work.is_stopping {
            work.is_stopping = true;
            work.end = work.end.min(time + self.draw.between(Duration::ZERO, self.setup.ttl));
            if self.setup.mistake == Some(super::Mistake::Contender(Mistake::ResignsEarly)) {
                self.candidate.work_ended(time);
            }
        }
        let goes_on = self.history.borrow_mut().go_on(now, work.term, forced);
        if goes_on && time < work.end.min(end_by) {
            return false;
        }
        self.history.borrow_mut().end(now, work.term);
        self.work = None;
        self.candidate.resign(time);
        self.candidate.work_ended(time);
        true
    }
}
