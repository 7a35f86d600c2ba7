//! Reconciles the registry with the services and checks of the configuration files.
//!
//! HTTP registrations stay, unless a file defines the same ID. The registry records whether a client or a file made
//! each registration. Versions up to 0.3.0 did not, so a manifest in the data directory also lists what the files defined.

mod permission;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::Defined;
use tidings_agent_runtime::threads::inspect_each;
use tidings_agent_runtime::util::errors::FileError;
use tidings_agent_runtime::{files, task};
use tidings_core::registry::check::CheckSpec;
use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::registry::record::Kind;
use tidings_core::registry::service::{Service, Text};
use tidings_core::{CommandError, Config};
use tidings_tokio::Error;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

pub(super) use self::permission::PermittedServices;
use super::error::{Refused, ServicesError};

/// Concurrent registrations, which share disk writes.
const CONCURRENCY: usize = 256;
/// The manifest in the data directory.
const FILE_NAME: &str = "from-files.json";

struct ConfigServices {
    catalog: LiveCatalog,
    path: Option<PathBuf>,
    state: Mutex<State>,
}

struct State {
    current: Arc<Defined>,
    /// Definitions that previous runs may have registered, not yet reconciled.
    earlier: Vec<Defined>,
    /// The manifest's content on disk.
    manifest: String,
}

/// This agent's current registrations.
#[derive(Default)]
struct Registered {
    services: BTreeMap<Text, Service>,
    checks: BTreeMap<Text, CheckSpec>,
    /// The instances and checks that a client has registered last.
    by_client: BTreeSet<(Kind, Text)>,
}

/// The order of registrations.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// These include the node's checks, which also apply to new instances.
    Checks,
    Instances,
    /// Registrations that take a check from another instance, which must get its new checks first.
    Moves,
}

impl Stage {
    fn of(command: &RegistryCommand, registered: &Registered) -> Stage {
        let moves = |new: &CheckSpec| {
            registered.checks.get(&new.id).is_some_and(|old| old.service_id != new.service_id)
        };
        match command {
            RegistryCommand::RegisterCheck(check) if !moves(check) => Stage::Checks,
            RegistryCommand::Register { checks, .. } if !checks.iter().any(moves) => Stage::Instances,
            _ => Stage::Moves,
        }
    }
}

impl ConfigServices {
    /// Reads the previous run's manifest, if there is one.
    fn new(catalog: LiveCatalog, data_dir: Option<&Path>) -> Self {
        let path = data_dir.map(|dir| dir.join(FILE_NAME));
        let text = path.as_ref().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
        let state = State { current: Arc::default(), earlier: Defined::parse_each(&text), manifest: text };
        ConfigServices { catalog, path, state: Mutex::new(state) }
    }

    /// Registers new and changed definitions, and deregisters removed ones.
    ///
    /// # Errors
    /// A step failed. The changes are rolled back as far as possible.
    async fn apply(&self, desired: &Arc<Defined>) -> Result<(), ServicesError> {
        let mut state = self.state.lock().await;
        if state.earlier.is_empty() && state.current.is_empty() && desired.is_empty() {
            return Ok(());
        }
        let before = state.current.clone();
        let known: Vec<&Defined> = state.earlier.iter().chain([&*before]).collect();
        self.check(&known, desired).await?;
        let after = Defined::render([&**desired]);
        if state.manifest != after {
            // Records old and new definitions first, so that after a crash the manifest covers all that may be registered.
            let all = state.earlier.iter().chain([&*before, &**desired]);
            state.manifest = self.write_manifest(Defined::render(all)).await?;
        }
        let mut known: Vec<&Defined> = state.earlier.iter().collect();
        known.push(&before);
        if let Err(refused) = self.change(&known, desired).await {
            let undo = self.change(&[&**desired], &before).await.err().map(Box::new);
            return Err(ServicesError::Refused { refused, undo });
        }
        if state.manifest != after
            && let Ok(manifest) = self.write_manifest(after).await
        {
            // After a failure the manifest lists too much, which is harmless.
            state.manifest = manifest;
        }
        (state.current, state.earlier) = (desired.clone(), Vec::new());
        Ok(())
    }

    /// Whether [`apply`](Self::apply) would accept these definitions.
    async fn validate(&self, desired: &Defined) -> Result<(), ServicesError> {
        let state = self.state.lock().await;
        self.check(&Vec::from_iter(state.earlier.iter().chain([&*state.current])), desired).await
    }

