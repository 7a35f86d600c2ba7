//! Helpers of the `start::host` tests that both programs use.

#[track_caller]
pub(crate) fn assert_has(output: &str, expected: &[&str]) {
    for text in expected {
        assert!(output.contains(text), "no {text:?} in:\n{output}");
    }
}
