//! Keeps what is registered in step with the services and checks of the configuration files.
//!
//! What was registered over HTTP stays, unless a file defines the same ID, which then stands. With a
//! data directory a later run knows what came from files: it stands in a file of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidings_core::registry::check::CheckSpec;
use tidings_core::registry::command::{RegistryCommand, RegistryError};
use tidings_core::registry::service::{Service, Text};
use tidings_core::{CommandError, Config};
use tidings_tokio::Error;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::error::{Refused, ServicesError};
use crate::catalog::LiveCatalog;
use crate::config::Defined;
use crate::errors::FileError;
use crate::files;

/// Registrations under way at a time: they reach the disk together.
const TOGETHER: usize = 256;
/// The file in the data directory that tells what came from files.
const FILE_NAME: &str = "from-files.json";

/// What of the files is registered.
pub(super) struct ConfigServices {
    directory: LiveCatalog,
    path: Option<PathBuf>,
    state: Mutex<State>,
}

struct State {
    current: Arc<Defined>,
    /// What an earlier run may have registered from files, and this one has not looked at yet.
    earlier: Vec<Defined>,
    /// What stands in the data directory.
    noted: String,
}

/// What is registered here at a moment.
struct Registered {
    services: BTreeMap<Text, Service>,
    checks: BTreeMap<Text, CheckSpec>,
}

impl ConfigServices {
    /// Over a running node; what an earlier run left is read from its data directory.
    pub(super) fn new(directory: LiveCatalog, data_dir: Option<&Path>) -> Self {
        let path = data_dir.map(|dir| dir.join(FILE_NAME));
        let text = path.as_ref().and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
        let state = State { current: Arc::default(), earlier: Defined::parse_each(&text), noted: text };
        ConfigServices { directory, path, state: Mutex::new(state) }
    }

    /// Registers what is defined and not there or different, and removes what was defined and is no
    /// more.
    ///
    /// # Errors
    /// What could not be done; then all is as it was, as far as that can be done.
    pub(super) async fn apply(&self, wanted: &Arc<Defined>) -> Result<(), ServicesError> {
        let mut state = self.state.lock().await;
        if state.earlier.is_empty() && state.current.is_empty() && wanted.is_empty() {
            return Ok(());
        }
        let before = state.current.clone();
        let known: Vec<&Defined> = state.earlier.iter().chain([&*before]).collect();
        self.check(&known, wanted).await?;
        let after = Defined::render([&**wanted]);
        if state.noted != after {
            // First it is noted what may come from files from now on: whenever this process ends, a later one
            // knows at least that much.
            let all = state.earlier.iter().chain([&*before, &**wanted]);
            state.noted = self.note(Defined::render(all)).await?;
        }
        let mut known: Vec<&Defined> = state.earlier.iter().collect();
        known.push(&before);
        if let Err(refused) = self.change(&known, wanted).await {
            let undo = self.change(&[&**wanted], &before).await.err().map(Box::new);
            return Err(ServicesError::Refused { refused, undo });
        }
        if state.noted != after
            && let Ok(noted) = self.note(after).await
        {
            // Else it tells more than needed, which does no harm.
            state.noted = noted;
        }
        (state.current, state.earlier) = (wanted.clone(), Vec::new());
        Ok(())
    }

    /// Finds what the registry would refuse, before anything changes.
    async fn check(&self, known: &[&Defined], wanted: &Defined) -> Result<(), ServicesError> {
        let mut there = self.registered().await;
        let elsewhere =
            self.directory.own_records().saturating_sub(there.services.len() + there.checks.len());
        let mut removed = BTreeSet::new();
        for (_, command) in obsolete(known, wanted, &there) {
            match command {
                RegistryCommand::Deregister(id) => _ = removed.insert(id),
                RegistryCommand::DeregisterCheck(id) => _ = there.checks.remove(&id),
                _ => {}
            }
        }
        there.services.retain(|id, _| !removed.contains(id) && !wanted.services.contains_key(id));
        there
            .checks
            .retain(|id, check| !removed.contains(&check.service_id) && !wanted.checks.contains_key(id));
        let others = elsewhere + there.services.len() + there.checks.len();
        let config = self.directory.node().config();
        let first = problems(config, wanted, others, |id| there.services.contains_key(id)).next();
        first.map_or(Ok(()), Err)
    }

