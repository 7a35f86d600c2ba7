//! A `latest::Receiver` that can be polled.

use std::pin::Pin;
use std::task::{Context, Poll};

use super::latest;

type ReceiverFuture<T> = Pin<Box<dyn Future<Output = latest::Receiver<T>> + Send + Sync>>;

pub(super) struct Polled<T> {
    waiting: ReceiverFuture<T>,
}

impl<T: Clone + Send + Sync + 'static> Polled<T> {
    /// The initial value counts as a change.
    pub(super) fn new(mut receiver: latest::Receiver<T>) -> Self {
        receiver.mark_changed();
        Polled { waiting: wait(receiver) }
    }

    /// The latest value, if it is unseen. Stays pending once the sender is dropped.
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

fn wait<T: Clone + Send + Sync + 'static>(mut receiver: latest::Receiver<T>) -> ReceiverFuture<T> {
    Box::pin(async move {
        if receiver.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
        receiver
    })
}
