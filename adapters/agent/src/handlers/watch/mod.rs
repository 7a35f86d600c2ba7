//! Runs the watches of the configuration (`adapters/agent/docs/handlers.md#watches`).
//!
//! A watch is a client of the HTTP API without a socket. It is authorized like any other local client, and does not depend
//! on the listeners.

mod config;
mod query;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{HeaderMap, HeaderName};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::config::Handler;
pub use self::config::WatchConfig;
pub(crate) use self::config::shell;
pub(crate) use self::query::{Change, Cursor, Parameters, Query};
use super::outcome::Outcome;
use super::script;
use super::webhook::Webhook;
use crate::log::Level;
use crate::util::mutex::lock;
use crate::util::{bulk, task};
use crate::web::response::INDEX;
use crate::web::{Api, local};

/// The variable that tells a handler the index of its input.
pub(crate) const INDEX_VARIABLE: &str = "CONSUL_INDEX";
/// Pause after a response without a change, so that a busy index does not keep the agent busy too.
pub(crate) const PAUSE: Duration = Duration::from_millis(50);
/// The pause after an error doubles from the first of these to the second.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(10);
/// Bytes of a webhook's response that are kept for the log.
const OUTPUT_MAX: usize = 4096;

/// The running watches. Dropping this ends them.
pub(crate) struct Watches<A> {
    api: Arc<A>,
    /// Dropping a sender stops its watch, once a running handler has finished.
    active: Mutex<Vec<(WatchConfig, oneshot::Sender<()>)>>,
    tasks: Mutex<JoinSet<()>>,
    /// Has a receiver for each running handler.
    runs: watch::Sender<()>,
}

impl<A: Api> Watches<A> {
    pub(crate) fn new(api: Arc<A>) -> Watches<A> {
        Watches { api, active: Mutex::default(), tasks: Mutex::default(), runs: watch::Sender::new(()) }
    }

    /// Starts and stops watches. Unchanged ones keep running, so a reload does not deliver their events again.
    pub(crate) fn replace(&self, wanted: &[WatchConfig]) {
        let (mut active, mut tasks) = (lock(&self.active), lock(&self.tasks));
        while tasks.try_join_next().is_some() {}
        let mut before = std::mem::take(&mut *active);
        for config in wanted {
            if let Some(at) = before.iter().position(|(old, _)| old == config) {
                active.push(before.swap_remove(at));
                continue;
            }
            let (stop, stopped) = oneshot::channel();
            tasks.spawn(task::boxed(run(Arc::clone(&self.api), config.clone(), stopped, self.runs.clone())));
            active.push((config.clone(), stop));
        }
    }

    /// Waits until no handler is running.
    pub(crate) async fn idle(&self) {
        self.runs.closed().await;
    }
}

async fn run(
    api: Arc<impl Api>,
    config: WatchConfig,
    mut stopped: oneshot::Receiver<()>,
    runs: watch::Sender<()>,
) {
    let (mut cursor, path) = (Cursor::new(&config.query), &config.query.path);
    loop {
        let change = tokio::select! {
            biased;
            _ = &mut stopped => return,
            change = next_change(&*api, &config, &mut cursor) => change,
        };
        let _running = runs.subscribe();
        let Outcome { output, failure } = invoke(&config.handler, change).await;
        if let Some(failure) = failure {
            api.log().error("agent.watch", format_args!("The handler for {path} failed: {failure}"));
        }
        let output = String::from_utf8_lossy(&output.bytes);
        api.log().write(
            Level::Debug,
            "agent.watch",
            format_args!("Output of the handler for {path}: {output:?}"),
        );
    }
}

/// Retries after errors, and logs the first of each series.
async fn next_change(api: &impl Api, config: &WatchConfig, cursor: &mut Cursor<'_>) -> Change {
    let token = config.token.clone().map(|token| (HeaderName::from_static("x-consul-token"), token));
    let (headers, path) = (HeaderMap::from_iter(token), &config.query.path);
    let mut retry = RETRY_MIN;
    let mut logged = None;
    loop {
        let local::Reply { status, index, body } =
            local::get(api, path, &cursor.next_params(), &headers).await;
        match bulk::run_if(body.len() > bulk::BYTES, || cursor.advance(status, index, &body)).await {
            Ok(Some(change)) => return change,
            Ok(None) => {
                (retry, logged) = (RETRY_MIN, None);
                sleep(PAUSE).await;
            }
            Err(error) => {
                if logged.replace(status) != Some(status) {
                    api.log().warn("agent.watch", format_args!("Cannot watch {path}: {error}; retrying"));
                }
                sleep(retry).await;
                retry = RETRY_MAX.min(retry * 2);
            }
        }
    }
}

async fn invoke(handler: &Handler, change: Change) -> Outcome {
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
