//! The agent that hosts the store announces it as an instance in the catalog.
//!
//! The instance is reserved (`registry.reserved`), and counts only as an agent's record about itself. A failed agent still
//! announces its store; one that has left does not. All replicas of a store announce the same ID. `tracker` decides
//! which announced store is used.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, SecondsFormat, Utc};
use tidings_agent_access::{Mode, announced_mode};
use tidings_agent_catalog::LiveCatalog;
use tidings_core::Status;
use tidings_core::federation::GATEWAY_SERVICE;
use tidings_core::registry::ETCD_PROPERTY;
use tidings_core::registry::catalog::Node;
use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::{Service, Text};
use tidings_replica::{Advert, StoreName};
use tidings_tokio::{Error, Handle};

pub use crate::statement::SERVICE;
use crate::statement::{Statement, Statements};

/// The metadata key of the store's ID.
const ID: &str = "store";
/// The metadata key of the IDs that the store had before a conversion or a recovery, separated by commas.
const PREDECESSORS: &str = "predecessors";
/// The metadata by which a replica differs from the host of a single store.
const REPLICA: (&str, &str) = ("replicated", "true");
/// Characters of an ID, which is a UUID.
const ID_LEN: usize = 36;
/// The metadata by which a host announces that it stays a member when a signal stops it. Release 0.2.0 leaves instead.
const STAYS: (&str, &str) = ("on_stop", "stay");
/// The metadata key of the time at which a signal stopped the host.
const STOPPED: &str = "stopped";
/// The metadata key of [`HostedStore::renames`].
const RENAMES: &str = "renames";
/// The metadata key by which an agent with rules announces that it authorizes forwarded requests, and its values.
const ACCESS: &str = "access";
const MODES: [(Mode, &str); 2] = [(Mode::Trial, "trial"), (Mode::Enforced, "enforced")];

/// The instances by which agents announce a role. Clients can neither register nor list them.
pub const RESERVED: [&str; 2] = [SERVICE, GATEWAY_SERVICE];

pub fn is_reserved(name: &str) -> bool {
    RESERVED.contains(&name)
}

/// The store that this agent holds for the cluster, alone or as a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HostedStore {
    pub id: String,
    /// The stores that it was converted or recovered from, newest first.
    pub predecessors: Vec<String>,
    pub is_replicated: bool,
    /// How often the host of a single store has started with this data directory under a new node name.
    pub renames: u64,
}

impl HostedStore {
    /// `None` for a spare.
    pub(crate) fn of_replica(advert: &Advert) -> Option<HostedStore> {
        let StoreName { id, predecessors } = advert.store.clone()?;
        Some(HostedStore { id, predecessors, is_replicated: true, renames: 0 })
    }
}

/// A store as its host announces it. For a replicated store, the host is the first replica by name, and its status is
/// alive if that of any replica is.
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
    pub(crate) predecessors: Vec<String>,
    /// Sorted by name. Empty for a single store.
    pub(crate) replicas: Vec<String>,
    /// The host's node ID, which identifies its data directory. Empty if it is unknown.
    pub(crate) node_id: String,
    /// See [`HostedStore::renames`]. `None` for a replica, and for versions up to 0.4.0.
    pub(crate) renames: Option<u64>,
}

impl Announcement {
    /// Whether this is the store with this ID, or has taken over its data.
    pub(super) fn continues(&self, id: &str) -> bool {
        self.id == id || self.predecessors.iter().any(|it| it == id)
    }

    /// Whether this is a single store whose host is down, and whose data directory has since started as `other`.
    fn is_former_name_of(&self, other: &Announcement) -> bool {
        let is_same_directory = !self.node_id.is_empty() && self.node_id == other.node_id;
        let is_later = match self.id == other.id {
            true => other.renames.unwrap_or(0) > self.renames.unwrap_or(0),
            false => other.continues(&self.id),
        };
        self.replicas.is_empty() && !self.is_live() && is_same_directory && is_later
    }

    /// Whether the host is running, as far as this agent knows.
    pub(super) fn is_live(&self) -> bool {
        self.status == Status::Alive && self.stopped.is_none()
    }

