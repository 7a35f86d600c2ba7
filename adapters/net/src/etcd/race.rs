//! Staggered attempts, so that one silent etcd member delays a request only briefly.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use tokio::time::sleep;

/// Returns the first success. The next attempt starts when one fails, or when `stagger` passes without a result.
/// Earlier attempts keep running, because a slow member may still be the first to respond.
///
/// # Errors
/// Every attempt failed. The errors are in the order in which they occurred.
pub(super) async fn first_success<T, E>(
    attempts: impl IntoIterator<Item = impl Future<Output = Result<T, E>>>,
    stagger: Duration,
) -> Result<T, Vec<E>> {
    let (mut waiting, mut running, mut errors) = (attempts.into_iter(), Vec::new(), Vec::new());
    loop {
        let has_started = waiting.next().map(|attempt| running.push(Box::pin(attempt))).is_some();
        if running.is_empty() {
            return Err(errors);
        }
        tokio::select! {
            biased;
            result = next_result(&mut running) => match result {
                Ok(value) => return Ok(value),
                Err(error) => errors.push(error),
            },
            () = sleep(stagger), if has_started => {}
        }
    }
}

/// Waits for one of the futures, and removes it.
async fn next_result<F: Future>(running: &mut Vec<Pin<Box<F>>>) -> F::Output {
    poll_fn(|cx| {
        for index in 0..running.len() {
            if let Poll::Ready(result) = running[index].as_mut().poll(cx) {
                drop(running.remove(index));
                return Poll::Ready(result);
            }
        }
        Poll::Pending
    })
    .await
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_first_success_wins_and_a_silent_attempt_costs_one_stagger() {
        // Each attempt has a duration in seconds and a result.
        for (attempts, expected, seconds) in [
            (vec![(0, Ok(1)), (0, Ok(2))], Ok(1), 0),
            (vec![(60, Ok(1)), (1, Ok(2))], Ok(2), 3),
            (vec![(3, Ok(1)), (3, Ok(2))], Ok(1), 3),
            (vec![(0, Err(1)), (0, Ok(2))], Ok(2), 0),
            (vec![(9, Err(1)), (0, Err(2))], Err(vec![2, 1]), 9),
        ] {
            let start = Instant::now();
            let attempts = attempts.into_iter().map(|(seconds, result): (u64, Result<u8, u8>)| async move {
                sleep(Duration::from_secs(seconds)).await;
                result
            });
            assert_eq!(first_success(attempts, Duration::from_secs(2)).await, expected);
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
    }
}
