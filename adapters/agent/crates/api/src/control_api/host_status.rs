//! The operation `self-check`: whether this agent serves its clients. Unlike `examine`, it asks no other member, so every
//! host of a large cluster can poll it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::examine::bundles::{Stamp, live_servers};
use super::examine::finding::Finding;
use super::examine::{join, self_check, setup_advice};
use super::operator::{OperationError, Operator};
use super::serf::Nothing;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostStatus {
    /// The agent could not try a lookup or a read yet.
    pub is_starting: bool,
    /// Why lookups or store requests fail.
    pub failures: Vec<Finding>,
    /// Why the agent has not joined, if it knows a reason.
    pub join: Option<Finding>,
    /// The live servers of a replicated store, with their bundles.
    pub servers: BTreeMap<String, Option<Stamp>>,
}

pub(super) async fn run(operator: Operator, _: Nothing) -> Result<HostStatus, OperationError> {
    let control = &operator.control;
    let check = self_check::try_requests(&operator).await;
    let (is_starting, mut failures) = (check.is_starting, check.findings);
    let mut join = join::finding(control);
    setup_advice::apply(control, failures.iter_mut().chain(&mut join));
    Ok(HostStatus { is_starting, failures, join, servers: live_servers(control) })
}
