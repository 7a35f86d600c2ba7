//! Instances for a balancer of `tower`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;
use tokio::time::{Sleep, sleep_until};
use tower::discover::Change;

use super::feed::{Feed, News};
use super::instance::Instance;
use super::picker::{Ejections, Report, place};
use super::polled::Polled;
use super::query::Query;
use super::view::View;
use super::watch::{Watch, seen};

/// Instances that come and go, as a `tower::discover::Discover` of whatever is made for each of them.
///
/// It never ends and never fails, as balancers close for good on either. An instance that moves to another address is one
/// that goes and one that comes; one that says something else of itself is left alone. One that [fails](Report::failed)
/// goes for a while, but never more than half of all. One whose weight is 0 goes while others are there; beyond that, the
/// balancer decides about shares.
pub struct Endpoints<F> {
    /// Keeps what is polled alive.
    _feed: Arc<Feed>,
    polled: Polled<News>,
    view: View,
    make: F,
    rests: Ejections,
    reported: Pin<Box<dyn Future<Output = ()> + Send>>,
    ejected: Option<Pin<Box<Sleep>>>,
    /// What the balancer has.
    given: BTreeSet<String>,
    queue: VecDeque<Change<String, Arc<Instance>>>,
}

impl Watch {
    /// Hands the instances to a balancer of `tower`. `make` turns one into what is called, and reports there how that goes:
    /// a connection that is refused is a reason to say [`Report::failed`].
    pub fn endpoints<T, F>(self, make: F) -> Endpoints<F>
    where
        F: FnMut(&Arc<Instance>, Report) -> T,
    {
        let (feed, query): (Arc<Feed>, Query) = self.into_parts();
        let rests = Ejections::default();
        Endpoints {
            polled: Polled::new(feed.news()),
            _feed: feed,
            view: View::empty(query),
            make,
            reported: reported(&rests),
            rests,
            ejected: None,
            given: BTreeSet::new(),
            queue: VecDeque::new(),
        }
    }
}

fn reported(rests: &Ejections) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    let rests = rests.clone();
    Box::pin(async move { rests.changed().await })
}

impl<F> Endpoints<F> {
    /// Finds out what the balancer has to be told.
    fn compare(&mut self) {
        let (usable, next) = self.rests.usable(self.view.available());
        self.ejected = next.map(|at| Box::pin(sleep_until(at)));
        let usable: BTreeMap<String, Arc<Instance>> =
            usable.iter().map(|instance| (place(instance), instance.clone())).collect();
        // New ones first, so that the balancer always has somebody.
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
                    let made = (this.make)(&instance, this.rests.report(&instance));
                    return Poll::Ready(Some(Ok(Change::Insert(key, made))));
                }
                None => {}
            }
            let mut is_new = false;
            while let Poll::Ready(news) = this.polled.poll(cx) {
                this.view = seen(&this.view, &news);
                is_new = true;
            }
            while this.reported.as_mut().poll(cx).is_ready() {
                this.reported = reported(&this.rests);
                is_new = true;
            }
            if this.ejected.as_mut().is_some_and(|rested| rested.as_mut().poll(cx).is_ready()) {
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
