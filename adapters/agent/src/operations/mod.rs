//! What can be asked of an agent, with JSON in and JSON out (`adapters/agent/docs/control.md#operations`): what Serf's
//! agents do under the names of [RPC's commands](../../docs/rpc.md#commands), and what only this one does. HTTP has them
//! below `/v1/control/`, RPC as the command `call`.
//!
//! An operation is a row of [`OPERATIONS`] and an `async fn(Operator, Request) -> Result<Answer, String>`, whose error
//! says what was wrong.

pub(crate) mod announce;
pub(crate) mod examine;
pub(crate) mod handlers;
mod keys;
pub(crate) mod members;
mod payload;
mod process;
pub(crate) mod remove;
mod serf;
pub(crate) mod stats;
mod streams;
pub(crate) mod traffic;

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

pub(crate) use self::keys::Report as KeyReport;
pub(crate) use self::process::Process;
pub use self::process::ReloadRequest;
use crate::control::Control;
use crate::event_hub::Hub;
use crate::handlers::{EventScript, Handlers};

/// What operations work on. Clones share it.
#[derive(Clone)]
pub(crate) struct Operator {
    pub(crate) control: Control,
    pub(crate) handlers: Arc<Handlers>,
    /// The handlers of the start, which `stats` shows.
    pub(crate) scripts: Arc<[EventScript]>,
    /// Where streams of events come from.
    pub(crate) hub: Hub,
    pub(crate) process: Process,
}

/// Why there is no answer.
#[derive(Debug, Error)]
pub(crate) enum OperationError {
    /// There is no such operation.
    #[error("unknown operation \"{0}\"")]
    Unknown(String),
    /// It answers with lines as they come, for which there was no room.
    #[error("\"{0}\" goes on: it is a command of its own, and is served over HTTP")]
    Streaming(&'static str),
    /// The request is not what the operation takes.
    #[error("{0}")]
    Request(serde_json::Error),
    /// It was tried.
    #[error("{0}")]
    Failed(String),
}

/// What an operation has brought.
pub(crate) struct Done {
    /// In JSON.
    pub(crate) body: Vec<u8>,
    /// The agent has left, and ends when this is dropped: when the client has been told.
    pub(crate) last: Option<oneshot::Sender<()>>,
}

/// Lines of JSON, as they come.
pub(crate) type Lines = mpsc::Receiver<Bytes>;

/// What is answered: at once, or as it comes.
pub(crate) enum Outcome {
    Done(Done),
    Lines(Lines),
}

type Running<T> = Pin<Box<dyn Future<Output = Result<T, OperationError>> + Send>>;

enum Run {
    Once(fn(Operator, Bytes) -> Running<Done>),
    Endless(fn(Operator, Bytes) -> Running<Lines>),
}

/// A row of the table.
pub(crate) struct Operation {
    pub(crate) name: &'static str,
    /// It changes nothing, and tells no secret.
    pub(crate) reads: bool,
    run: Run,
}

/// `operation!(GET "name", module::function)`, or `POST` for what changes something or tells a secret. Behind `LINES`
/// stand those whose answers go on.
macro_rules! operation {
    (GET $name:literal, $run:path) => {
        operation!(@ $name, true, Run::Once(|operator, body| Box::pin(answer(operator, body, $run))))
    };
    (POST $name:literal, $run:path) => {
        operation!(@ $name, false, Run::Once(|operator, body| Box::pin(answer(operator, body, $run))))
    };
    (GET LINES $name:literal, $run:path) => {
        operation!(@ $name, true, Run::Endless(|operator, body| Box::pin(open(operator, body, $run))))
    };
    (POST LINES $name:literal, $run:path) => {
        operation!(@ $name, false, Run::Endless(|operator, body| Box::pin(open(operator, body, $run))))
    };
    (@ $name:literal, $reads:literal, $run:expr) => {
        Operation { name: $name, reads: $reads, run: $run }
    };
}

/// All of them, sorted by name.
const OPERATIONS: &[Operation] = &[
    operation!(POST "add-handler", handlers::add),
    operation!(POST "announce", announce::run),
    operation!(POST "event", serf::event),
    operation!(GET "examine", examine::run),
    operation!(POST "force-leave", serf::force_leave),
    operation!(GET "get-coordinate", serf::coordinate),
    operation!(GET "handlers", handlers::list),
    operation!(POST "install-key", keys::install),
    operation!(POST "join", serf::join),
    Operation { name: "leave", reads: false, run: Run::Once(|operator, _| Box::pin(leave(operator))) },
    operation!(POST "list-keys", keys::list),
    operation!(GET "members", serf::members),
    operation!(GET LINES "monitor", streams::monitor),
    operation!(POST LINES "query", streams::query),
    operation!(POST "reload", serf::reload),
    operation!(POST "remove", remove::run),
    operation!(POST "remove-handler", handlers::remove),
    operation!(POST "remove-key", keys::remove),
    operation!(POST "respond", serf::respond),
    operation!(GET "stats", serf::stats),
    operation!(GET LINES "stream", streams::stream),
    operation!(POST "tags", serf::tags),
    operation!(GET "traffic", traffic::run),
    operation!(POST "use-key", keys::r#use),
];

/// All operations, sorted by name.
pub(crate) fn all() -> &'static [Operation] {
    OPERATIONS
}

/// The operation of this name.
pub(crate) fn find(name: &str) -> Result<&'static Operation, OperationError> {
    let found = OPERATIONS.iter().find(|operation| operation.name == name);
    found.ok_or_else(|| OperationError::Unknown(name.to_owned()))
}

