//! Error messages for files that cannot be read or written.

use std::io;
use std::path::Path;

pub(crate) fn unreadable(path: &Path) -> impl Fn(io::Error) -> String + '_ {
    move |error| format!("cannot read {}: {error}", path.display())
}

pub(crate) fn unwritable(path: &Path) -> impl Fn(io::Error) -> String + '_ {
    move |error| format!("cannot write {}: {error}", path.display())
}
