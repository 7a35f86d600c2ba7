//! A channel that holds the latest value, like tokio's `watch`, but wakes its receivers in an order that replays.
//!
//! Tokio's channel stores the value, and nothing ever waits on it. Receivers wait on one `Notify` instead.
#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "no two tasks wait on one channel")]

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::Notify;
use tokio::sync::watch::{self, Ref};

/// The sender has been dropped.
#[derive(Debug)]
pub(super) struct Closed;

#[derive(Debug)]
pub(super) struct Sender<T> {
    value: watch::Sender<T>,
    /// The channels that programs have, each with its own copy of the value.
    copies: Arc<Mutex<Vec<watch::Sender<T>>>>,
    /// Last, so that the receivers find the channel closed when they wake up.
    changed: NotifyOnDrop,
}

#[derive(Debug, Default)]
struct NotifyOnDrop(Arc<Notify>);

impl Drop for NotifyOnDrop {
    fn drop(&mut self) {
        self.0.notify_waiters();
    }
}

#[derive(Clone, Debug)]
pub(super) struct Receiver<T> {
    value: watch::Receiver<T>,
    copies: Weak<Mutex<Vec<watch::Sender<T>>>>,
    changed: Arc<Notify>,
}

pub(super) fn channel<T: Clone>(value: T) -> (Sender<T>, Receiver<T>) {
    let sender = Sender::new(value);
    let receiver = sender.subscribe();
    (sender, receiver)
}

impl<T: Clone> Sender<T> {
    pub(super) fn new(value: T) -> Self {
        Sender { value: watch::Sender::new(value), copies: Arc::default(), changed: NotifyOnDrop::default() }
    }

    pub(super) fn subscribe(&self) -> Receiver<T> {
        Receiver {
            value: self.value.subscribe(),
            copies: Arc::downgrade(&self.copies),
            changed: self.changed.0.clone(),
        }
    }

    pub(super) fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    /// Wakes the receivers only if `modify` returns `true`.
    pub(super) fn send_if_modified(&self, modify: impl FnOnce(&mut T) -> bool) {
        let is_modified = self.value.send_if_modified(modify);
        // Not under the lock, which a program that has borrowed one copy may need for another.
        let copies = lock(&self.copies).clone();
        for copy in copies {
            copy.send_if_modified(|old| {
                old.clone_from(&self.borrow());
                is_modified
            });
        }
        if is_modified {
            self.changed.0.notify_waiters();
        }
    }

    pub(super) fn send_modify(&self, modify: impl FnOnce(&mut T)) {
        self.send_if_modified(|value| {
            modify(value);
            true
        });
    }

    pub(super) fn send_replace(&self, value: T) {
        self.send_modify(|old| *old = value);
    }
}

impl<T: Clone> Receiver<T> {
    pub(super) fn borrow(&self) -> Ref<'_, T> {
        self.value.borrow()
    }

    pub(super) fn borrow_and_update(&mut self) -> Ref<'_, T> {
        self.value.borrow_and_update()
    }

    pub(super) fn mark_changed(&mut self) {
        self.value.mark_changed();
    }

    pub(super) fn mark_unchanged(&mut self) {
        self.value.mark_unchanged();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.value.has_changed().is_err()
    }

    /// Waits for an unseen value, which may be the last one of a closed channel. Cancel safe.
    pub(super) async fn changed(&mut self) -> Result<(), Closed> {
        tokio::task::coop::consume_budget().await;
        loop {
            let (notified, is_closed) = (self.changed.notified(), self.is_closed());
            if self.value.borrow_and_update().has_changed() {
                return Ok(());
            }
            if is_closed {
                return Err(Closed);
            }
            notified.await;
        }
    }

    pub(super) async fn wait_for(&mut self, is_wanted: impl Fn(&T) -> bool) -> Result<T, Closed> {
        loop {
            let value = self.borrow_and_update().clone();
            if is_wanted(&value) {
                return Ok(value);
            }
            self.changed().await?;
        }
    }

    /// A receiver for a program, on a separate channel.
    pub(super) fn to_watch(&self) -> watch::Receiver<T> {
        let copies = self.copies.upgrade().unwrap_or_default();
        let (mut copies, value) = (lock(&copies), self.borrow());
        let (sender, mut receiver) = watch::channel(value.clone());
        if value.has_changed() {
            receiver.mark_changed();
        }
        if copies.len() == copies.capacity() {
            // Reserving keeps this pass rare.
            copies.retain(|copy| !copy.is_closed());
            let open = copies.len();
            copies.reserve(open);
        }
        copies.push(sender);
        receiver
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