/// Carries out an operation whose answer does not go on. Without a body it gets an empty object.
pub(crate) async fn run(operator: Operator, name: &str, body: Bytes) -> Result<Done, OperationError> {
    let operation = find(name)?;
    match operation.run {
        Run::Once(run) => run(operator, body).await,
        Run::Endless(_) => Err(OperationError::Streaming(operation.name)),
    }
}

impl Operation {
    /// Carries it out. Without a body it gets an empty object.
    pub(crate) async fn run(&self, operator: Operator, body: Bytes) -> Result<Outcome, OperationError> {
        match self.run {
            Run::Once(run) => run(operator, body).await.map(Outcome::Done),
            Run::Endless(run) => run(operator, body).await.map(Outcome::Lines),
        }
    }
}

fn request<Request: DeserializeOwned>(body: &[u8]) -> Result<Request, OperationError> {
    serde_json::from_slice(if body.is_empty() { b"{}" } else { body }).map_err(OperationError::Request)
}

async fn answer<Request, Answer, Running>(
    operator: Operator,
    body: Bytes,
    run: fn(Operator, Request) -> Running,
) -> Result<Done, OperationError>
where
    Request: DeserializeOwned,
    Answer: Serialize,
    Running: Future<Output = Result<Answer, String>>,
{
    let answer = run(operator, request(&body)?).await.map_err(OperationError::Failed)?;
    let body = serde_json::to_vec(&answer).map_err(|error| OperationError::Failed(error.to_string()))?;
    Ok(Done { body, last: None })
}

async fn open<Request, Running>(
    operator: Operator,
    body: Bytes,
    run: fn(Operator, Request) -> Running,
) -> Result<Lines, OperationError>
where
    Request: DeserializeOwned,
    Running: Future<Output = Result<Lines, String>>,
{
    run(operator, request(&body)?).await.map_err(OperationError::Failed)
}

async fn leave(operator: Operator) -> Result<Done, OperationError> {
    let last = operator.process.leave(&operator.control).await;
    let last = last.map_err(|error| OperationError::Failed(error.to_string()))?;
    Ok(Done { body: b"{}".to_vec(), last: Some(last) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_sorted_and_all_stand_in_the_manual() {
        assert!(OPERATIONS.is_sorted_by_key(|operation| operation.name));
        let manual = include_str!("../../docs/control.md");
        for operation in OPERATIONS {
            let method = if operation.reads { "GET" } else { "POST" };
            let row = format!("| {method} `{}` |", operation.name);
            assert!(manual.contains(&row), "no {row}");
        }
    }
}
