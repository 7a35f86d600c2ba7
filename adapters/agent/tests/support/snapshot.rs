//! Helpers of the `snapshot` tests that both programs use.

use std::fs;
use std::path::Path;

use tidings_test_support::wait::poll;

use crate::support::{Process, start_tidings};

/// Starts an agent that keeps `NAME.snap`.
pub(crate) fn agent(dir: &Path, name: &str, bind: &str, flags: &[&str]) -> Process {
    let fixed = [
        "agent".to_owned(),
        format!("-node={name}"),
        format!("-bind={bind}"),
        format!("-snapshot={name}.snap"),
        "-rpc-addr=127.0.0.1:0".to_owned(),
        "-profile=local".to_owned(),
    ];
    let words: Vec<String> = fixed.into_iter().chain(flags.iter().map(|&flag| flag.to_owned())).collect();
    start_tidings(dir, &words)
}

/// Waits until a file has this line.
pub(crate) fn written(path: &Path, line: &str) {
    poll(|| {
        let content = fs::read_to_string(path).unwrap_or_default();
        if content.lines().any(|it| it == line) {
            return Ok(());
        }
        Err(format!("no {line:?} in {content:?}"))
    });
}
