//! The catalog: the view of the registry in which clients look up nodes, instances and checks. An *instance* is one
//! registration of a service on a node. An *external node* runs no agent; the agent that registered it is its *owner*.
//!
//! [`Catalog::update`] brings the catalog up to date with the member list and the registry's records. The catalog then
//! lists:
//!
//! - Every member that has not left. Each has the built-in check `serfHealth`, which is critical if it has failed.
//! - Every external node that has an owner, or is waiting for another agent to replace a departed owner. If two agents
//!   register the same external node, all agents show the later registration.
//!
//! If an instance is unhealthy, but the check that says so has not arrived, the catalog lists a placeholder check with the
//! ID `_pending_checks:<instance>`. An instance therefore never passes because of a missing check.
//!
//! The catalog's *index* is a version number that increases with each change. Every entry records the indexes of its
//! creation and last change, so that clients can wait for changes (`adapters/agent/docs/http.md#blocking-queries`).

mod addresses;
mod index;
mod placeholders;
mod update;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use core::net::{IpAddr, SocketAddr};

use smallvec::SmallVec;

use super::check::{Check, Health};
use super::node::NodeInfo;
use super::record::{Entry, Kind, LentKey, Record};
use super::service::{Service, Text};
use crate::collections::btree::{Map, Set, Value};
use crate::collections::trie::Trie;
use crate::interface::view::View;
use crate::members::member::{Member, Status};

use addresses::AddressIndex;
use index::{HasSortKey, Sorted, find};
pub use update::Changes;

/// A service instance or health check in the catalog, with the catalog indexes (version numbers) at which it was
/// created and last changed.
#[derive(Clone, Debug, PartialEq)]
pub struct CatalogEntry {
    record: Record,
    /// The [catalog index](Catalog::index) (version number) at which the record was created.
    pub created: u64,
    /// The [catalog index](Catalog::index) (version number) of the record's last change.
    pub modified: u64,
}

#[doc(hidden)]
#[deprecated(note = "renamed to `CatalogEntry`")]
pub type Shown = CatalogEntry;

impl CatalogEntry {
    /// Returns the registry record that describes the service instance or check.
    #[must_use]
    pub const fn record(&self) -> &Record {
        &self.record
    }

    /// Returns the instance's or check's ID.
    #[must_use]
    pub fn id(&self) -> &Text {
        &self.record.key().id
    }
}

/// A node in the catalog: either a cluster member, or an external node, which runs no agent and is registered by a
/// member.
#[derive(Clone, Debug)]
pub struct Node {
    name: Text,
    member: Option<Member>,
    /// What each agent has registered about the node. Only the first of them is shown.
    claims: SmallVec<[Claim; 1]>,
    shown: bool,
    /// The address under which look-ups find the node.
    indexed_addr: Option<IpAddr>,
    /// The [catalog index](Catalog::index) (version number) at which the node was created.
    pub created: u64,
    /// The [catalog index](Catalog::index) (version number) of the last change of the node's address, metadata or
    /// membership.
    pub modified: u64,
    /// The [catalog index](Catalog::index) (version number) at which the node's membership status last changed.
    pub status_modified: u64,
    /// The [catalog index](Catalog::index) (version number) of the last change of the node, or of an instance or check
    /// on it.
    pub touched: u64,
}

/// What one agent has registered about a node.
#[derive(Clone, Debug)]
struct Claim {
    owner: Text,
    info: Option<Record>,
    services: Set<Sorted<CatalogEntry>>,
    checks: Set<Sorted<CatalogEntry>>,
    /// Whether `checks` has ever held a placeholder.
    had_placeholders: bool,
}

static NO_ENTRIES: Set<Sorted<CatalogEntry>> = Set::new();

fn checks_of<'a>(
    all: &'a Set<Sorted<CatalogEntry>>,
    service_id: &'a str,
) -> impl Iterator<Item = &'a CatalogEntry> {
    let checks =
        all.iter_after(|it| !service_id.is_empty() && it.0.sort_key()[1] < service_id).map(|(it, ())| &it.0);
    checks.take_while(move |shown| shown.sort_key()[1] == service_id)
}

