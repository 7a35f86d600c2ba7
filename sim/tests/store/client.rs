//! A client on a host of its own: it reads, swaps what it has read, and takes the lock to write what only the holder
//! may. It does not notice when it has stood still, and goes on as if it still had the lock.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use tidings_core::{Node, Time};
use tidings_sim::{Rider, RiderInput, RiderOutput, SeededRng};

use crate::store::linear::{KEYS, Request, Returned, Version};
use crate::store::paper::Shared;

/// After so long without an answer a client goes on.
const TIMEOUT: Duration = Duration::from_secs(3);
/// Calls of all clients together: what the check of their order is able to take.
const CALLS_MAX: usize = 100;

pub(crate) struct Client {
    paper: Shared,
    draw: SeededRng,
    store: SocketAddr,
    /// The call without an answer.
    waiting: Option<u32>,
    next: Time,
    session: Option<u32>,
    holds: bool,
    known: [Version; KEYS.len()],
    out: Option<RiderOutput>,
}

impl Rider for Client {
    fn handle_input(&mut self, now: Time, _: &Node, input: RiderInput<'_>) {
        match input {
            RiderInput::Started { .. } => self.think(now),
            RiderInput::Timeout => self.send_request(now),
            RiderInput::Message { payload, .. } => {
                let call = u32::from_be_bytes(payload.try_into().expect("the store sends numbers"));
                // Answers that come too late are ignored.
                if self.waiting == Some(call) {
                    self.waiting = None;
                    let answer = self.paper.borrow_mut().receive(call);
                    let request = self.paper.borrow().calls[call as usize].request.clone();
                    self.learn(request, answer);
                    self.think(now);
                }
            }
            _ => {}
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.out.take()
    }

    fn poll_timeout(&self) -> Option<Time> {
        Some(self.next)
    }
}

impl Client {
    pub(crate) fn new(paper: Shared, draw: SeededRng, store: SocketAddr) -> Self {
        let (waiting, next, session, holds) = (None, Time::ZERO, None, false);
        Client { paper, draw, store, waiting, next, session, holds, known: Default::default(), out: None }
    }

    fn think(&mut self, now: Time) {
        self.next = now + self.draw.between(Duration::from_millis(1), Duration::from_secs(2));
    }

    fn send_request(&mut self, now: Time) {
        if self.paper.borrow().calls.len() >= CALLS_MAX {
            self.next = Time::MAX;
            return;
        }
        let request = self.choose();
        let call = self.paper.borrow_mut().send(request);
        self.waiting = Some(call);
        self.next = now + TIMEOUT;
        let payload = Bytes::copy_from_slice(&call.to_be_bytes());
        self.out = Some(RiderOutput::Send { to: self.store, payload });
    }

    fn choose(&mut self) -> Request {
        let number = self.paper.borrow_mut().number();
        match (self.session, self.draw.below(10)) {
            (None, 0..4) => Request::Begin(number),
            (Some(session), 0) => Request::End(session),
            (Some(session), 1..3) => Request::Renew(session),
            (Some(session), 3..7) if self.holds => Request::Fenced(session, number),
            (Some(session), 7) if self.holds => Request::Unlock(session, number),
            (Some(session), 3..7) => Request::Lock(session, number),
            _ => match self.draw.below(8) {
                0..3 => Request::Read(self.draw.index(KEYS.len())),
                3 => Request::ReadAll,
                4..6 => Request::Swap(vec![(0, self.known[0], number), (1, self.known[1], number)]),
                other => {
                    let key = other as usize % 2;
                    let value = if self.draw.chance(0.2) { 0 } else { number };
                    if self.draw.chance(0.3) {
                        Request::Write(vec![(key, value)])
                    } else {
                        Request::Swap(vec![(key, self.known[key], value)])
                    }
                }
            },
        }
    }

    fn learn(&mut self, request: Request, answer: Returned) {
        match (request, answer) {
            (Request::Read(key), Returned::Read(seen, _)) => self.known[key] = seen,
            (Request::ReadAll, Returned::All(seen)) => self.known = seen,
            (Request::Swap(swaps), Returned::Done(index)) => {
                for (key, _, value) in swaps {
                    self.known[key] = if value == 0 { Version::default() } else { Version { value, index } };
                }
            }
            (Request::Begin(session), Returned::Done(_)) => {
                (self.session, self.holds) = (Some(session), false)
            }
            (Request::Renew(_) | Request::Fenced(..), Returned::Refused)
            | (Request::End(_), Returned::Done(_)) => {
                (self.session, self.holds) = (None, false);
            }
            (Request::Lock(..), Returned::Done(_)) => self.holds = true,
            (Request::Unlock(..), Returned::Done(_) | Returned::Refused) => self.holds = false,
            _ => {}
        }
    }
}
