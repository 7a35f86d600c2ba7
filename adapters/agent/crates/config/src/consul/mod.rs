//! Translates Consul's configuration into our settings (`adapters/agent/docs/consul-mode.md`).
//!
//! `input` reads and merges what Consul would, `table` says what each key means, and the steps of the `Translator`
//! produce the content of one of our configuration files.

mod acls;
mod addresses;
mod arguments;
mod data_dir;
mod files;
mod input;
mod lenient;
mod security;
pub(super) mod state;
mod storage;
mod store_tls;
pub(super) mod table;
mod translator;
mod upgrade;
mod values;
mod versions;

use std::mem::take;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tidings_agent_catalog::Allowed;
use tidings_agent_runtime::util::quote::EscapedText;

pub(crate) use self::arguments::Arguments;
use self::data_dir::Directories;
use self::input::Input;
use self::translator::{Overlay, Translator};
use self::values::Values;
use super::definitions::{Defined, Definition, DefinitionKind};
use super::error::{ConfigError, RejectedSource};
use super::input::file;
use super::settings::sections::ConsulMode;
use super::settings::values::Settings;

/// Consul's configuration and the overlay, combined.
pub struct Translation {
    pub settings: Settings,
    /// The same as the content of a file, except for services and checks.
    values: Values,
}

impl Translation {
    /// The text of a configuration file with the same settings, including their secrets.
    pub fn render(&self) -> String {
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
    pub(crate) fn translate(&self) -> Result<Translation, RejectedSource> {
        let (input, overlay) = (self.read(), Overlay::read(&self.overlays)?);
        let directories = match self.is_dev {
            true => Directories::default(),
            false => Directories::choose(&input, &overlay, self.image.is_data_dir_guessed),
        };
        translate(input, &directories, self.is_dev, overlay)
    }

    /// Whether the arguments were written for Consul, although they use only flags that the agent has too. A setup that
    /// ran with our own settings under Consul's name must keep its meaning.
    pub(crate) fn are_meant_for_consul(&self) -> bool {
        // A pipe cannot be read a second time.
        if !self.paths.iter().all(|path| path.is_file() || path.is_dir()) {
            return false;
        }
        let Input { released: values, signs, .. } = self.read();
        let has_port = ["bind_addr", "advertise_addr"]
            .iter()
            .filter_map(|key| values.text(key))
            .any(addresses::has_port);
        if signs.has_consul_keys || has_port || signs.has_named_problems {
            return signs.has_consul_keys;
        }
        match values.text("data_dir").map(Path::new).filter(|_| !self.is_dev) {
            Some(dir) => dir.join(ConsulMode::MARKER).exists() || !dir.join("registrations.log").exists(),
            None => self.image.has_variables() || signs.needs_image,
        }
    }
}

fn translate(
    mut input: Input,
    directories: &Directories,
    is_dev: bool,
    overlay: Overlay,
) -> Result<Translation, RejectedSource> {
    take(&mut input.problems).into_iter().try_for_each(Err)?;
    let mut held_back = if directories.is_upgraded { upgrade::hold_back(&mut input) } else { Vec::new() };
    held_back.retain(|key| !overlay.has(key));
    let mut located = take(&mut input.located);
    let (consul, mut translator) = (&input.values, Translator::new(&input, directories, is_dev, overlay));
    if !held_back.is_empty() {
        translator.keep_as_before(&held_back.join(", "));
    }
    input.doubts.iter().for_each(|doubt| translator.reject_if_new(doubt.clone()));
    if let Some(key) = input.octal.as_ref().filter(|_| directories.is_upgraded) {
        let text = "has a leading zero. Consul reads it as octal, but it was decimal before the upgrade. Remove the zero";
        translator.problems.push(format!("'{}' {text}", EscapedText(key)));
    }
    translator.plain_settings();
    translator.gossip_addresses();
    translator.client_addresses();
    translator.files();
    translator.store();
    translator.store_tls();
    translator.https();
    translator.traffic_between_agents();
    translator.acls();
    translator.http_access();
    translator.local_scripts(&located.definitions);
    translator.fit_ranges();
    let mode = mode(&mut translator);
    let Translator { mut ours, mut overlay, unused, mut warnings, problems, .. } = translator;
    if !problems.is_empty() {
        let error = ConfigError::Setting { key: "", reason: problems.join("\n") };
        return Err(RejectedSource { error, count: problems.len() });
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
    for mut part in [located, take(&mut overlay.settings)] {
        settings.file_warnings.append(&mut part.file_warnings);
        settings.unread.append(&mut part.unread);
        settings.merge(part);
    }
    // Consul loads checks after all services, so a check replaces a service's check with the same ID.
    settings.definitions.sort_by_key(|definition| definition.kind);
    ours.merge_all(overlay.values);
    // The printed translation must not bring back a key that the keyring has replaced.
    let own_keyring = directories.own.as_ref().filter(|_| mode.consul_keyring.is_some());
    let saved = own_keyring.and_then(|dir| state::read_keyring(&dir.join(state::KEYRING)).ok()?);
    if let Some(primary) = saved.as_ref().unwrap_or(&mode.seed_keys).first() {
        ours.set("encrypt_key", STANDARD.encode(primary));
    }
    settings.consul = mode;
    Ok(Translation { settings, values: ours })
}

fn mode(translator: &mut Translator<'_>) -> ConsulMode {
    let node_id = translator.consul.text("node_id").map(str::to_ascii_lowercase);
    if !node_id.as_deref().is_none_or(tidings_agent_runtime::util::uuid::is_valid) {
        translator.problems.push("'node_id' must be a UUID".to_owned());
    }
    ConsulMode {
        is_on: true,
        is_server: translator.is_server(),
        saves_keyring: !translator.consul.is_on("disable_keyring_file"),
        accepts_gossip_encryption: translator.overlay.settings.consul.accepts_gossip_encryption,
        node_id,
        server: translator.server(),
        expects_members: translator.expects_members(),
        ..take(&mut translator.mode)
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
    let input = Input::of_text("fuzzed.hcl".as_ref(), text);
    let directories = Directories { own: Some("/dev/null".into()), ..Directories::default() };
    if let Ok(translation) = translate(input, &directories, false, Overlay::default()) {
        assert_eq!(
            file::decode(&translation.render()).err().filter(|it| !it.contains("recursion limit")),
            None
        );
    }
}
