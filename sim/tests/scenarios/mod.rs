//! Scripts with expectations, profiles and timings.

mod expectations;
mod predicates;
mod timings;
mod verdicts;

use tidings_sim::Scenario;

/// Returns the message of the expectation that fails, if any.
fn unmet(text: &str, seed: u64) -> Option<String> {
    let scenario = Scenario::parse(text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    let violation = scenario.run(seed).violation?;
    assert_eq!(violation.invariant, "expectation", "{violation}\n{text}");
    Some(violation.what)
}
