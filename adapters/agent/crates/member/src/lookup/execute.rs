//! Executes prepared queries, with failover to remote datacenters (`adapters/agent/docs/http.md#prepared-queries`).

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidings_agent_access::{Caller, Credentials, Need, Resource};
use tidings_agent_catalog::json;
use tidings_agent_runtime::threads::bulk;
use tidings_client::consul::{HealthEntry, Pairs, worst};
use tidings_core::registry::check::Health;
use tokio::time::timeout;

use super::near::{self, Near, Source};
use super::query::{Criteria, Failover, PreparedQuery, QueryDns};
use super::{LookupError, Lookups, instances, template};

/// Time for a datacenter to send its first response, before the next one is tried. The response is still fetched and cached.
const FAILOVER_TIME: Duration = Duration::from_secs(2);

/// How a client modifies a query.
#[derive(Clone, Copy, Default)]
pub struct Options<'a> {
    /// Replaces the query's `Near`.
    pub near: Option<&'a str>,
    /// Where the client is, for `_ip`.
    pub source: Option<Source>,
    pub only_passing: bool,
    /// Selects only instances in the service mesh.
    pub connect: bool,
    /// Keeps the catalog's order, unless `near` is given.
    pub is_unshuffled: bool,
}

/// The result of a prepared query.
#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Execution {
    pub service: String,
    pub nodes: Vec<HealthEntry>,
    #[serde(rename = "DNS")]
    pub dns: QueryDns,
    /// Where the instances are. After a failover, that is not the datacenter that was asked.
    pub datacenter: String,
    /// Number of remote datacenters that were tried.
    failovers: usize,
    /// The instances are sorted by their distance from the client.
    #[serde(skip)]
    pub is_near_client: bool,
}

impl Lookups {
    /// The query with this ID or name, or else the matching template, rendered.
    pub fn resolve_query(&self, name: &str) -> Result<PreparedQuery, LookupError> {
        let query = self.queries.find(name).ok_or(LookupError::UnknownQuery)?;
        if query.is_template() {
            template::rendered(query, name, &self.queries.regexps).map_err(LookupError::Template)
        } else {
            Ok(query)
        }
    }

    /// Executes a query with the permissions of `caller`. Remote datacenters authorize `client` themselves.
    pub async fn execute(
        &self,
        caller: &Caller,
        client: Credentials,
        name: &str,
        options: Options<'_>,
    ) -> Result<Execution, LookupError> {
        caller.check(Need::Sees(&[Resource::Service, Resource::Node]), "")?;
        self.catalog.check_ready().await?;
        let PreparedQuery { service: mut criteria, dns, .. } = self.resolve_query(name)?;
        criteria.only_passing |= options.only_passing;
        let near = options.near.unwrap_or(if options.is_unshuffled { "" } else { &criteria.near });
        let datacenter = self.federation.datacenter();
        if criteria.connect || options.connect {
            // There is no service mesh, here or in any remote datacenter.
            let (service, datacenter) = (criteria.service, datacenter.to_owned());
            return Ok(Execution { service, dns, datacenter, ..Execution::default() });
        }
        let is_near_client = near == near::CLIENT;
        let near = match near {
            near::CLIENT => Near::to_client(self, caller, options.source).await,
            node => Near::to(self, node).await,
        };
        let catalog = self.catalog.snapshot();
        // These entries own their texts, and cost several times as much as others.
        let is_large = catalog.instance_count(&criteria.service) > bulk::ITEMS / 4;
        let select = || {
            let mut found: Vec<_> = instances(&catalog, caller, &criteria.service).collect();
            if !options.is_unshuffled {
                self.shuffle(&mut found);
            }
            near.sort(&mut found, |it| it.node.name());
            found
                .iter()
                .map(|it| json::health(it, datacenter).to_shared())
                .filter(|it| criteria.selects(it))
                .collect()
        };
        let nodes: Vec<HealthEntry> = bulk::run_if(is_large, select).await;
        let (service, datacenter) = (criteria.service.clone(), datacenter.to_owned());
        let mut execution = Execution { service, nodes, dns, datacenter, failovers: 0, is_near_client };
        if execution.nodes.is_empty() {
            execution.is_near_client = false;
            self.fail_over(client, &criteria, &mut execution).await;
            if !options.is_unshuffled {
                self.shuffle(&mut execution.nodes);
            }
        }
        Ok(execution)
    }

    /// Spreads the load of clients that use the first instance.
    pub fn shuffle<T>(&self, instances: &mut [T]) {
        fastrand::shuffle(instances);
    }

    /// Takes the instances of the first remote datacenter that has any. An unreachable one counts only if no reachable one has any.
    async fn fail_over(&self, client: Credentials, criteria: &Criteria, execution: &mut Execution) {
        for datacenter in self.failover_candidates(&criteria.failover).await {
            execution.failovers += 1;
            let found =
                timeout(FAILOVER_TIME, self.remote_instances(client, &datacenter, &criteria.service)).await;
            let Ok(Ok(Some(mut found))) = found else { continue };
            found.value.retain(|entry| criteria.selects(entry));
            if found.value.is_empty() || found.is_stale && !execution.nodes.is_empty() {
                continue;
            }
            (execution.datacenter, execution.nodes) = (datacenter, found.value);
            if !found.is_stale {
                return;
            }
        }
    }

    /// The nearest `NearestN` datacenters, reachable ones first, then the other known ones in `Datacenters`.
    async fn failover_candidates(&self, failover: &Failover) -> Vec<String> {
        let nearest = usize::try_from(failover.nearest_n).unwrap_or(0);
        let named = failover.datacenters.as_deref().unwrap_or_default();
        if nearest == 0 && named.is_empty() {
            return Vec::new();
        }
        self.federation.settled().await;
        let routes = self.federation.routes();
        let mut all = routes.by_distance();
        all.sort_by_key(|(_, route)| route.gateways.is_empty());
        let mut names: Vec<String> =
            all.into_iter().take(nearest).map(|(name, _)| name.to_string()).collect();
        for name in named.iter().map(|name| name.to_lowercase()) {
            if routes.get(&name).is_some() && !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }
}

impl Criteria {
    /// Whether an instance is healthy enough, and has the required tags and metadata.
    fn selects(&self, entry: &HealthEntry) -> bool {
        let is_ignored = |id: &String| self.ignored_checks.as_ref().is_some_and(|ids| ids.contains(id));
        let health = worst(entry.checks.iter().flatten().filter(|check| !is_ignored(&check.id)));
        let has_tag = |tag: &str| entry.tags().iter().any(|own| own.to_lowercase() == tag.to_lowercase());
        let is_met = |tag: &String| tag.strip_prefix('!').map_or_else(|| has_tag(tag), |tag| !has_tag(tag));
        health <= if self.only_passing { Health::Passing } else { Health::Warning }
            && self.tags.iter().flatten().all(is_met)
            && contains_all(entry.node.meta.as_ref(), self.node_meta.as_ref())
            && contains_all(entry.service.meta.as_ref(), self.service_meta.as_ref())
    }
}

fn contains_all(meta: Option<&Pairs>, required: Option<&Pairs>) -> bool {
    required.into_iter().flatten().all(|(key, value)| meta.and_then(|meta| meta.get(key)) == Some(value))
}
