//! `examine`: diagnoses the cluster from the observations of all members (`adapters/agent/docs/doctor.md`).

mod access;
pub mod bundles;
pub(crate) mod catalog;
pub mod consul;
pub mod divergence;
pub mod finding;
pub(crate) mod join;
pub mod local;
mod members;
mod names;
mod node_ids;
mod other_stores;
mod recent;
mod results;
pub(crate) mod self_check;
pub(crate) mod settings;
pub(crate) mod setup_advice;
pub mod store;
mod store_tls;
pub(crate) mod survey;
mod vanished;
mod zones;

use serde::{Deserialize, Serialize};
use tidings_core::diagnosis::{Diagnosis, diagnose};
use tidings_core::{Command, Reply};

use self::finding::Finding;
use super::datacenters;
use super::operator::{OperationError, Operator};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Request {}

/// A [`Diagnosis`] as JSON.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DoctorReport {
    /// A problem of the store first, then the most severe ones. Resolved ones come last.
    pub findings: Vec<Finding>,
    /// The number of omitted findings.
    pub more: usize,
    /// Expected members; `witnesses` of them answered.
    pub members: usize,
    pub witnesses: usize,
    /// Members without a diagnosis, by reason.
    pub silent: Vec<String>,
    pub mute: Vec<String>,
    pub untried: Vec<String>,
    /// Improvements that need the operator's consent. They are not problems, so they do not affect the exit status.
    pub suggestions: Vec<Finding>,
    /// What this diagnosis could not check.
    pub unchecked: Vec<String>,
}

pub(crate) async fn run(operator: Operator, _request: Request) -> Result<DoctorReport, OperationError> {
    let control = &operator.control;
    let lan = control.node().command(Command::Examine);
    let (lan, store, border, members) = tokio::join!(
        lan,
        store::findings(control),
        datacenters::findings(&operator),
        members::check_all(&operator)
    );
    match lan {
        Ok(Reply::Examined(evidence)) => {
            let mut answer = DoctorReport::from(diagnose(&evidence));
            answer.findings.iter_mut().for_each(|it| other_stores::advise_on_former_name(control, it));
            answer.findings.splice(..0, store.into_iter().chain(join::finding(control)));
            answer.doubt_outage_if_cut_off();
            answer.findings.extend(catalog::findings(control, &evidence.witnesses).await);
            answer.findings.extend(bundles::finding(control));
            answer.findings.extend(zones::finding(&operator));
            answer.findings.extend(names::findings(&operator));
            answer.findings.extend(node_ids::findings(control));
            answer.findings.extend(zones::missing(&operator, &members));
            answer.findings.extend(of_configuration(&operator).chain(border));
            let own_name = &control.node().config().name;
            answer.suggestions.extend(operator.consul.suggestions(own_name));
            match operator.consul.retired_key(own_name).await {
                Ok(finding) => answer.findings.extend(finding),
                Err(error) => {
                    answer.unchecked.push(format!("whether Consul has retired a gossip key: {error}"))
                }
            }
            answer.add_member_checks(&members, &operator.caller, own_name);
            answer.unchecked.extend(join::unchecked(control));
            setup_advice::apply(control, &mut answer.findings);
            answer.findings.sort_by_key(|finding| finding.past);
            answer.suggestions.extend(store::suggestions(control));
            Ok(answer)
        }
        Ok(other) => {
            Err(OperationError::Failed(format!("internal error: unexpected reply from the node: {other:?}")))
        }
        Err(error) => Err(error.into()),
    }
}

/// The findings about the configuration of this agent and its peers, which need no probes.
pub(crate) fn of_configuration(operator: &Operator) -> impl Iterator<Item = Finding> {
    let control = &operator.control;
    let mismatches = [access::finding(control), settings::datacenter(control), settings::etcd(control)];
    let name = &control.node().config().name;
    let local = operator.local.certificate_finding(name).into_iter().chain(operator.local.findings(name));
    mismatches.into_iter().flatten().chain(access::own_findings(control, &operator.local)).chain(local)
}

impl DoctorReport {
    /// To an agent with the wrong gossip key, a healthy store looks lost. The usual advice would remove its servers.
    fn doubt_outage_if_cut_off(&mut self) {
        let is_cause = |it: &Finding| !it.past && ["join", "keys", "refused"].contains(&&*it.trouble);
        if self.witnesses > 1 || !self.findings.iter().any(is_cause) {
            return;
        }
        for finding in self.findings.iter_mut().filter(|it| store::seems_lost(it)) {
            finding.seen = "This agent reaches no other member, so it cannot use the store. The store itself may be healthy.".to_owned();
            finding.advice = "Solve the other problems first. Run `tidings doctor` on another host before you remove a server.".to_owned();
        }
    }
}

impl From<Diagnosis> for DoctorReport {
    fn from(diagnosis: Diagnosis) -> Self {
        let Diagnosis { findings, more, members, witnesses, silent, mute, untried, .. } = diagnosis;
        let findings = findings.into_iter().map(Finding::from).collect();
        DoctorReport { findings, more, members, witnesses, silent, mute, untried, ..DoctorReport::default() }
    }
}
