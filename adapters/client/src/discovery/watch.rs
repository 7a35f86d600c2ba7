//! A living list of the instances of a service.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use tokio::time::timeout;

use super::error::Error;
use super::feed::{Feed, News};
use super::instance::Instance;
use super::picker::Picker;
use super::polled::Polled;
use super::query::Query;
use super::view::{Change, View};

/// What a [`Watch`] tells.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// An instance is there, or says something else of itself than before.
    Up(Arc<Instance>),
    /// An instance is gone, or does not fit the query any more: its last known record.
    Down(Arc<Instance>),
    /// All that is known was told: after the first instances, and after each [`Stale`](Event::Stale).
    Current,
    /// The store does not answer. What was told is kept, and it is tried again until it does.
    Stale(Arc<Error>),
}

/// Tells which instances of a service come and go, and has the list of those that are there.
///
/// It is a stream, and has [`next`](Self::next) for those who have no use for one. It ends only after an error that is
/// final. A reader that does not read costs nothing: there is no queue, and what it is told when it reads again is the
/// difference between what it knows and what is.
///
/// ```no_run
/// use tidings_client::discovery::{Discovery, Event};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let mut web = Discovery::from_env()?.watch("web");
/// while let Some(event) = web.next().await {
///     match event? {
///         Event::Up(instance) => println!("{} is at {}", instance.id, instance.addr()),
///         Event::Down(instance) => println!("{} is gone", instance.id),
///         _ => {}
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[must_use = "it tells nothing unless it is asked"]
pub struct Watch {
    feed: Arc<Feed>,
    polled: Polled<News>,
    /// What was told, or waits in `queue`.
    told: View,
    /// What there is.
    now: Arc<Mutex<View>>,
    queue: VecDeque<Event>,
    /// [`Event::Current`] was told, and nothing has happened since that would take another one.
    is_current: bool,
    is_stale: bool,
    is_over: bool,
}

impl Watch {
    pub(super) fn new(feed: Arc<Feed>, query: Query) -> Watch {
        let (polled, queue) = (Polled::new(feed.news()), VecDeque::new());
        let (now, told) = (feed.view(query.clone()), View::empty(query));
        Watch { feed, polled, told, now, queue, is_current: false, is_stale: false, is_over: false }
    }

    /// The next thing to tell. `None`: the error before was the end.
    ///
    /// # Errors
    /// The store refuses. Nothing will come any more.
    pub async fn next(&mut self) -> Option<Result<Event, Error>> {
        std::future::poll_fn(|cx| self.poll(cx)).await
    }

    /// The instances as they stand now, whatever was told.
    #[must_use]
    pub fn view(&self) -> View {
        let news = self.feed.news();
        // While this is borrowed nothing changes.
        let news = news.borrow();
        let now = self.now.lock().unwrap_or_else(PoisonError::into_inner);
        seen(&now, &news)
    }

    /// Waits until so many instances are there at least.
    ///
    /// # Errors
    /// [`Error::Timeout`] if they are not within this time, or what the store says that refuses.
    pub async fn wait_for_instances(&mut self, at_least: usize, wait: Duration) -> Result<View, Error> {
        let mut news = self.feed.news();
        let found = timeout(wait, async {
            loop {
                let now = news.borrow_and_update().clone();
                let view = self.view();
                match now.trouble {
                    _ if now.instances.is_some() && view.available().len() >= at_least => return Ok(view),
                    Some((_, error)) if error.is_final() => return Err((*error).clone()),
                    _ => {}
                }
                if news.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        });
        found.await.unwrap_or_else(|_| {
            let service = self.told.query().service.clone();
            Err(Error::Timeout { service, wanted: at_least, wait })
        })
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `wait_for_instances`")]
    pub async fn present(&mut self, at_least: usize, wait: Duration) -> Result<View, Error> {
        self.wait_for_instances(at_least, wait).await
    }

    /// Picks instances to use, in turns. It stays up to date on its own.
    #[must_use]
    pub fn picker(&self) -> Picker {
        Picker::new(self.feed.clone(), self.told.query().clone())
    }

    #[cfg(feature = "tower")]
    pub(super) fn into_parts(self) -> (Arc<Feed>, Query) {
        (self.feed, self.told.query().clone())
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Event, Error>>> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                return Poll::Ready(Some(Ok(event)));
            }
            if self.is_over {
                return Poll::Ready(None);
            }
            let news = ready!(self.polled.poll(cx));
            if let Err(error) = self.take(&news) {
                self.is_over = true;
                return Poll::Ready(Some(Err(error)));
            }
        }
    }

    /// Finds out what there is to tell.
    fn take(&mut self, news: &News) -> Result<(), Error> {
        if let Some(instances) = &news.instances {
            let (view, changes) = self.told.next(instances, news.at);
            self.told = view;
            self.queue.extend(changes.into_iter().map(|change| match change {
                Change::Up(instance) => Event::Up(instance),
                Change::Down(instance) => Event::Down(instance),
            }));
        }
        match &news.trouble {
            Some((_, error)) if error.is_final() => return Err((**error).clone()),
            Some((_, error)) if !self.is_stale => {
                (self.is_stale, self.is_current) = (true, false);
                self.queue.push_back(Event::Stale(error.clone()));
            }
            None if !self.is_current && news.instances.is_some() => {
                (self.is_stale, self.is_current) = (false, true);
                self.queue.push_back(Event::Current);
            }
            _ => {}
        }
        Ok(())
    }
}

/// What is known now, for whoever knew `before`.
pub(super) fn seen(before: &View, news: &News) -> View {
    let view = match &news.instances {
        Some(instances) => before.next(instances, news.at).0,
        None => before.clone(),
    };
    view.stale(news.trouble.as_ref().map(|(since, _)| *since))
}

impl Stream for Watch {
    type Item = Result<Event, Error>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(cx)
    }
}

impl std::fmt::Debug for Watch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watch").field("view", &self.view()).finish_non_exhaustive()
    }
}
