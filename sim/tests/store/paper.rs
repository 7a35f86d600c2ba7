//! The clients' requests to the store and the responses, in the order in which they happened.
//!
//! The network carries the numbers of calls; their content is here, where clients, store and checks see it.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use tidings_core::Time;
use tidings_core::store::SessionId;

use crate::store::linear::{Call, Request, Returned};

pub(crate) const TTL: Duration = Duration::from_secs(5);
pub(crate) const LOCK_DELAY: Duration = Duration::from_secs(4);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// The holder's session has ended.
    Freed,
    /// A client got it.
    Taken,
}

#[derive(Debug, Default)]
pub(crate) struct Paper {
    pub(crate) calls: Vec<Call>,
    moments: u64,
    numbers: u32,
    /// The greatest index that any client received.
    pub(crate) promised: u64,
    /// What became of the lock, in order.
    pub(crate) lock: Vec<(Time, Turn)>,
    /// What the store has found wrong itself.
    pub(crate) wrong: Option<String>,
}

pub(crate) type Shared = Rc<RefCell<Paper>>;

impl Paper {
    /// A number for a value or a session.
    pub(crate) fn number(&mut self) -> u32 {
        self.numbers += 1;
        self.numbers
    }

    pub(crate) fn send(&mut self, request: Request) -> u32 {
        self.moments += 1;
        self.calls.push(Call { request, sent: self.moments, reached: false, answer: None, answered: None });
        self.calls.len() as u32 - 1
    }

    /// A client receives the answer to its call.
    pub(crate) fn receive(&mut self, call: u32) -> Returned {
        self.moments += 1;
        let call = &mut self.calls[call as usize];
        call.answered = Some(self.moments);
        call.answer.clone().expect("an answer was under way")
    }
}

pub(crate) fn id(session: u32) -> SessionId {
    SessionId::from_bytes(u128::from(session).to_be_bytes())
}
