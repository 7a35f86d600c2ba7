//! Skipping tests that the machine cannot run, in a way that CI notices.

use std::io::Write as _;
use std::process::{Command, Stdio};

/// Whether an external program is installed; the arguments make it exit at once. If not, the test is [`skipped`].
pub fn is_here(program: &str, words: &str, package: &str) -> bool {
    let mut command = Command::new(program);
    let is_here = command.arg(words).stdout(Stdio::null()).stderr(Stdio::null()).status().is_ok();
    if !is_here {
        skipped(package, &format!("`{program}` is not installed"));
    }
    is_here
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
