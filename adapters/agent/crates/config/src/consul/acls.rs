//! Translates the ACL settings, and the tokens that Consul has saved.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tidings_agent_access::{GLOBAL_MANAGEMENT, Proof, SECRET_MAX};

use super::state;
use super::translator::Translator;
use super::values::items;
use super::versions::{self, Acls, DEFAULT_POLICY, DEFAULT_TOKEN, MANAGEMENT_TOKEN};
use crate::input::file;
use crate::settings::sections::SavedTokens;

const PERSISTENCE: &str = "acl.enable_token_persistence";
const DOWN_POLICY: [&str; 2] = ["acl.down_policy", "acl_down_policy"];
const RECOVERY_TOKEN: [&str; 3] =
    ["acl.tokens.agent_recovery", "acl.tokens.agent_master", "acl_agent_master_token"];

impl Translator<'_> {
    pub(super) fn acls(&mut self) {
        let (old, current) = (Acls::of(self.consul), Acls::of(self.renamed));
        let old = if versions::has_current_acls(self.consul) { current.clone() } else { old };
        let before = self.released.map(Acls::of).filter(|it| self.is_enabled(it));
        if self.is_enabled(&old) != self.is_enabled(&current) {
            let conflict = "'acl_datacenter' turns on ACLs although 'acl.enabled' is false";
            self.versions_disagree(conflict, self.overlay.has("access"));
        }
        if !self.is_enabled(&old) && before.is_none() {
            return self.mark_unused(
                &[
                    &MANAGEMENT_TOKEN[..],
                    &DEFAULT_TOKEN,
                    &DEFAULT_POLICY,
                    &DOWN_POLICY,
                    &RECOVERY_TOKEN,
                    &[PERSISTENCE],
                ]
                .concat(),
            );
        }
        if !self.is_enabled(&old) {
            self.keep_as_before("acl.enabled");
        }
        let saved = self.saved_tokens();
        if !self.overlay.has("default_token") {
            // The overlay's ACLs were enforced even if Consul's seemed to be off, but then without a default token.
            let of_overlay = (self.released.is_some() && self.overlay.has("access")).then(Acls::default);
            self.default_token(&saved, [&old, &current], before.as_ref().or(of_overlay.as_ref()));
        }
        let policies = [&old, &current].map(|it| it.default_policy.as_deref());
        if policies.iter().any(|it| !matches!(it, None | Some("allow" | "deny"))) {
            return self.problems.push("'acl.default_policy' must be \"allow\" or \"deny\"".to_owned());
        }
        if self.has_api() {
            return self.api(&saved, [&old, &current]);
        }
        self.mark_unused(&[&DOWN_POLICY[..], &RECOVERY_TOKEN].concat());
        if self.overlay.has("access") {
            // The token may have been revoked long ago. If not, it was imported with the others.
            self.mark_unused(&MANAGEMENT_TOKEN);
            if self.overlay_option("api").is_none() {
                let text = "the overlay's 'access' block turns off the ACL API, so tokens in the store do not work on \
                    this agent. Add api = true to the block, or api = false to confirm this";
                self.warnings.push(text.to_owned());
            }
            if policies != [Some("deny"); 2] && self.overlay_option("default_policy").is_none() {
                let text =
                    "Consul's default ACL policy is \"allow\", but Tidings denies whatever no rule allows";
                self.warnings.push(text.to_owned());
            }
        } else {
            let denied_before =
                before.as_ref().is_some_and(|it| it.default_policy.as_deref() == Some("deny"));
            self.management_token(
                policies.contains(&Some("deny")) || denied_before,
                [&old, &current],
                before.as_ref(),
            );
        }
        let blocks = self.overlay.values.0.get("access").into_iter().flat_map(items);
        let has_dns_token =
            blocks.flat_map(|block| items(&block["token"])).any(|tokens| tokens.get("dns").is_some());
        if (self.consul.text("acl.tokens.dns").is_some() || !saved.dns.is_empty())
            && !has_dns_token
            && !self.overlay.has("dns_token")
        {
            self.cannot_honor("acl.tokens.dns", "give its policies to a token named \"dns\" in the overlay");
        }
    }

    fn has_api(&self) -> bool {
        self.overlay_option("api").is_some_and(|it| *it == true)
            || !self.overlay.has("access") && self.released.is_none()
    }

    fn overlay_option(&self, key: &str) -> Option<&Value> {
        items(self.overlay.values.0.get("access")?).iter().rev().find_map(|block| block.get(key))
    }

    /// Keeps the ACLs in the store, as Consul does.
    fn api(&mut self, saved: &SavedTokens, [old, current]: [&Acls; 2]) {
        self.require_primary_datacenter();
        let down_policy = match versions::first(self.consul, &DOWN_POLICY).as_deref() {
            None | Some("extend-cache" | "async-cache") => "extend-cache",
            Some("deny") => "deny",
            Some(_) => {
                let reason =
                    "an outage must not turn off ACLs. Use \"extend-cache\", \"async-cache\" or \"deny\"";
                return self.cannot_honor(DOWN_POLICY[0], reason);
            }
        };
        // A client usually leaves the policy to its servers, but one that uses etcd has no server to ask.
        let denies = [old, current].iter().any(|it| it.default_policy.as_deref() == Some("deny"))
            || old.default_policy.is_none() && !self.is_server() && self.has_store_in_overlay();
        if self.overlay.has("access") {
            if down_policy == "deny" && self.overlay_option("down_policy").is_none() {
                self.cannot_honor(DOWN_POLICY[0], "set 'down_policy' in the overlay's 'access' block");
            }
            if !denies && self.overlay_option("default_policy").is_none() {
                self.warnings.push(
                    "Consul's default ACL policy is \"allow\", but that of the overlay is \"deny\""
                        .to_owned(),
                );
            }
        } else {
            let default_policy = if denies { "deny" } else { "allow" };
            self.ours.set(
                "access",
                json!({"api": true, "default_policy": default_policy, "down_policy": down_policy}),
            );
        }
        if old.management_token != current.management_token {
            self.versions_disagree("a later 'acl_master_token' overrides 'acl.tokens.master'", true);
        }
        // Consul may have revoked the token long ago. If not, it is imported with the others.
        let has_run_consul =
            self.directories.consul.as_ref().is_some_and(|dir| state::exists(&dir.join("raft")) != Ok(false));
        if has_run_consul || self.overlay.has("access") {
            self.mark_unused(&MANAGEMENT_TOKEN);
        } else if let Some(secret) = &old.management_token {
            self.ours.set("initial_management_token", secret.as_str());
        }
        let saved_recovery =
            if saved.agent_recovery.is_empty() { &saved.agent_master } else { &saved.agent_recovery };
        for (key, saved, keys) in [
            ("dns_token", &saved.dns, &["acl.tokens.dns"][..]),
            ("agent_recovery_token", saved_recovery, &RECOVERY_TOKEN),
        ] {
            if let Some(secret) =
                (!saved.is_empty()).then(|| saved.clone()).or(versions::first(self.consul, keys))
            {
                self.ours.set(key, secret);
            }
        }
        if self.consul.is_on(PERSISTENCE) && !self.is_dev {
            self.ours.set("enable_token_persistence", true);
        }
    }

    fn require_primary_datacenter(&mut self) {
        let own = self.effective("datacenter").and_then(Value::as_str).unwrap_or_default();
        let primary = versions::first(self.consul, &["primary_datacenter", "acl_datacenter"]);
        if primary.is_some_and(|primary| !primary.eq_ignore_ascii_case(own)) {
            self.cannot_honor(
                "primary_datacenter",
                "tokens are not replicated between datacenters. Remove the setting to give this datacenter its own tokens, \
                 or export them with `tidings migrate acls`, and pass the file to -consul-overlay",
            );
        }
    }

    /// Consul's servers enforce ACLs even for a client that has not enabled them. Here each agent has the catalog, so a
    /// client with a token needs ACLs too.
    fn is_enabled(&self, acls: &Acls) -> bool {
        let has_token = self.consul.0.iter().any(|(key, value)| {
            key.starts_with("acl") && key.contains("token") && value.as_str().is_some_and(|it| !it.is_empty())
        });
        let has_saved_token = || {
            self.consul.is_on(PERSISTENCE) && self.token_files().any(|path| state::exists(&path) != Ok(false))
        };
        acls.is_enabled.unwrap_or_else(|| !self.is_server() && (has_token || has_saved_token()))
    }

    /// Consul's file, and then our copy of it.
    fn token_files(&self) -> impl Iterator<Item = PathBuf> + use<> {
        let theirs = self.directories.consul.as_ref().map(|dir| dir.join("acl-tokens.json"));
        theirs.into_iter().chain(self.directories.own.as_ref().map(|dir| dir.join(state::TOKENS)))
    }

    /// What `consul acl set-agent-token` has saved.
    fn saved_tokens(&mut self) -> SavedTokens {
        if !self.consul.is_on(PERSISTENCE) || self.overlay.has("default_token") && !self.has_api() {
            self.mark_unused(&[PERSISTENCE]);
            return SavedTokens::default();
        }
        match self.token_files().find_map(|path| read_tokens(&path).transpose()).transpose() {
            Ok(saved) => self.mode.saved_tokens = saved,
            Err(error) => {
                let advice = "Run the agent as Consul's user, or set 'default_token' in the overlay";
                self.cannot_honor(PERSISTENCE, &format!("{error}. {advice}"));
            }
        }
        self.mode.saved_tokens.clone().unwrap_or_default()
    }

    fn default_token(&mut self, saved: &SavedTokens, [old, current]: [&Acls; 2], before: Option<&Acls>) {
        if saved.default.is_empty() && old.default_token != current.default_token {
            self.versions_disagree("a later 'acl_token' overrides 'acl.tokens.default'", true);
        }
        let is_saved = !saved.default.is_empty();
        let Some(token) = is_saved.then_some(&saved.default).or(old.default_token.as_ref()) else { return };
        match before.map(|it| it.default_token.as_ref()) {
            Some(None) => {
                return self.suggest(
                    "Consul would use a default token, but this agent had none before the upgrade.",
                    "To give its permissions to DNS and to clients without a token, set `default_token` in the overlay.",
                );
            }
            Some(Some(used)) if used != token => {
                return self.differs_from_before("default token", "default_token");
            }
            _ => {}
        }
        if old.default_token.as_ref().is_some_and(|it| it != token) {
            let text = "the default token that Consul has saved overrides the one in its configuration";
            self.warnings.push(text.to_owned());
        }
        self.ours.set("default_token", token.as_str());
    }

    /// An agent from 0.4.0 keeps the initial management token as its only token.
    fn management_token(&mut self, denies: bool, [old, current]: [&Acls; 2], before: Option<&Acls>) {
        let Some(secret) =
            old.management_token.as_ref().filter(|secret| denies && secret.len() <= SECRET_MAX)
        else {
            return self.cannot_honor(
                "acl",
                "Consul keeps its policies and tokens on its servers. Export them with `tidings migrate acls`, and pass \
                 the file to -consul-overlay. For a new cluster, write that file with `tidings token create`",
            );
        };
        if old.management_token != current.management_token {
            self.versions_disagree("a later 'acl_master_token' overrides 'acl.tokens.master'", true);
        }
        if before.is_some_and(|it| it.management_token.as_ref() != Some(secret)) {
            self.differs_from_before("management token", "access");
        }
        let token = json!({"hash": Proof::of(secret).hash().render(), "policies": [GLOBAL_MANAGEMENT]});
        self.ours.set("access", json!({"token": {"initial-management": token}}));
    }
}

/// Returns `None` if there is no such file.
fn read_tokens(path: &Path) -> Result<Option<SavedTokens>, String> {
    if !state::exists(path)? {
        return Ok(None);
    }
    // The parser's message could quote a token.
    serde_json::from_str(&file::read_text(path)?)
        .map(Some)
        .map_err(|_| format!("{} is not a JSON object of tokens", path.display()))
}
