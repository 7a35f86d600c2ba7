//! The table of routes. An endpoint is a row here and a handler:
//! `async fn(&ConsulApi, &Request) -> Answer`, or a `Result` whose error is the refusal.

use std::pin::Pin;
use std::time::Duration;

use http::Method;

use super::{
    ConsulApi, agent, agent_service, catalog, catalog_write, control, coordinates, events, host, kv, metrics,
    overview, overview_feed, query, query_execute, session, snapshot, status, txn, unsupported,
};
use crate::catalog::Watch;
use crate::web::answer::Answer;
use crate::web::request::Request;

type Handler = for<'a> fn(&'a ConsulApi, &'a Request) -> Pin<Box<dyn Future<Output = Answer> + Send + 'a>>;

pub(super) struct Endpoint {
    /// `None`: the handler checks the method itself.
    pub(super) method: Option<Method>,
    /// Ends in `*` if what follows is the handler's argument, which may be empty.
    path: &'static str,
    pub(super) handler: Handler,
    /// The part of the catalog that the answer for this argument depends on. Clients can wait for a change of
    /// it, and the answer is cached until then.
    pub(super) watched: Option<fn(&str) -> Watch>,
    /// The agent with the store serves this endpoint.
    pub(super) stored: bool,
    /// How a request for another datacentre gets there. `None`: it is refused.
    crossing: Option<Crossing>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Crossing {
    /// The client reads a copy. The gateway there looks for changes at this interval, and when the catalog reports one.
    Copied(Duration),
    /// Each request is passed on.
    Passed,
}

/// For answers whose changes the catalog reports. The interval only finds changed rights.
const WATCHED: Crossing = Crossing::Copied(Duration::from_secs(10));
const POLLED: Crossing = Crossing::Copied(Duration::from_secs(1));
/// For answers that differ every time.
const SELDOM: Crossing = Crossing::Copied(Duration::from_secs(30));

/// `route!(METHOD "/path", handler)`
macro_rules! route {
    (ANY $path:literal, $handler:path) => {
        route!(@ None, $path, $handler)
    };
    ($method:ident $path:literal, $handler:path) => {
        route!(@ Some(Method::$method), $path, $handler)
    };
    (@ $method:expr, $path:literal, $handler:path) => {
        Endpoint {
            method: $method,
            path: $path,
            handler: |api, request| Box::pin(async move { Answer::from($handler(api, request).await) }),
            watched: None,
            stored: false,
            crossing: None,
        }
    };
}

/// The first match wins, so a path must come before its prefixes.
const ROUTES: &[Endpoint] = &[
    route!(GET "/v1/agent/self", agent::itself),
    route!(GET "/v1/agent/version", agent::version),
    route!(GET "/v1/agent/host", host::host),
    route!(GET "/v1/agent/members", agent::members),
    route!(GET "/v1/agent/overview", overview_feed::overview).crossing(POLLED),
    route!(PUT "/v1/agent/join/*", agent::join),
    route!(PUT "/v1/agent/leave", agent::leave),
    route!(PUT "/v1/agent/force-leave/*", agent::force_leave),
    route!(PUT "/v1/agent/reload", agent::reload),
    route!(GET "/v1/agent/monitor", agent::monitor),
    route!(GET "/v1/agent/metrics", metrics::metrics),
    route!(GET "/metrics", metrics::prometheus),
    route!(GET "/v1/control", control::operations),
    route!(ANY "/v1/control/*", control::operate),
    route!(PUT "/v1/agent/service/register", agent_service::register_service),
    route!(PUT "/v1/agent/service/deregister/*", agent_service::deregister_service),
    route!(PUT "/v1/agent/service/maintenance/*", agent_service::maintain_service),
    route!(GET "/v1/agent/service/*", agent_service::service),
    route!(GET "/v1/agent/services", agent_service::services),
    route!(PUT "/v1/agent/maintenance", agent_service::maintain_node),
    route!(PUT "/v1/agent/check/register", agent_service::register_check),
    route!(PUT "/v1/agent/check/deregister/*", agent_service::deregister_check),
    route!(PUT "/v1/agent/check/pass/*", agent_service::pass_check),
    route!(PUT "/v1/agent/check/warn/*", agent_service::warn_check),
    route!(PUT "/v1/agent/check/fail/*", agent_service::fail_check),
    route!(PUT "/v1/agent/check/update/*", agent_service::update_check),
    route!(GET "/v1/agent/checks", agent_service::checks),
    route!(GET "/v1/agent/health/service/id/*", agent_service::health_by_id),
    route!(GET "/v1/agent/health/service/name/*", agent_service::health_by_name),
    route!(GET "/v1/catalog/datacenters", catalog::datacenters),
    route!(GET "/v1/catalog/nodes", catalog::nodes).watching(|_| Watch::Nodes).crossing(WATCHED),
    route!(GET "/v1/catalog/services", catalog::services).watching(|_| Watch::Services).crossing(WATCHED),
    route!(GET "/v1/catalog/service/*", catalog::service).watching(service).crossing(WATCHED),
    route!(GET "/v1/catalog/node/*", catalog::node).watching(node).crossing(WATCHED),
    route!(GET "/v1/catalog/node-services/*", catalog::node_services).watching(node).crossing(WATCHED),
    route!(PUT "/v1/catalog/register", catalog_write::register),
    route!(PUT "/v1/catalog/deregister", catalog_write::deregister),
    route!(GET "/v1/health/services", overview::services).crossing(POLLED),
    route!(GET "/v1/health/node/*", catalog::health_node).watching(node).crossing(WATCHED),
    route!(GET "/v1/health/checks/*", catalog::health_of_service).watching(service).crossing(WATCHED),
    route!(GET "/v1/health/state/*", catalog::health_state).watching(|_| Watch::Checks).crossing(WATCHED),
    route!(GET "/v1/health/service/*", catalog::health_service).watching(service).crossing(WATCHED),
    route!(PUT "/v1/event/fire/*", events::fire),
    route!(GET "/v1/event/list", events::list),
    route!(GET "/v1/status/leader", status::leader).crossing(Crossing::Passed),
    route!(GET "/v1/status/peers", status::peers).crossing(Crossing::Passed),
    route!(GET "/v1/coordinate/nodes", coordinates::nodes).crossing(SELDOM),
    route!(GET "/v1/coordinate/node/*", coordinates::node).crossing(SELDOM),
    route!(GET "/v1/coordinate/datacenters", coordinates::datacenters),
    route!(PUT "/v1/coordinate/update", coordinates::update),
    route!(ANY "/v1/query", query::queries),
    route!(ANY "/v1/query/*", query::query).crossing(POLLED),
    route!(GET "/v1/catalog/connect/*", unsupported::mesh).crossing(WATCHED),
    route!(GET "/v1/health/connect/*", unsupported::mesh).crossing(WATCHED),
    route!(GET "/v1/health/ingress/*", unsupported::mesh).crossing(WATCHED),
    route!(ANY "/v1/agent/token/*", unsupported::acl),
    route!(ANY "/v1/acl/*", unsupported::acl),
    route!(ANY "/v1/kv", kv::keys),
    route!(ANY "/v1/kv/*", kv::kv).stored(),
    route!(GET "/v1/session/locks", overview::locks).stored(),
    route!(ANY "/v1/session/*", session::session).stored(),
    route!(ANY "/v1/txn", txn::txn).stored(),
    route!(ANY "/v1/snapshot", snapshot::snapshot).stored(),
];

fn node(name: &str) -> Watch {
    Watch::Node(name.into())
}

fn service(name: &str) -> Watch {
    Watch::Service(name.to_lowercase().as_str().into())
}

impl Endpoint {
    const fn watching(mut self, watched: fn(&str) -> Watch) -> Endpoint {
        self.watched = Some(watched);
        self
    }