impl Node {
    /// Returns the node's name.
    #[must_use]
    pub const fn name(&self) -> &Text {
        &self.name
    }

    /// Returns the node's entry in the member list, or `None` for an external node.
    #[must_use]
    pub const fn member(&self) -> Option<&Member> {
        self.member.as_ref()
    }

    /// Returns the node's registered details, such as its ID and metadata, if it has any.
    #[must_use]
    pub fn info(&self) -> Option<&NodeInfo> {
        self.claims.first()?.info.as_ref()?.node()
    }

    /// Returns the name of the only agent that may change this node's catalog entries. For a cluster member, that is
    /// the member itself. For an external node, it is the agent that registered the node or later took it over. If that
    /// agent is gone and none has taken over yet, returns a placeholder that is not the name of any member.
    #[must_use]
    pub fn owner(&self) -> &Text {
        let owner = self.claims.first().map(|claim| &claim.owner);
        owner.filter(|owner| !owner.is_empty()).unwrap_or(&self.name)
    }

    /// Returns the node's gossip address, or `None` for an external node.
    #[must_use]
    pub fn gossip_addr(&self) -> Option<SocketAddr> {
        self.member.as_ref().map(Member::addr)
    }

    /// Returns the status of the built-in `serfHealth` check: critical if the member has failed, and passing otherwise.
    /// Returns `None` for an external node.
    #[must_use]
    pub fn membership(&self) -> Option<Health> {
        let status = self.member.as_ref()?.status();
        Some(if status == Status::Failed { Health::Critical } else { Health::Passing })
    }

    /// Iterates over the service instances on this node, sorted by ID.
    pub fn services(&self) -> impl Iterator<Item = &CatalogEntry> {
        self.claims.first().into_iter().flat_map(|claim| claim.services.keys()).map(|it| &it.0)
    }

    /// Returns the service instance with this ID, if the node has one.
    #[must_use]
    pub fn service(&self, id: &str) -> Option<&CatalogEntry> {
        self.claims.first()?.service(id)
    }

    /// Iterates over the node-level checks, then the checks of the node's service instances. Omits the built-in
    /// liveness check, `serfHealth`.
    pub fn checks(&self) -> impl Iterator<Item = &CatalogEntry> {
        self.claims.first().into_iter().flat_map(|claim| claim.checks.keys()).map(|it| &it.0)
    }

    /// Iterates over the checks of the given service instance. An empty `service_id` selects the node-level checks,
    /// except the built-in liveness check `serfHealth`.
    pub fn checks_of<'a>(&'a self, service_id: &'a str) -> impl Iterator<Item = &'a CatalogEntry> {
        checks_of(self.claims.first().map_or(&NO_ENTRIES, |claim| &claim.checks), service_id)
    }

    /// Returns the worst status among the node-level checks, including the built-in liveness check, `serfHealth`.
    #[must_use]
    pub fn health(&self) -> Health {
        let checks = self.checks_of("").filter_map(|shown| shown.record.check());
        let worst = checks.map(|check| check.status).max().unwrap_or(Health::Passing);
        worst.max(self.membership().unwrap_or(Health::Passing))
    }
}

impl Claim {
    fn new(owner: Text) -> Self {
        Claim { owner, info: None, services: Set::new(), checks: Set::new(), had_placeholders: false }
    }

    fn service(&self, id: &str) -> Option<&CatalogEntry> {
        let (found, ()) = self.services.get_key_value::<Sorted<dyn HasSortKey>>(&Sorted(["", id, ""]))?;
        Some(&found.0)
    }

    fn checks_of<'a>(&'a self, service_id: &'a str) -> impl Iterator<Item = &'a CatalogEntry> {
        checks_of(&self.checks, service_id)
    }

    fn is_empty(&self) -> bool {
        self.info.is_none() && self.services.is_empty() && self.checks.is_empty()
    }
}

