//! Polling for changes of a value that others write.

use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::sync::watch;

type ReceiverFuture<T> = Pin<Box<dyn Future<Output = watch::Receiver<T>> + Send + Sync>>;

/// Says when there is something new.
pub(super) struct Polled<T> {
    waiting: ReceiverFuture<T>,
}

impl<T: Clone + Send + Sync + 'static> Polled<T> {
    /// The first value is new.
    pub(super) fn new(mut receiver: watch::Receiver<T>) -> Self {
        receiver.mark_changed();
        Polled { waiting: wait(receiver) }
    }

    /// The newest value, if it was not seen yet. One that nobody writes any more never changes.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<T> {
        let mut receiver = match self.waiting.as_mut().poll(cx) {
            Poll::Ready(receiver) => receiver,
            Poll::Pending => return Poll::Pending,
        };
        let value = receiver.borrow_and_update().clone();
        self.waiting = wait(receiver);
        Poll::Ready(value)
    }
}

fn wait<T: Send + Sync + 'static>(mut receiver: watch::Receiver<T>) -> ReceiverFuture<T> {
    Box::pin(async move {
        if receiver.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        receiver
    })
}
