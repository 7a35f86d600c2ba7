//! What a member publishes through its handle: services, checks and properties.

use tidings_core::Command;
use tidings_core::registry::command::RegistryCommand;

use super::Handle;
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
    /// Fails if the registry is disabled or the property is too large.
    pub async fn set_property(&self, key: impl Into<String>, value: impl Into<String>) -> Result<(), Error> {
        self.done(Command::SetProperty { key: key.into(), value: Some(value.into()) }).await
    }

    /// Deletes a property of this member.
    ///
    /// # Errors
    /// The same errors as [`set_property`](Self::set_property).
    pub async fn delete_property(&self, key: impl Into<String>) -> Result<(), Error> {
        self.done(Command::SetProperty { key: key.into(), value: None }).await
    }

    /// Returns this node's copy of a member's property, without blocking. Returns `None` if the property is not set or
    /// has not been replicated to this node yet.
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<String> {
        self.shared.views.load().1.property(member, key).map(str::to_owned)
    }
}
