//! The agent that hosts the store announces it as an instance in the catalog.
//!
//! The instance is reserved (`registry.reserved`), and counts only as an agent's record about itself. A failed agent still
//! counts as the host; one that has left does not.

use std::collections::BTreeSet;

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
/// The metadata key by which an agent with rules announces that it judges forwarded requests, and its values.
const ACCESS: &str = "access";
const MODES: [(Mode, &str); 2] = [(Mode::Trial, "trial"), (Mode::Enforced, "enforced")];

/// The instances by which agents announce a role. Clients can neither register nor list them.
pub(crate) const RESERVED: [&str; 2] = [SERVICE, GATEWAY_SERVICE];

pub(crate) fn is_reserved(name: &str) -> bool {
    RESERVED.contains(&name)
}

/// Announces that this agent hosts the store with this ID, or none.
///
/// # Errors
/// It could not be registered.
pub(crate) async fn publish(node: &Handle, store: Option<&str>, mode: Mode) -> Result<(), Error> {
    let access = MODES.iter().filter(|it| it.0 == mode).map(|(_, word)| (ACCESS.into(), (*word).into()));
    let service = store.map(|id| Service {
        name: SERVICE.into(),
        meta: access.chain([(ID.into(), id.into())]).collect(),
        ..Service::default()
    });
    node.register(RegistryCommand::Announce { id: SERVICE.into(), service }).await
}

/// How far the agent with the store judges forwarded requests.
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
