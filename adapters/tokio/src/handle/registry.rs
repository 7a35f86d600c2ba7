//! What a member publishes through its handle: services, checks and properties.

use std::time::Duration;

use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::{Command, CommandError};

use super::Handle;
use super::properties::PropertyWatch;
use crate::error::Error;

impl Handle {
    /// Registers or deregisters a service or health check, or updates a check's status. Every member that sets
    /// [`registry.enabled`](tidings_core::config::Registry::enabled) sees the change in its
    /// [`registry`](Self::registry).
    ///
    /// ```
    /// use tidings_core::Config;
    /// use tidings_core::registry::catalog::Catalog;
    /// use tidings_core::registry::command::RegistryCommand;
    /// use tidings_core::registry::service::Service;
    /// use tidings_tokio::{Options, spawn};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let mut config = Config::local("a", "127.0.0.1:0".parse()?);
    /// config.registry.enabled = true;
    /// let node = spawn(config, Options::default())?;
    ///
    /// let service = Service { name: "web".into(), port: 80, ..Service::default() };
    /// let id = "web-1".into();
    /// node.register(RegistryCommand::Register { id, service, checks: vec![], replace_checks: false }).await?;
    ///
    /// let mut catalog = Catalog::new(1);
    /// catalog.update(&node.view(), node.registry().records());
    /// let web: Vec<_> = catalog.service("web").map(|instance| instance.address()).collect();
    /// assert_eq!(web, ["127.0.0.1"]);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`CommandError::Registry`](tidings_core::CommandError::Registry) if the registry rejects the command.
    pub async fn register(&self, command: RegistryCommand) -> Result<(), Error> {
        self.done(Command::Registry(Box::new(command))).await
    }

    /// Sets a property of this member. A property is a key-value pair that is replicated to all members that
    /// [enable the registry](tidings_core::config::Registry::enabled). Those members receive an
    /// [`Event::Property`](tidings_core::Event::Property).
    ///
    /// ```
    /// use tidings_core::Config;
    /// use tidings_tokio::{Options, spawn};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let mut config = Config::local("a", "127.0.0.1:0".parse()?);
    /// config.registry.enabled = true;
    /// let node = spawn(config, Options::default())?;
    ///
    /// node.set_property("load", "0.7").await?;
    /// assert_eq!(node.property("a", "load").as_deref(), Some("0.7"));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails if the registry is disabled, the property is too large, or the node has left or lost its name.
    pub async fn set_property(&self, key: impl Into<String>, value: impl Into<String>) -> Result<(), Error> {
        self.done(Command::SetProperty { key: key.into(), value: Some(value.into()) }).await
    }

    /// Sets a property like [`set_property`](Self::set_property), and deletes it after `ttl` unless you set it again. The
    /// property expires on the other members even if this member fails.
    ///
    /// # Errors
    /// Fails like [`set_property`](Self::set_property), and if `ttl` is not between 1 second and 365 days.
    pub async fn set_property_with_ttl(
        &self,
        key: impl Into<String>,
        value: impl Into<String>,
        ttl: Duration,
    ) -> Result<(), Error> {
        self.done(Command::SetPropertyWithTtl { key: key.into(), value: value.into(), ttl }).await
    }

    /// Deletes a key-value pair that this node published with [`set_property`](Self::set_property).
    ///
    /// # Errors
    /// The same errors as [`set_property`](Self::set_property).
    pub async fn delete_property(&self, key: impl Into<String>) -> Result<(), Error> {
        self.done(Command::SetProperty { key: key.into(), value: None }).await
    }

    /// Returns this node's copy of a member's property, without blocking. Returns `None` if the property is not set or
    /// has not been replicated to this node yet.
    ///
    /// Properties are off by default. Unless [`registry.enabled`](tidings_core::config::Registry::enabled) is set on both
    /// members, this method always returns `None`.
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<String> {
        self.shared.views.load().1.property(member, key).map(str::to_owned)
    }

    /// Returns the keys and values of a member's properties whose keys start with `prefix`, sorted by key. The cost is
    /// proportional to the size of the result. To avoid copying the strings, call `list_properties` on the snapshot
    /// that [`registry`](Self::registry) returns.
    #[must_use]
    pub fn list_properties(&self, member: &str, prefix: &str) -> Vec<(String, String)> {
        self.registry()
            .list_properties(member, prefix)
            .map(|(key, value)| (key.into(), value.into()))
            .collect()
    }

    /// Watches all members' properties whose keys start with `prefix`. The watch yields the current properties first,
    /// and then their changes. A slow reader may skip intermediate values, but always gets the latest ones, which
    /// [`subscribe`](Self::subscribe) does not guarantee. Without
    /// [`registry.enabled`](tidings_core::config::Registry::enabled), the watch ends at once, and
    /// [`PropertyWatch::error`] says so.
    ///
    /// ```no_run
    /// # async fn follow(node: tidings_tokio::Handle) {
    /// let mut shards = std::collections::BTreeMap::new();
    /// let mut watch = node.watch_properties("shard/");
    /// while let Some(changes) = watch.next().await {
    ///     for change in changes {
    ///         match change.value {
    ///             Some(value) => shards.insert((change.member, change.key), value),
    ///             None => shards.remove(&(change.member, change.key)),
    ///         };
    ///     }
    /// }
    /// # }
    /// ```
    #[must_use]
    pub fn watch_properties(&self, prefix: impl Into<String>) -> PropertyWatch {
        PropertyWatch {
            prefix: prefix.into(),
            shared: self.shared.clone(),
            changed: self.changes(),
            seen: None,
        }
    }

    /// Returns a number that increases each time the member restarts, or `None` if this node has no registry data from
    /// that member. See [`Node::generation`](tidings_core::Node::generation).
    #[must_use]
    pub fn generation(&self, member: &str) -> Option<u64> {
        let views = self.shared.views.load();
        views.1.generation(&views.0, member)
    }

    /// Returns whether the other members' properties and services have arrived since this node started. See
    /// [`Node::is_synced`](tidings_core::Node::is_synced).
    #[must_use]
    pub fn is_synced(&self) -> bool {
        !self.config().registry.enabled || self.shared.views.load().1.is_synced()
    }

    /// Waits until [`is_synced`](Self::is_synced) is true. Call this after [`seek`](Self::seek) or [`join`](Self::join),
    /// which return before any property has arrived.
    ///
    /// The first member of a cluster waits until a second member joins. If it is its own only seed, it waits just five
    /// probe intervals, in case it has restarted and its cluster finds it.
    ///
    /// Newcomers that reach only each other look like a new cluster, and sync with each other. If you need the data of
    /// a certain member, wait until its [`generation`](Self::generation) or one of its properties appears.
    ///
    /// # Errors
    /// Fails if the registry is disabled, if another live member has this node's name, or if the node stops first.
    pub async fn synced(&self) -> Result<(), Error> {
        if !self.config().registry.enabled {
            return Err(CommandError::Registry(RegistryError::Off).into());
        }
        if self.changes().wait_for(|()| self.is_synced() || self.view().is_duplicate()).await.is_err() {
            return Err(self.ended().await);
        }
        if self.view().is_duplicate() || !self.is_synced() {
            return Err(CommandError::NameTaken { name: self.config().name.clone(), contacted: 0 }.into());
        }
        Ok(())
    }
}
