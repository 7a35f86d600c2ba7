//! What a member publishes through its handle: services, checks and properties.

use tidings_core::Command;
use tidings_core::registry::command::RegistryCommand;

use super::Handle;
use crate::error::Error;

impl Handle {
    /// Registers or deregisters a service or a check, or reports health. All members see the change in
    /// [`registry`](Self::registry), where [`registry.enabled`](tidings_core::config::Registry::enabled) is set.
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
    /// [`CommandError::Registry`](tidings_core::CommandError::Registry) with what was wrong.
    pub async fn register(&self, command: RegistryCommand) -> Result<(), Error> {
        self.done(Command::Registry(Box::new(command))).await
    }

    /// Sets a property of this member: state that it replicates to all members with a
    /// [registry](tidings_core::config::Registry::enabled). They receive [`Event::Property`](tidings_core::Event::Property).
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
    /// The registry is off, or the property is too large.
    pub async fn set_property(&self, key: impl Into<String>, value: impl Into<String>) -> Result<(), Error> {
        self.done(Command::SetProperty { key: key.into(), value: Some(value.into()) }).await
    }

    /// Deletes a property of this member.
    ///
    /// # Errors
    /// As for [`set_property`](Self::set_property).
    pub async fn delete_property(&self, key: impl Into<String>) -> Result<(), Error> {
        self.done(Command::SetProperty { key: key.into(), value: None }).await
    }

    /// A property of any member, as far as it has been replicated to this one. Never waits.
    #[must_use]
    pub fn property(&self, member: &str, key: &str) -> Option<String> {
        self.shared.views.load().1.property(member, key).map(str::to_owned)
    }
}
