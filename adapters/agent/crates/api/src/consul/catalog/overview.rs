//! A summary of all services' health, which saves the web UI and other clients a request for each
//! (`adapters/agent/docs/http.md#catalog`).

use std::collections::BTreeMap;

use serde::Serialize;
use tidings_agent_access::Resource;
use tidings_agent_web::request::Request;
use tidings_agent_web::response::{self, Response};
use tidings_core::registry::catalog::Instance;
use tidings_core::registry::check::Health;

use super::is_shown;
use crate::consul::api::ConsulApi;

/// A service's instance counts by status. A node's checks apply to all its instances.
#[derive(Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Summary<'a> {
    tags: Vec<&'a str>,
    passing: usize,
    warning: usize,
    critical: usize,
    /// Instances on failed nodes, whatever their last check results.
    failed: usize,
}

impl Summary<'_> {
    fn count(&mut self, instance: &Instance<'_>) {
        let count = match (instance.node.membership(), instance.health()) {
            (Some(Health::Critical), _) => &mut self.failed,
            (_, Health::Critical) => &mut self.critical,
            (_, Health::Warning) => &mut self.warning,
            (_, Health::Passing) => &mut self.passing,
        };
        *count += 1;
    }
}

pub(crate) async fn services(api: &ConsulApi, request: &Request) -> Response {
    if let Err(error) = api.catalog.check_ready().await {
        return error.into();
    }
    let catalog = api.catalog.snapshot();
    let mut all = BTreeMap::new();
    let is_shown = |name: &str| is_shown(name) && request.caller.sees(Resource::Service, name);
    for (name, tags) in catalog.services().into_iter().filter(|(name, _)| is_shown(name)) {
        let mut summary =
            Summary { tags: tags.into_iter().map(|tag| &**tag).collect(), ..Summary::default() };
        catalog.service(name).for_each(|instance| summary.count(&instance));
        all.insert(&**name, summary);
    }
    Response::written(response::written(&all))
}
