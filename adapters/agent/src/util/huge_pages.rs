//! Transparent huge pages for child processes.
//!
//! The allocator of the `tidings` program turns them off for the whole process, and Linux passes that on to children. A
//! database that runs under `tidings lock` would be slower for it.

use std::sync::Mutex;

use super::mutex::lock;
use crate::os;

/// Whether this process was started with huge pages, and has turned them off since.
static IS_TURNED_OFF: Mutex<bool> = Mutex::new(false);

/// Tells the library that its allocator has turned huge pages off. Only for the `tidings` program.
#[doc(hidden)]
pub fn restore_huge_pages_in_children() {
    *lock(&IS_TURNED_OFF) = true;
}

/// Runs `start`, which starts or executes a program, with the setting that this process was started with. Changing it
/// in the child instead would take a `fork`, which is slow in a large process.
pub(crate) fn with_original_setting<T>(start: impl FnOnce() -> T) -> T {
    let is_turned_off = lock(&IS_TURNED_OFF);
    if !*is_turned_off {
        drop(is_turned_off);
        return start();
    }
    os::allow_huge_pages(true);
    let started = start();
    os::allow_huge_pages(false);
    started
}
