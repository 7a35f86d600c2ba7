//! Chooses the response to a query that several handlers match.
//!
//! A node responds once. The first handler in configuration order that has a response wins, as if they ran
//! sequentially. But they run concurrently, and one that hangs must not block the others: after half of the query's
//! time-out, any available response is sent.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task;
use tidings_core::Query;
use tidings_tokio::Handle;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

/// A handler's index, and its response if it has one.
type IndexedResponse = (usize, Option<Bytes>);

/// The channel for a handler's response. Dropping it means no response.
pub(super) struct Reply {
    index: usize,
    sender: Option<mpsc::UnboundedSender<IndexedResponse>>,
}

impl Reply {
    pub(super) fn answer(mut self, answer: Vec<u8>) {
        self.submit(Some(answer.into()));
    }

    fn submit(&mut self, answer: Option<Bytes>) {
        if let Some(sender) = self.sender.take() {
            // The channel is closed if the node has stopped.
            let _ = sender.send((self.index, answer));
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.submit(None);
    }
}

/// Creates the response channels of `count` handlers, in order. The node sends the first response that it can; refused
/// ones are logged. With `declines` it declines the query if all handlers end without one.
pub(super) fn replies(query: &Query, count: usize, declines: bool, node: &Handle, log: &Log) -> Vec<Reply> {
    let (replies, mut answers) = channels(count, node.time_until(query.deadline) / 2);
    let (id, name, node, log) = (query.id, query.name.clone(), node.clone(), log.clone());
    task::spawn(async move {
        while let Some(answer) = answers.next().await {
            if let Err(error) = node.respond(id, answer).await {
                log.warn("agent", format_args!("Failed to respond to query 'query: {name}': {error}"));
            }
        }
        if declines {
            // It fails after a response, or after the deadline.
            let _ = node.decline(id).await;
        }
    });
    replies
}

fn channels(count: usize, timeout: Duration) -> (Vec<Reply>, Answers) {
    let (sender, received) = mpsc::unbounded_channel();
    let replies = (0..count).map(|index| Reply { index, sender: Some(sender.clone()) }).collect();
    let late = Instant::now() + timeout;
    (replies, Answers { received, late, is_late: false, held: BTreeMap::new(), next: 0 })
}

/// Yields responses in handler order and, after a deadline, in order of arrival.
struct Answers {
    received: mpsc::UnboundedReceiver<IndexedResponse>,
    /// The deadline for waiting for earlier handlers.
    late: Instant,
    is_late: bool,
    held: BTreeMap<usize, Option<Bytes>>,
    /// The index of the first handler that has not finished.
    next: usize,
}

impl Answers {
    /// Returns `None` when all handlers have finished.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            while let Some(answer) = self.held.remove(&self.next) {
                self.next += 1;
                if answer.is_some() {
                    return answer;
                }
            }
            if self.is_late
                && let Some(answer) = self.held.values_mut().find_map(Option::take)
            {
                return Some(answer);
            }
            tokio::select! {
                biased;
                received = self.received.recv() => {
                    let (index, answer) = received?;
                    self.held.insert(index, answer);
                }
                () = sleep_until(self.late), if !self.is_late => self.is_late = true,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The output order for this order of arrival; a capital letter means no response.
    async fn order(came: &str) -> String {
        let (replies, mut answers) = channels(came.len(), Duration::from_secs(3600));
        let mut replies: Vec<Option<Reply>> = replies.into_iter().map(Some).collect();
        for letter in came.bytes() {
            let reply = replies[usize::from(letter.to_ascii_lowercase() - b'a')].take().unwrap();
            if letter.is_ascii_lowercase() {
                reply.answer(vec![letter]);
            }
        }
        let mut order = Vec::new();
        while let Some(answer) = answers.next().await {
            order.extend_from_slice(&answer);
        }
        String::from_utf8(order).unwrap()
    }

    #[tokio::test]
    async fn the_first_handler_with_a_response_wins() {
        for (came, expected) in [("abc", "abc"), ("cba", "abc"), ("cBa", "ac"), ("cBA", "c"), ("CBA", "")] {
            assert_eq!(order(came).await, expected, "{came}");
        }
    }

    #[tokio::test]
    async fn after_the_deadline_no_handler_is_awaited() {
        let (mut replies, mut answers) = channels(3, Duration::ZERO);
        let hangs = replies.remove(0);
        replies.remove(0).answer(b"b".to_vec());
        assert_eq!(answers.next().await.unwrap(), "b");
        replies.remove(0).answer(b"c".to_vec());
        assert_eq!(answers.next().await.unwrap(), "c");
        drop(hangs);
        assert_eq!(answers.next().await, None);
    }
}
