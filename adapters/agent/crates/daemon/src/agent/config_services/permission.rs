//! Holds back the services in configuration files that ACLs do not allow (`adapters/agent/docs/access.md#services-in-files`).
//!
//! As in Consul, a token is needed to publish an instance, but not to keep it. An upgrade, an outage of the store or an
//! expired token therefore never removes one.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tidings_agent_access::{Credentials, Gate, Identity, Level, Resource, Scope};
use tidings_agent_api::control_api::Operator;
use tidings_agent_api::control_api::examine::local::LocalState;
use tidings_agent_catalog::LiveCatalog;
use tidings_agent_config::{Defined, DefinitionKind, RegistryConfig, StoreConfig};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::util::quote::Quoted;
use tidings_core::registry::record::{Key, Kind, Record};
use tidings_core::registry::service::Text;
use tokio::sync::{Mutex, Notify};
use tokio::time::sleep;

use super::{ConfigServices, ServicesError};

/// The interval at which tokens are checked again. A cached token costs no request.
const INTERVAL: Duration = Duration::from_secs(1);

pub(in crate::agent) struct PermittedServices {
    services: ConfigServices,
    gate: Gate,
    local: Arc<LocalState>,
    /// Without a data directory, every instance looks new after a restart, so tokens are only reported.
    enforces_tokens: bool,
    /// All definitions, and those among them that are held back.
    state: Mutex<(Arc<Defined>, Withheld)>,
    reloaded: Notify,
}

type Withheld = BTreeSet<(DefinitionKind, Text)>;

impl PermittedServices {
    pub(in crate::agent) fn new(catalog: LiveCatalog, config: &RegistryConfig, operator: &Operator) -> Self {
        PermittedServices {
            services: ConfigServices::new(catalog, config.data_dir.as_deref()),
            gate: operator.control.gate().clone(),
            local: Arc::clone(&operator.local),
            enforces_tokens: config.data_dir.is_some() || config.store == Some(StoreConfig::Memory),
            state: Mutex::default(),
            reloaded: Notify::new(),
        }
    }

    /// Applies what is allowed now, without waiting for the store. [`follow`](Self::follow) adds the rest.
    pub(in crate::agent) async fn apply(&self, defined: &Arc<Defined>) -> Result<(), ServicesError> {
        let mut state = self.state.lock().await;
        let (withheld, _) = self.decide(defined);
        if !withheld.is_empty() {
            self.services.validate(defined).await?;
        }
        self.services.apply(&without(defined, &withheld)).await?;
        *state = (Arc::clone(defined), withheld);
        self.reloaded.notify_one();
        Ok(())
    }

    /// Registers definitions as they become allowed, until it is aborted.
    pub(in crate::agent) async fn follow(self: Arc<Self>) {
        loop {
            if self.check_tokens().await {
                self.reloaded.notified().await;
            }
            // A reload makes the first check itself.
            sleep(INTERVAL).await;
        }
    }

    /// Registers what has become allowed, and reports the rest. Returns whether only a reload can change the result.
    pub(in crate::agent) async fn check_tokens(&self) -> bool {
        let proofs = Vec::from_iter(self.state.lock().await.0.tokens().values().copied());
        self.gate.prefetch(proofs).await;
        let mut state = self.state.lock().await;
        let (withheld, mut problems) = self.decide(&state.0);
        if !state.1.is_subset(&withheld) {
            match self.services.apply(&without(&state.0, &withheld)).await {
                Ok(()) => state.1 = withheld,
                Err(error) => _ = problems.insert(format!("Cannot register the services in files: {error}")),
            }
        }
        self.report(problems);
        state.0.tokens().is_empty() && state.1.is_empty()
    }

    fn report(&self, problems: BTreeSet<String>) {
        let mut reported = lock(&self.local.service_tokens);
        problems.difference(&reported).for_each(|it| self.gate.log().warn("access", format_args!("{it}")));
        *reported = problems;
    }

    /// What must be held back, and what the operator should know.
    fn decide(&self, defined: &Defined) -> (Withheld, BTreeSet<String>) {
        let (mut withheld, mut problems) = (Withheld::new(), BTreeSet::new());
        let is_new = |id: &Text| self.service_name(id) != defined.services.get(id).map(|it| it.name.clone());
        if self.gate.refuses_discovery() {
            let services = defined.services.keys().filter(|id| is_new(id));
            withheld.extend(services.map(|id| (DefinitionKind::Service, id.clone())));
            let checks = defined
                .checks
                .values()
                .filter(|it| it.service_id.is_empty() && self.record(Kind::Check, &it.id).is_none());
            withheld.extend(checks.map(|it| (DefinitionKind::Check, it.id.clone())));
        }
        for ((kind, id), proof) in defined.tokens() {
            let caller = self.gate.identify_for(
                Credentials { identity: Identity::Proof(*proof), from: None },
                Scope::Discovery,
            );
            let (what, instance) = match kind {
                DefinitionKind::Service => ("service", Some(id)),
                DefinitionKind::Check => ("check", defined.checks.get(id).map(|it| &it.service_id)),
            };
            let name = instance.and_then(|id| {
                defined.services.get(id).map(|it| it.name.clone()).or_else(|| self.service_name(id))
            });
            let (resource, name) = match &name {
                Some(name) => (Resource::Service, &**name),
                None => (Resource::Node, &*self.services.catalog.node().config().name),
            };
            if caller.may(Level::Write, resource, name) {
                continue;
            }
            // A check is never held back by itself, because its instance would look healthy.
            let is_withheld = self.enforces_tokens
                && caller.is_enforced()
                && *kind == DefinitionKind::Service
                && is_new(id);
            withheld.extend(is_withheld.then(|| (*kind, id.clone())));
            let why = match (caller.token(), caller.unavailable()) {
                (Some(_), _) => format!("lacks {}:write on {}", resource.as_str(), Quoted(name)),
                (None, None) => "is unknown, revoked or expired".to_owned(),
                (None, Some(_)) if is_withheld => "cannot be checked without the store".to_owned(),
                (None, Some(_)) => continue,
            };
            let state = if is_withheld { "not registered, because" } else { "registered, although" };
            problems.insert(format!("The {what} {} is {state} its token {why}", Quoted(id)));
        }
        (withheld, problems)
    }

    fn record(&self, kind: Kind, id: &Text) -> Option<Record> {
        let node = self.services.catalog.node();
        let name = Text::from(&*node.config().name);
        node.registry().get(&Key { owner: name.clone(), node: name, kind, id: id.clone() }).cloned()
    }

    /// The service of an instance that is registered on this agent.
    fn service_name(&self, id: &Text) -> Option<Text> {
        Some(self.record(Kind::Service, id)?.service()?.name.clone())
    }
}

fn without(defined: &Arc<Defined>, withheld: &Withheld) -> Arc<Defined> {
    let mut allowed = Arc::clone(defined);
    if !withheld.is_empty() {
        let is_allowed = |kind, id: &Text| !withheld.contains(&(kind, id.clone()));
        let Defined { services, checks, .. } = Arc::make_mut(&mut allowed);
        services.retain(|id, _| is_allowed(DefinitionKind::Service, id));
        checks.retain(|id, it| {
            is_allowed(DefinitionKind::Check, id) && is_allowed(DefinitionKind::Service, &it.service_id)
        });
    }
    allowed
}
