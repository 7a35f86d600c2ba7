//! Translates the ACL settings, and the tokens that Consul has saved.

use std::path::{Path, PathBuf};

use serde_json::json;
use tidings_agent_access::{GLOBAL_MANAGEMENT, Proof, SECRET_MAX};

use super::state;
use super::translator::Translator;
use super::values::items;
use super::versions::{self, Acls, DEFAULT_POLICY, DEFAULT_TOKEN, MANAGEMENT_TOKEN};
use crate::input::file;
use crate::settings::sections::SavedTokens;

const PERSISTENCE: &str = "acl.enable_token_persistence";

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
                &[&MANAGEMENT_TOKEN[..], &DEFAULT_TOKEN, &DEFAULT_POLICY, &[PERSISTENCE]].concat(),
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
        if self.overlay.has("access") {
            // The token may have been revoked long ago. If not, it was imported with the others.
            self.mark_unused(&MANAGEMENT_TOKEN);
            if policies != [Some("deny"); 2] {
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
        if (self.consul.text("acl.tokens.dns").is_some() || !saved.dns.is_empty()) && !has_dns_token {
            self.cannot_honor("acl.tokens.dns", "give its policies to a token named \"dns\" in the overlay");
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
        if !self.consul.is_on(PERSISTENCE) || self.overlay.has("default_token") {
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

    /// Without exported ACLs, the initial management token is the only one.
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
