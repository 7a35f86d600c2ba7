//! Translates Consul's configuration into our settings (`adapters/agent/docs/consul-mode.md`).
//!
//! `input` reads and merges what Consul would, `table` says what each key means, and the steps of the `Translator`
//! produce the content of one of our configuration files.

mod addresses;
mod data_dir;
mod input;
mod security;
mod storage;
pub(super) mod table;
mod translator;
mod values;

use std::path::Path;

use serde_json::{Value, json};

pub(crate) use self::input::Arguments;
use self::input::Input;
use self::translator::{Overlay, Translator};
use self::values::Values;
use super::definitions::{Defined, Definition, DefinitionKind};
use super::error::ConfigError;
use super::input::file;
use super::settings::sections::ConsulMode;
use super::settings::values::Settings;
use crate::catalog::Allowed;
use crate::util::quote::EscapedText;

/// Consul's configuration and the overlay, combined.
pub(crate) struct Translation {
    pub(crate) settings: Settings,
    /// The same as the content of a file, except for services and checks.
    values: Values,
}

impl Translation {
    /// The text of a configuration file with the same settings, including their secrets.
    pub(crate) fn render(&self) -> String {
        let mut values = self.values.clone();
        for Definition { kind, value, .. } in &self.settings.definitions {
            values
                .merge(if *kind == DefinitionKind::Service { "services" } else { "checks" }, json!([value]));
        }
        values.0.remove("accept_gossip_encryption");
        format!("{:#}", values.nested())
    }
}

impl Arguments {
    /// # Errors
    /// A file is invalid, or settings cannot be translated. The error lists all such settings.
    pub(crate) fn translate(&self) -> Result<Translation, ConfigError> {
        translate(self.read(), self.is_dev, Overlay::read(&self.overlays)?)
    }

    /// Whether the arguments were written for Consul, although they use only flags that the agent has too. A setup that
    /// ran with our own settings under Consul's name must keep its meaning.
    pub(crate) fn are_meant_for_consul(&self) -> bool {
        // A pipe cannot be read a second time.
        if !self.paths.iter().all(|path| path.is_file() || path.is_dir()) {
            return false;
        }
        let Input { values, has_consul_keys, problems, .. } = self.read();
        let has_port = ["bind_addr", "advertise_addr"]
            .iter()
            .filter_map(|key| values.text(key))
            .any(addresses::has_port);
        if has_consul_keys || has_port || !problems.is_empty() {
            return has_consul_keys;
        }
        match values.text("data_dir").map(Path::new).filter(|_| !self.is_dev) {
            Some(dir) => dir.join(ConsulMode::MARKER).exists() || !dir.join("registrations.log").exists(),
            None => self.has_container_variables,
        }
    }
}

fn translate(input: Input, is_dev: bool, overlay: Overlay) -> Result<Translation, ConfigError> {
    let Input { values: consul, mut located, problems, .. } = input;
    problems.into_iter().try_for_each(Err)?;
    let mut translator = Translator::new(&consul, is_dev, overlay);
    translator.plain_settings();
    translator.gossip_addresses();
    translator.client_addresses();
    translator.files();
    translator.store();
    translator.https();
    translator.traffic_between_agents();
    translator.acls();
    translator.http_access();
    let mode = mode(&mut translator);
    let Translator { mut ours, mut overlay, unused, mut warnings, problems, .. } = translator;
    if !problems.is_empty() {
        return Err(ConfigError::Setting { key: "", reason: problems.join("\n") });
    }
    if !unused.is_empty() {
        let keys = Vec::from_iter(unused).join(", ");
        warnings.push(format!("these Consul settings have no effect in Tidings: {}", EscapedText(&keys)));
    }
    // Many servers' files already define it.
    if mode.is_server
        && !located.definitions.iter().chain(&overlay.settings.definitions).any(is_consul_service)
    {
        located.definitions.push(consul_service(consul.number("ports.server").unwrap_or(8300)));
    }
    // The overlay adds to maps, and replaces everything else.
    ours.0.retain(|key, value| !overlay.has(key) || value.is_object());
    let mut settings = file::settings_of(&Value::from_iter(ours.0.clone())).map_err(|error| {
        ConfigError::Setting { key: "", reason: format!("Invalid Consul configuration: {error}") }
    })?;
    settings.file_warnings.extend(warnings.iter().map(|warning| format!("Warning: {warning}")));
    for mut part in [located, std::mem::take(&mut overlay.settings)] {
        settings.file_warnings.append(&mut part.file_warnings);
        settings.unread.append(&mut part.unread);
        settings.merge(part);
    }
    settings.consul = mode;
    ours.merge_all(overlay.values);
    Ok(Translation { settings, values: ours })
}

fn mode(translator: &mut Translator<'_>) -> ConsulMode {
    let node_id = translator.consul.text("node_id").map(str::to_ascii_lowercase);
    if !node_id.as_deref().is_none_or(crate::util::uuid::is_valid) {
        translator.problems.push("'node_id' must be a UUID".to_owned());
    }
    ConsulMode {
        is_on: true,
        is_server: translator.is_server(),
        saves_keyring: !translator.consul.is_on("disable_keyring_file"),
        accepts_gossip_encryption: translator.overlay.settings.consul.accepts_gossip_encryption,
        node_id,
    }
}

fn is_consul_service(definition: &Definition) -> bool {
    Defined::read(std::slice::from_ref(definition), Allowed::ALL)
        .is_ok_and(|it| it.services.contains_key("consul"))
}

/// Clients look it up to find the servers' addresses. Nothing listens on its port.
fn consul_service(port: i64) -> Definition {
    let value = json!({"id": "consul", "name": "consul", "port": port});
    Definition { kind: DefinitionKind::Service, file: "-server".into(), key: "service".to_owned(), value }
}

/// Translates any text. The printed translation must be a valid configuration file.
pub(super) fn fuzz(text: &str) {
    let mut input = Input::default();
    input.add("fuzzed.hcl".as_ref(), text);
    input.values.set("data_dir", "/dev/null");
    if let Ok(translation) = translate(input, false, Overlay::default()) {
        assert_eq!(
            file::decode(&translation.render()).err().filter(|it| !it.contains("recursion limit")),
            None
        );
    }
}
