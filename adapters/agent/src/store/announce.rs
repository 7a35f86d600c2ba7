//! Which agent has the store: it says so itself, in the catalog, where all see it.
//!
//! The instance is one that only the agent itself can announce (`registry.reserved`), and that counts only where it is
//! an agent's own record about itself. An agent that has failed still has its store; one that has left takes it along.

use std::collections::BTreeSet;

use tidings_core::registry::command::RegistryCommand;
use tidings_core::registry::service::{Service, Text};
use tidings_tokio::{Error, Handle};

use crate::catalog::LiveCatalog;

/// Name and ID of the instance.
pub(crate) const SERVICE: &str = "tidings-store";
/// The entry of its meta data that has the ID of the store.
const ID: &str = "store";

/// Tells all that this agent has the store with this ID, or none.
///
/// # Errors
/// It could not be registered.
pub(crate) async fn tell(node: &Handle, store: Option<&str>) -> Result<(), Error> {
    let service = store.map(|id| Service {
        name: SERVICE.into(),
        meta: [(ID.into(), id.into())].into(),
        ..Service::default()
    });
    node.register(RegistryCommand::Announce { id: SERVICE.into(), service }).await
}

/// The agents that have a store, by name. This one is among them if it announces its own.
pub(super) fn holders(directory: &LiveCatalog, announces: bool) -> BTreeSet<Text> {
    let view = directory.node().view();
    let me = &*directory.node().config().name;
    let catalog = directory.catalog();
    let others = catalog.service(SERVICE).filter_map(|instance| {
        let key = instance.shown.record().key();
        // Older agents let anybody register anything, and answer no requests.
        let counts = key.owner == key.node
            && *key.id == *SERVICE
            && *key.owner != *me
            && view.get(&key.owner).is_some_and(|member| member.identity().takes_requests());
        counts.then(|| key.owner.clone())
    });
    others.chain(announces.then(|| me.into())).collect()
}
