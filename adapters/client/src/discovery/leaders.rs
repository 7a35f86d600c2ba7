//! Watches the leader of an election.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_core::Stream;
use tidings_core::discovery::Backoff;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep_until;

use super::clock::{Clock, seed};
use super::election::elections;
use super::error::Error;
use super::polled::Polled;
use super::store::{Leader, Store};
use super::{PACE, READ_TIME, timed};

type Observed = Option<Result<Option<Leader>, Error>>;

/// A stream of leaders that always yields the latest state. It ends only after a final error.
pub struct Leaders {
    polled: Polled<Observed>,
    latest: watch::Receiver<Observed>,
    task: JoinHandle<()>,
    is_over: bool,
}

impl Leaders {
    pub(super) fn of(store: Arc<dyn Store>, election: String) -> Leaders {
        let (sender, receiver) = watch::channel(None);
        let task = tokio::spawn(follow(store, election, sender));
        Leaders { polled: Polled::new(receiver.clone()), latest: receiver, task, is_over: false }
    }

    /// The leader as the store last reported it, without waiting and whether or not [`next`](Self::next) is called.
    /// While the store is unreachable it stays the last known one.
    ///
    /// `None`: there is no leader, the store has refused, or it has not answered yet. The first call of `next` waits
    /// for that answer.
    #[must_use]
    pub fn current(&self) -> Option<Leader> {
        self.latest.borrow().clone()?.ok()?
    }

    /// The next leader; `Ok(None)`: there is none.
    ///
    /// # Errors
    /// The store refuses; the stream ends.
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

async fn follow(store: Arc<dyn Store>, election: String, sender: watch::Sender<Observed>) {
    let (clock, mut backoff, mut after) = (Clock::start(), Backoff::new(seed()), None);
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
