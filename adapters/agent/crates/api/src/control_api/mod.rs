//! The agent's operations, with JSON requests and responses (`adapters/agent/docs/control.md#operations`): Serf's, named
//! after [the RPC commands](../../docs/control.md#commands), and those of Tidings. HTTP serves them below `/v1/control/`, RPC
//! as the command `call`.
//!
//! An operation is a row of [`OPERATIONS`] and an `async fn(Operator, Request) -> Result<Response, OperationError>`.

pub mod announce;
pub mod apps;
pub(crate) mod authorize;
pub mod datacenters;
pub mod examine;
pub mod handlers;
pub mod host_status;
pub(crate) mod keys;
pub(crate) mod members;
mod operator;
pub mod payload;
mod process;
pub mod reload;
pub mod remove;
pub mod revision;
mod serf;
pub(crate) mod stats;
pub mod store_status;
mod streams;
pub mod traffic;
pub mod versions;

use std::pin::Pin;

use bytes::Bytes;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidings_agent_access::Need::{self, InHandler, Read, Sees, Write};
use tidings_agent_access::Resource::{self, Agent, Keyring, Node, Service};
use tidings_agent_access::Scope;
use tokio::sync::oneshot;

pub use self::keys::Report as KeyReport;
pub use self::operator::Operator;
pub(crate) use self::operator::{Lines, OperationError};
pub use self::process::Process;
pub use self::process::ReloadRequest;
pub use self::serf::{Located, Member, MemberList};

/// A complete response.
pub struct Done {
    /// In JSON.
    pub body: Vec<u8>,
    /// Set after a leave. Drop it after answering the client: the agent then exits.
    pub last: Option<oneshot::Sender<()>>,
}

pub enum Outcome {
    Done(Done),
    Lines(Lines),
}

type Running<T> = Pin<Box<dyn Future<Output = Result<T, OperationError>> + Send>>;

enum Run {
    Once(fn(Operator, Bytes) -> Running<Done>),
    Streaming(fn(Operator, Bytes) -> Running<Lines>),
}

pub struct Operation {
    pub name: &'static str,
    /// The operation changes nothing, and reveals no secret.
    pub reads: bool,
    /// Also applies to the RPC command of the same name.
    pub(crate) need: Need,
    run: Run,
}

/// `operation!(GET "name", right, module::function)`, or `POST` if it changes state or reveals a secret. `LINES` marks a streaming
/// response.
macro_rules! operation {
    (GET $name:literal, $need:expr, $run:path) => {
        operation!(@ $name, $need, true, Run::Once(|operator, body| Box::pin(answer(operator, body, $run))))
    };
    (POST $name:literal, $need:expr, $run:path) => {
        operation!(@ $name, $need, false, Run::Once(|operator, body| Box::pin(answer(operator, body, $run))))
    };
    (GET LINES $name:literal, $need:expr, $run:path) => {
        operation!(@ $name, $need, true, Run::Streaming(|operator, body| Box::pin(open(operator, body, $run))))
    };
    (POST LINES $name:literal, $need:expr, $run:path) => {
        operation!(@ $name, $need, false, Run::Streaming(|operator, body| Box::pin(open(operator, body, $run))))
    };
    (@ $name:literal, $need:expr, $reads:literal, $run:expr) => {
        Operation { name: $name, need: $need, reads: $reads, run: $run }
    };
}

/// Sorted by name.
const OPERATIONS: &[Operation] = &[
    operation!(POST "add-handler", Write(Agent), handlers::add),
    operation!(POST "announce", InHandler, announce::run),
    operation!(GET "datacenters", Need::Nothing, datacenters::list),
    operation!(POST "event", InHandler, serf::event),
    operation!(GET "examine", Read(Agent), examine::run),
    operation!(POST "force-leave", Write(Resource::Operator), serf::force_leave),
    operation!(GET "get-coordinate", InHandler, serf::coordinate),
    operation!(GET "handlers", Read(Agent), handlers::list),
    operation!(POST "install-key", Write(Keyring), keys::install),
    operation!(POST "join", Write(Agent), serf::join),
    Operation {
        name: "leave",
        need: Write(Agent),
        reads: false,
        run: Run::Once(|operator, body| Box::pin(leave(operator, body))),
    },
    operation!(POST "list-keys", Read(Keyring), keys::list),
    operation!(GET "list-microapps", Sees(&[Service]), apps::list),
    operation!(GET "list-routers", Sees(&[Service]), apps::routers),
    operation!(GET "members", Sees(&[Node]), serf::members),
    operation!(GET LINES "monitor", Read(Agent), streams::monitor),
    operation!(POST LINES "query", InHandler, streams::query),
    operation!(POST "reload", Write(Agent), reload::run),
    operation!(GET "reload-status", Read(Agent), reload::status),
    operation!(POST "remove", Write(Resource::Operator), remove::run),
    operation!(POST "remove-handler", Write(Agent), handlers::remove),
    operation!(POST "remove-key", Write(Keyring), keys::remove),
    operation!(POST "respond", InHandler, serf::respond),
    operation!(GET "self-check", Read(Agent), host_status::run),
    operation!(GET "stats", Read(Agent), serf::stats),
    operation!(GET "store-status", Read(Resource::Operator), store_status::run),
    operation!(GET LINES "stream", InHandler, streams::stream),
    operation!(POST "sync-routers", Write(Agent), apps::sync),
    operation!(POST "tags", Write(Agent), serf::tags),
    operation!(GET "traffic", Read(Agent), traffic::run),
    operation!(POST "use-key", Write(Keyring), keys::r#use),
    operation!(GET "versions", Sees(&[Node]), versions::run),
];

/// All operations, sorted by name.
pub(crate) fn all() -> &'static [Operation] {
    OPERATIONS
}

