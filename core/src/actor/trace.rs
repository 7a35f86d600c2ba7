//! What happens inside an actor, for logs and for the simulator's timeline.

use alloc::collections::VecDeque;
use alloc::string::{String, ToString};
use core::fmt;

use bytes::Bytes;

use super::Timer;
use crate::interface::command::Token;
use crate::requests::RequestError;

/// A record of an actor's internal activity, for debugging. See
/// [`ActorRunner::enable_trace`](super::ActorRunner::enable_trace).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ActorTrace {
    /// The actor called [`Context::log`](super::Context::log).
    Log(String),
    /// A timer expired.
    Timer(Timer),
    /// The actor changed its storage. The change is not on disk yet.
    Write {
        /// The storage key.
        key: Bytes,
        /// The new value, or `None` if the key was deleted.
        value: Option<Bytes>,
    },
    /// The actor learned the outcome of one of its requests.
    Response {
        /// The token that [`Context::request`](super::Context::request) returned.
        request: Token,
        /// The response, or the reason why there is none.
        result: Result<Bytes, RequestError>,
    },
}

#[derive(Debug, Default)]
pub(super) struct Tracer {
    /// The steps that the driver has not taken yet.
    steps: VecDeque<ActorTrace>,
    pub(super) records_logs: bool,
    pub(super) records_other_steps: bool,
}

impl Tracer {
    pub(super) fn log(&mut self, message: impl fmt::Display) {
        if self.records_logs {
            self.steps.push_back(ActorTrace::Log(message.to_string()));
        }
    }

    /// Calls `step` only if its result is needed, so that an actor pays nothing for steps that nobody reads.
    pub(super) fn record(&mut self, step: impl FnOnce() -> ActorTrace) {
        if self.records_other_steps {
            self.steps.push_back(step());
        }
    }

    pub(super) fn poll(&mut self) -> Option<ActorTrace> {
        self.steps.pop_front()
    }
}
