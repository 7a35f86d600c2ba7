//! What may go wrong with stores.

use std::time::Duration;

use tidings_core::discovery::Outcome;

/// Why something was not done. It never shows a password or a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// What was asked for makes no sense, and was not tried. Says what is wrong, and what would do.
    #[error("{0}")]
    Invalid(String),
    /// The store does not answer, or answers that it cannot say now. It may a moment later.
    #[error("{store} is out of reach: {reason}")]
    Unreachable {
        /// The store, as in its URL, without secrets.
        store: String,
        /// What happened at each address.
        reason: String,
    },
    /// The store says no, and would say so again: credentials, a quota, a value it does not take.
    #[error("{store} refuses: {reason}")]
    Refused {
        /// The store, as in its URL, without secrets.
        store: String,
        /// Its words.
        reason: String,
    },
    /// What a lease stands for is not in the store any more.
    #[error("the store does not have it any more")]
    Gone,
    /// Another program has registered an instance with the same ID since.
    #[error("another program has registered with the same ID since")]
    Replaced,
    /// This store cannot do it; says which ones can.
    #[error("{0}")]
    Unsupported(String),
    /// [`present`](super::Watch::present) has waited in vain.
    #[error("wait timeout exceeded: no {}instance of {service:?} within {}", more(*wanted), DisplayDuration(*wait))]
    Timeout {
        /// The service.
        service: String,
        /// How many were wanted.
        wanted: usize,
        /// How long.
        wait: Duration,
    },
}

impl Error {
    /// Whether the same request would fail again, however long one waits.
    #[must_use]
    pub fn is_final(&self) -> bool {
        matches!(self, Error::Invalid(_) | Error::Refused { .. } | Error::Unsupported(_))
    }

    /// The same, as the machines of the core are told.
    pub(super) fn outcome(&self) -> Outcome {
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

    /// The store says no.
    pub fn refused(store: impl Into<String>, reason: impl Into<String>) -> Error {
        Error::Refused { store: store.into(), reason: reason.into() }
    }
}

fn more(wanted: usize) -> String {
    if wanted == 1 { String::new() } else { format!("{wanted}th ") }
}

/// `10 s`, `1.5 s`
struct DisplayDuration(Duration);

impl std::fmt::Display for DisplayDuration {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} s", self.0.as_secs_f64())
    }
}
