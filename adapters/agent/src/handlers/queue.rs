//! One handler: the events that wait for it, what takes them, and how it fares.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tidings_core::{Event, Member};
use tidings_tokio::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::answers::Reply;
use super::counts::Counts;
use super::input::{self, Trigger};
use super::outcome::Outcome;
use super::plan::{Action, HandlerSpec, PATIENCE};
use super::script::{self, Task};
use super::socket::Socket;
use super::webhook::Webhook;
use crate::duration;
use crate::log::Log;
use crate::quote::EscapedText;

/// Bytes kept of what a script writes.
const OUTPUT_MAX: usize = 8192;
/// Bytes of an answer to a query: the most that a node may be configured to send.
const ANSWER_MAX: usize = 1 << 20;
/// A run that takes longer is reported.
const SLOW: Duration = Duration::from_secs(1);
/// Until a run that failed is repeated; it doubles up to [`LONGEST_GAP`].
const FIRST_GAP: Duration = Duration::from_secs(1);
const LONGEST_GAP: Duration = Duration::from_secs(60);

/// What handlers have around them.
pub(super) struct HandlerContext {
    pub(super) node: Handle,
    pub(super) log: Log,
    /// Closed when the handlers end.
    pub(super) ending: watch::Receiver<()>,
    pub(super) totals: Totals,
}

/// What was counted of all handlers, those included that are gone.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) runs: AtomicU64,
    pub(super) failures: AtomicU64,
    pub(super) dropped: AtomicU64,
}

/// An event on its way through a queue.
pub(super) struct QueuedEvent {
    pub(super) trigger: Arc<Trigger>,
    /// The own member when it happened.
    pub(super) own: Member,
    /// For a query, where the answer goes.
    pub(super) reply: Option<Reply>,
}

/// A handler. It has no task while nothing happens.
pub(super) struct Queue {
    pub(super) plan: HandlerSpec,
    taker: EventSink,
    around: Arc<HandlerContext>,
    state: Mutex<State>,
}

/// What takes events, with the connections it keeps.
enum EventSink {
    Script(String),
    Http(Webhook),
    Socket(Socket),
}

#[derive(Default)]
struct State {
    waiting: VecDeque<QueuedEvent>,
    /// Tasks that take events, `concurrency` at most. While there are fewer, nothing waits.
    running: usize,
    /// Events dropped since the queue was last empty.
    dropped: u64,
    is_closed: bool,
    counts: Counts,
}

