//! Names that are not answered from this agent's catalog: those in remote datacenters, and prepared queries.
//!
//! Their nodes and instances become records by the same code as those of the catalog.

use std::time::Duration;

use tidings_client::consul::{HealthEntry, Node};
use tidings_core::registry::check::Health;

use super::answer::Lookup;
use super::host::{Host, Usable};
use super::name::Name;
use super::question::QueryTarget;
use super::record::{Rcode, Reply};
use crate::access::{Caller, Credentials, Denied};
use crate::lookup::execute::{Execution, Options};
use crate::lookup::{LookupError, Lookups};

/// Resolvers give up after 5 s. The response is still fetched, and is cached for their next query.
const TIMEOUT: Duration = Duration::from_millis(4500);

/// What a lookup has found for a name.
pub(super) enum Listing {
    Node(Node),
    Instances(Vec<HealthEntry>),
    Execution(Execution),
    /// The name needs no lookup, or does not exist.
    Nothing,
}

/// Looks up what a name stands for.
///
/// # Errors
/// The code of the reply: the datacenter is unknown or unavailable.
pub(super) async fn look_up(
    lookups: &Lookups,
    caller: &Caller,
    datacenter: Option<&str>,
    target: &QueryTarget,
) -> Result<Listing, Rcode> {
    if let Some(datacenter) = datacenter {
        lookups.federation.settled().await;
        if !lookups.federation.knows(datacenter) {
            return Err(Rcode::NxDomain);
        }
    }
    let client = Credentials::DNS;
    let found = async {
        Ok(match (target, datacenter) {
            (QueryTarget::Query(name), None) => {
                Some(Listing::Execution(lookups.execute(caller, client, name, Options::default()).await?))
            }
            (QueryTarget::Query(name), Some(dc)) => {
                lookups.remote_execution(client, dc, name).await?.map(Listing::Execution)
            }
            (QueryTarget::Node(name), Some(dc)) => {
                lookups.remote_node(client, dc, name).await?.map(Listing::Node)
            }
            (QueryTarget::Service { name, .. }, Some(dc)) => {
                lookups.remote_instances(client, dc, name).await?.map(|found| Listing::Instances(found.value))
            }
            _ => None,
        })
    };
    match tokio::time::timeout(TIMEOUT, found).await.unwrap_or(Err(LookupError::Unavailable)) {
        Ok(found) => Ok(found.unwrap_or(Listing::Nothing)),
        Err(LookupError::Denied(Denied::Guessing) | LookupError::Template(_) | LookupError::Unavailable) => {
            Err(Rcode::ServFail)
        }
        // Hidden names do not exist.
        Err(LookupError::UnknownQuery | LookupError::Denied(_)) => Ok(Listing::Nothing),
    }
}

fn tags(entry: &HealthEntry) -> impl Iterator<Item = String> {
    entry.tags().iter().map(|tag| tag.to_lowercase())
}

fn usable(entry: &HealthEntry) -> Usable<'_> {
    let (service, weights) = (&entry.service, entry.service.weights.unwrap_or_default());
    let weight = if entry.health() == Health::Passing { weights.passing } else { weights.warning };
    Usable { host: Host::Listed(&entry.node), address: &service.address, port: service.port, weight }
}

impl Lookup<'_> {
    /// The reply to a question about `target`, from its listing.
    pub(super) fn listed(&self, owner: &Name, kind: u16, target: &QueryTarget, listing: &Listing) -> Reply {
        match (target, listing) {
            (_, Listing::Node(node)) => self.node(owner, Host::Listed(node), kind),
            (QueryTarget::Service { name, tag }, Listing::Instances(all)) => {
                let healthy = || all.iter().filter(|instance| instance.health() <= self.worst_health());
                let tagged =
                    healthy().filter(|it| tag.as_ref().is_none_or(|tag| tags(it).any(|own| own == *tag)));
                let mut found: Vec<_> = tagged.map(usable).collect();
                if found.is_empty() {
                    return self.no_instances(name, tag.as_deref(), healthy().flat_map(tags));
                }
                fastrand::shuffle(&mut found);
                self.of_instances(owner, &found, self.config.service_ttl.of(name), kind)
            }
            // The query has chosen and ordered them.
            (_, Listing::Execution(Execution { service, nodes, dns, .. })) if !nodes.is_empty() => {
                let ttl =
                    crate::util::duration::parse(&dns.ttl).ok().and_then(|ttl| ttl.as_secs().try_into().ok());
                let ttl = ttl.unwrap_or_else(|| self.config.service_ttl.of(&service.to_lowercase()));
                let found: Vec<_> = nodes.iter().map(usable).collect();
                self.of_instances(owner, &found, ttl.min(i32::MAX.unsigned_abs()), kind)
            }
            (QueryTarget::Address(_), _) => self.of_address(owner, target, kind),
            (QueryTarget::Between, _) => self.nothing_of_this_type(),
            _ => self.nothing(),
        }
    }
}
