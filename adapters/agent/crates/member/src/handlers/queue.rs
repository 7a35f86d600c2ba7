//! One handler: its event queue, workers, retries and statistics.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidings_agent_config::handlers::plan::{Action, DEFAULT_TIMEOUT, HandlerSpec};
use tidings_agent_runtime::log::Log;
use tidings_agent_runtime::task;
use tidings_agent_runtime::util::duration;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::EscapedText;
use tidings_core::{Event, Member};
use tidings_tokio::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::answers::Reply;
use super::counts::Counts;
use super::input::{self, Trigger};
use super::outcome::Outcome;
use super::script::{self, Task};
use super::socket::Socket;
use super::webhook::Webhook;

/// Bytes of script output that are retained.
const OUTPUT_MAX: usize = 8192;
/// Bytes of an answer to a query: the most that a node may be configured to send.
const ANSWER_MAX: usize = 1 << 20;
/// A run that takes longer is reported.
const SLOW: Duration = Duration::from_secs(1);
/// The first retry delay; it doubles up to [`LONGEST_GAP`].
const FIRST_GAP: Duration = Duration::from_secs(1);
const LONGEST_GAP: Duration = Duration::from_secs(60);
/// How long `doctor` reports a failed run. A handler for rare events may have been fixed long before its next run.
const FAILURE_REPORTED: Duration = Duration::from_secs(3600);

/// State shared by all handlers.
pub(super) struct HandlerContext {
    pub(super) node: Handle,
    pub(super) log: Log,
    /// Closed when the handlers end.
    pub(super) ending: watch::Receiver<()>,
    pub(super) totals: Totals,
}

/// Counters over all handlers, including removed ones.
#[derive(Default)]
pub(super) struct Totals {
    pub(super) runs: AtomicU64,
    pub(super) failures: AtomicU64,
    pub(super) dropped: AtomicU64,
}

pub(super) struct QueuedEvent {
    pub(super) trigger: Arc<Trigger>,
    /// The local member at the time of the event.
    pub(super) own: Member,
    /// For a query, where the answer goes.
    pub(super) reply: Option<Reply>,
}

/// A handler. It has no task while it is idle.
pub(super) struct Queue {
    pub(super) plan: HandlerSpec,
    sink: EventSink,
    context: Arc<HandlerContext>,
    state: Mutex<State>,
}

/// A handler's target, with its open connections.
enum EventSink {
    Script(String),
    Http(Webhook),
    Socket(Socket),
}

#[derive(Default)]
struct State {
    waiting: VecDeque<QueuedEvent>,
    /// Worker tasks, `concurrency` at most. While there are fewer, the queue is empty.
    running: usize,
    /// Events dropped since the queue was last empty.
    dropped: u64,
    is_closed: bool,
    counts: Counts,
    last_ended: Option<Instant>,
}

impl Queue {
    pub(super) fn new(plan: HandlerSpec, context: Arc<HandlerContext>) -> Queue {
        if let Some(problem) = plan.action.address_problem() {
            context.log.warn("agent", format_args!("{problem}"));
        }
        let sink = match &plan.action {
            Action::Script(script) => EventSink::Script(script.clone()),
            Action::Http(url) => EventSink::Http(Webhook::new(url, ANSWER_MAX)),
            Action::Socket(path) => EventSink::Socket(Socket::new(path.clone(), ANSWER_MAX)),
        };
        Queue { plan, sink, context, state: Mutex::default() }
    }

    pub(super) fn counts(&self) -> Counts {
        let state = lock(&self.state);
        let (waiting, running) = (state.waiting.len(), state.running);
        Counts { waiting, running, ..state.counts.clone() }
    }

    pub(super) fn recent_failure(&self) -> Option<String> {
        let state = lock(&self.state);
        let last = state.counts.last.as_ref()?;
        let (action, failure) = (&self.plan.action, last.failure.as_ref()?);
        (state.last_ended?.elapsed() < FAILURE_REPORTED)
            .then(|| format!("The event handler '{action}' failed at {}: {failure}", last.time))
    }

    /// Enqueues an event.
    pub(super) fn push(self: &Arc<Self>, queued: QueuedEvent) {
        let mut state = lock(&self.state);
        if state.is_closed {
            return;
        }
        if state.running < self.plan.concurrency {
            state.running += 1;
            drop(state);
            let (queue, mut ending) = (Arc::clone(self), self.context.ending.clone());
            task::spawn(async move {
                task::select! {
                    () = queue.work(queued) => {}
                    // A running script continues; queued events are dropped.
                    _ = ending.changed() => {}
                }
            });
            return;
        }
        if let Some(change) = queued.trigger.service() {
            // Each change has all instances, so the newest one makes an earlier one needless.
            let is_outdated =
                |it: &&mut QueuedEvent| it.trigger.service().is_some_and(|it| it.name == change.name);
            if let Some(outdated) = state.waiting.iter_mut().find(is_outdated) {
                *outdated = queued;
                return;
            }
        }
        state.waiting.push_back(queued);
        let most = self.plan.queue;
        let oldest = if state.waiting.len() > most { state.waiting.pop_front() } else { None };
        if oldest.is_some() {
            state.dropped += 1;
            state.counts.dropped += 1;
            self.context.totals.dropped.fetch_add(1, Ordering::Relaxed);
        }
        let is_first = oldest.is_some() && state.dropped == 1;
        drop(state);
        if is_first {
            self.context.log.warn(
                "agent",
                format_args!(
                    "Queue for handler '{}' is full ({most} events), dropping the oldest event",
                    self.plan.action
                ),
            );
        }
    }

