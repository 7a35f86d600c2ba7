//! Paths in error messages and in commands.

use std::io;
use std::path::Path;

pub(crate) fn unreadable(path: &Path) -> impl Fn(io::Error) -> String + '_ {
    move |error| format!("cannot read {}: {error}", path.display())
}

pub(crate) fn unwritable(path: &Path) -> impl Fn(io::Error) -> String + '_ {
    move |error| format!("cannot write {}: {error}", path.display())
}

/// Quotes a path for a shell.
pub(crate) fn quoted(path: &Path) -> String {
    let text = path.display().to_string();
    let plain = |c: char| c.is_alphanumeric() || "/._-+,:@%".contains(c);
    if text.chars().all(plain) { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}
