//! Errors of service discovery.

use std::time::Duration;

use tidings_core::discovery::Outcome;

/// The reason an operation on a service discovery store (a backend such as a Tidings agent or etcd) failed. The error
/// never contains a password or a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An argument or setting is invalid, so no request was sent. The string names the problem and the valid values.
    #[error("{0}")]
    Invalid(String),
    /// The store (the discovery backend, such as an agent or etcd) does not respond, or is temporarily unavailable. A
    /// retry may succeed.
    #[error("{store} is unavailable: {reason}")]
    Unreachable {
        /// The store's URL or description, without credentials.
        store: String,
        /// Why the request failed, for each address that was tried.
        reason: String,
    },
    /// The store rejected the request, for example because of bad credentials, a quota or an invalid value. Retrying
    /// the same request will not help.
    #[error("{store} rejected the request: {reason}")]
    Refused {
        /// The store's URL or description, without credentials.
        store: String,
        /// The store's error text.
        reason: String,
    },
    /// A service registration or an election candidate no longer exists in the store, for example because it was not
    /// renewed in time.
    #[error("the store no longer has the lease, or the record that was attached to the lease")]
    Gone,
    /// Another program registered a service instance with the same ID, which replaced this program's registration.
    #[error("this instance was replaced by another program that registered the same instance ID")]
    Replaced,
    /// The store does not support the operation. The message suggests an alternative.
    #[error("{0}")]
    Unsupported(String),
    /// [`wait_for_instances`](super::Watch::wait_for_instances) timed out before the service had enough available
    /// instances.
    #[error("wait timeout exceeded: {} of {service:?} within {}", shortfall(*wanted), DisplayDuration(*wait))]
    Timeout {
        /// The name of the watched service.
        service: String,
        /// The minimum number of instances that the caller was waiting for.
        wanted: usize,
        /// How long the caller waited.
        wait: Duration,
    },
}

impl Error {
    /// Returns whether the error is permanent, so that retrying will not help. This is true for `Invalid`, `Refused`
    /// and `Unsupported`.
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

    /// Creates an [`Error::Unreachable`], for a temporary failure of the store.
    pub fn unreachable(store: impl Into<String>, reason: impl Into<String>) -> Error {
        Error::Unreachable { store: store.into(), reason: reason.into() }
    }

    /// Creates an [`Error::Refused`], for a request that the store rejected.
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