    pub(super) fn hosts(&self) -> &[String] {
        if self.replicas.is_empty() { std::slice::from_ref(&self.host) } else { &self.replicas }
    }
}

/// Announces that this agent hosts this store, or none. `stopped`: the agent is about to exit.
///
/// # Errors
/// It could not be registered.
pub async fn publish(
    node: &Handle,
    store: Option<&HostedStore>,
    mode: Mode,
    stopped: Option<DateTime<Utc>>,
) -> Result<(), Error> {
    let access = MODES.iter().filter(|it| it.0 == mode).map(|(_, word)| (ACCESS, *word));
    let stopped = stopped.map(|time| time.to_rfc3339_opts(SecondsFormat::Secs, true));
    let predecessors = store.map(|store| store.predecessors.join(",")).unwrap_or_default();
    let renames = store.filter(|store| !store.is_replicated).map(|store| store.renames.to_string());
    let service = store.map(|store| {
        let meta = access
            .chain([if store.is_replicated { REPLICA } else { STAYS }])
            .chain(stopped.as_deref().map(|time| (STOPPED, time)))
            .chain((!predecessors.is_empty()).then_some((PREDECESSORS, &*predecessors)))
            .chain(renames.as_deref().map(|count| (RENAMES, count)))
            .chain([(ID, &*store.id)]);
        let meta =
            BTreeMap::from_iter(meta).into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        Service { name: SERVICE.into(), meta, ..Service::default() }
    });
    node.register(RegistryCommand::Announce { id: SERVICE.into(), service }).await
}

/// All announced stores, sorted by host. The former names of a renamed host are left out. If there are
/// `verified` statements, they replace the gossiped ones.
pub(super) fn all(
    catalog: &LiveCatalog,
    own: Option<&HostedStore>,
    verified: Option<&Statements>,
) -> Vec<Announcement> {
    let (mut hosts, view) = (holders(catalog, own.is_some()), catalog.node().view());
    hosts.extend(verified.into_iter().flatten().map(|(name, _)| name.as_str().into()));
    let catalog = catalog.snapshot();
    let read = |host: &Text| {
        let replicas = |is_replicated: bool| Vec::from_iter(is_replicated.then(|| host.to_string()));
        let info = catalog.node(host).and_then(|node| node.info());
        let statement = verified.and_then(|all| all.get(&**host));
        let node_id = statement.map(|it| &*it.node_id).or(info.map(|info| &*info.id)).unwrap_or_default();
        let node_id = node_id.chars().take(ID_LEN).collect();
        if let Some(own) = own.filter(|_| **host == *view.local_name()) {
            return Some(Announcement {
                id: own.id.clone(),
                host: host.to_string(),
                status: Status::Alive,
                stopped: None,
                stays: !own.is_replicated,
                predecessors: own.predecessors.clone(),
                replicas: replicas(own.is_replicated),
                node_id,
                renames: (!own.is_replicated).then_some(own.renames),
            });
        }
        let service = catalog.node(host).and_then(|node| node.service(SERVICE)?.record().service());
        let is_announced =
            if verified.is_some() { statement?.announcement.is_some() } else { service.is_some() };
        if !is_announced {
            return None;
        }
        let gossiped =
            |name: &str| service?.meta.iter().find(|(key, _)| **key == *name).map(|(_, value)| &**value);
        let meta = |name: &str| statement.map_or_else(|| gossiped(name), |it| it.meta(name));
        Some(Announcement {
            id: meta(ID).unwrap_or_default().chars().take(ID_LEN).collect(),
            host: host.to_string(),
            status: view.get(host).map(|member| member.status()).filter(|it| *it != Status::Left)?,
            // A host that has stopped cannot be asked.
            stopped: gossiped(STOPPED).and_then(|time| time.parse().ok()),
            stays: meta(STAYS.0) == Some(STAYS.1),
            predecessors: meta(PREDECESSORS)
                .iter()
                .flat_map(|ids| ids.split(','))
                .map(str::to_owned)
                .collect(),
            replicas: replicas(meta(REPLICA.0) == Some(REPLICA.1)),
            node_id,
            renames: meta(RENAMES).and_then(|count| count.parse().ok()),
        })
    };
    let announced: Vec<Announcement> = hosts.iter().filter_map(read).collect();
    let current = announced.iter().filter(|it| !announced.iter().any(|other| it.is_former_name_of(other)));
    let mut stores: Vec<Announcement> = Vec::new();
    for store in current.cloned() {
        let is_same = |it: &&mut Announcement| it.id == store.id && !it.replicas.is_empty();
        match stores.iter_mut().find(is_same).filter(|_| !store.replicas.is_empty()) {
            Some(first) => {
                first.status = if store.status == Status::Alive { Status::Alive } else { first.status };
                first.replicas.push(store.host);
            }
            None => stores.push(store),
        }
    }
    stores
}

