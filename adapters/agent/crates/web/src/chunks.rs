//! A body that is produced while the client reads it. A body that fails midway never looks complete.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use thiserror::Error;
use tidings_agent_runtime::task;
use tidings_agent_runtime::threads::bulk;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("the response was cut off")]
pub struct CutOff;

/// The reading end. Dropping it stops the producer.
#[derive(Debug)]
pub struct Chunks {
    read_ahead: VecDeque<Bytes>,
    /// `None` marks the end, so a producer that panics or is canceled counts as failed.
    receiver: mpsc::Receiver<Option<Bytes>>,
    producer: AbortHandle,
}

pub struct Sink(mpsc::Sender<Option<Bytes>>);

impl Sink {
    /// Waits until the reader has taken the previous chunk. Cancel safe.
    pub async fn send(&self, chunk: Bytes) -> Result<(), CutOff> {
        if chunk.is_empty() { Ok(()) } else { self.0.send(Some(chunk)).await.map_err(|_| CutOff) }
    }
}

impl Chunks {
    pub fn spawn<F>(produce: impl FnOnce(Sink) -> F) -> Chunks
    where
        F: Future<Output = Result<(), CutOff>> + Send + 'static,
    {
        let (sender, receiver) = mpsc::channel(1);
        let producing = task::boxed(produce(Sink(sender.clone())));
        let producer = task::spawn(async move {
            if producing.await.is_ok() {
                // The reader may have gone.
                let _ = sender.send(None).await;
            }
        });
        Chunks { read_ahead: VecDeque::new(), receiver, producer: producer.abort_handle() }
    }

    /// Cuts up a large body, so that other clients get a turn while it is written.
    pub fn of(mut body: Bytes) -> Chunks {
        Chunks::spawn(async move |sink| {
            while !body.is_empty() {
                sink.send(body.split_to(body.len().min(bulk::BYTES))).await?;
                tokio::task::yield_now().await;
            }
            Ok(())
        })
    }

    /// `None`: the body is complete. It must not be polled again.
    pub(super) fn poll_next(&mut self, cx: &mut Context<'_>) -> Poll<Result<Option<Bytes>, CutOff>> {
        Poll::Ready(match self.read_ahead.pop_front() {
            Some(chunk) => Ok(Some(chunk)),
            None => ready!(self.receiver.poll_recv(cx)).ok_or(CutOff),
        })
    }

    /// Cancel safe.
    pub async fn next(&mut self) -> Result<Option<Bytes>, CutOff> {
        poll_fn(|cx| self.poll_next(cx)).await
    }

    /// The whole body, unless it has more than `bytes_max`. It can then still be read from its start.
    pub async fn collect(&mut self, bytes_max: usize) -> Result<Option<Bytes>, CutOff> {
        let mut len: usize = self.read_ahead.iter().map(Bytes::len).sum();
        while len <= bytes_max {
            let Some(chunk) = self.receiver.recv().await.ok_or(CutOff)? else {
                let all = Vec::from(std::mem::take(&mut self.read_ahead));
                return Ok(Some(bulk::run_if(len > bulk::BYTES, move || all.concat().into()).await));
            };
            len += chunk.len();
            self.read_ahead.push_back(chunk);
        }
        Ok(None)
    }
}

impl Drop for Chunks {
    fn drop(&mut self) {
        self.producer.abort();
    }
}
