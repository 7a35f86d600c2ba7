//! Skipping tests that the machine cannot run, in a way that CI notices.

use std::io::Write as _;

/// Whether `TIDINGS_FULL` asks for the slow tests and for all seeds, as in CI.
pub fn is_full_run() -> bool {
    std::env::var_os("TIDINGS_FULL").is_some_and(|value| !value.is_empty() && value != "0")
}

/// Reports that the calling test is skipped because the machine lacks a capability, such as `namespaces` or the name of a
/// package. In CI the test fails, unless the comma-separated list `TIDINGS_MISSING` names the capability.
pub fn skipped(capability: &str, why: &str) {
    let is_listed =
        std::env::var("TIDINGS_MISSING").is_ok_and(|list| list.split(',').any(|it| it == capability));
    assert!(
        is_listed || std::env::var_os("CI").is_none(),
        "{why}. If this machine cannot provide it, add `{capability}` to TIDINGS_MISSING"
    );
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    // Not `eprintln!`, whose output the harness hides when a test passes.
    std::io::stderr().write_all(format!("\nSKIPPED {test}: needs {capability}: {why}\n").as_bytes()).unwrap();
}