/// A service instance, together with the node that it runs on.
#[derive(Clone, Copy, Debug)]
pub struct Instance<'a> {
    /// The node that the instance runs on.
    pub node: &'a Node,
    /// The instance's catalog entry, with its ID and the catalog versions at which it was created and last changed.
    pub shown: &'a CatalogEntry,
    /// The instance's service name, address, port and other registered details.
    pub service: &'a Service,
}

impl<'a> Instance<'a> {
    fn of(catalog: &'a Catalog, entry: &Arc<Entry>) -> Option<Self> {
        let node = catalog.node(&entry.key.node)?;
        let shown = find(&node.claims.first()?.services, entry)?;
        Some(Instance { node, shown, service: shown.record.service()? })
    }

    /// Iterates over the checks that affect this instance: the node-level checks except the built-in liveness check
    /// `serfHealth`, then the instance's checks.
    pub fn checks(&self) -> impl Iterator<Item = &'a CatalogEntry> + use<'a> {
        let node = self.node;
        node.checks_of("").chain(node.checks_of(self.shown.id()))
    }

    /// Returns the worst status among the instance's checks and the node-level checks, including the built-in liveness
    /// check, `serfHealth`.
    #[must_use]
    pub fn health(&self) -> Health {
        let own = self.node.checks_of(self.shown.id()).filter_map(|shown| shown.record.check());
        own.map(|check| check.status).max().unwrap_or(Health::Passing).max(self.node.health())
    }

    /// Returns the instance's address, or its node's address if the instance was registered without one.
    #[must_use]
    pub fn address(&self) -> String {
        use alloc::string::ToString;

        if !self.service.address.is_empty() {
            return self.service.address.to_string();
        }
        match (self.node.gossip_addr(), self.node.info()) {
            (Some(addr), _) => addr.ip().to_string(),
            (None, Some(info)) => info.address.to_string(),
            (None, None) => String::new(),
        }
    }
}

/// The instances of a service.
#[derive(Clone, Debug, Default)]
struct ServiceIndex {
    instances: Set<Sorted<Arc<Entry>>>,
    modified: u64,
}

impl Value for ServiceIndex {}

/// A searchable view of the nodes, service instances and health checks that an agent knows. A clone takes constant
/// time, so it can serve as a snapshot.
#[derive(Clone, Debug)]
pub struct Catalog {
    view: View,
    records: Trie<Record>,
    index: u64,
    nodes: Map<Text, Arc<Node>>,
    /// Instances by lower-case service name.
    services: Map<Text, ServiceIndex>,
    /// The external nodes of each agent.
    external_nodes: Map<Text, Set<Text>>,
    /// Every check shown, by its status.
    by_health: [Set<Sorted<Arc<Entry>>>; 3],
    addresses: AddressIndex,
    /// The [catalog index](Catalog::index) (version number) at which a service last lost its last instance.
    removed: u64,
    nodes_modified: u64,
    services_modified: u64,
    checks_modified: u64,
}

impl Catalog {
    /// Creates an empty catalog whose [index](Self::index) (version number) starts at `start`. Pass the wall-clock time
    /// in milliseconds, so that the index grows across restarts and is similar at all agents.
    #[must_use]
    pub fn new(start: u64) -> Self {
        let index = start.max(1);
        Catalog {
            view: View::default(),
            records: Trie::new(),
            index,
            nodes: Map::new(),
            services: Map::new(),
            external_nodes: Map::new(),
            by_health: [const { Set::new() }; 3],
            addresses: AddressIndex::default(),
            removed: index,
            nodes_modified: index,
            services_modified: index,
            checks_modified: index,
        }
    }

    /// Returns the catalog's current index: a version number that increases with each change and is never 0.
    #[must_use]
    pub const fn index(&self) -> u64 {
        self.index
    }

    /// A node's check, other than `serfHealth`. Runs in logarithmic time.
    #[doc(hidden)]
    #[must_use]
    pub fn check(&self, node: &Node, id: &str) -> Option<&Check> {
        let key = LentKey { owner: &node.claims.first()?.owner, node: &node.name, kind: Kind::Check, id };
        self.find(key)?.check()
    }

    fn find(&self, key: LentKey<'_>) -> Option<&Record> {
        self.records.get_by(key.hash(self.view.hash_seed()), |it| it.lent().cmp(&key))
    }

