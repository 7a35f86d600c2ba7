//! The result of one run of a handler.

use tidings_agent_runtime::util::output::OutputTail;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) output: OutputTail,
    /// `exit status 3`; `None`: it succeeded.
    pub(super) failure: Option<String>,
}

/// Why a handler could not be invoked. It has not seen its input, so another attempt is safe.
#[derive(Debug)]
pub(super) struct NotStarted(pub(super) String);

impl Outcome {
    pub(super) fn failed(why: impl Into<String>) -> Outcome {
        Outcome { output: OutputTail::default(), failure: Some(why.into()) }
    }
}

impl From<Result<Vec<u8>, String>> for Outcome {
    fn from(result: Result<Vec<u8>, String>) -> Outcome {
        match result {
            Ok(answer) => Outcome { output: OutputTail::complete(answer), failure: None },
            Err(why) => Outcome::failed(why),
        }
    }
}
