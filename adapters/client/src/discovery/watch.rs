//! Watches the instances of a service.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_core::Stream;
use tokio::time::timeout;

use super::error::Error;
use super::feed::{Feed, Snapshot};
use super::instance::Instance;
use super::picker::Picker;
use super::polled::Polled;
use super::query::Query;
use super::view::{Change, View};

/// A change that a [`Watch`] reports, either to a service's instances or to the discovery backend's availability.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Event {
    /// An instance was added or has changed.
    Up(Arc<Instance>),
    /// An instance was removed or no longer matches the query. Contains the instance's last known state.
    Down(Arc<Instance>),
    /// The watch has caught up: the events so far describe all current instances. Sent after the [`Up`](Event::Up)
    /// events for the initial instances, and again after each outage that was reported as [`Stale`](Event::Stale).
    Current,
    /// The discovery backend is unavailable. The watch keeps its last known instances and retries.
    Stale(Arc<Error>),
}

/// Reports changes to the instances of a service, and holds their current list.
///
/// Use the watch as a stream, or call [`next`](Self::next). It ends only after a [permanent error](Error::is_final).
/// Events do not pile up if you read slowly: you receive only the net changes since your last read.
///
/// ```no_run
/// use tidings_client::discovery::{Discovery, Event};
///
/// # async fn example() -> Result<(), Box<dyn std::error::Error>> {
/// let mut web = Discovery::from_env()?.watch("web");
/// while let Some(event) = web.next().await {
///     match event? {
///         Event::Up(instance) => println!("{} is at {}", instance.id, instance.addr()),
///         Event::Down(instance) => println!("{} is down", instance.id),
///         _ => {}
///     }
/// }
/// # Ok(())
/// # }
/// ```
///
/// A watch can also update the endpoints of `tonic`'s built-in balancer. This code identifies them by address, because
/// instances on different nodes can have the same ID:
///
/// ```no_run
/// use std::collections::BTreeSet;
/// use tidings_client::discovery::Watch;
/// use tonic::transport::{Channel, Endpoint, channel::Change};
///
/// fn channel(mut watch: Watch) -> Channel {
///     let (channel, changes) = Channel::balance_channel(64);
///     tokio::spawn(async move {
///         let mut known = BTreeSet::new();
///         while let Some(Ok(_)) = watch.next().await {
///             let now: BTreeSet<String> = watch.view().available().iter().map(|it| it.addr()).collect();
///             let new = now.difference(&known).filter_map(|addr| {
///                 let endpoint = Endpoint::from_shared(format!("http://{addr}")).ok()?;
///                 Some(Change::Insert(addr.clone(), endpoint))
///             });
///             let removed = known.difference(&now).map(|addr| Change::Remove(addr.clone()));
///             for change in new.chain(removed).collect::<Vec<_>>() {
///                 if changes.send(change).await.is_err() {
///                     return;
///                 }
///             }
///             known = now;
///         }
///     });
///     channel
/// }
/// ```
#[must_use = "a watch reports nothing unless it is polled"]
pub struct Watch {
    feed: Arc<Feed>,
    polled: Polled<Snapshot>,
    /// The state that was delivered, or waits in `queue`.
    delivered: View,
    /// The current state.
    now: Arc<Mutex<View>>,
    queue: VecDeque<Event>,
    /// [`Event::Current`] was delivered, and the watch has not been stale since.
    is_current: bool,
    is_stale: bool,
    is_over: bool,
}

impl Watch {
    pub(super) fn new(feed: Arc<Feed>, query: Query) -> Watch {
        let (polled, queue) = (Polled::new(feed.snapshot()), VecDeque::new());
        let (now, delivered) = (feed.view(query.clone()), View::empty(query));
        Watch { feed, polled, delivered, now, queue, is_current: false, is_stale: false, is_over: false }
    }

    /// Waits for the next event. Returns `None` if the watch has already ended with an error.
    ///
    /// # Errors
    /// Returns an error and ends the watch if the query is invalid or the discovery backend rejects it.
    pub async fn next(&mut self) -> Option<Result<Event, Error>> {
        std::future::poll_fn(|cx| self.poll(cx)).await
    }

    /// Returns a snapshot of the current instances, including changes that [`next`](Self::next) has not reported yet.
    #[must_use]
    pub fn view(&self) -> View {
        let snapshot = self.feed.snapshot();
        // While this is borrowed nothing changes.
        let snapshot = snapshot.borrow();
        let now = self.now.lock().unwrap_or_else(PoisonError::into_inner);
        seen(&now, &snapshot)
    }

    /// Waits until the service has enough available instances, and returns a snapshot of them. `at_least` is the
    /// minimum number of instances, and `wait` is the timeout.
    ///
    /// # Errors
    /// [`Error::Timeout`] if `wait` elapses first, or the discovery backend's error if it rejects the request.
    pub async fn wait_for_instances(&mut self, at_least: usize, wait: Duration) -> Result<View, Error> {
        let mut snapshot = self.feed.snapshot();
        let found = timeout(wait, async {
            loop {
                let now = snapshot.borrow_and_update().clone();
                let view = self.view();
                match now.trouble {
                    _ if now.instances.is_some() && view.available().len() >= at_least => return Ok(view),
                    Some((_, error)) if error.is_final() => return Err((*error).clone()),
                    _ => {}
                }
                if snapshot.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        });
        found.await.unwrap_or_else(|_| {
            let service = self.delivered.query().service.clone();
            Err(Error::Timeout { service, wanted: at_least, wait })
        })
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `wait_for_instances`")]
    pub async fn present(&mut self, at_least: usize, wait: Duration) -> Result<View, Error> {
        self.wait_for_instances(at_least, wait).await
    }

    /// Returns a load balancer for the watched instances. The balancer stays up to date even if you do not poll the
    /// watch.
    #[must_use]
    pub fn picker(&self) -> Picker {
        Picker::new(self.feed.clone(), self.delivered.query().clone())
    }

    #[cfg(feature = "tower")]
    pub(super) fn into_parts(self) -> (Arc<Feed>, Query) {
        (self.feed, self.delivered.query().clone())
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Event, Error>>> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                return Poll::Ready(Some(Ok(event)));
            }
            if self.is_over {
                return Poll::Ready(None);
            }
            let snapshot = ready!(self.polled.poll(cx));
            if let Err(error) = self.take(&snapshot) {
                self.is_over = true;
                return Poll::Ready(Some(Err(error)));
            }
        }
    }

    /// Queues the events for a new state.
    fn take(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        if let Some(instances) = &snapshot.instances {
            let (view, changes) = self.delivered.next(instances, snapshot.at);
            self.delivered = view;
            self.queue.extend(changes.into_iter().map(|change| match change {
                Change::Up(instance) => Event::Up(instance),
                Change::Down(instance) => Event::Down(instance),
            }));
        }
        match &snapshot.trouble {
            Some((_, error)) if error.is_final() => return Err((**error).clone()),
            Some((_, error)) if !self.is_stale => {
                (self.is_stale, self.is_current) = (true, false);
                self.queue.push_back(Event::Stale(error.clone()));
            }
            None if !self.is_current && snapshot.instances.is_some() => {
                (self.is_stale, self.is_current) = (false, true);
                self.queue.push_back(Event::Current);
            }
            _ => {}
        }
        Ok(())
    }
}

/// Brings `before` up to date.
pub(super) fn seen(before: &View, snapshot: &Snapshot) -> View {
    let view = match &snapshot.instances {
        Some(instances) => before.next(instances, snapshot.at).0,
        None => before.clone(),
    };
    view.stale(snapshot.trouble.as_ref().map(|(since, _)| *since))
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
