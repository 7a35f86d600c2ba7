//! Service instances, each of which is one registration of a service on a node.

use alloc::boxed::Box;
use alloc::sync::Arc;

/// An immutable, reference-counted string that records can share.
pub type Text = Arc<str>;

/// Key-value pairs with unique keys, sorted by key.
pub type Meta = Box<[(Text, Text)]>;

/// One instance of a service, registered on a node. The instance's ID is stored separately, in
/// [`Key::id`](super::record::Key::id).
///
/// Limits (`core/docs/registry.md#limits`) are checked when the instance is registered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// The name that clients use to look up the service.
    pub name: Text,
    /// Tags that clients can filter instances by.
    pub tags: Box<[Text]>,
    /// User-defined metadata, as key-value pairs sorted by key.
    pub meta: Meta,
    /// The instance's hostname or IP address. If empty, the node's address is used.
    pub address: Text,
    /// The port number. As in Consul, its range is not validated.
    pub port: i64,
    /// Additional addresses, as (name, address) pairs sorted by name.
    pub tagged_addresses: Box<[(Text, Address)]>,
    /// The share of the load that the instance should get.
    pub weights: Weights,
    /// Consul's `EnableTagOverride` flag. If it is set, a [catalog write](super::command::RegistryCommand::Write) changes
    /// only the instance's tags. As in Consul, the flag has no effect on an external node.
    pub enable_tag_override: bool,
}

/// An address and a port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Address {
    /// A host name or address.
    pub address: Text,
    /// The port number. As in Consul, its range is not validated.
    pub port: i64,
}

/// The relative load-balancing weights of a service instance, depending on its health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Weights {
    /// The weight while the instance is passing, from 1 to 65,535, default 1.
    pub passing: u16,
    /// The weight while the instance has warning status, from 0 to 65,535, default 1.
    pub warning: u16,
}

impl Default for Weights {
    fn default() -> Self {
        Weights { passing: 1, warning: 1 }
    }
}
