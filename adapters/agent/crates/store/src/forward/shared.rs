//! Merges identical concurrent reads into one request.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::mutex::lock;
use tokio::sync::watch;
use tokio::task::AbortHandle;

/// Reads that further clients can join, by request. Clones share them.
pub(super) struct SharedReads<T>(Arc<Mutex<OpenReads<T>>>);

struct OpenReads<T> {
    /// The number of the next read.
    next: u64,
    reads: HashMap<Bytes, (u64, Weak<SharedRead<T>>)>,
}

/// A read for one or more clients. It is cancelled when the last one drops it.
struct SharedRead<T> {
    result: watch::Receiver<Option<T>>,
    task: AbortHandle,
}

/// A client's handle to a read.
pub(super) struct ReadHandle<T> {
    read: Arc<SharedRead<T>>,
    /// The read was begun for this client. For others the result may be older than their request.
    pub(super) is_first: bool,
}

/// While this exists, further clients can join a read.
pub(super) struct JoinWindow<T> {
    reads: SharedReads<T>,
    request: Bytes,
    number: u64,
}

impl<T> Clone for SharedReads<T> {
    fn clone(&self) -> Self {
        SharedReads(Arc::clone(&self.0))
    }
}

impl<T> Default for SharedReads<T> {
    fn default() -> Self {
        SharedReads(Arc::new(Mutex::new(OpenReads { next: 0, reads: HashMap::new() })))
    }
}

impl<T: Clone + Send + Sync + 'static> SharedReads<T> {
    /// Joins the read that is under way for this request, if there is one.
    pub(super) fn join(&self, request: &Bytes) -> Option<ReadHandle<T>> {
        let read = lock(&self.0).reads.get(request).and_then(|(_, read)| read.upgrade())?;
        Some(ReadHandle { read, is_first: false })
    }

    /// Starts a read, which other clients can join until `read` drops its argument.
    pub(super) fn begin<F>(&self, request: Bytes, read: impl FnOnce(JoinWindow<T>) -> F) -> ReadHandle<T>
    where
        F: Future<Output = T> + Send + 'static,
    {
        let mut open = lock(&self.0);
        // Another thread may have begun it since the caller tried to join.
        if let Some(read) = open.reads.get(&request).and_then(|(_, read)| read.upgrade()) {
            return ReadHandle { read, is_first: false };
        }
        let number = open.next;
        open.next += 1;
        // Boxed, because the task would keep room for two copies.
        let reading = Box::pin(read(JoinWindow { reads: self.clone(), request: request.clone(), number }));
        let (sender, result) = watch::channel(None);
        let task = task::spawn(async move {
            let result = reading.await;
            // The last client may have disconnected.
            let _ = sender.send(Some(result));
        });
        let read = Arc::new(SharedRead { result, task: task.abort_handle() });
        open.reads.insert(request, (number, Arc::downgrade(&read)));
        ReadHandle { read, is_first: true }
    }
}

impl<T: Clone> ReadHandle<T> {
    /// Waits for the result; `None`: the runtime ends.
    pub(super) async fn result(&self) -> Option<T> {
        let mut result = self.read.result.clone();
        let result = result.wait_for(Option::is_some).await.ok()?;
        result.clone()
    }
}

impl<T> Drop for JoinWindow<T> {
    fn drop(&mut self) {
        let mut open = lock(&self.reads.0);
        if open.reads.get(&self.request).is_some_and(|(number, _)| *number == self.number) {
            open.reads.remove(&self.request);
        }
    }
}

impl<T> Drop for SharedRead<T> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn clients_share_a_read_until_it_is_closed_to_them() {
        let reads = SharedReads::default();
        let request = Bytes::from_static(b"a");
        assert!(reads.join(&request).is_none());
        let (close, closes) = oneshot::channel::<()>();
        let (answer, answers) = oneshot::channel();
        let first = reads.begin(request.clone(), |joinable| async move {
            let _ = closes.await;
            drop(joinable);
            answers.await.unwrap_or(0)
        });
        let second = reads.join(&request).unwrap();
        assert_eq!((first.is_first, second.is_first), (true, false));
        assert!(reads.join(&Bytes::from_static(b"b")).is_none());
        close.send(()).unwrap();
        while reads.join(&request).is_some() {
            tokio::task::yield_now().await;
        }
        // The end of the first read does not affect a later one.
        let third = reads.begin(request.clone(), |joinable| async move {
            std::future::pending::<()>().await;
            drop(joinable);
            0
        });
        answer.send(7).unwrap();
        assert_eq!((first.result().await, second.result().await), (Some(7), Some(7)));
        assert!(reads.join(&request).is_some());
        drop((first, second, third));
        while !lock(&reads.0).reads.is_empty() {
            tokio::task::yield_now().await;
        }
    }
}
