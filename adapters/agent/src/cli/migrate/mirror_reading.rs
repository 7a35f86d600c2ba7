//! Reads the two agents for the mirror, and interprets what has changed between two readings.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Deserialize;
use tidings_agent_command::connection::web::part;
use tokio::time::Instant;

use super::api::{Api, ApiError, System, nullable};
use super::instance::{Check, Instance, Registrations};

/// How long an agent that restarts or reloads gets to register its own services again.
pub(super) const SETTLE_TIME: Duration = Duration::from_secs(2);

/// What each agent has, indexed by [`System`]. An unreachable agent has `None`.
pub(super) type Reading = [Option<Registrations>; 2];

pub(super) async fn read(api: &Api) -> Result<Registrations, ApiError> {
    let instances = api.get("agent/services").await?;
    let checks: BTreeMap<String, Check> = api.get("agent/checks").await?;
    Ok(Registrations::new(instances, checks.into_values()))
}

/// Whether an instance is defined in the configuration files, which both agents read.
pub(super) async fn is_configured(tidings: &Api, id: &str) -> Result<bool, ApiError> {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Identity {
        debug_config: Files,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Files {
        services: Vec<Instance>,
    }
    let identity: Identity = tidings.get("agent/self").await?;
    Ok(identity.debug_config.services.iter().any(|it| it.id == id))
}

/// Finds the copies that a native registration has replaced.
#[derive(Default)]
pub(super) struct Copies([BTreeSet<String>; 2]);

impl Copies {
    pub(super) fn insert(&mut self, system: System, id: &str) {
        self.0[system as usize].insert(id.to_owned());
    }

    /// The instances that were copies in the previous reading, or still have a copy's check. A registration may remove that
    /// check, and a restarted mirror has no previous reading.
    pub(super) fn replaced(&mut self, system: System, now: &Registrations) -> Vec<String> {
        let (copies, natives): (Vec<_>, Vec<_>) = now.instances.iter().partition(|(_, it)| it.is_copy());
        let copies = copies.into_iter().map(|(id, _)| id.clone()).collect();
        let before = std::mem::replace(&mut self.0[system as usize], copies);
        let was_copy = |id: &&String| before.contains(*id) || now.mirrored_health(id).is_some();
        natives.into_iter().map(|(id, _)| id).filter(was_copy).cloned().collect()
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Entry {
    Instance(String),
    Check(String),
}

fn entries(registered: &Registrations) -> BTreeSet<Entry> {
    let checks = registered.all_checks().map(|check| Entry::Check(check.id.clone()));
    registered.instances.keys().cloned().map(Entry::Instance).chain(checks).collect()
}

/// Tells a deregistration from a reload, during which Consul's agent drops all its services and checks and adds them again.
/// Only a deregistration reaches Consul's catalog.
pub(super) struct ReloadGuard {
    node: String,
    /// The entries of the last complete reading.
    known: BTreeSet<Entry>,
    incomplete_since: Option<Instant>,
}

impl ReloadGuard {
    pub(super) const fn new(node: String) -> ReloadGuard {
        ReloadGuard { node, known: BTreeSet::new(), incomplete_since: None }
    }

    /// Returns false, for up to [`SETTLE_TIME`], while the agent has lost something that the catalog may still have.
    pub(super) async fn is_complete(&mut self, consul: &Api, reading: &Registrations) -> bool {
        let present = entries(reading);
        if !self.known.is_subset(&present)
            && self.incomplete_since.get_or_insert_with(Instant::now).elapsed() < SETTLE_TIME
        {
            let Ok(catalog) = self.catalog(consul).await else { return false };
            if self.known.difference(&present).any(|lost| catalog.contains(lost)) {
                return false;
            }
        }
        (self.known, self.incomplete_since) = (present, None);
        true
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.incomplete_since.is_some()
    }

    async fn catalog(&self, consul: &Api) -> Result<BTreeSet<Entry>, ApiError> {
        #[derive(Default, Deserialize)]
        struct Listing {
            #[serde(rename = "Services", deserialize_with = "nullable")]
            instances: BTreeMap<String, Instance>,
        }
        let node = part(&self.node);
        let listing: Option<Listing> = consul.get(&format!("catalog/node/{node}?stale")).await?;
        let checks = consul.list::<Check>(&format!("health/node/{node}?stale")).await?;
        Ok(entries(&Registrations::new(listing.unwrap_or_default().instances, checks)))
    }
}
