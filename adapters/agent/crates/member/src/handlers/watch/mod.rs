//! Runs the watches of the configuration (`adapters/agent/docs/handlers.md#watches`).
//!
//! A watch is a client of the HTTP API without a socket. It is authorized like any other local client, and does not depend
//! on the listeners.

mod status;

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{HeaderMap, HeaderName};
use tidings_agent_config::handlers::query::{Change, Cursor};
use tidings_agent_config::handlers::watch::Handler;
use tidings_agent_config::handlers::watch::WatchConfig;
use tidings_agent_runtime::log::Level;
use tidings_agent_runtime::task;
use tidings_agent_runtime::threads::bulk;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_web::response::INDEX;
use tidings_agent_web::{Api, local};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use self::status::Status;
pub use self::status::WatchStatuses;
use super::outcome::{NotStarted, Outcome};
use super::script;
use super::webhook::Webhook;

/// The variable that tells a handler the index of its input.
pub const INDEX_VARIABLE: &str = "CONSUL_INDEX";
/// Pause after a response without a change, so that a busy index does not keep the agent busy too.
pub const PAUSE: Duration = Duration::from_millis(50);
/// The pause after an error doubles from the first of these to the second.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(10);
/// Bytes of a webhook's response that are kept for the log.
const OUTPUT_MAX: usize = 4096;
const SOURCE: &str = "agent.watch";

/// Maximum number of handlers that run at once. Each takes up to three file descriptors.
const RUNNING_MAX: usize = 64;
/// A handler that waits this long for its turn is reported.
const LONG_WAIT: Duration = Duration::from_secs(30);

/// The running watches. Dropping this ends them.
pub struct Watches<A> {
    shared: Arc<Shared<A>>,
    active: Mutex<Vec<Active>>,
    tasks: Mutex<JoinSet<()>>,
    statuses: WatchStatuses,
}

struct Shared<A> {
    api: Arc<A>,
    turns: Semaphore,
    /// Has a receiver for each running handler.
    runs: watch::Sender<()>,
    /// Signals a reload.
    reloads: watch::Sender<()>,
}

struct Active {
    config: WatchConfig,
    status: Arc<Mutex<Status>>,
    /// Dropping it stops the watch, once a running handler has finished.
    _stop: oneshot::Sender<()>,
}

impl<A: Api> Watches<A> {
    pub fn new(api: Arc<A>) -> Watches<A> {
        let (runs, reloads) = (watch::Sender::new(()), watch::Sender::new(()));
        let shared = Arc::new(Shared { api, turns: Semaphore::new(RUNNING_MAX), runs, reloads });
        Watches {
            shared,
            active: Mutex::default(),
            tasks: Mutex::default(),
            statuses: WatchStatuses::default(),
        }
    }

    /// Starts and stops watches. Unchanged ones keep running, so a reload does not deliver their events again.
    pub fn replace(&self, wanted: &[WatchConfig]) {
        let (mut active, mut tasks) = (lock(&self.active), lock(&self.tasks));
        while tasks.try_join_next().is_some() {}
        // In this order, an unchanged list takes linear time.
        let mut before = VecDeque::from(std::mem::take(&mut *active));
        for config in wanted {
            if let Some(at) = before.iter().position(|old| old.config == *config) {
                active.extend(before.remove(at));
                continue;
            }
            let ((stop, stopped), status) = (oneshot::channel(), Arc::default());
            let watch = Watch {
                shared: Arc::clone(&self.shared),
                config: config.clone(),
                status: Arc::clone(&status),
            };
            tasks.spawn(task::boxed(watch.run(stopped)));
            active.push(Active { config: config.clone(), status, _stop: stop });
        }
        *lock(&self.statuses.0) = active.iter().map(|it| Arc::clone(&it.status)).collect();
    }

    /// Like [`replace`](Self::replace), and also repeats the handlers whose last run has failed. They may have been fixed.
    pub fn reload(&self, wanted: &[WatchConfig]) {
        self.shared.reloads.send_replace(());
        self.replace(wanted);
    }

    pub const fn statuses(&self) -> &WatchStatuses {
        &self.statuses
    }

    /// Waits until no handler is running.
    pub async fn idle(&self) {
        self.shared.runs.closed().await;
    }
}

/// The task of one watch.
struct Watch<A> {
    shared: Arc<Shared<A>>,
    config: WatchConfig,
    status: Arc<Mutex<Status>>,
}

