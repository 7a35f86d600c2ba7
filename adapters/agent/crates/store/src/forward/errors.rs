//! Builds the errors of a request to another member. Their kind decides whether the request may be sent again.

use tidings_core::CommandError;
use tidings_core::requests::RequestError;
use tidings_tokio::Error;

/// Converts a node error into a request error.
pub(crate) fn request_error(host: &str, error: Error) -> RequestError {
    match error {
        Error::Command(CommandError::Request(error)) => error,
        // This node is stopping, and the request may or may not have arrived.
        other => lost(host, other),
    }
}

pub(crate) fn not_sent(host: &str, reason: impl ToString) -> RequestError {
    RequestError::NotReached { member: host.to_owned(), reason: reason.to_string() }
}

pub(crate) fn lost(host: &str, reason: impl ToString) -> RequestError {
    RequestError::AnswerLost { member: host.to_owned(), reason: reason.to_string() }
}
