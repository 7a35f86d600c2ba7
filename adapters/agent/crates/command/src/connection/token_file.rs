//! `-token-file`: a secret that no process list shows.

use std::fmt::Display;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::path::Path;
use std::sync::Once;

use serde_json::Value;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::util::text;

use crate::terminal::{Failure, without_control_characters};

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
            warn_if_wrapped(secret, path.display());
            Ok(secret.to_owned())
        }
        _ => Err(failed(format!("{} must contain only the token, on a single line", path.display()))),
    }
}

/// The agent would only say "ACL not found". This is no error, because a configured secret can be any text.
pub(super) fn warn_if_wrapped(token: &str, source: impl Display) {
    // Commands that reconnect read the token again.
    static WARNED: Once = Once::new();
    if let Some(mistake) = wrapping(token) {
        let warning = without_control_characters(&format!("the token in {source} looks wrong: {mistake}"));
        WARNED.call_once(|| _ = writeln!(std::io::stderr(), "Warning: {warning}"));
    }
}

/// Detects text around a secret. Returns what is wrong, and how to fix it.
pub fn wrapping(input: &str) -> Option<&'static str> {
    const QUOTES: [char; 7] = ['"', '\'', '`', '\u{2018}', '\u{2019}', '\u{201c}', '\u{201d}'];
    if input.starts_with(QUOTES) && input.trim_end_matches(',').ends_with(QUOTES) {
        Some("it is enclosed in quotes, which would become part of the secret; remove them (with jq, use -r)")
    } else if matches!(serde_json::from_str(input), Ok(Value::Object(_) | Value::Array(_))) {
        Some("it is a JSON document; extract the secret first, for example with `jq -r .SecretID`")
    } else if input.starts_with("Secret: ") || input.starts_with("SecretID:") {
        Some(
            "it starts with a label, which would become part of the secret; pass only the text after the colon",
        )
    } else if input.split_whitespace().rev().skip(1).any(is_header_word) {
        Some("it starts with part of an HTTP header, such as `Bearer`; pass only the secret itself")
    } else if is_assignment(input) {
        Some("it starts with NAME=, which would become part of the secret; pass only the text after the '='")
    } else {
        None
    }
}

fn is_header_word(word: &str) -> bool {
    ["Bearer", "Authorization:", "X-Consul-Token:"].iter().any(|it| it.eq_ignore_ascii_case(word))
}

/// Whether this is a line of a shell script or a configuration file. A base64 secret has `=` only at its end.
fn is_assignment(input: &str) -> bool {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    input
        .trim_end_matches('=')
        .split_once('=')
        .is_some_and(|(name, _)| is_name(name.trim_start_matches("export ").trim()))
}
