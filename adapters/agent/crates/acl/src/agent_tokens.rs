//! The tokens that `PUT /v1/agent/token/NAME` gives to one agent. They override those in its configuration.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use http::StatusCode;
use serde::{Deserialize, Serialize};
use tidings_agent_access::{ANONYMOUS, AgentTokens, Gate, Proof, SECRET_MAX};
use tidings_agent_config::{AccessConfig, ConfigError};
use tidings_agent_runtime::files;
use tidings_agent_web::response::Response;

use crate::input;

const FILE: &str = "agent-tokens.json";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Slot {
    Default,
    Dns,
    Recovery,
}

#[derive(Clone, Default)]
pub struct Overrides {
    configured: AgentTokens,
    /// Set if they are saved.
    file: Option<PathBuf>,
    /// The content of that file. `None` clears the configured token.
    proofs: BTreeMap<Slot, Option<[u8; 32]>>,
}

impl Overrides {
    /// # Errors
    /// The file is damaged. The configured tokens are no substitute, because they may allow more.
    pub fn load(config: &AccessConfig, data_dir: Option<&Path>) -> Result<Overrides, ConfigError> {
        let mut overrides = Overrides { configured: config.agent_tokens, ..Overrides::default() };
        if !config.has_api() || !config.persists_tokens {
            return Ok(overrides);
        }
        let wrong = |reason| ConfigError::Setting { key: "enable_token_persistence", reason };
        let path = data_dir
            .ok_or_else(|| wrong("'enable_token_persistence' requires 'data_dir'".to_owned()))?
            .join(FILE);
        let unreadable = || {
            wrong(format!(
                "cannot read the saved tokens in {}. Delete the file, and set them again",
                path.display()
            ))
        };
        match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            read => {
                overrides.proofs =
                    read.ok().and_then(|json| serde_json::from_slice(&json).ok()).ok_or_else(unreadable)?
            }
        }
        Ok(Overrides { file: Some(path), ..overrides })
    }

    pub fn install(&self, gate: &Gate) {
        gate.set_agent_tokens(self.in_effect());
    }

    /// Installs the tokens on a running agent. They are fetched first, because DNS cannot wait for a token.
    pub(crate) async fn fetch_and_install(&self, gate: &Gate) {
        let AgentTokens { default, dns, .. } = self.in_effect();
        gate.prefetch(default.into_iter().chain(dns)).await;
        self.install(gate);
    }

    fn in_effect(&self) -> AgentTokens {
        let choose = |slot, configured| self.proofs.get(&slot).map_or(configured, |it| it.map(Proof::new));
        let AgentTokens { default, dns, recovery } = self.configured;
        AgentTokens {
            default: choose(Slot::Default, default),
            dns: choose(Slot::Dns, dns),
            recovery: choose(Slot::Recovery, recovery),
        }
    }

    /// Applies a reload. As in Consul, that drops the tokens that are not saved.
    pub(crate) fn replace(&mut self, mut next: Overrides) {
        // A client may have set a token since the file was read.
        if next.file.is_some() && next.file == self.file {
            next.proofs = std::mem::take(&mut self.proofs);
        }
        *self = next;
    }

    pub(crate) async fn set(&mut self, name: &str, body: &[u8]) -> Result<(), Response> {
        let slot = match name {
            "default" | "acl_token" => Slot::Default,
            "dns" => Slot::Dns,
            "agent_recovery" | "agent_master" | "acl_agent_master_token" => Slot::Recovery,
            // Agents need no token for these tasks.
            "agent"
            | "acl_agent_token"
            | "replication"
            | "acl_replication_token"
            | "config_file_service_registration" => return Ok(()),
            _ => return Err(Response::error(StatusCode::NOT_FOUND, format!("Token {name:?} is unknown"))),
        };
        let secret =
            input::only_text(body, &["Token"]).ok().filter(|it| it.len() <= SECRET_MAX && !body.is_empty());
        let secret = secret.ok_or_else(|| {
            Response::bad(format!(
                "the body must be {{\"Token\": SECRET}}, with a secret of at most {SECRET_MAX} bytes"
            ))
        })?;
        let mut proofs = self.proofs.clone();
        proofs.insert(slot, (!["", ANONYMOUS].contains(&&*secret)).then(|| *Proof::of(&secret).as_bytes()));
        if let Some(path) = &self.file {
            let saved = files::replace(path.clone(), serde_json::json!(proofs).to_string()).await;
            saved.map_err(|error| {
                Response::refused(format!("the token was not set, because it cannot be saved: {error}"))
            })?;
        }
        self.proofs = proofs;
        Ok(())
    }
}
