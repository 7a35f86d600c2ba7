//! The time that futures see: that of the host that polls them.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use tidings_core::Time;

thread_local! {
    /// An arbitrary moment that stands for `Time::ZERO`.
    static ORIGIN: Instant = Instant::now();
    static NOW: Cell<Time> = const { Cell::new(Time::ZERO) };
    /// The earliest moment for which a future has waited since the clock was last set.
    static NEXT: Cell<Option<Time>> = const { Cell::new(None) };
}

/// Sets the clock for the futures that are polled from now on.
pub(crate) fn set(now: Time) {
    NOW.set(now);
    NEXT.set(None);
}

/// The virtual time, for code that only takes differences.
pub(crate) fn instant() -> Instant {
    ORIGIN.with(|origin| *origin + Duration::from_nanos(NOW.get().as_nanos()))
}

/// When a future that was polled since has to be polled again, unless something comes for it earlier.
pub(crate) fn next() -> Option<Time> {
    NEXT.get()
}

pub(crate) fn poll<F: Future + ?Sized>(future: Pin<&mut F>) -> Poll<F::Output> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

pub(crate) async fn sleep(time: Duration) {
    let until = NOW.get() + time;
    poll_fn(|_| {
        if NOW.get() >= until {
            return Poll::Ready(());
        }
        NEXT.set(Some(NEXT.get().map_or(until, |next| next.min(until))));
        Poll::Pending
    })
    .await;
}

/// `None`: it has taken longer than this.
pub(crate) async fn timeout<F: Future>(time: Duration, future: F) -> Option<F::Output> {
    let (mut future, mut end) = (pin!(future), pin!(sleep(time)));
    poll_fn(|cx| match future.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => end.as_mut().poll(cx).map(|()| None),
    })
    .await
}
