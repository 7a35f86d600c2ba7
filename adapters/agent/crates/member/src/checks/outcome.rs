//! The result of one health probe.

use tidings_core::registry::check::Health;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub(crate) status: Health,
    pub(crate) output: String,
}

impl Outcome {
    pub(super) fn new(status: Health, output: impl Into<String>) -> Self {
        Outcome { status, output: output.into() }
    }

    pub(super) fn critical(output: impl Into<String>) -> Self {
        Outcome::new(Health::Critical, output)
    }
}