impl<A: Api> Watch<A> {
    async fn run(self, mut stopped: oneshot::Receiver<()>) {
        let (mut cursor, mut reloads) = (Cursor::new(&self.config.query), self.shared.reloads.subscribe());
        // There is a pause while the handler cannot be started.
        let (mut has_failed, mut pause) = (false, Duration::ZERO);
        loop {
            let change = async {
                if !pause.is_zero() {
                    sleep(pause).await;
                }
                tokio::select! {
                    biased;
                    _ = reloads.changed(), if has_failed => cursor.rewind(),
                    change = self.next_change(&mut cursor) => return change,
                }
                self.next_change(&mut cursor).await
            };
            let (change, _turn) = tokio::select! {
                biased;
                _ = &mut stopped => return,
                ready = async { (change.await, self.wait_for_turn().await) } => ready,
            };
            reloads.mark_unchanged();
            let _running = self.shared.runs.subscribe();
            match invoke(&self.config.handler, change).await {
                Ok(outcome) => {
                    self.report(&outcome);
                    (has_failed, pause) = (outcome.failure.is_some(), Duration::ZERO);
                }
                Err(NotStarted(reason)) => {
                    let problem = format!("The handler for {} failed: {reason}", self.config.query.path);
                    if pause.is_zero() {
                        self.shared.api.log().error(SOURCE, format_args!("{problem}; retrying"));
                    }
                    lock(&self.status).handler_problem = Some(problem);
                    (has_failed, pause) = (false, (pause * 2).clamp(RETRY_MIN, RETRY_MAX));
                    cursor.rewind();
                }
            }
        }
    }

    /// Retries after errors, and logs the first of each series.
    async fn next_change(&self, cursor: &mut Cursor<'_>) -> Change {
        let token = self.config.token.clone().map(|token| (HeaderName::from_static("x-consul-token"), token));
        let (api, headers, path) = (&*self.shared.api, HeaderMap::from_iter(token), &self.config.query.path);
        let mut retry = RETRY_MIN;
        let mut logged = None;
        loop {
            let local::Reply { status, index, body, hides_all_keys } =
                local::get(api, path, &cursor.next_params(), &headers).await;
            let was_hidden = std::mem::replace(&mut lock(&self.status).hides_all_keys, hides_all_keys);
            if hides_all_keys && !was_hidden {
                let advice = "give the watch a 'token' with key:read";
                api.log().warn(SOURCE, format_args!("ACLs hide all keys from the watch of {path}; {advice}"));
            }
            let read = bulk::run_if(body.len() > bulk::BYTES, || cursor.advance(status, index, &body)).await;
            let read = read.map_err(|error| format!("Cannot watch {path}: {error}"));
            lock(&self.status).read_problem = read.as_ref().err().cloned();
            match read {
                Ok(Some(change)) => return change,
                Ok(None) => {
                    (retry, logged) = (RETRY_MIN, None);
                    sleep(PAUSE).await;
                }
                Err(problem) => {
                    if logged.replace(status) != Some(status) {
                        api.log().warn(SOURCE, format_args!("{problem}; retrying"));
                    }
                    sleep(retry).await;
                    retry = RETRY_MAX.min(retry * 2);
                }
            }
        }
    }

    /// Programs have no time limit, so handlers that hang can keep the others waiting.
    async fn wait_for_turn(&self) -> Option<SemaphorePermit<'_>> {
        let mut turn = pin!(self.shared.turns.acquire());
        if let Ok(turn) = timeout(LONG_WAIT, &mut turn).await {
            return turn.ok();
        }
        let path = &self.config.query.path;
        let problem = format!(
            "The handler for {path} is waiting, because {RUNNING_MAX} other handlers are still running"
        );
        self.shared.api.log().warn(SOURCE, format_args!("{problem}"));
        let earlier = lock(&self.status).handler_problem.replace(problem);
        let turn = turn.await.ok();
        lock(&self.status).handler_problem = earlier;
        turn
    }

    fn report(&self, Outcome { output, failure }: &Outcome) {
        let (log, path) = (self.shared.api.log(), &self.config.query.path);
        let problem = failure.as_ref().map(|failure| format!("The handler for {path} failed: {failure}"));
        if let Some(problem) = &problem {
            log.error(SOURCE, format_args!("{problem}"));
        }
        let level = if problem.is_some() && output.total > 0 { Level::Err } else { Level::Debug };
        let output = MaskedUrl::all_in(&String::from_utf8_lossy(&output.bytes));
        log.write(level, SOURCE, format_args!("Output of the handler for {path}: {output:?}"));
        let mut status = lock(&self.status);
        (status.handler_problem, status.has_run) = (problem, true);
    }
}

async fn invoke(handler: &Handler, change: Change) -> Result<Outcome, NotStarted> {
    match handler {
        Handler::Program { program, args } => {
            let env = vec![(INDEX_VARIABLE.to_owned(), change.index.to_string())];
            script::run_program(program, args, env, &change.json).await
        }
        Handler::Http(http) => {
            let mut headers = http.headers.clone();
            headers.insert(INDEX, change.index.into());
            let webhook = Webhook::new(&http.url, OUTPUT_MAX);
            webhook
                .customized(http.method.clone(), headers, http.skips_verification)
                .notify(change.json, http.timeout, OUTPUT_MAX)
                .await
        }
    }
}