    async fn note(&self, text: String) -> Result<String, FileError> {
        if let Some(path) = self.path.clone() {
            files::replace(path, text.clone()).await?;
        }
        Ok(text)
    }

    /// Makes of what is registered what is wanted. What is there of `known` came from files.
    async fn change(&self, known: &[&Defined], wanted: &Defined) -> Result<(), Refused> {
        let there = self.registered().await;
        self.ask_all(obsolete(known, wanted, &there)).await?;
        // With an instance go its checks, which may be wanted.
        let there = self.registered().await;
        self.ask_all(missing(wanted, &there)).await
    }

    async fn registered(&self) -> Registered {
        self.directory.refresh();
        let node = self.directory.node();
        let checks = node.inspect(|node| node.checks().map(|it| (**it.spec).clone()).collect::<Vec<_>>());
        let checks = checks.await.unwrap_or_default();
        let catalog = self.directory.catalog();
        let services = catalog.node(&node.config().name).into_iter().flat_map(|node| node.services());
        let services = services.filter_map(|it| Some((it.id().clone(), it.record().service()?.clone())));
        Registered {
            services: services.collect(),
            checks: checks.into_iter().map(|spec| (spec.id.clone(), spec)).collect(),
        }
    }

    async fn ask_all(&self, commands: Vec<(String, RegistryCommand)>) -> Result<(), Refused> {
        let mut under_way = JoinSet::new();
        let mut first_error = None;
        let mut commands = commands.into_iter().fuse();
        loop {
            while under_way.len() < TOGETHER
                && let Some((what, command)) = commands.next()
            {
                let node = self.directory.node().clone();
                under_way.spawn(async move {
                    node.register(command).await.map_err(|error| Refused { what, error })
                });
            }
            match under_way.join_next().await {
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
        self.directory.refresh();
        first_error.map_or(Ok(()), Err)
    }
}

/// What came from files, is as it stood there, and stands there no more.
fn obsolete(known: &[&Defined], wanted: &Defined, there: &Registered) -> Vec<(String, RegistryCommand)> {
    let mut commands = BTreeMap::new();
    for known in known {
        for (id, service) in &known.services {
            if !wanted.services.contains_key(id) && there.services.get(id) == Some(service) {
                commands.insert(format!("service \"{id}\""), RegistryCommand::Deregister(id.clone()));
            }
        }
        for (id, check) in &known.checks {
            // How much of its output was kept the settings of that run said, too.
            let is_it =
                |it: &CheckSpec| same(&CheckSpec { output_max: check.output_max, ..it.clone() }, check);
            if !wanted.checks.contains_key(id) && there.checks.get(id).is_some_and(is_it) {
                commands.insert(format!("check \"{id}\""), RegistryCommand::DeregisterCheck(id.clone()));
            }
        }
    }
    commands.into_iter().collect()
}

/// Why the registry would refuse definitions. Beside them the agent owns so many `others`, among which `has_service` finds
/// instances.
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
fn missing(defined: &Defined, there: &Registered) -> Vec<(String, RegistryCommand)> {
    let mut commands: Vec<_> = defined.commands().collect();
    commands.retain_mut(|(_, command)| match command {
        RegistryCommand::Register { id, service, checks, .. } => {
            checks.retain(|check| !is_there(check, there));
            there.services.get(id) != Some(service) || !checks.is_empty()
        }
        RegistryCommand::RegisterCheck(check) => !is_there(check, there),
        _ => true,
    });
    commands
}

fn is_there(check: &CheckSpec, there: &Registered) -> bool {
    there.checks.get(&check.id).is_some_and(|it| same(it, check))
}

/// Whether two checks are the same but for the state they begin in, which a restart changes.
fn same(a: &CheckSpec, b: &CheckSpec) -> bool {
    let without = |it: &CheckSpec| CheckSpec { status: None, ..it.clone() };
    without(a) == without(b)
}
