//! Errors of service discovery.

use std::time::Duration;

use tidings_core::discovery::Outcome;

/// Why an operation failed. It never contains a password or a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The input is invalid, and nothing was sent. The text names the problem and the valid values.
    #[error("{0}")]
    Invalid(String),
    /// The store does not answer, or is temporarily unavailable. A retry may succeed.
    #[error("{store} is unavailable: {reason}")]
    Unreachable {
        /// The store, as in its URL, without secrets.
        store: String,
        /// What happened at each address.
        reason: String,
    },
    /// The store rejects the request, and would do so again: credentials, a quota, an invalid value.
    #[error("{store} rejected the request: {reason}")]
    Refused {
        /// The store, as in its URL, without secrets.
        store: String,
        /// The store's error text.
        reason: String,
    },
    /// The lease or its record no longer exists in the store.
    #[error("the store no longer has the lease, or the record that was attached to the lease")]
    Gone,
    /// Another program has registered an instance with the same ID since.
    #[error("this instance was replaced by another program that registered the same instance ID")]
    Replaced,
    /// This store does not support the operation; the text names those that do.
    #[error("{0}")]
    Unsupported(String),
    /// [`wait_for_instances`](super::Watch::wait_for_instances) timed out.
    #[error("wait timeout exceeded: {} of {service:?} within {}", shortfall(*wanted), DisplayDuration(*wait))]
    Timeout {
        /// The service.
        service: String,
        /// The number of instances required.
        wanted: usize,
        /// The time-out.
        wait: Duration,
    },
}

impl Error {
    /// Whether the same request would fail again, however long one waits.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(self, Error::Invalid(_) | Error::Refused { .. } | Error::Unsupported(_))
    }

    /// The error as an input of the core's state machines.
    #[doc(hidden)]
    #[must_use]
    pub fn outcome(&self) -> Outcome {
        match self {
            Error::Gone => Outcome::Gone,
            error if error.is_final() => Outcome::Refused,
            _ => Outcome::Failed,
        }
    }

    /// The store does not answer.
    pub fn unreachable(store: impl Into<String>, reason: impl Into<String>) -> Error {
        Error::Unreachable { store: store.into(), reason: reason.into() }
    }

    /// The store rejects the request.
    pub fn refused(store: impl Into<String>, reason: impl Into<String>) -> Error {
        Error::Refused { store: store.into(), reason: reason.into() }
    }
}

fn shortfall(wanted: usize) -> String {
    if wanted == 1 { "no instance".to_owned() } else { format!("fewer than {wanted} instances") }
}

/// `10 s`, `1.5 s`
struct DisplayDuration(Duration);

impl std::fmt::Display for DisplayDuration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} s", self.0.as_secs_f64())
    }
}
