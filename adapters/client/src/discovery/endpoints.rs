//! Instances for a balancer of `tower`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;
use tokio::time::{Sleep, sleep_until};
use tower::discover::Change;

use super::feed::{Feed, Snapshot};
use super::instance::Instance;
use super::picker::{Ejections, Report, endpoint_key};
use super::polled::Polled;
use super::query::Query;
use super::view::View;
use super::watch::{Watch, seen};

/// A `tower::discover::Discover` stream that keeps a tower load balancer up to date with a service's instances. Create
/// it with [`Watch::endpoints`].
///
/// The stream never ends or fails, because either would close the balancer permanently. It removes an available
/// instance from the balancer only in these cases:
///
/// - The instance's address changes. The instance is inserted again with its new address.
/// - You report a [failure](Report::failed). The removal is temporary, and affects at most half of the instances at a
///   time.
/// - The instance has weight 0, and an instance with a higher weight is usable. Weights have no other effect.
pub struct Endpoints<F> {
    /// Keeps what is polled alive.
    _feed: Arc<Feed>,
    polled: Polled<Snapshot>,
    view: View,
    make: F,
    ejections: Ejections,
    reported: Pin<Box<dyn Future<Output = ()> + Send>>,
    ejected: Option<Pin<Box<Sleep>>>,
    /// The keys that the balancer has.
    given: BTreeSet<String>,
    queue: VecDeque<Change<String, Arc<Instance>>>,
}

impl Watch {
    /// Converts the watch into a stream of endpoints for a `tower` load balancer.
    ///
    /// `make` builds the tower service for each instance. That service should use the given [`Report`] to record the
    /// outcome of its requests, for example by calling [`Report::failed`] when a connection is refused.
    pub fn endpoints<T, F>(self, make: F) -> Endpoints<F>
    where
        F: FnMut(&Arc<Instance>, Report) -> T,
    {
        let (feed, query): (Arc<Feed>, Query) = self.into_parts();
        let ejections = Ejections::default();
        Endpoints {
            polled: Polled::new(feed.snapshot()),
            _feed: feed,
            view: View::empty(query),
            make,
            reported: reported(&ejections),
            ejections,
            ejected: None,
            given: BTreeSet::new(),
            queue: VecDeque::new(),
        }
    }
}

fn reported(ejections: &Ejections) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    let ejections = ejections.clone();
    Box::pin(async move { ejections.changed().await })
}

impl<F> Endpoints<F> {
    /// Queues the changes for the balancer.
    fn compare(&mut self) {
        let (usable, next) = self.ejections.usable(self.view.available());
        self.ejected = next.map(|at| Box::pin(sleep_until(at)));
        let usable: BTreeMap<String, Arc<Instance>> =
            usable.iter().map(|instance| (endpoint_key(instance), instance.clone())).collect();
        // Insertions first, so that the balancer is never empty.
        for (key, instance) in &usable {
            if self.given.insert(key.clone()) {
                self.queue.push_back(Change::Insert(key.clone(), instance.clone()));
            }
        }
        let queue = &mut self.queue;
        self.given.retain(|key| {
            let stays = usable.contains_key(key);
            if !stays {
                queue.push_back(Change::Remove(key.clone()));
            }
            stays
        });
    }
}

impl<T, F> Stream for Endpoints<F>
where
    F: FnMut(&Arc<Instance>, Report) -> T + Unpin,
{
    type Item = Result<Change<String, T>, Infallible>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = &mut *self;
        loop {
            match this.queue.pop_front() {
                Some(Change::Remove(key)) => return Poll::Ready(Some(Ok(Change::Remove(key)))),
                Some(Change::Insert(key, instance)) => {
                    let made = (this.make)(&instance, this.ejections.report(&instance));
                    return Poll::Ready(Some(Ok(Change::Insert(key, made))));
                }
                None => {}
            }
            let mut is_new = false;
            while let Poll::Ready(snapshot) = this.polled.poll(cx) {
                this.view = seen(&this.view, &snapshot);
                is_new = true;
            }
            while this.reported.as_mut().poll(cx).is_ready() {
                this.reported = reported(&this.ejections);
                is_new = true;
            }
            if this.ejected.as_mut().is_some_and(|timer| timer.as_mut().poll(cx).is_ready()) {
                is_new = true;
            }
            if !is_new {
                return Poll::Pending;
            }
            // Then all is polled again, with the new timer.
            this.compare();
        }
    }
}

impl<F> std::fmt::Debug for Endpoints<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Endpoints").field("view", &self.view).finish_non_exhaustive()
    }
}
