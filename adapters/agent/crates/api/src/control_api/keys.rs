//! Keyring operations on all members. A partial failure is part of the report, not an error.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidings_agent_config::decode_key;
use tidings_agent_member::control::Control;
use tidings_client::protocol::KeyResponse;
use tidings_core::{CommandError, KeyCommand, KeyReport};
use tidings_tokio::Error;

use super::operator::{OperationError, Operator};
use super::serf::Nothing;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Request {
    /// In base64.
    pub key: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Empty if all members succeeded.
    pub error: String,
    /// Live members, responses, and responses with an error.
    pub num_nodes: usize,
    pub num_resp: usize,
    pub num_err: usize,
    /// Messages by member, mostly errors.
    pub messages: BTreeMap<String, String>,
    /// For a list: how many members have each key.
    pub keys: BTreeMap<String, usize>,
    /// For a list: how many members encrypt with each key. Early versions of Serf do not report it.
    pub primary_keys: BTreeMap<String, usize>,
}

impl From<KeyReport> for Report {
    fn from(report: KeyReport) -> Self {
        Report {
            error: report.failure().unwrap_or_default(),
            num_nodes: report.nodes,
            num_resp: report.responses,
            num_err: report.errors,
            messages: report.messages.into_iter().collect(),
            keys: report.keys.into_iter().collect(),
            primary_keys: report.primary_keys.into_iter().collect(),
        }
    }
}

impl Report {
    /// The report as RPC sends it, which is without the error.
    pub fn into_response(self, is_list: bool) -> KeyResponse {
        let number = |n: usize| i64::try_from(n).unwrap_or(i64::MAX);
        KeyResponse {
            keys: is_list.then(|| self.keys.into_iter().map(|(key, nodes)| (key, number(nodes))).collect()),
            messages: self.messages,
            num_err: number(self.num_err),
            num_nodes: number(self.num_nodes),
            num_resp: number(self.num_resp),
        }
    }
}

/// Runs a keyring command on all members. `command` is an error if the client's key could not be decoded.
pub(crate) async fn run(
    control: &Control,
    command: Result<KeyCommand, String>,
) -> Result<Report, OperationError> {
    match control.keys(command.map_err(OperationError::Invalid)?).await {
        Ok(report) => Ok(report.into()),
        Err(Error::Command(CommandError::Keys(report))) => Ok((*report).into()),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn list(operator: Operator, _: Nothing) -> Result<Report, OperationError> {
    run(&operator.control, Ok(KeyCommand::List)).await
}

pub(super) async fn install(operator: Operator, request: Request) -> Result<Report, OperationError> {
    run(&operator.control, decode_key(&request.key).map(KeyCommand::Install)).await
}

pub(super) async fn r#use(operator: Operator, request: Request) -> Result<Report, OperationError> {
    run(&operator.control, decode_key(&request.key).map(KeyCommand::Use)).await
}

pub(super) async fn remove(operator: Operator, request: Request) -> Result<Report, OperationError> {
    run(&operator.control, decode_key(&request.key).map(KeyCommand::Remove)).await
}
