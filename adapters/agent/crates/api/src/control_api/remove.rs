//! `remove`: removes a member, and reports its status at the other members.

use serde::{Deserialize, Serialize};
use tidings_core::{CommandError, RemovalReport, Status};
use tidings_tokio::Error;

use super::operator::{OperationError, Operator};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {
    /// The member's name.
    pub name: String,
    /// Also prune it.
    pub prune: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RemovalSummary {
    pub name: String,
    /// Its status at this member; `none`: unknown.
    pub status: String,
    /// The member is alive, and refuted the removal.
    pub objected: bool,
    /// Members that were queried.
    pub asked: usize,
    /// How many of them agree.
    pub agree: usize,
    /// Those that report another status, 16 at most.
    pub differ: Vec<MemberView>,
    /// Those that have not answered, 16 at most.
    pub silent: Vec<String>,
    /// The member was the store host, and the cluster no longer waits for its store.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub store_removed: bool,
}

/// The status that one member reports.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemberView {
    pub by: String,
    pub status: String,
}

impl From<RemovalReport> for RemovalSummary {
    fn from(report: RemovalReport) -> RemovalSummary {
        let held = |(by, status): (String, Status)| MemberView { by, status: status.to_string() };
        RemovalSummary {
            name: report.node,
            status: report.status.to_string(),
            objected: report.objected,
            asked: report.asked,
            agree: report.agree,
            differ: report.differ.into_iter().map(held).collect(),
            silent: report.silent,
            store_removed: false,
        }
    }
}

pub(crate) async fn run(operator: Operator, request: Request) -> Result<RemovalSummary, OperationError> {
    if request.name.is_empty() {
        return Err(OperationError::Invalid("\"name\" is required: specify the member to remove".to_owned()));
    }
    let control = operator.federation.control_of(&operator.control, &request.name);
    let store = control.store();
    let (announced, is_removed_at_once) = (store.store_on(&request.name), store.force_leave(&request.name));
    let result = control.remove(request.name.clone(), request.prune).await;
    // The store of a host that had only just crashed is removed when the host has left.
    let store_removed = is_removed_at_once || announced.is_some_and(|id| store.settle_removal(&id));
    match result {
        Ok(report) => Ok(RemovalSummary { store_removed, ..report.into() }),
        // Agents remember a store after its host was reaped.
        Err(Error::Command(CommandError::UnknownMember(_))) if store_removed => Ok(RemovalSummary {
            name: request.name,
            status: Status::None.to_string(),
            store_removed,
            ..RemovalSummary::default()
        }),
        Err(error) => Err(error.into()),
    }
}