    /// Returns the [catalog index](Self::index) (version number) at which a node was last added, removed or changed.
    #[must_use]
    pub const fn nodes_index(&self) -> u64 {
        self.nodes_modified
    }

    /// Returns the [catalog index](Self::index) (version number) at which an instance was last added, removed or
    /// changed.
    #[must_use]
    pub const fn services_index(&self) -> u64 {
        self.services_modified
    }

    /// Returns the [catalog index](Self::index) (version number) at which a check was last added, removed or changed.
    #[must_use]
    pub const fn checks_index(&self) -> u64 {
        self.checks_modified
    }

    /// Returns the [catalog index](Self::index) (version number) of the last change to the named service's instances,
    /// their nodes or their checks.
    ///
    /// The catalog forgets a service once it has no instances. For an unknown service, returns the index at which the
    /// catalog last forgot any service, so that a client waiting for changes still notices a removal.
    #[must_use]
    pub fn service_index(&self, name: &str) -> u64 {
        self.services.get(&*lower(name)).map_or(self.removed, |named| named.modified)
    }

    /// Returns the [catalog index](Self::index) (version number) at which the named node, or an instance or check on
    /// it, last changed. For an unknown node, returns [`nodes_index`](Self::nodes_index).
    #[must_use]
    pub fn node_index(&self, name: &str) -> u64 {
        self.node(name).map_or(self.nodes_modified, |node| node.touched)
    }

    /// Iterates over all nodes, sorted by name.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values().map(|node| &**node).filter(|node| node.shown)
    }

    /// Returns the node with this name, or `None` if there is none.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.get(name).map(|node| &**node).filter(|node| node.shown)
    }

    /// Returns the instances of a service, sorted by node and ID. The name is case-insensitive.
    pub fn service(&self, name: &str) -> impl Iterator<Item = Instance<'_>> {
        let named = self.services.get(&*lower(name));
        let instances = named.into_iter().flat_map(|named| named.instances.keys());
        instances.filter_map(|it| Instance::of(self, &it.0))
    }

    /// The number of instances of a service. Runs in logarithmic time.
    #[doc(hidden)]
    #[must_use]
    pub fn instance_count(&self, name: &str) -> usize {
        self.services.get(&*lower(name)).map_or(0, |named| named.instances.len())
    }

    /// The number of members and records. Runs in constant time.
    #[doc(hidden)]
    #[must_use]
    pub fn size(&self) -> usize {
        self.view.all().len() + self.records.len()
    }

    /// Returns the names of all services, each with the tags of its instances.
    #[must_use]
    pub fn services(&self) -> BTreeMap<&Text, BTreeSet<&Text>> {
        let mut all: BTreeMap<&Text, BTreeSet<&Text>> = BTreeMap::new();
        for it in self.services.values().flat_map(|named| named.instances.keys()) {
            let Some(instance) = Instance::of(self, &it.0) else { continue };
            all.entry(&instance.service.name).or_default().extend(&instance.service.tags);
        }
        all
    }

    /// Iterates over all checks with this status, sorted by node. Omits the built-in liveness check, `serfHealth`.
    pub fn checks_with_status(&self, health: Health) -> impl Iterator<Item = (&Node, &CatalogEntry)> {
        self.by_health[health as usize].keys().filter_map(|Sorted(entry)| {
            let node = self.node(&entry.key.node)?;
            Some((node, find(&node.claims.first()?.checks, entry)?))
        })
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `checks_with_status`")]
    pub fn checks_faring(&self, health: Health) -> impl Iterator<Item = (&Node, &CatalogEntry)> {
        self.checks_with_status(health)
    }

    /// Returns the number of instances of all services.
    #[must_use]
    pub fn instances(&self) -> usize {
        self.services.values().map(|named| named.instances.len()).sum()
    }
}

/// The form of a service's name in which it is looked up.
fn lower(name: &str) -> Text {
    if name.chars().any(char::is_uppercase) { name.to_lowercase().as_str().into() } else { name.into() }
}
