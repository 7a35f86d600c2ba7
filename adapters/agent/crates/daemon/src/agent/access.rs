//! Puts the settings of access control in force, at the start and at a reload.

use tidings_agent_access::{Gate, announce_rules};
use tidings_agent_acl::agent_tokens::Overrides;
use tidings_agent_config::{AccessConfig, AgentConfig, ConfigError, EncryptionConfig, Flags};
use tidings_agent_member::control::Control;

use super::Agent;

pub(super) fn install(gate: &Gate, access: &AccessConfig) {
    gate.set_hosts(access.hosts.clone());
    if let Some(tokens) = &access.tokens {
        gate.install(tokens.clone());
    }
}

/// Announces a hash of the ACLs in effect, so that `doctor` can find agents that differ.
pub(super) async fn announce(control: &Control) {
    if control.node().config().registry.enabled
        && let Err(error) = announce_rules(control.node(), control.gate()).await
    {
        control.log().warn("access", format_args!("Failed to announce the ACLs to other agents: {error}"));
    }
}

impl Agent {
    /// Whether a reload may apply these settings. Returns the agent's own tokens.
    ///
    /// # Errors
    /// They would open the agent, or protect nothing.
    pub(super) async fn check_access(
        &self,
        access: &AccessConfig,
        encryption: &EncryptionConfig,
        config: &AgentConfig,
    ) -> Result<Overrides, ConfigError> {
        if access.has_api() && self.parts.api().is_none() {
            let reason =
                "this agent serves neither HTTP nor DNS, so it needs a restart to turn on the ACL API";
            return Err(ConfigError::Setting { key: "access", reason: reason.to_owned() });
        }
        access.check_reload(self.control.gate().tokens().as_deref())?;
        let has_key = self.control.node().stats().await.is_ok_and(|stats| stats.encrypted);
        access.check_gossip(has_key && encryption.verify_incoming || config.bind.ip().is_loopback())?;
        Overrides::load(access, config.registry.data_dir.as_deref())
    }

    /// Lets `tidings reload` authenticate with a new `rpc_auth` key as soon as it is in the configuration files.
    pub(super) fn accept_configured_rpc_key(&self, flags: Flags) {
        self.server.accept_configured_key(move || flags.read().ok().map(|settings| settings.rpc_auth));
    }

    /// Applies the reloaded ACLs and RPC key.
    pub(super) async fn reload_access(&self, access: &AccessConfig, agent_tokens: Overrides, rpc_auth: &str) {
        let gate = self.control.gate();
        let before = gate.mode();
        if let Some(api) = self.parts.api() {
            api.acls().reload(access, agent_tokens).await;
        }
        install(gate, access);
        if access.tokens.is_some() || !rpc_auth.is_empty() {
            self.server.set_key(rpc_auth);
        } else if self.server.has_key() {
            // Without ACLs the key is all that protects RPC, and a lost file must not open it.
            self.control.log().warn("access", format_args!(
                "'rpc_auth' is no longer configured; the previous RPC key stays in effect until the agent \
                    restarts"
            ));
        }
        announce(&self.control).await;
        if gate.mode() != before {
            let state = if access.is_enforced() { "enforced" } else { "in audit mode (enforce = false)" };
            self.control.log().info("access", format_args!("ACLs are now {state}"));
            self.parts.announce_store(&self.control).await;
        }
    }
}
