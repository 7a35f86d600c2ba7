//! The agent that hosts the store announces it as an instance in the catalog.
//!
//! The instance is reserved (`registry.reserved`), and counts only as an agent's record about itself. A failed agent still
//! announces its store; one that has left does not. `tracker` decides which announced store is used.

use std::collections::BTreeSet;

use chrono::{DateTime, SecondsFormat, Utc};
use tidings_core::Status;
use tidings_core::federation::GATEWAY_SERVICE;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::{Service, Text};
use tidings_tokio::{Error, Handle};

use crate::access::Mode;
use crate::catalog::LiveCatalog;

/// Name and ID of the instance.
pub(crate) const SERVICE: &str = "tidings-store";
/// The metadata key of the store's ID.
const ID: &str = "store";
/// Characters of an ID, which is a UUID.
const ID_LEN: usize = 36;
/// The metadata by which a host announces that it stays a member when a signal stops it. Release 0.2.0 leaves instead.
const STAYS: (&str, &str) = ("on_stop", "stay");
/// The metadata key of the time at which a signal stopped the host.
const STOPPED: &str = "stopped";
/// The metadata key by which an agent with rules announces that it authorizes forwarded requests, and its values.
const ACCESS: &str = "access";
const MODES: [(Mode, &str); 2] = [(Mode::Trial, "trial"), (Mode::Enforced, "enforced")];

/// The instances by which agents announce a role. Clients can neither register nor list them.
pub(crate) const RESERVED: [&str; 2] = [SERVICE, GATEWAY_SERVICE];

pub(crate) fn is_reserved(name: &str) -> bool {
    RESERVED.contains(&name)
}

/// A store as its host announces it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Announcement {
    pub(crate) id: String,
    pub(crate) host: String,
    /// The host's status as a member.
    pub(crate) status: Status,
    /// When a signal stopped the host, if it has not started since.
    pub(crate) stopped: Option<DateTime<Utc>>,
    /// The host leaves the cluster only on request.
    pub(crate) stays: bool,
}

/// Announces that this agent hosts the store with this ID, or none. `stopped`: the agent is about to exit.
///
/// # Errors
/// It could not be registered.
pub(crate) async fn publish(
    node: &Handle,
    store: Option<&str>,
    mode: Mode,
    stopped: Option<DateTime<Utc>>,
) -> Result<(), Error> {
    let access = MODES.iter().filter(|it| it.0 == mode).map(|(_, word)| (ACCESS, *word));
    let stopped = stopped.map(|time| time.to_rfc3339_opts(SecondsFormat::Secs, true));
    let service = store.map(|id| {
        let meta =
            access.chain([STAYS]).chain(stopped.as_deref().map(|time| (STOPPED, time))).chain([(ID, id)]);
        let meta = meta.map(|(key, value)| (key.into(), value.into())).collect();
        Service { name: SERVICE.into(), meta, ..Service::default() }
    });
    node.register(RegistryCommand::Announce { id: SERVICE.into(), service }).await
}

/// All announced stores, sorted by host. `own_id`: the ID of the store that this agent hosts.
pub(super) fn all(catalog: &LiveCatalog, own_id: Option<&str>) -> Vec<Announcement> {
    let (hosts, view) = (holders(catalog, own_id.is_some()), catalog.node().view());
    let catalog = catalog.catalog();
    let read = |host: &Text| {
        if let Some(id) = own_id.filter(|_| **host == *view.local_name()) {
            let (id, host) = (id.to_owned(), host.to_string());
            return Some(Announcement { id, host, status: Status::Alive, stopped: None, stays: true });
        }
        let service = catalog.node(host)?.service(SERVICE)?.record().service()?;
        let meta =
            |name: &str| service.meta.iter().find(|(key, _)| **key == *name).map(|(_, value)| &**value);
        Some(Announcement {
            id: meta(ID).unwrap_or_default().chars().take(ID_LEN).collect(),
            host: host.to_string(),
            status: view.get(host).map(|member| member.status()).filter(|it| *it != Status::Left)?,
            stopped: meta(STOPPED).and_then(|time| time.parse().ok()),
            stays: meta(STAYS.0) == Some(STAYS.1),
        })
    };
    hosts.iter().filter_map(read).collect()
}

/// How far the agent with the store authorizes forwarded requests.
pub(super) fn mode_of(catalog: &LiveCatalog, holder: &str) -> Mode {
    let catalog = catalog.catalog();
    let service = catalog.node(holder).and_then(|node| node.service(SERVICE)?.record().service());
    let word = service.and_then(|service| service.meta.iter().find(|(key, _)| **key == *ACCESS));
    let mode = word.and_then(|(_, word)| MODES.iter().find(|it| *it.1 == **word));
    mode.map_or(Mode::Off, |(mode, _)| *mode)
}

/// The agents that have a store, by name. This one is among them if it announces its own.
pub(crate) fn holders(catalog: &LiveCatalog, announces: bool) -> BTreeSet<Text> {
    let view = catalog.node().view();
    let me = &*catalog.node().config().name;
    let catalog = catalog.catalog();
    let others = catalog.service(SERVICE).filter_map(|instance| {
        let key = instance.shown.record().key();
        // Older agents do not reserve the name, and answer no forwarded requests.
        let counts = key.owner == key.node
            && *key.id == *SERVICE
            && *key.owner != *me
            && view.get(&key.owner).is_some_and(|member| member.identity().takes_requests());
        counts.then(|| key.owner.clone())
    });
    others.chain(announces.then(|| me.into())).collect()
}