    /// Drops queued events and accepts no more. Current runs finish.
    pub(super) fn close(&self) {
        let forgotten = {
            let mut state = lock(&self.state);
            state.is_closed = true;
            std::mem::take(&mut state.waiting)
        };
        if !forgotten.is_empty() {
            let (count, action) = (forgotten.len(), &self.plan.action);
            self.context.log.warn(
                "agent",
                format_args!("Handler '{action}' was removed, dropping its queued events ({count})"),
            );
        }
    }

    /// Handles events until the queue is empty.
    async fn work(&self, first: QueuedEvent) {
        let mut queued = Some(first);
        while let Some(now) = queued {
            self.take(now).await;
            queued = self.next();
        }
    }

    fn next(&self) -> Option<QueuedEvent> {
        let mut state = lock(&self.state);
        let next = state.waiting.pop_front();
        if next.is_none() {
            state.running -= 1;
            let dropped = std::mem::take(&mut state.dropped);
            drop(state);
            if dropped > 0 {
                self.context.log.warn(
                    "agent",
                    format_args!("Handler '{}' caught up; events dropped: {dropped}", self.plan.action),
                );
            }
        }
        next
    }

    /// Delivers an event, with the configured retries.
    async fn take(&self, queued: QueuedEvent) {
        let trigger = &*queued.trigger;
        let mut gap = FIRST_GAP;
        for left in (0..=self.plan.retry).rev() {
            let begin = Instant::now();
            let outcome = self.watched(self.run(trigger, &queued.own)).await;
            self.count(&outcome, begin.elapsed());
            self.log_outcome(trigger, &outcome);
            if outcome.failure.is_none() {
                return self.answer(queued, outcome);
            }
            // A response after the query's deadline is useless.
            let is_over = matches!(trigger.event(), Some(Event::Query(query))
                if self.context.node.time_until(query.deadline) < gap);
            if left == 0 || is_over || lock(&self.state).is_closed {
                return;
            }
            let (action, pause) = (&self.plan.action, duration::format(gap));
            self.context
                .log
                .warn("agent", format_args!("Retrying '{action}' in {pause}; attempts left: {left}"));
            sleep(gap).await;
            gap = LONGEST_GAP.min(2 * gap);
        }
    }

    fn count(&self, outcome: &Outcome, took: Duration) {
        let mut state = lock(&self.state);
        state.counts.add(outcome, took);
        state.last_ended = Some(Instant::now());
        let Totals { runs, failures, .. } = &self.context.totals;
        runs.fetch_add(1, Ordering::Relaxed);
        failures.fetch_add(outcome.failure.is_some().into(), Ordering::Relaxed);
    }

    async fn run(&self, trigger: &Trigger, own: &Member) -> Outcome {
        let is_query = matches!(trigger.event(), Some(Event::Query(_)));
        let time_limit = self.plan.timeout.unwrap_or(DEFAULT_TIMEOUT);
        match &self.sink {
            EventSink::Script(script) => {
                let (env, input) =
                    (input::environment(trigger, own), trigger.encode(|| input::standard_input(trigger)));
                let output_max = if is_query { ANSWER_MAX } else { OUTPUT_MAX };
                script::run(Task { script, env, input: &input, output_max, timeout: self.plan.timeout }).await
            }
            EventSink::Http(server) => {
                server
                    .send(trigger.encode(|| input::object(trigger, own).to_string()).into(), time_limit)
                    .await
            }
            EventSink::Socket(socket) => {
                let line = trigger.encode(|| format!("{}\n", input::object(trigger, own)));
                socket.send(line.as_bytes(), is_query, time_limit).await.into()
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
        let log = &self.context.log;
        log.warn("agent", format_args!("{} '{action}' slow, execution exceeding 1s", action.kind()));
        run.await
    }

    fn log_outcome(&self, trigger: &Trigger, outcome: &Outcome) {
        let (log, action) = (&self.context.log, &self.plan.action);
        let (kind, output) = (action.kind(), &outcome.output);
        if output.is_cut() {
            let (total, kept) = (output.total, output.bytes.len());
            log.warn(
                "agent",
                format_args!("{kind} '{action}' generated {total} bytes of output, truncated to {kept}"),
            );
        }
        let (kind, word) = (kind.to_ascii_lowercase(), input::event_word(trigger));
        let text = MaskedUrl::all_in(&String::from_utf8_lossy(&output.bytes));
        let text = EscapedText(text.trim_end());
        let Some(failure) = &outcome.failure else {
            return log.debug("agent", format_args!("Event '{word}' {kind} output: {text}"));
        };
        log.error("agent", format_args!("Error invoking {kind} '{action}': {failure}"));
        if output.total > 0 {
            log.error("agent", format_args!("Event '{word}' {kind} output: {text}"));
        }
    }

    /// Responds to a query with the complete output.
    fn answer(&self, queued: QueuedEvent, outcome: Outcome) {
        let Some(reply) = queued.reply.filter(|_| outcome.output.total > 0) else { return };
        if outcome.output.is_cut() {
            let action = &self.plan.action;
            return self.context.log.warn(
                "agent",
                format_args!("Query response from '{action}' exceeds {ANSWER_MAX} bytes and was not sent"),
            );
        }
        reply.answer(outcome.output.bytes);
    }
}
