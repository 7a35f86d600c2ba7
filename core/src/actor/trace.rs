//! What happens inside an actor, for logs and for the simulator's timeline.

use alloc::collections::VecDeque;
use alloc::string::String;

use bytes::Bytes;

use super::Timer;
use crate::command::Token;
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

/// The steps that the driver has not taken yet. `None` while tracing is off.
#[derive(Debug, Default)]
pub(super) struct Tracer(Option<VecDeque<ActorTrace>>);

impl Tracer {
    pub(super) fn enable(&mut self) {
        self.0.get_or_insert_default();
    }

    /// Calls `step` only if tracing is on, so that an actor pays nothing for log lines that nobody reads.
    pub(super) fn record(&mut self, step: impl FnOnce() -> ActorTrace) {
        if let Some(steps) = &mut self.0 {
            steps.push_back(step());
        }
    }

    pub(super) fn poll(&mut self) -> Option<ActorTrace> {
        self.0.as_mut()?.pop_front()
    }
}
