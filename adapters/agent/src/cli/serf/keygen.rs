//! `keygen`: makes an encryption key.

use std::ffi::OsString;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tidings_agent_command::terminal::Terminal;

/// The largest of the three sizes.
const KEY_BYTES: usize = 32;

pub(crate) fn usage() -> String {
    "Usage: tidings keygen\n\n  Generates a gossip encryption key (32 random bytes, base64-encoded) for\n  -encrypt or \
     the keyring.\n".to_owned()
}

/// A new key in base64.
///
/// # Errors
/// The system provides no random numbers.
pub(crate) fn key() -> Result<String, String> {
    let mut key = [0; KEY_BYTES];
    match getrandom::fill(&mut key) {
        Ok(()) => Ok(STANDARD.encode(key)),
        Err(error) => Err(format!("Error reading random data: {error}")),
    }
}

/// Runs it. Serf ignores further words, and so does this.
pub(crate) fn run(_: &[OsString], terminal: &mut Terminal<'_>) -> u8 {
    let line = key();
    let is_key = line.is_ok();
    let is_out = terminal.line(line.unwrap_or_else(|error| error)).is_ok();
    u8::from(!(is_key && is_out))
}