    const fn stored(mut self) -> Endpoint {
        self.stored = true;
        self
    }

    const fn crossing(mut self, crossing: Crossing) -> Endpoint {
        self.crossing = Some(crossing);
        self
    }

    /// How this request crosses to another datacentre. Of prepared queries only the execution does.
    pub(super) fn crossing_of(&self, request: &Request) -> Option<Crossing> {
        self.crossing.filter(|crossing| match crossing {
            Crossing::Copied(_) if self.method.is_none() => query_execute::is_execution(request),
            Crossing::Copied(_) => request.method == Method::GET,
            Crossing::Passed => true,
        })
    }

    /// The rest of a matching path, still percent-encoded.
    fn argument_in<'a>(&self, path: &'a str) -> Option<&'a str> {
        match self.path.strip_suffix('*') {
            Some(prefix) => path.strip_prefix(prefix),
            None => (path == self.path).then_some(""),
        }
    }
}

/// The endpoint for a path, and the rest of the path.
pub(super) fn find(path: &str) -> Option<(&'static Endpoint, &str)> {
    ROUTES.iter().find_map(|endpoint| Some((endpoint, endpoint.argument_in(path)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_route_hides_a_later_one() {
        for endpoint in ROUTES {
            assert_eq!(find(endpoint.path).unwrap().0.path, endpoint.path);
        }
    }
}
