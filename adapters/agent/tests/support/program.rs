//! The binary under test, and the environment that it runs in. No other file names the binary.

use std::ffi::OsString;

/// The path of the binary under test.
pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_tidings");

/// The only variables that a command inherits. Others, such as a token that the developer has exported, would change
/// its behavior. `DOCKER_HOST` comes from `.cargo/config.toml`, and keeps Docker checks away from a real daemon.
const INHERITED: [&str; 6] =
    ["PATH", "TMPDIR", "DOCKER_HOST", "RUST_BACKTRACE", "LD_LIBRARY_PATH", "LLVM_PROFILE_FILE"];

/// The environment of a command, before the test adds to it.
pub(crate) fn clean_environment() -> impl Iterator<Item = (OsString, OsString)> {
    let inherited = INHERITED.iter().filter_map(|name| Some((name.into(), std::env::var_os(name)?)));
    inherited.chain([("TZ".into(), "UTC".into())])
}
