//! Compares what protects each cluster as a whole: its gossip keys, and the copies of its store.

use std::collections::{BTreeMap, BTreeSet};

use http::{Method, StatusCode};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tidings_agent_access::Resource;
use tidings_agent_api::control_api::store_status::{StoreKind, StoreStatus};

use super::agent::Description;
use super::checklist::Outcome;
use crate::cli::migrate::agents::Agents;
use crate::cli::migrate::api::{Api, ApiError, System, nullable};

const HEALTH: &str = "operator/autopilot/health";

/// Consul denies some of these requests with status 500, which would look like a failure.
fn lacks_permission(agents: &Agents, resource: Resource) -> Option<Outcome> {
    let system = System::BOTH.into_iter().find(|system| !agents.setup.may_read(*system, resource))?;
    Some(Outcome::Incomplete(format!("the token for {system} lacks {}:read", resource.as_str())))
}

/// The keys that any member of the datacenter accepts. They must never be printed or stored.
async fn read_keys(api: &Api, datacenter: &str) -> Result<BTreeSet<String>, ApiError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Pool {
        #[serde(rename = "WAN")]
        wan: bool,
        datacenter: String,
        keys: BTreeMap<String, IgnoredAny>,
    }
    let reply = api.send(Method::GET, "operator/keyring?local-only=true", String::new()).await?;
    // The parser's own message could quote a key.
    let pools: Vec<Pool> = reply.json().map_err(|_| api.error("the list of gossip keys is malformed"))?;
    let local =
        pools.into_iter().filter(|pool| !pool.wan && pool.datacenter.eq_ignore_ascii_case(datacenter));
    let keys = BTreeSet::from_iter(local.flat_map(|pool| pool.keys.into_keys()));
    if keys.is_empty() {
        Err(api.error("gossip is encrypted, but the keyring lists no key"))
    } else {
        Ok(keys)
    }
}

pub(super) async fn gossip_keys(agents: &Agents, both: &[Description; 2]) -> Result<Outcome, ApiError> {
    match both.each_ref().map(Description::encrypts_gossip) {
        [false, _] => return Ok(Outcome::Absent("Consul does not encrypt gossip")),
        [true, false] => {
            let problem = "Consul encrypts gossip, but Tidings does not; give Tidings a gossip key";
            return Ok(Outcome::compared("whether gossip is encrypted", [problem.to_owned()]));
        }
        [true, true] => {}
    }
    if !both[System::Consul as usize].config.server {
        return Ok(Outcome::Incomplete(
            "only Consul's servers list the keys, so run this on a server too".to_owned(),
        ));
    }
    if let Some(outcome) = lacks_permission(agents, Resource::Keyring) {
        return Ok(outcome);
    }
    let datacenter = &agents.setup.datacenter;
    let (old, new) =
        (read_keys(&agents.consul, datacenter).await?, read_keys(&agents.tidings, datacenter).await?);
    let extra = new.difference(&old).count();
    let problem = (extra > 0).then(|| {
        format!(
            "Tidings accepts gossip keys that Consul has retired or never had ({extra} of {}). Compare `tidings keys \
             -list` with `consul keyring -list`, and rotate them out. If Tidings has its own keys on purpose, pass \
             -skip=gossip-keys",
            new.len()
        )
    });
    Ok(Outcome::compared(format!("Consul has {}, and Tidings has {}", old.len(), new.len()), problem))
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Health {
    failure_tolerance: usize,
    #[serde(deserialize_with = "nullable")]
    servers: Vec<Server>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Server {
    voter: bool,
}

async fn read_health(api: &Api) -> Result<Health, ApiError> {
    // An unhealthy cluster sends its report with status 429, which is not a rate limit here.
    let reply = api.request_once(Method::GET, HEALTH, String::new()).await?;
    match reply.json() {
        Ok(health) => Ok(health),
        Err(_) => api.get(HEALTH).await,
    }
}

pub(super) async fn failure_tolerance(agents: &Agents) -> Result<Outcome, ApiError> {
    if let Some(outcome) = lacks_permission(agents, Resource::Operator) {
        return Ok(outcome);
    }
    let consul = read_health(&agents.consul).await?;
    // A Consul server that is down right now must not lower the bar.
    let voters = consul.servers.iter().filter(|server| server.voter).count();
    let old = consul.failure_tolerance.max(voters.saturating_sub(1) / 2);
    let new = match read_health(&agents.tidings).await {
        Ok(health) => health.failure_tolerance,
        // The store is not replicated by Tidings.
        Err(error) if error.status == Some(StatusCode::NOT_FOUND) => {
            match agents.tidings.get::<StoreStatus>("control/store-status").await?.kind {
                StoreKind::Etcd => {
                    return Ok(Outcome::Incomplete("Tidings does not know etcd's members".to_owned()));
                }
                StoreKind::None => {
                    return Ok(Outcome::Incomplete("the Tidings cluster has no store".to_owned()));
                }
                StoreKind::Memory | StoreKind::Single | StoreKind::Replicated => 0,
            }
        }
        Err(error) => return Err(error),
    };
    let problem = (new < old).then(|| {
        format!(
            "Consul's servers tolerate {old} failed {}, but the Tidings store tolerates {new}; see `tidings store \
             status` and `tidings doctor`",
            if old == 1 { "host" } else { "hosts" }
        )
    });
    Ok(Outcome::compared(format!("Consul tolerates {old}, and Tidings tolerates {new}"), problem))
}
