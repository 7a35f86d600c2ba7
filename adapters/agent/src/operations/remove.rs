//! `remove`: removes a member, and reports its status at the other members.

use serde::{Deserialize, Serialize};
use tidings_core::RemovalReport;

use super::Operator;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Request {
    /// The member's name.
    pub(crate) name: String,
    /// Also prune it.
    pub(crate) prune: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Answer {
    pub(crate) name: String,
    /// Its status at this member; `none`: unknown.
    pub(crate) status: String,
    /// The member is alive, and refuted the removal.
    pub(crate) objected: bool,
    /// Members that were queried.
    pub(crate) asked: usize,
    /// How many of them agree.
    pub(crate) agree: usize,
    /// Those that report another status, 16 at most.
    pub(crate) differ: Vec<MemberView>,
    /// Those that have not answered, 16 at most.
    pub(crate) silent: Vec<String>,
}

/// The status that one member reports.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct MemberView {
    pub(crate) by: String,
    pub(crate) status: String,
}

impl From<RemovalReport> for Answer {
    fn from(report: RemovalReport) -> Answer {
        let held =
            |(by, status): (String, tidings_core::Status)| MemberView { by, status: status.to_string() };
        Answer {
            name: report.node,
            status: report.status.to_string(),
            objected: report.objected,
            asked: report.asked,
            agree: report.agree,
            differ: report.differ.into_iter().map(held).collect(),
            silent: report.silent,
        }
    }
}

pub(crate) async fn run(operator: Operator, request: Request) -> Result<Answer, String> {
    if request.name.is_empty() {
        return Err("\"name\" is missing: the member to remove".to_owned());
    }
    let control = operator.federation.control_of(&operator.control, &request.name);
    let report = control.remove(request.name, request.prune).await;
    report.map(Answer::from).map_err(|error| error.to_string())
}
