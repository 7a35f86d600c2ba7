//! `-token-file`: a secret that no process list shows.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::text;

use crate::terminal::Failure;

/// A longer file is not one of a secret.
const BYTES_MAX: u64 = 4096;

/// # Errors
/// The file cannot be read, or has no secret. Going on without one would fail less clearly.
pub(crate) fn read(path: &Path) -> Result<String, Failure> {
    let failed = |reason: String| Failure::because("Error reading the token", reason);
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut bytes));
    let is_short =
        read.map_err(|error| failed(FileError::new("open", path, error).to_string()))? as u64 <= BYTES_MAX;
    let content = text::decode(&bytes).unwrap_or_default();
    match text::trimmed(&content) {
        secret if is_short && !secret.is_empty() && !secret.contains(char::is_control) => {
            Ok(secret.to_owned())
        }
        _ => Err(failed(format!("{} must contain only the token, on a single line", path.display()))),
    }
}
