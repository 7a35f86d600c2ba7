//! Waits for the first of several futures, fairly and without randomness.
//!
//! `tokio::select!` picks among ready branches at random, from a generator that a simulator cannot seed. Its `biased`
//! mode is deterministic, but a branch that is always ready starves the branches after it.

use std::future::{pending, poll_fn};
use std::pin::Pin;
use std::task::Poll;

pub(crate) type Branch<'a, T> = Pin<&'a mut (dyn Future<Output = T> + Send)>;

/// Remembers whose turn it is in a loop that always waits for the same branches.
#[derive(Debug, Default)]
pub(crate) struct RoundRobin {
    next: usize,
}

impl RoundRobin {
    /// Returns the output of the first ready branch, starting after the branch that won the last call. A branch that
    /// stays ready therefore wins within `N` calls.
    pub(crate) async fn select<T, const N: usize>(&mut self, mut branches: [Branch<'_, T>; N]) -> T {
        poll_fn(|context| {
            for index in (self.next..N).chain(0..self.next) {
                if let Poll::Ready(output) = branches[index].as_mut().poll(context) {
                    self.next = index + 1;
                    return Poll::Ready(output);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Never completes unless `condition` holds. It disables a branch, like the `if` of a `select!`.
pub(crate) async fn only_if(condition: bool) {
    if !condition {
        pending().await
    }
}

/// Lets the executor run other tasks.
pub(crate) async fn yield_now() {
    let mut gave = false;
    poll_fn(|context| {
        if std::mem::replace(&mut gave, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_lite::future::block_on;

    use super::*;

    #[test]
    fn branches_that_are_always_ready_take_turns() {
        let table = [
            ([true, true, true], [0, 1, 2, 0, 1]),
            ([true, false, true], [0, 2, 0, 2, 0]),
            ([false, true, false], [1; 5]),
        ];
        for (is_ready, expected) in table {
            let branch = |index: usize| async move {
                only_if(is_ready[index]).await;
                index
            };
            let mut turns = RoundRobin::default();
            let winner = |_| block_on(turns.select([pin!(branch(0)), pin!(branch(1)), pin!(branch(2))]));
            assert_eq!(std::array::from_fn(winner), expected);
        }
    }
}
