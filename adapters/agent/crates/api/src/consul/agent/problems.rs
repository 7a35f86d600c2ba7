//! `/v1/agent/problems`: the findings of `doctor` that need no probes between members, so that the web UI and monitoring
//! systems can poll for them (`adapters/agent/docs/doctor.md#polling-for-problems`).

use tidings_agent_access::{Level, Resource};
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};

use crate::consul::api::ConsulApi;
use crate::control_api::examine::finding::Finding;
use crate::control_api::examine::{catalog, join, of_configuration, setup_advice};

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
        let mut all = Vec::from_iter(findings.chain(api.operator.iter().flat_map(of_configuration)));
        setup_advice::apply(control, &mut all);
        all
    } else {
        // The other findings are left out, because they show weak spots, such as agents that still accept a revoked token.
        findings.filter_map(|finding| finding.without_details(caller)).collect()
    };
    Response::written(response::written(&findings))
}