/// Whether a member announces a single store.
pub(crate) fn is_single_host(node: &Node) -> bool {
    node.service(SERVICE).is_some() && !is_replica(node)
}

pub fn is_replica(node: &Node) -> bool {
    let service = node.service(SERVICE).and_then(|it| it.record().service());
    service.is_some_and(|it| it.meta.iter().any(|(key, value)| (&**key, &**value) == REPLICA))
}

/// The live servers in Consul mode, sorted by name.
pub(super) fn live_servers(catalog: &LiveCatalog) -> Vec<String> {
    let (view, catalog) = (catalog.node().view(), catalog.snapshot());
    let nodes = catalog.service("consul").map(|instance| instance.shown.record().key().node.to_string());
    let is_alive = |name: &String| view.get(name).is_some_and(|it| it.status() == Status::Alive);
    nodes.filter(is_alive).collect::<BTreeSet<_>>().into_iter().collect()
}

/// A member that announces a store, even if it has left. Runs in time proportional to the size of the registry.
pub(super) fn any_host(node: &Handle) -> Option<String> {
    let (view, registry) = (node.view(), node.registry());
    let mut keys =
        registry.records().iter().filter(|record| record.service().is_some()).map(|record| record.key());
    let is_other_member = |name: &str| name != view.local_name() && view.get(name).is_some();
    keys.find(|key| *key.id == *SERVICE && key.owner == key.node && is_other_member(&key.owner))
        .map(|key| key.owner.to_string())
}

/// Whether a live agent announces that it keeps its store in etcd.
pub fn any_uses_etcd(node: &Handle) -> bool {
    let (view, registry) = (node.view(), node.registry());
    view.iter()
        .any(|it| it.status() == Status::Alive && registry.property(it.name(), ETCD_PROPERTY).is_some())
}

/// How far the agent with the store authorizes forwarded requests.
pub(super) fn mode_of(catalog: &LiveCatalog, holder: &str) -> Mode {
    let snapshot = catalog.snapshot();
    let Some(service) = snapshot.node(holder).and_then(|node| node.service(SERVICE)?.record().service())
    else {
        // A `-dev` agent has no instance.
        return announced_mode(&catalog.node().registry(), holder).unwrap_or(Mode::Off);
    };
    let word = service.meta.iter().find(|(key, _)| **key == *ACCESS);
    mode_named(word.map(|(_, word)| &**word))
}

/// The same, by a server's own statement.
pub(super) fn mode_in(statement: &Statement) -> Mode {
    mode_named(statement.meta(ACCESS))
}

fn mode_named(word: Option<&str>) -> Mode {
    MODES.iter().find(|it| Some(it.1) == word).map_or(Mode::Off, |(mode, _)| *mode)
}

/// The agents that have a store, by name. This one is among them if it announces its own.
pub(crate) fn holders(catalog: &LiveCatalog, announces: bool) -> BTreeSet<Text> {
    let view = catalog.node().view();
    let me = &*catalog.node().config().name;
    let catalog = catalog.snapshot();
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

/// The start of a store's ID, for messages.
pub fn short_id(id: &str) -> String {
    tidings_agent_runtime::util::quote::EscapedText(&id.chars().take(8).collect::<String>()).to_string()
}
