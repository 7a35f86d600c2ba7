//! The `on_disconnect` callback of registrations and elections.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use super::error::Error;

type Callback = dyn FnMut(&Error) + Send;

/// A program's callback. Clones share it, and calls never overlap.
#[derive(Clone)]
pub(super) struct OnDisconnect(Arc<Mutex<Callback>>);

impl OnDisconnect {
    pub(super) fn new(callback: impl FnMut(&Error) + Send + 'static) -> OnDisconnect {
        OnDisconnect(Arc::new(Mutex::new(callback)))
    }

    /// Runs the callback on another thread, so that it cannot stop renewals by blocking or panicking.
    #[expect(
        clippy::disallowed_methods,
        reason = "callbacks may block, and the manual says that they do not replay"
    )]
    pub(super) fn call(&self, error: Error) {
        let callback = self.0.clone();
        tokio::task::spawn_blocking(move || {
            let mut callback = callback.lock().unwrap_or_else(PoisonError::into_inner);
            (*callback)(&error);
        });
    }
}

impl fmt::Debug for OnDisconnect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OnDisconnect")
    }
}
