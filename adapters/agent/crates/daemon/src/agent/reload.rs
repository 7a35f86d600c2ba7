//! Applies a changed configuration to the running agent (`adapters/agent/docs/process.md#reloading`).
//!
//! A reload succeeds only if the agent is afterward at least as protected as the new configuration says. Otherwise it
//! changes nothing, because the rest of that configuration may be safe only together with the missing protection.

use std::sync::Arc;

use tidings_agent_api::control_api::examine::local::Unapplied;
use tidings_agent_api::control_api::revision;
use tidings_agent_config::{
    ConfigError, EncryptionConfig, Flags, LoadedFiles, RegistryConfig, ReloadableConfig, Settings,
    StoreConfig, WatchedFiles, seed_host,
};
use tidings_agent_runtime::log::Console;
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{env, task};
use tidings_core::Command;

use super::auto_reload::AutoReload;
use super::error::ReloadError;
use super::listeners::ListenerChange;
use super::main_loop::MainLoop;
use super::{Agent, protections};

/// A configuration that was read again, and is valid.
struct Reread {
    live: ReloadableConfig,
    registry: RegistryConfig,
    settings: Settings,
    /// The changed keys that take effect only after a restart.
    needs_restart: Vec<&'static str>,
    /// Those of them that restrict access.
    protections: Vec<&'static str>,
}

impl MainLoop<'_> {
    /// Rereads files and flags, and applies the reloadable settings.
    ///
    /// # Errors
    /// The configuration is invalid, or has a protection that needs a restart. Nothing has changed.
    pub(super) async fn reload(
        &mut self,
        agent: &Agent,
        auto_reload: &mut AutoReload,
    ) -> Result<(), ReloadError> {
        self.outputs.out.headline("Reloading configuration...");
        auto_reload.before_reload().await;
        let started = env::now();
        let result = self.apply_all_or_nothing(agent).await;
        // A signal has no response, so `doctor` has to tell.
        *lock(&agent.local.reload_error) = result.as_ref().err().map(ToString::to_string);
        let Reread { mut live, settings, needs_restart, .. } = result.inspect_err(|error| {
            if let Some(hint) = self.outputs.error(error, error.hint()) {
                self.outputs.errors.plain(&hint);
            }
            self.outputs.out.error("Failed to reload configs");
            auto_reload.on_failure();
        })?;
        auto_reload.on_reload(WatchedFiles::new(self.flags, &settings));
        let loaded = LoadedFiles::record(self.flags, &settings, started).await;
        *lock(&agent.local.loaded_files) = loaded;
        let mut unapplied = Unapplied { needs_restart, ..Unapplied::default() };
        if live.encryption != self.live.encryption
            && !encrypt(agent, &self.live.encryption, &live.encryption, &mut unapplied).await
        {
            // The next reload must report it again.
            live.encryption = self.live.encryption.clone();
        }
        let result = agent
            .addresses
            .lock()
            .await
            .update_record(agent.control().node(), Some(&settings.node_meta))
            .await;
        unapplied.ignored.extend(result.err().map(|error| format!("Failed to update 'node_meta': {error}")));
        unapplied.ignored.extend(settings.zone_warning());
        unapplied.ignored.extend(self.replace_tags(agent, &live, &settings).err());
        for warning in unapplied.warnings(&agent.local) {
            self.log.warn("agent", format_args!("{warning}"));
        }
        // These are on the console already. The caller needs them too, because an empty file may have removed services.
        settings
            .warn_of_files(&mut |it| unapplied.ignored.push(it.trim_start_matches("Warning: ").to_owned()));
        match &live.log_level {
            Ok(level) => self.log.set_level(*level),
            Err(error) => {
                self.outputs.out.error(error);
                unapplied.ignored.push(error.clone());
            }
        }
        if let Err(error) = agent.consul.reload(&settings.consul).await {
            unapplied.ignored.push(format!("Failed to keep a copy of Consul's saved tokens: {error}"));
        }
        *lock(&agent.local.unapplied) = unapplied;
        agent.handlers.replace(Arc::clone(&live.handlers));
        self.live = live;
        agent.parts.check_service_tokens().await;
        if settings.consul.is_on && self.config.core.registry.enabled {
            revision::announce_reload(agent.control()).await;
        }
        Ok(())
    }

    /// The part of a reload that can fail.
    async fn apply_all_or_nothing(&mut self, agent: &Agent) -> Result<Reread, ReloadError> {
        let mut next =
            read_again(self.flags.clone(), self.settings.clone(), self.outputs.out.clone()).await?;
        let Reread { live, registry, settings, needs_restart, protections: unapplied } = &mut next;
        let tls = agent.control().store().tls();
        let policy = tls.prepare_reload(&registry.store_tls).map_err(ConfigError::from)?;
        self.config.registry.check_store_key(registry)?;
        let agent_tokens = agent.check_access(&registry.access, &live.encryption, self.config).await?;
        protections::check_gossip_key(agent, &self.live.encryption, &live.encryption, settings.consul.is_on)
            .await?;
        let (socket_mode, has_certificates) =
            (self.config.rpc_socket_mode, agent.local.certificates.get().is_some());
        let mut addresses = agent.addresses.lock().await;
        let listeners = ListenerChange::prepare(
            &addresses.served,
            registry,
            socket_mode,
            has_certificates,
            needs_restart,
        )?;
        unapplied.extend(protections::of_listeners(agent, &addresses.served, registry, needs_restart));
        unapplied.extend(protections::of_store(agent, &self.config.registry, registry));
        if !unapplied.is_empty() {
            return Err(ReloadError::Unprotected { keys: next.protections });
        }
        agent.parts.reload(&self.live, live, registry.http.as_ref(), &self.log).await?;
        tls.install(policy);
        agent.reload_access(&registry.access, agent_tokens, &settings.rpc_auth).await;
        if let (Some(replica), Some(StoreConfig::Replicated(config))) =
            (agent.parts.replica(), &registry.store)
        {
            replica.reload(config);
            // In Consul mode, `store` also decides whether the size follows the number of servers.
            if !settings.consul.is_on {
                replica.set_voters(config.voters);
                self.settings.store.clone_from(&settings.store);
                needs_restart.retain(|key| *key != "store");
            }
        }
        if agent.control().backend().is_some() {
            agent.control().store().backups().configure(registry.backups.clone());
        }
        agent.parts.set_zone_key(registry, &agent.local);
        // Commands, templates and whether the agent joins at all are settled at startup.
        let is_plain =
            |seeds: &[String]| !seeds.is_empty() && seeds.iter().all(|seed| seed_host(seed).is_some());
        if is_plain(&self.settings.retry_join) && is_plain(&settings.retry_join) {
            self.settings.retry_join.clone_from(&settings.retry_join);
            needs_restart.retain(|key| *key != "retry_join");
        }
        listeners.commit(&agent.parts, &mut addresses.served, registry, &self.log).await;
        addresses.on_reload(&registry.origins);
        match agent.parts.api() {
            Some(api) => api.watches.reload(&registry.watches),
            None if registry.watches.is_empty() => {}
            None => needs_restart.push("watches"),
        }
        Ok(next)
    }

    /// Starts to gossip the configured tags.
    ///
    /// # Errors
    /// A warning that says why they are ignored.
    fn replace_tags(
        &self,
        agent: &Agent,
        live: &ReloadableConfig,
        settings: &Settings,
    ) -> Result<(), String> {
        if self.config.tags_file.is_some() {
            let warning = "Ignoring 'tags', because the agent keeps its tags in 'tags_file'";
            return if settings.tags.is_empty() { Ok(()) } else { Err(warning.to_owned()) };
        }
        self.config.check_tags(&live.tags).map_err(|error| format!("Failed to update tags: {error}"))?;
        let (control, tags) = (agent.control().clone(), live.tags.clone());
        // This waits for the broadcast, which must not delay signals.
        task::spawn(async move {
            if let Err(error) = control.replace_tags(tags).await {
                control.log().error("agent", format_args!("Failed to update tags: {error}"));
            }
        });
        Ok(())
    }
}

