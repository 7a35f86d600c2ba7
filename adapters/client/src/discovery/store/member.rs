//! A store backed by a Tidings node embedded in your process, for service discovery without a separate agent.

use std::fmt;
use std::str::FromStr as _;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use http::{Method, Uri};
use tidings_core::CommandError;
use tidings_core::registry::catalog::{self, Catalog};
use tidings_core::registry::check::{CheckSpec, Health, Probe};
use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::registry::record::{Key, Kind, Record};
use tidings_core::registry::service::Service;
use tidings_net::http::Client;
use tidings_tokio::Handle;
use tokio::time::{Instant, timeout_at};

use super::agent::instance_key::{InstanceKey, own_id};
use super::{Boxed, Lease, Store, Version};
use crate::discovery::error::Error;
use crate::discovery::instance::{DEFAULT_DEREGISTER_AFTER, Instance};

/// How long a read waits for a change.
const WAIT: Duration = Duration::from_secs(55);
/// Time-out and response size limit of a health probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const ANSWER_MAX: usize = 64 << 10;

/// A [`Store`] that uses the service registry of a Tidings [node](Handle) in this process. Registrations are visible to
/// all cluster members that enable the registry, including agents.
///
/// An instance's host defaults to the node's address. Leader elections are not supported. The store holds a handle to
/// the node, so dropping your other handles does not stop the node.
///
/// ```
/// use tidings_client::discovery::{Discovery, Registration, store::member::Member};
/// use tidings_core::Config;
/// use tidings_tokio::{Options, spawn};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let mut config = Config::local("a", "127.0.0.1:0".parse()?);
/// config.registry.enabled = true;
/// let discovery = Discovery::with_store(Member::new(spawn(config, Options::default())?));
///
/// let web = discovery.register(Registration::new("web", 80))?;
/// web.accepted().await?;
/// assert_eq!(discovery.list("web").await?.available()[0].addr(), "127.0.0.1:80");
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Member {
    node: Handle,
    catalog: Arc<Mutex<Catalog>>,
    /// Serialises registrations, so that none takes an ID between check and write.
    putting: Arc<tokio::sync::Mutex<()>>,
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Member").field(&self.node.config().name).finish()
    }
}

impl Member {
    /// Creates a store backed by `node`, whose configuration must set
    /// [`registry.enabled`](tidings_core::config::Registry::enabled).
    #[must_use]
    pub fn new(node: Handle) -> Member {
        Member { node, catalog: Arc::new(Mutex::new(Catalog::new(1))), putting: Arc::default() }
    }

    fn name(&self) -> String {
        format!("member://{}", self.node.config().name)
    }

    /// Calls a function with the node's current catalog.
    fn inspect<T>(&self, inspect: impl FnOnce(&Catalog) -> T) -> Result<T, Error> {
        if !self.node.config().registry.enabled {
            let words = format!(
                "the service catalog is disabled on node {:?}: set `registry.enabled`",
                self.node.config().name
            );
            return Err(Error::Unsupported(words));
        }
        if self.node.changes().has_changed().is_err() {
            return Err(self.stopped());
        }
        let mut catalog = self.catalog.lock().unwrap_or_else(PoisonError::into_inner);
        catalog.update(&self.node.view(), self.node.registry().records());
        Ok(inspect(&catalog))
    }

    async fn command(&self, command: RegistryCommand) -> Result<(), Error> {
        self.node.register(command).await.map_err(|error| match error {
            tidings_tokio::Error::Command(CommandError::Registry(
                RegistryError::UnknownCheck(_) | RegistryError::NotTtl(_),
            )) => Error::Gone,
            tidings_tokio::Error::Command(error) => Error::refused(self.name(), error.to_string()),
            _ => self.stopped(),
        })
    }

    fn stopped(&self) -> Error {
        Error::unreachable(self.name(), "the node has been shut down")
    }

    /// The service whose instance has this ID on the node.
    fn holder(&self, id: &str) -> Option<String> {
        let owner: Arc<str> = self.node.config().name.as_str().into();
        let key = Key { owner: owner.clone(), node: owner, kind: Kind::Service, id: id.into() };
        self.node.registry().get(&key).and_then(Record::service).map(|service| service.name.to_string())
    }

    /// Whether the check of a registration is there.
    fn has_check(&self, instance_key: &InstanceKey) -> bool {
        let owner: Arc<str> = self.node.config().name.as_str().into();
        let key =
            Key { owner: owner.clone(), node: owner, kind: Kind::Check, id: instance_key.check().into() };
        self.node.registry().get(&key).is_some()
    }

    async fn register(&self, instance: &Instance, ttl: Duration) -> Result<Lease, Error> {
        let _guard = self.putting.lock().await;
        // A prefixed ID stays prefixed, or the instance would appear twice.
        let moved = InstanceKey::of(instance, true);
        let is_taken = self.holder(&instance.id).is_some_and(|holder| holder != instance.service);
        let has_moved = self.holder(&moved.id).is_some();
        let instance_key = if is_taken || has_moved { moved } else { InstanceKey::of(instance, false) };
        let text = |text: &String| Arc::from(text.as_str());
        let service = Service {
            name: text(&instance.service),
            tags: instance.tags.iter().map(text).collect(),
            meta: instance.attributes.iter().map(|(key, value)| (text(key), text(value))).collect(),
            address: text(&instance.host),
            port: instance.port.into(),
            weights: instance.weights,
            ..Service::default()
        };
        let check = CheckSpec {
            id: instance_key.check().into(),
            name: "alive".into(),
            status: Some(Health::Passing),
            probe: Probe::Ttl(ttl),
            deregister_after: instance.deregister_after.unwrap_or(DEFAULT_DEREGISTER_AFTER),
            ..CheckSpec::default()
        };
        let (id, checks) = (text(&instance_key.id), vec![check]);
        let mut changes = self.node.changes();
        self.command(RegistryCommand::Register { id, service, checks, replace_checks: true }).await?;
        // The next registration has to see that the ID is taken.
        while self.holder(&instance_key.id).is_none() {
            changes.changed().await.map_err(|_| self.stopped())?;
        }
        self.inspect(|_| ())?;
        let url = instance.health_url.as_deref().unwrap_or_default();
        Ok(Lease::new(format!("{url} {}", instance_key.lease())))
    }