    /// Finds what the registry would refuse, before anything changes.
    async fn check(&self, known: &[&Defined], desired: &Defined) -> Result<(), ServicesError> {
        let mut registered = self.registered().await;
        let elsewhere =
            self.catalog.own_records().saturating_sub(registered.services.len() + registered.checks.len());
        let mut removed = BTreeSet::new();
        for (_, command) in obsolete(known, desired, &registered) {
            match command {
                RegistryCommand::Deregister(id) => _ = removed.insert(id),
                RegistryCommand::DeregisterCheck(id) => _ = registered.checks.remove(&id),
                _ => {}
            }
        }
        registered.services.retain(|id, _| !removed.contains(id) && !desired.services.contains_key(id));
        registered
            .checks
            .retain(|id, check| !removed.contains(&check.service_id) && !desired.checks.contains_key(id));
        let others = elsewhere + registered.services.len() + registered.checks.len();
        let config = self.catalog.node().config();
        let first = problems(config, desired, others, |id| registered.services.contains_key(id)).next();
        first.map_or(Ok(()), Err)
    }

    async fn write_manifest(&self, text: String) -> Result<String, FileError> {
        if let Some(path) = self.path.clone() {
            files::replace(path, text.clone()).await?;
        }
        Ok(text)
    }

    /// Brings the registry to the `desired` state. Registrations that match `known` came from files.
    ///
    /// An instance would look healthy without its checks, so old checks stay until their instance is gone or the new
    /// checks are registered.
    async fn change(&self, known: &[&Defined], desired: &Defined) -> Result<(), Refused> {
        let mut instances = obsolete(known, desired, &self.registered().await);
        instances.retain(|(_, command)| matches!(command, RegistryCommand::Deregister(_)));
        self.execute_all(instances).await?;
        // Deregistering an instance removes its checks, which may still be defined.
        let registered = self.registered().await;
        let old_checks = obsolete(known, desired, &registered);
        match self.register_missing(known, desired, &registered).await {
            Ok(()) => self.execute_all(old_checks).await,
            Err(refused) if lacks_room(&refused) && !old_checks.is_empty() => {
                self.execute_all(old_checks).await?;
                self.register_missing(known, desired, &self.registered().await).await
            }
            Err(refused) => Err(refused),
        }
    }

    async fn register_missing(
        &self,
        known: &[&Defined],
        desired: &Defined,
        registered: &Registered,
    ) -> Result<(), Refused> {
        let mut stages = BTreeMap::<_, Vec<_>>::new();
        for (what, command) in missing(known, desired, registered) {
            stages.entry(Stage::of(&command, registered)).or_default().push((what, command));
        }
        for commands in stages.into_values() {
            self.execute_all(commands).await?;
        }
        Ok(())
    }

    async fn registered(&self) -> Registered {
        self.catalog.catch_up().await;
        let node = self.catalog.node();
        let catalog = self.catalog.snapshot();
        let own = catalog.node(&node.config().name).into_iter();
        let entries = own.flat_map(|node| node.services().chain(node.checks())).cloned().collect();
        let found = inspect_each(node, entries, |node, entry| {
            let kind = entry.record().key().kind;
            let spec = node.check(entry.id()).filter(|_| kind == Kind::Check).map(|it| Arc::clone(it.spec));
            Some((node.is_registered_by_client(kind, entry.id()), spec, entry))
        });
        let mut registered = Registered::default();
        for (is_by_client, spec, entry) in found.await.unwrap_or_default() {
            let (id, record) = (entry.id(), entry.record());
            registered.services.extend(record.service().map(|service| (id.clone(), service.clone())));
            registered.checks.extend(spec.map(|spec| (id.clone(), (*spec).clone())));
            registered.by_client.extend(is_by_client.then(|| (record.key().kind, id.clone())));
        }
        registered
    }

    async fn execute_all(&self, commands: Vec<(String, RegistryCommand)>) -> Result<(), Refused> {
        let mut running = JoinSet::new();
        let mut first_error = None;
        let mut commands = commands.into_iter().fuse();
        loop {
            while running.len() < CONCURRENCY
                && let Some((what, command)) = commands.next()
            {
                let node = self.catalog.node().clone();
                running.spawn(task::boxed(async move {
                    let registers = matches!(
                        command,
                        RegistryCommand::Register { .. } | RegistryCommand::RegisterCheck(_)
                    );
                    match node.register(RegistryCommand::Configured(command.into())).await {
                        // The next start registers it again, so a failing disk need not stop this one.
                        Err(Error::Command(CommandError::Registry(RegistryError::NotKept(_))))
                            if registers =>
                        {
                            Ok(())
                        }
                        result => result.map_err(|error| Refused { what, error }),
                    }
                }));
            }
            match running.join_next().await {
                None => break,
                Some(Ok(Ok(()))) => {}
                Some(Ok(Err(error))) => first_error = first_error.or(Some(error)),
                // A task ends early only with the runtime, and the node with it.
                Some(Err(_)) => {
                    let what = "configuration files".to_owned();
                    first_error = first_error.or(Some(Refused { what, error: Error::Stopped }));
                }
            }
        }
        self.catalog.catch_up().await;
        first_error.map_or(Ok(()), Err)
    }
}

