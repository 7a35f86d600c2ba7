//! `/v1/agent/problems`: the findings of `doctor` that need no probes between members, so that the web UI and monitoring
//! systems can poll for them (`adapters/agent/docs/doctor.md#polling-for-problems`).

use tidings_agent_access::{Caller, Level, Resource};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};

use crate::consul::api::ConsulApi;
use crate::control_api::examine::finding::Finding;
use crate::control_api::examine::{catalog, join, of_configuration};

pub(crate) async fn problems(api: &ConsulApi, request: &Request) -> Response {
    let (control, caller) = (&api.control, &request.caller);
    let store = match &api.operator {
        Some(operator) => operator.store_finding.get(control).await,
        None => Vec::new(),
    };
    let catalog = catalog::findings(control, &[]).await;
    let findings = store.into_iter().chain(join::finding(control)).chain(catalog);
    let may_run_doctor = !caller.is_enforced() || caller.may(Level::Read, Resource::Agent, api.name());
    let findings: Vec<Finding> = if may_run_doctor {
        findings.chain(api.operator.iter().flat_map(of_configuration)).collect()
    } else {
        // The other findings are left out, because they show weak spots, such as agents that still accept a revoked token.
        findings.filter_map(|finding| without_details(finding, caller)).collect()
    };
    Response::written(response::written(&findings))
}

/// Keeps only the kind of a finding, and the members that the client may read. Its texts name other hosts and addresses.
fn without_details(finding: Finding, caller: &Caller) -> Option<Finding> {
    let Finding { trouble, mut members, .. } = finding;
    members.retain(|name| caller.sees(Resource::Node, name));
    let seen = "Viewing the details of this problem requires the agent:read permission.".to_owned();
    let advice = "Use a token with that permission.".to_owned();
    (!members.is_empty()).then(|| Finding { trouble, members, seen, advice, ..Finding::default() })
}
