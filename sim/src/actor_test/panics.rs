//! Finds out where a run has panicked. A panic's payload has only its message, and those of two plain `assert_eq!` look alike.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Once;
use std::thread;

thread_local! {
    /// The source location of this thread's last panic.
    static LOCATION: Cell<Option<String>> = const { Cell::new(None) };
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
}

/// Catches a panic in `run`, and also returns its location. That is unknown if the program has replaced the panic hook since
/// the first call.
pub(super) fn catch<T>(run: impl FnOnce() -> T) -> (thread::Result<T>, Option<String>) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            // This fails only while a thread exits.
            let _ = LOCATION.try_with(|it| it.set(info.location().map(ToString::to_string)));
            if !IS_QUIET.get() {
                previous(info);
            }
        }));
    });
    LOCATION.take();
    let result = panic::catch_unwind(AssertUnwindSafe(run));
    let location = LOCATION.take().filter(|_| result.is_err());
    (result, location)
}

/// Does not print the panics in `run`. Shrinking causes hundreds, which would bury the report.
pub(super) fn quietly<T>(run: impl FnOnce() -> T) -> T {
    struct Restore(bool);
    impl Drop for Restore {
        fn drop(&mut self) {
            IS_QUIET.set(self.0);
        }
    }
    let _restore = Restore(IS_QUIET.replace(true));
    run()
}