    /// Probes this program's health, as an agent does, so that it turns critical if it runs but stops answering.
    async fn probe(&self, url: &str) -> Result<(), Error> {
        let failed = |reason: String| {
            Error::unreachable(self.name(), format!("health check of {url} failed: {reason}"))
        };
        let uri = Uri::from_str(url).map_err(|error| failed(error.to_string()))?;
        let client =
            Client::new(uri.authority().map(ToString::to_string).unwrap_or_default(), None, ANSWER_MAX);
        let reply = client
            .send(Method::GET, uri.path(), "", PROBE_TIMEOUT)
            .await
            .map_err(|it| failed(it.to_string()))?;
        if reply.status.is_success() { Ok(()) } else { Err(failed(reply.status.to_string())) }
    }

    async fn follow(&self, service: &str, after: Option<Version>) -> Result<(Vec<Instance>, Version), Error> {
        let end = Instant::now() + WAIT;
        let mut changes = self.node.changes();
        loop {
            let is_over = Instant::now() >= end;
            let found = self.inspect(|catalog| {
                let version = Version(catalog.service_index(service));
                let is_ready = is_over || after != Some(version);
                is_ready.then(|| (catalog.service(service).map(|it| instance(&it)).collect(), version))
            })?;
            if let Some(found) = found {
                return Ok(found);
            }
            if let Ok(Err(_)) = timeout_at(end, changes.changed()).await {
                return Err(self.stopped());
            }
        }
    }

    fn own(&self) -> Result<Vec<Instance>, Error> {
        self.inspect(|catalog| {
            let node = catalog.node(&self.node.config().name);
            let shown = node.into_iter().flat_map(|node| node.services().map(move |shown| (node, shown)));
            let found = shown.filter_map(|(node, shown)| {
                Some(instance(&catalog::Instance { node, shown, service: shown.record().service()? }))
            });
            found.collect()
        })
    }
}

/// An instance as the catalog has it.
fn instance(found: &catalog::Instance<'_>) -> Instance {
    let service = found.service;
    let port = u16::try_from(service.port).unwrap_or(0);
    let id = own_id(&service.name, found.shown.id().to_string());
    let pairs = service.meta.iter();
    Instance {
        node: Some(found.node.name().to_string()),
        attributes: pairs.map(|(key, value)| (key.to_string(), value.to_string())).collect(),
        tags: service.tags.iter().map(ToString::to_string).collect(),
        health: found.health(),
        weights: service.weights,
        created: found.shown.record().registered_at(),
        ..Instance::new(&*service.name, id, found.address(), port)
    }
}

/// The health URL and the instance key in a lease.
fn parts(lease: &Lease) -> Result<(&str, InstanceKey), Error> {
    let (url, instance_key) = lease.as_str().split_once(' ').ok_or(Error::Gone)?;
    Ok((url, InstanceKey::parse(instance_key)?))
}

impl Store for Member {
    fn put<'a>(&'a self, instance: &'a Instance, ttl: Duration) -> Boxed<'a, Lease> {
        Box::pin(self.register(instance, ttl))
    }

    fn keep<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let (url, instance_key) = parts(lease)?;
            if !url.is_empty() {
                self.probe(url).await?;
            }
            let (check, status) = (instance_key.check().into(), Health::Passing);
            match self.command(RegistryCommand::Report { check, status, output: String::new() }).await {
                Err(Error::Gone) if self.holder(&instance_key.id) == Some(instance_key.service) => {
                    Err(Error::Replaced)
                }
                reported => reported,
            }
        })
    }

    fn remove<'a>(&'a self, lease: &'a Lease) -> Boxed<'a, ()> {
        Box::pin(async {
            let (_, instance_key) = parts(lease)?;
            if !self.has_check(&instance_key) {
                return Ok(());
            }
            self.command(RegistryCommand::Deregister(instance_key.id.into())).await
        })
    }

    fn read<'a>(&'a self, service: &'a str, after: Option<Version>) -> Boxed<'a, (Vec<Instance>, Version)> {
        Box::pin(self.follow(service, after))
    }

    fn services(&self) -> Boxed<'_, Vec<String>> {
        Box::pin(async {
            self.inspect(|catalog| catalog.services().keys().map(ToString::to_string).collect())
        })
    }

    fn next_seed(&self) -> Option<u64> {
        Some(self.node.next_seed())
    }

    fn is_agent(&self) -> bool {
        true
    }

    fn address(&self) -> Option<String> {
        Some(self.node.advertised().to_string())
    }

    fn local(&self) -> Option<Boxed<'_, Vec<Instance>>> {
        Some(Box::pin(async { self.own() }))
    }
}