impl Queue {
    pub(super) fn new(plan: HandlerSpec, around: Arc<HandlerContext>) -> Queue {
        let taker = match &plan.action {
            Action::Script(script) => EventSink::Script(script.clone()),
            Action::Http(url) => EventSink::Http(Webhook::new(url, ANSWER_MAX)),
            Action::Socket(path) => EventSink::Socket(Socket::new(path.clone(), ANSWER_MAX)),
        };
        Queue { plan, taker, around, state: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How it fares.
    pub(super) fn counts(&self) -> Counts {
        let state = self.lock();
        let (waiting, running) = (state.waiting.len(), state.running);
        Counts { waiting, running, ..state.counts.clone() }
    }

    /// Takes an event as soon as those before it have been taken.
    pub(super) fn push(self: &Arc<Self>, turn: QueuedEvent) {
        let mut state = self.lock();
        if state.is_closed {
            return;
        }
        if state.running < self.plan.concurrency {
            state.running += 1;
            drop(state);
            let (queue, mut ending) = (Arc::clone(self), self.around.ending.clone());
            tokio::spawn(async move {
                tokio::select! {
                    () = queue.work(turn) => {}
                    // A script that runs is left alone; what waits is forgotten.
                    _ = ending.changed() => {}
                }
            });
            return;
        }
        if let Some(change) = turn.trigger.service() {
            // Each change has all instances, so the newest one makes an earlier one needless.
            let is_outdated =
                |it: &&mut QueuedEvent| it.trigger.service().is_some_and(|it| it.name == change.name);
            if let Some(outdated) = state.waiting.iter_mut().find(is_outdated) {
                *outdated = turn;
                return;
            }
        }
        state.waiting.push_back(turn);
        let most = self.plan.queue;
        let oldest = if state.waiting.len() > most { state.waiting.pop_front() } else { None };
        if oldest.is_some() {
            state.dropped += 1;
            state.counts.dropped += 1;
            self.around.totals.dropped.fetch_add(1, Ordering::Relaxed);
        }
        let is_first = oldest.is_some() && state.dropped == 1;
        drop(state);
        if is_first {
            let text = format_args!("{most} events wait for '{}', dropping the oldest", self.plan.action);
            self.around.log.warn("agent", text);
        }
    }

    /// Forgets what waits, and takes nothing more; what runs goes on to its end.
    pub(super) fn close(&self) {
        let forgotten = {
            let mut state = self.lock();
            state.is_closed = true;
            std::mem::take(&mut state.waiting)
        };
        if !forgotten.is_empty() {
            let (count, action) = (forgotten.len(), &self.plan.action);
            let text = format_args!("{count} events that waited for '{action}' are dropped: it was removed");
            self.around.log.warn("agent", text);
        }
    }

    /// Takes events until none waits.
    async fn work(&self, first: QueuedEvent) {
        let mut turn = Some(first);
        while let Some(now) = turn {
            self.take(now).await;
            turn = self.next();
        }
    }

    fn next(&self) -> Option<QueuedEvent> {
        let mut state = self.lock();
        let next = state.waiting.pop_front();
        if next.is_none() {
            state.running -= 1;
            let dropped = std::mem::take(&mut state.dropped);
            drop(state);
            if dropped > 0 {
                let text = format_args!("{dropped} events were not handed to '{}'", self.plan.action);
                self.around.log.warn("agent", text);
            }
        }
        next
    }

    /// Has an event taken, again if that fails and is to be tried again.
    async fn take(&self, turn: QueuedEvent) {
        let trigger = &*turn.trigger;
        let mut gap = FIRST_GAP;
        for left in (0..=self.plan.retry).rev() {
            let begin = Instant::now();
            let outcome = self.watched(self.run(trigger, &turn.own)).await;
            self.count(&outcome, begin.elapsed());
            self.log_outcome(trigger, &outcome);
            if outcome.failure.is_none() {
                return self.answer(turn, outcome);
            }
            // An answer that comes too late is none.
            let is_over = matches!(trigger.event(), Some(Event::Query(query))
                if self.around.node.time_until(query.deadline) < gap);
            if left == 0 || is_over || self.lock().is_closed {
                return;
            }
            let (action, pause) = (&self.plan.action, duration::format(gap));
            self.around
                .log
                .warn("agent", format_args!("'{action}' is tried again in {pause}; attempts left: {left}"));
            sleep(gap).await;
            gap = LONGEST_GAP.min(2 * gap);
        }
    }

    fn count(&self, outcome: &Outcome, took: Duration) {
        self.lock().counts.add(outcome, took);
        let Totals { runs, failures, .. } = &self.around.totals;
        runs.fetch_add(1, Ordering::Relaxed);
        failures.fetch_add(outcome.failure.is_some().into(), Ordering::Relaxed);
    }

    async fn run(&self, trigger: &Trigger, own: &Member) -> Outcome {
        let is_query = matches!(trigger.event(), Some(Event::Query(_)));
        let patience = self.plan.timeout.unwrap_or(PATIENCE);
        match &self.taker {
            EventSink::Script(script) => {
                let (env, input) = (input::environment(trigger, own), input::standard_input(trigger));
                let keep = if is_query { ANSWER_MAX } else { OUTPUT_MAX };
                script::run(Task { script, env, input: &input, keep, timeout: self.plan.timeout }).await
            }
            EventSink::Http(server) => {
                server.send(input::object(trigger, own).to_string().into(), patience).await
            }
            EventSink::Socket(socket) => {
                let line = format!("{}\n", input::object(trigger, own));
                socket.send(line.as_bytes(), is_query, patience).await.into()
            }
        }
    }

    /// Waits for a run, and reports one that is slow.
    async fn watched(&self, run: impl Future<Output = Outcome>) -> Outcome {
        let mut run = pin!(run);
        if let Ok(outcome) = timeout(SLOW, &mut run).await {
            return outcome;
        }
        let action = &self.plan.action;
        let log = &self.around.log;
        log.warn("agent", format_args!("{} '{action}' slow, execution exceeding 1s", action.kind()));
        run.await
    }

    /// Writes to the log what came of a run.
    fn log_outcome(&self, trigger: &Trigger, outcome: &Outcome) {
        let (log, action) = (&self.around.log, &self.plan.action);
        let (kind, output) = (action.kind(), &outcome.output);
        if output.is_cut() {
            let (total, kept) = (output.total, output.bytes.len());
            let text =
                format_args!("{kind} '{action}' generated {total} bytes of output, truncated to {kept}");
            log.warn("agent", text);
        }
        let (kind, word) = (kind.to_ascii_lowercase(), input::event_word(trigger));
        let text = String::from_utf8_lossy(&output.bytes);
        let text = EscapedText(text.trim_end());
        let Some(failure) = &outcome.failure else {
            return log.debug("agent", format_args!("Event '{word}' {kind} output: {text}"));
        };
        log.error("agent", format_args!("Error invoking {kind} '{action}': {failure}"));
        if output.total > 0 {
            log.error("agent", format_args!("Event '{word}' {kind} output: {text}"));
        }
    }

    /// Answers a query with all that was written.
    fn answer(&self, turn: QueuedEvent, outcome: Outcome) {
        let Some(reply) = turn.reply.filter(|_| outcome.output.total > 0) else { return };
        if outcome.output.is_cut() {
            let action = &self.plan.action;
            let text = format_args!("'{action}' does not answer: that takes {ANSWER_MAX} bytes at most");
            return self.around.log.warn("agent", text);
        }
        reply.answer(outcome.output.bytes);
    }
}
