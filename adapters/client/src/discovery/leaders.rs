//! Watches the leader of an election.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tidings_core::discovery::Backoff;
use tokio::task::JoinHandle;
use tokio::time::sleep_until;

use super::clock::{Clock, seed};
use super::election::elections;
use super::error::Error;
use super::latest;
use super::polled::Polled;
use super::store::{Leader, Store};
use super::{PACE, READ_TIME, timed};

type Observed = Option<Result<Option<Leader>, Error>>;

/// A stream of an election's leader changes. If you read slowly, it skips to the latest leader. The stream ends only
/// after a [permanent error](Error::is_final).
pub struct Leaders {
    polled: Polled<Observed>,
    latest: latest::Receiver<Observed>,
    task: JoinHandle<()>,
    is_over: bool,
}

impl Leaders {
    pub(super) fn of(store: Arc<dyn Store>, election: String) -> Leaders {
        let (sender, receiver) = latest::channel(None);
        let task = tokio::spawn(follow(store, election, sender));
        Leaders { polled: Polled::new(receiver.clone()), latest: receiver, task, is_over: false }
    }

    /// Returns the last known leader without waiting. The value is updated in the background, and is kept while the
    /// discovery backend is unreachable.
    ///
    /// Returns `None` if there is no leader, or if the backend has rejected the request or not responded yet. To wait
    /// for the first response, call [`next`](Self::next).
    #[must_use]
    pub fn current(&self) -> Option<Leader> {
        self.latest.borrow().clone()?.ok()?
    }

    /// Waits until the leader changes, and returns the new leader. The first call returns the current leader.
    /// `Some(Ok(None))` means that there is no leader, and `None` means that the stream has ended.
    ///
    /// # Errors
    /// Returns an error and ends the stream if the discovery backend rejects the request or does not support elections.
    pub async fn next(&mut self) -> Option<Result<Option<Leader>, Error>> {
        std::future::poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Option<Leader>, Error>>> {
        while !self.is_over {
            if let Some(observed) = ready!(self.polled.poll(cx)) {
                self.is_over = observed.is_err();
                return Poll::Ready(Some(observed));
            }
        }
        Poll::Ready(None)
    }
}

impl Stream for Leaders {
    type Item = Result<Option<Leader>, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(cx)
    }
}

impl Drop for Leaders {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl fmt::Debug for Leaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Leaders")
    }
}

async fn follow(store: Arc<dyn Store>, election: String, sender: latest::Sender<Observed>) {
    let (clock, mut backoff, mut after) = (Clock::start(), Backoff::new(seed(&*store)), None);
    loop {
        let begun = clock.now();
        let read = async { elections(&*store)?.leader(&election, after).await };
        match timed(READ_TIME, read).await {
            Ok((leader, version)) => {
                backoff.reset();
                after = Some(version);
                sender.send_if_modified(|observed| {
                    let is_new = !matches!(observed, Some(Ok(known)) if *known == leader);
                    *observed = Some(Ok(leader));
                    is_new
                });
                sleep_until(clock.instant(begun + PACE)).await;
            }
            Err(error) if error.is_final() => {
                sender.send_replace(Some(Err(error)));
                return;
            }
            Err(_) => {
                after = None;
                sleep_until(clock.instant(backoff.retry(begun))).await;
            }
        }
    }
}