/// The scope that a token needs for an operation, or for the RPC command of that name.
pub(crate) fn scope_of(name: &str) -> Scope {
    match name {
        "datacenters" | "get-coordinate" | "list-microapps" | "list-routers" | "members"
        | "members-filtered" | "versions" => Scope::Discovery,
        "examine" | "reload-status" | "self-check" | "stats" | "store-status" | "traffic" => Scope::Status,
        "force-leave" | "remove" => Scope::Recovery,
        _ => Scope::Full,
    }
}

pub fn find(name: &str) -> Result<&'static Operation, OperationError> {
    let found = OPERATIONS.iter().find(|operation| operation.name == name);
    found.ok_or_else(|| OperationError::Unknown(name.to_owned()))
}

/// Runs a non-streaming operation. An empty body counts as `{}`.
pub(crate) async fn run(operator: Operator, name: &str, body: Bytes) -> Result<Done, OperationError> {
    let operation = find(name)?;
    operator.caller.check_command(operation.need, "")?;
    match operation.run {
        Run::Once(run) => run(operator, body).await,
        Run::Streaming(_) => Err(OperationError::Streaming(operation.name)),
    }
}

impl Operation {
    /// Runs the operation. An empty body counts as `{}`.
    pub async fn run(&self, operator: Operator, body: Bytes) -> Result<Outcome, OperationError> {
        operator.caller.check_command(self.need, "")?;
        match self.run {
            Run::Once(run) => run(operator, body).await.map(Outcome::Done),
            Run::Streaming(run) => run(operator, body).await.map(Outcome::Lines),
        }
    }
}

/// A field that is `null` counts as missing. Go encodes an unset list or map that way.
fn request<Request: DeserializeOwned>(body: &[u8]) -> Result<Request, OperationError> {
    let body = if body.is_empty() { b"{}" } else { body };
    let request = serde_json::from_slice(body).or_else(|error| match serde_json::from_slice(body) {
        Ok(Value::Object(mut fields)) if fields.values().any(Value::is_null) => {
            fields.retain(|_, value| !value.is_null());
            serde_json::from_value(Value::Object(fields))
        }
        _ => Err(error),
    });
    request.map_err(OperationError::Request)
}

async fn answer<Request, Answer, Running>(
    operator: Operator,
    body: Bytes,
    run: fn(Operator, Request) -> Running,
) -> Result<Done, OperationError>
where
    Request: DeserializeOwned,
    Answer: Serialize,
    Running: Future<Output = Result<Answer, OperationError>>,
{
    let answer = run(operator, request(&body)?).await?;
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
    Running: Future<Output = Result<Lines, OperationError>>,
{
    run(operator, request(&body)?).await
}

async fn leave(operator: Operator, body: Bytes) -> Result<Done, OperationError> {
    // Other fields are ignored, because released versions accept any.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Leave {
        force: bool,
    }
    let Leave { force } = request::<Option<Leave>>(&body)?.unwrap_or_default();
    let (left, last) = operator.process.leave(&operator.control, force).await?;
    Ok(Done { body: serde_json::to_vec(&left).expect("it has only a flag and a string"), last: Some(last) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_sorted_and_all_stand_in_the_manual() {
        assert!(OPERATIONS.is_sorted_by_key(|operation| operation.name));
        let manual = include_str!("../../../../docs/control.md");
        for operation in OPERATIONS {
            let method = if operation.reads { "GET" } else { "POST" };
            let row = format!("| {method} `{}` |", operation.name);
            assert!(manual.contains(&row), "no {row}");
        }
    }
}