/// Applies reloaded gossip encryption settings (`adapters/agent/docs/encryption.md#enable-encryption-in-a-running-cluster`).
/// Returns `false` if nothing has changed.
async fn encrypt(
    agent: &Agent,
    before: &EncryptionConfig,
    now: &EncryptionConfig,
    unapplied: &mut Unapplied,
) -> bool {
    let (node, log) = (agent.control().node(), agent.control().log());
    let was_encrypted = node.stats().await.is_ok_and(|stats| stats.encrypted);
    if was_encrypted && before.key != now.key {
        let how =
            "a reload cannot change gossip keys; use `tidings keys -rotate` to change them on all members";
        unapplied.ignored.push(format!("Ignoring the changed 'encrypt_key': {how}"));
    }
    let changed = match now.checked() {
        Ok(encryption) => node.command(Command::Encrypt(encryption)).await.map_err(|error| error.to_string()),
        Err(error) => Err(error.to_string()),
    };
    if changed.is_ok() {
        agent
            .control()
            .gate()
            .set_gossip_encrypted((was_encrypted || !now.key.is_empty()) && now.verify_outgoing);
    }
    let on = |on| if on { "on" } else { "off" };
    match &changed {
        Ok(_) => log.info(
            "agent",
            format_args!(
                "Gossip encryption: verify_incoming is {}, verify_outgoing is {}",
                on(now.verify_incoming),
                on(now.verify_outgoing)
            ),
        ),
        Err(error) => unapplied.ignored.push(format!("Failed to update gossip encryption: {error}")),
    }
    changed.is_ok()
}

/// Reads files and flags on another thread, because resolving their host names may block.
async fn read_again(flags: Flags, started: Settings, console: Console) -> Result<Reread, ReloadError> {
    let read = env::spawn_blocking(move || {
        let settings = flags.read()?;
        settings.warn_of_files(&mut |notice| console.warning(notice));
        let live = ReloadableConfig::new(&settings)?;
        live.encryption.checked()?;
        settings.log_file_config()?;
        // Also validates settings that need a restart, so that the next start does not fail.
        let registry = RegistryConfig::new(&settings)?;
        registry.access.warn(&settings, &mut |notice| console.warning(notice));
        if let Some(http) = &registry.http {
            http.warn_if_exposed(&settings, registry.access.is_enforced(), &mut |notice| {
                console.warning(notice)
            });
        }
        let needs_restart = started.keys_needing_restart(&settings);
        let protections =
            needs_restart.iter().copied().filter(|key| started.is_restricted_by(&settings, key)).collect();
        Ok::<_, ConfigError>(Reread { live, registry, settings, needs_restart, protections })
    });
    Ok(read.await??)
}
