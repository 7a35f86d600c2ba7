//! The operation `store-status`: whether the store is available, and the state of its replicas.

use serde::{Deserialize, Serialize};
use tidings_agent_store::StoreBackend;
use tidings_agent_store::replicated::status::ReplicaReport;
use tidings_agent_store::tracker::{Location, StoreState};

use super::examine::finding::Finding;
use super::examine::setup_advice;
use super::examine::store::{Examined, OUT_OF_SPACE, examine, warnings};
use super::operator::{OperationError, Operator};
use super::serf::Nothing;

pub const DIFFERING_ACLS: &str = "store-acls";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StoreKind {
    #[default]
    None,
    Memory,
    Etcd,
    Single,
    Replicated,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Availability {
    Available,
    /// It serves requests, but not all N voters are up to date, their data or ACLs differ, or it is out of space.
    Degraded,
    #[default]
    Unavailable,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StoreStatus {
    /// It is `none` too if the cluster has several stores, or has lost its store.
    pub kind: StoreKind,
    pub state: Availability,
    pub id: Option<String>,
    /// The host of a single store, or the other agent that has the store in its memory.
    pub host: Option<String>,
    pub replication: Option<ReplicaReport>,
    /// What `doctor` reports about the store.
    pub problem: Option<Finding>,
    /// Further findings, which do not change `state`.
    pub warnings: Vec<Finding>,
    /// What a `leave` on this agent is waiting for.
    pub leaving: Option<String>,
}

impl StoreStatus {
    /// The number of replicas and spares that responded.
    pub fn responding_servers(&self) -> usize {
        self.replication.iter().flat_map(|it| &it.replicas).filter(|it| it.role.is_some()).count()
    }
}

pub(super) async fn run(operator: Operator, _: Nothing) -> Result<StoreStatus, OperationError> {
    let control = &operator.control;
    let Examined { location: Location { state, id, replication }, report, finding } = examine(control).await;
    let mut problems =
        finding.into_iter().chain(replication.and_then(|it| differing_acls(&it.acl_groups(control.node()))));
    let mut finding = problems.next();
    let mut warnings = Vec::from_iter(problems.chain(warnings(control, report.as_ref())));
    setup_advice::apply(control, finding.iter_mut().chain(&mut warnings));
    let leaving = control.backend().and_then(|it| it.replicated()?.status().leaving);
    let kind = match (&state, control.backend().as_deref()) {
        _ if report.is_some() => StoreKind::Replicated,
        (StoreState::Private, Some(StoreBackend::Etcd(_))) => StoreKind::Etcd,
        (StoreState::Private, _) => StoreKind::Memory,
        (StoreState::At { .. }, _) if control.store().uses_dev_store() => StoreKind::Memory,
        _ if id.is_some() => StoreKind::Single,
        _ => StoreKind::None,
    };
    let host = match state {
        StoreState::Here { .. } => Some(control.node().config().name.clone()),
        state => state.host().map(str::to_owned),
    };
    let state = match &report {
        _ if kind != StoreKind::None && finding.is_none() => Availability::Available,
        Some(report) if report.leader.is_some() => Availability::Degraded,
        _ if finding.as_ref().is_some_and(|it| it.trouble == OUT_OF_SPACE) => Availability::Degraded,
        _ => Availability::Unavailable,
    };
    let host = host.filter(|_| matches!(kind, StoreKind::Single | StoreKind::Memory));
    Ok(StoreStatus { kind, state, id, host, replication: report, problem: finding, warnings, leaving })
}

/// `doctor` has its own finding for this, which covers all agents.
fn differing_acls(groups: &[Vec<String>]) -> Option<Finding> {
    let (most, others) = groups.split_first().filter(|(_, others)| !others.is_empty())?;
    let seen = format!(
        "The ACLs on {} differ from those on {}, so a revoked token can work again after an election.",
        others.concat().join(", "),
        most.join(", ")
    );
    Some(Finding::new(
        DIFFERING_ACLS,
        others.concat(),
        seen,
        "Deploy the same ACLs to all replicas and spares, and reload them.",
    ))
}