/// Whether removing other records could help. Definitions are validated first, so only a limit or the disk can reject one.
const fn lacks_room(refused: &Refused) -> bool {
    matches!(&refused.error, Error::Command(CommandError::Registry(error)) if !matches!(error, RegistryError::NotKept(_)))
}

/// Deregistrations for definitions that were removed from the files, unless a client has registered them too.
fn obsolete(
    known: &[&Defined],
    desired: &Defined,
    registered: &Registered,
) -> Vec<(String, RegistryCommand)> {
    let mut commands = BTreeMap::new();
    let is_ours = |kind, id: &Text| !registered.by_client.contains(&(kind, id.clone()));
    for known in known {
        for (id, service) in &known.services {
            if !desired.services.contains_key(id)
                && is_ours(Kind::Service, id)
                && registered.services.get(id).is_some_and(|it| matches_definition(it, service))
            {
                commands.insert(format!("service \"{id}\""), RegistryCommand::Deregister(id.clone()));
            }
        }
        for (id, check) in &known.checks {
            // The output limit depended on that run's settings.
            let is_it =
                |it: &CheckSpec| same(&CheckSpec { output_max: check.output_max, ..it.clone() }, check);
            if !desired.checks.contains_key(id)
                && is_ours(Kind::Check, id)
                && registered.checks.get(id).is_some_and(is_it)
            {
                commands.insert(format!("check \"{id}\""), RegistryCommand::DeregisterCheck(id.clone()));
            }
        }
    }
    commands.into_iter().collect()
}

/// Reasons why the registry would refuse definitions. `others` counts the agent's other records, and `has_service` looks up
/// instances among them.
pub(crate) fn problems(
    config: &Config,
    defined: &Defined,
    others: usize,
    has_service: impl Fn(&Text) -> bool,
) -> impl Iterator<Item = ServicesError> {
    let (count, max) =
        (others + defined.services.len() + defined.checks.len(), config.registry.own_records_max);
    let refused = defined.commands().filter_map(move |(what, command)| {
        let error = match &command {
            RegistryCommand::RegisterCheck(CheckSpec { service_id: id, .. })
                if !id.is_empty() && !has_service(id) =>
            {
                RegistryError::NoService(id.to_string())
            }
            command => command.validate(config).err()?,
        };
        let refused = Refused { what, error: Error::Command(CommandError::Registry(error)) };
        Some(ServicesError::Refused { refused, undo: None })
    });
    let is_over = count > max && !defined.is_empty();
    is_over.then_some(ServicesError::TooMany { count, max }).into_iter().chain(refused)
}

/// The instances and checks that are not registered as they are defined.
fn missing(known: &[&Defined], defined: &Defined, registered: &Registered) -> Vec<(String, RegistryCommand)> {
    let known_tags: BTreeSet<_> =
        known.iter().flat_map(|it| &it.services).map(|(id, service)| (id, &service.tags)).collect();
    let mut commands: Vec<_> = defined.commands().collect();
    commands.retain_mut(|(_, command)| match command {
        RegistryCommand::Register { id, service, checks, .. } => {
            // Tags that did not come from a file stay until the file's tags change.
            if let Some(current) = registered.services.get(id)
                && current.enable_tag_override
                && service.enable_tag_override
                && known_tags.contains(&(&*id, &service.tags))
                && !known_tags.contains(&(&*id, &current.tags))
            {
                service.tags.clone_from(&current.tags);
            }
            checks.retain(|check| !is_registered(check, registered));
            registered.services.get(id) != Some(service) || !checks.is_empty()
        }
        RegistryCommand::RegisterCheck(check) => !is_registered(check, registered),
        _ => true,
    });
    commands
}

/// Whether an instance is as a file has defined it, except for tags that the file allows clients to override.
fn matches_definition(service: &Service, defined: &Service) -> bool {
    service == defined
        || defined.enable_tag_override
            && *service == Service { tags: service.tags.clone(), ..defined.clone() }
}

fn is_registered(check: &CheckSpec, registered: &Registered) -> bool {
    registered.checks.get(&check.id).is_some_and(|it| same(it, check))
}

/// Compares two checks except for their initial status, which a restart changes.
fn same(a: &CheckSpec, b: &CheckSpec) -> bool {
    let without = |it: &CheckSpec| CheckSpec { status: None, ..it.clone() };
    without(a) == without(b)
}
