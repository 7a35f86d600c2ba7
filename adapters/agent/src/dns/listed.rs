//! Names that the agent's catalog does not answer: those of other datacentres, and prepared queries.
//!
//! They are put to the agent's own HTTP API, so that they share its copies, its fail-over and its access rules. The
//! nodes and instances that it lists become records by the same code as those of the catalog.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use http::{Method, StatusCode};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidings_core::registry::check::Health;

use super::answer::Lookup;
use super::host::{Host, Usable};
use super::name::Name;
use super::question::QueryTarget;
use super::record::{Rcode, Reply};
use crate::access::Credentials;
use crate::federation::Federation;
use crate::web::params::Params;
use crate::web::{Answer, Body, Request};

/// Resolvers give up after 5 s. The answer is still fetched, and is there for their next question.
const TIMEOUT: Duration = Duration::from_millis(4500);

pub(crate) type Responding = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// The agent's HTTP API, without a socket.
pub(super) struct LocalApi {
    pub(super) federation: Federation,
    pub(super) respond: Box<dyn Fn(Request) -> Responding + Send + Sync>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct ListedNode {
    pub(super) node: String,
    pub(super) address: String,
    pub(super) meta: Option<BTreeMap<String, String>>,
}

/// An entry of `/v1/health/service`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct ListedInstance {
    node: ListedNode,
    service: ListedService,
    checks: Vec<ListedCheck>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ListedService {
    tags: Option<Vec<String>>,
    address: String,
    port: i64,
    weights: Weights,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Weights {
    passing: u16,
    warning: u16,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ListedCheck {
    status: String,
}

/// The result of a prepared query.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Execution {
    service: String,
    nodes: Vec<ListedInstance>,
    /// After a fail-over it is not the one that was asked.
    pub(super) datacenter: String,
    #[serde(rename = "DNS")]
    dns: QueryDns,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct QueryDns {
    #[serde(rename = "TTL")]
    ttl: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct OfNode {
    node: ListedNode,
}

/// What the API has listed for a name.
pub(super) enum Listing {
    Node(ListedNode),
    Instances(Vec<ListedInstance>),
    Execution(Execution),
    /// The name needs no listing, or does not exist.
    Nothing,
}

impl LocalApi {
    /// Requests what a name stands for.
    ///
    /// # Errors
    /// The code of the reply: the datacentre is unknown or unavailable.
    pub(super) async fn list(
        &self,
        datacenter: Option<&str>,
        target: &QueryTarget,
    ) -> Result<Listing, Rcode> {
        if let Some(datacenter) = datacenter {
            self.federation.settled().await;
            if !self.federation.knows(datacenter) {
                return Err(Rcode::NxDomain);
            }
        }
        let part = |name| utf8_percent_encode(name, NON_ALPHANUMERIC);
        let listing = match target {
            QueryTarget::Node(name) => {
                let found: Option<Option<OfNode>> =
                    self.get(datacenter, format!("/v1/catalog/node/{}", part(name))).await?;
                found.flatten().map(|found| Listing::Node(found.node))
            }
            QueryTarget::Service { name, .. } => self
                .get(datacenter, format!("/v1/health/service/{}", part(name)))
                .await?
                .map(Listing::Instances),
            QueryTarget::Query(name) => self
                .get(datacenter, format!("/v1/query/{}/execute", part(name)))
                .await?
                .map(Listing::Execution),
            _ => None,
        };
        Ok(listing.unwrap_or(Listing::Nothing))
    }

    async fn get<T: DeserializeOwned>(
        &self,
        datacenter: Option<&str>,
        path: String,
    ) -> Result<Option<T>, Rcode> {
        let params = Params::default().with("dc", datacenter.unwrap_or_default());
        let request =
            Request { params, credentials: Credentials::DNS, ..Request::of_agent(Method::GET, path) };
        match tokio::time::timeout(TIMEOUT, (self.respond)(request)).await.map_err(|_| Rcode::ServFail)? {
            Answer { status: StatusCode::OK, body: Body::Written(json), .. } => {
                serde_json::from_slice(json.plain()).map(Some).map_err(|_| Rcode::ServFail)
            }
            // 400 and 301: no path can hold the name.
            Answer { status, .. } if matches!(status.as_u16(), 301 | 400 | 403 | 404) => Ok(None),
            _ => Err(Rcode::ServFail),
        }
    }
}

impl ListedInstance {
    fn health(&self) -> Health {
        let status = |check: &ListedCheck| Health::from_word(&check.status).unwrap_or(Health::Critical);
        self.checks.iter().map(status).max().unwrap_or(Health::Passing)
    }

    fn tags(&self) -> impl Iterator<Item = String> {
        self.service.tags.iter().flatten().map(|tag| tag.to_lowercase())
    }

    fn usable(&self) -> Usable<'_> {
        let ListedService { address, port, weights, .. } = &self.service;
        let weight = if self.health() == Health::Passing { weights.passing } else { weights.warning };
        Usable { host: Host::Listed(&self.node), address, port: *port, weight }
    }
}

impl Lookup<'_> {
    /// The reply to a question about `target`, from its listing.
    pub(super) fn listed(&self, owner: &Name, kind: u16, target: &QueryTarget, listing: &Listing) -> Reply {
        match (target, listing) {
            (_, Listing::Node(node)) => self.node(owner, Host::Listed(node), kind),
            (QueryTarget::Service { name, tag }, Listing::Instances(all)) => {
                let healthy = || all.iter().filter(|instance| instance.health() <= self.worst_health());
                let tagged =
                    healthy().filter(|it| tag.as_ref().is_none_or(|tag| it.tags().any(|own| own == *tag)));
                let mut found: Vec<_> = tagged.map(ListedInstance::usable).collect();
                if found.is_empty() {
                    return self.no_instances(name, tag.as_deref(), healthy().flat_map(ListedInstance::tags));
                }
                self.rng.shuffle(&mut found);
                self.of_instances(owner, &found, self.config.service_ttl.of(name), kind)
            }
            // The query has chosen and ordered them.
            (_, Listing::Execution(Execution { service, nodes, dns, .. })) if !nodes.is_empty() => {
                let ttl = crate::duration::parse(&dns.ttl).ok().and_then(|ttl| ttl.as_secs().try_into().ok());
                let ttl = ttl.unwrap_or_else(|| self.config.service_ttl.of(&service.to_lowercase()));
                let found: Vec<_> = nodes.iter().map(ListedInstance::usable).collect();
                self.of_instances(owner, &found, ttl.min(i32::MAX.unsigned_abs()), kind)
            }
            (QueryTarget::Address(_), _) => self.of_address(owner, target, kind),
            (QueryTarget::Between, _) => self.nothing_of_this_type(),
            _ => self.nothing(),
        }
    }
}
