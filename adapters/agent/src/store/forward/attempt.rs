//! How an attempt can fail, and what a request carries from one attempt to the next.

use std::time::Duration;

use tidings_core::requests::RequestError;
use tokio::time::Instant;

use crate::store::request::Kind;
use crate::store::types::StoreError;

/// Time for the store's host to accept a request. It may be restarting.
const ACCEPT_TIMEOUT: Duration = Duration::from_millis(6500);
/// Time between attempts.
pub(in crate::store) const PAUSE: Duration = Duration::from_millis(200);

/// A failed attempt, with the error that the client gets if it was the last one.
#[derive(Clone, Debug)]
pub(in crate::store) enum Failure {
    /// Another attempt would not help, or could apply a write twice.
    Final(StoreError),
    Retry(StoreError),
    /// Like `Retry`, but the store had accepted the request.
    Interrupted(StoreError),
}

impl Failure {
    pub(super) fn of(error: &RequestError, kind: Kind, sent: Instant) -> Failure {
        match error {
            RequestError::NotReached { .. } => Failure::Retry(StoreError::NoLeader),
            RequestError::Refused { .. } => Failure::refused(StoreError::NotTaken(error.to_string()), sent),
            RequestError::AnswerLost { .. } => match kind {
                #[cfg(test)]
                Kind::Write if crate::simulation::has_bug(crate::simulation::Bug::ResendsWrites) => {
                    Failure::Retry(StoreError::NoLeader)
                }
                Kind::Write => Failure::Final(StoreError::Unknown(error.to_string())),
                Kind::Watch => Failure::Interrupted(StoreError::NoLeader),
                Kind::Read | Kind::Renewal => Failure::Retry(StoreError::NoLeader),
            },
            _ => Failure::Final(StoreError::NotTaken(error.to_string())),
        }
    }

    /// A late refusal shows that the replica was the leader when the request arrived.
    pub(in crate::store) fn refused(error: StoreError, sent: Instant) -> Failure {
        if sent.elapsed() > PAUSE { Failure::Interrupted(error) } else { Failure::Retry(error) }
    }
}

pub(in crate::store) struct Progress {
    deadline: Instant,
    /// The ID of an upload in parts, and how many of its bytes the store host has accepted.
    pub(super) upload: Option<(String, usize)>,
}

impl Progress {
    pub(in crate::store) fn new() -> Progress {
        Progress { deadline: Instant::now() + ACCEPT_TIMEOUT, upload: None }
    }

    /// The time by which the store must have accepted the request. Executing it may take longer.
    pub(in crate::store) const fn deadline(&self) -> Instant {
        self.deadline
    }

    pub(in crate::store) fn restart_deadline(&mut self) {
        self.deadline = Instant::now() + ACCEPT_TIMEOUT;
    }
}
