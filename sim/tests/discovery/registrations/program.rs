//! A program that has registered itself. It does with the core's [`Registrar`] what the client library does.

use std::net::SocketAddr;

use tidings_core::discovery::{Outcome, Registrar, RegistrationRequest};
use tidings_core::{Node, Time};
use tidings_sim::{Rider, RiderInput, RiderOutput, SeededRng};

use super::{Request, TTL, decode};
use crate::discovery::clock::Clock;

pub(super) struct Program {
    store: SocketAddr,
    draw: SeededRng,
    clock: Clock,
    keeper: Registrar,
    lease: u64,
    /// The number of the last request.
    requests: u64,
    /// The request without an answer, and when it is given up.
    pending: Option<(u64, Time)>,
    out: Option<RiderOutput>,
}

impl Program {
    pub(super) fn new(mut draw: SeededRng, store: SocketAddr) -> Self {
        let (clock, keeper) = (Clock::of(&mut draw), Registrar::new(TTL, draw.seed(), Time::ZERO));
        Program { store, draw, clock, keeper, lease: 0, requests: 0, pending: None, out: None }
    }
}

impl Rider for Program {
    fn handle_input(&mut self, now: Time, _: &Node, input: RiderInput<'_>) {
        let time = self.clock.read(now);
        match input {
            RiderInput::Started { .. } => {
                self.keeper = Registrar::new(TTL, self.draw.seed(), time);
                // An answer to an earlier run of the process has a smaller number.
                self.requests = time.as_nanos();
            }
            RiderInput::Message { payload, .. } => {
                let [id, is_there, lease] = decode(payload);
                if self.pending.take_if(|(pending, _)| *pending == id).is_some() {
                    self.lease = lease;
                    self.keeper
                        .handle_outcome(time, if is_there == 1 { Outcome::Done } else { Outcome::Gone });
                }
            }
            _ => {}
        }
        if self.pending.take_if(|(_, until)| *until <= time).is_some() {
            self.keeper.handle_outcome(time, Outcome::Failed);
        }
        if let Some(upkeep) = self.keeper.poll_request(time) {
            let request = match upkeep {
                RegistrationRequest::Put => Request::Put,
                RegistrationRequest::Keep => Request::Renew { lease: self.lease },
                RegistrationRequest::Remove => Request::Remove { lease: self.lease },
            };
            self.requests += 1;
            self.pending = Some((self.requests, time + self.keeper.patience()));
            self.out = Some(RiderOutput::Send { to: self.store, payload: request.encode(self.requests) });
        }
    }

    fn poll_output(&mut self) -> Option<RiderOutput> {
        self.out.take()
    }

    fn poll_timeout(&self) -> Option<Time> {
        let pending = self.pending.map(|(_, until)| until);
        pending.into_iter().chain(self.keeper.poll_timeout()).min().map(|time| self.clock.moment(time))
    }
}
