//! Loads the keyring file and the tags file into a resolved configuration.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

use bytes::Bytes;

use super::error::ConfigError;
use super::resolve::AgentConfig;
use super::settings::sections::ConsulMode;
use super::{keys, tags};
use crate::log::Level;
use crate::util::errors::FileError;
use crate::util::files;

impl AgentConfig {
    /// Reads the keyring and tags files into the configuration. Log lines about it go to `log`.
    ///
    /// # Errors
    /// A file is unusable, or is combined with a setting that it replaces.
    pub fn load_files(&mut self, log: &mut dyn FnMut(String)) -> Result<(), ConfigError> {
        self.load_files_at(&mut |_, line| log(line))
    }

    /// The same, with the level of each line.
    ///
    /// # Errors
    /// As for [`load_files`](Self::load_files).
    pub(crate) fn load_files_at(&mut self, log: &mut dyn FnMut(Level, String)) -> Result<(), ConfigError> {
        self.check_tags_alone()?;
        if let Some(path) = &self.tags_file {
            let existed = path.exists();
            let loaded = tags::load_tags(path).map_err(ConfigError::setting("tags_file"))?;
            let tags = loaded.value.iter().map(|(key, value)| (key.as_str(), value.as_str()));
            if let Some(warning) = loaded.set_aside(path, &tags::render_tags(tags)) {
                log(Level::Warn, warning);
            }
            self.live.tags = loaded.value;
            self.core.tags = tags::to_core(&self.live.tags);
            if existed {
                let count = self.live.tags.len();
                log(Level::Info, format!("Restored {count} tag(s) from {}", path.display()));
            }
        }
        let seed = self
            .prepare_consul_data_dir()
            .map_err(|error| ConfigError::Setting { key: "data_dir", reason: error.to_string() })?;
        self.check_keyring_alone()?;
        if let Some(path) = &self.keyring_file {
            let loaded = keys::load_keyring(path).map_err(ConfigError::setting("keyring_file"))?;
            if let Some(warning) = loaded.set_aside(path, &keys::render_keyring(&loaded.value)) {
                log(Level::Warn, warning);
            }
            if seed.is_some_and(|key| !loaded.value.contains(&key)) {
                log(
                    Level::Warn,
                    format!("Ignoring the configured gossip key, because {} has other keys", path.display()),
                );
            }
            self.core.security.keys = loaded.value;
            let count = self.core.security.keys.len();
            log(Level::Info, format!("Restored keyring with {count} keys from {}", path.display()));
            for warning in self.shared_key_warnings() {
                log(Level::Warn, warning.to_owned());
            }
        }
        Ok(())
    }

    /// Marks the data directory of a translated configuration. As in Consul, the gossip key only seeds a keyring file there,
    /// so that a rotation survives restarts. Returns that key.
    fn prepare_consul_data_dir(&mut self) -> Result<Option<Bytes>, FileError> {
        let (mode, security) = (&self.registry.consul, &mut self.core.security);
        let Some(dir) = self.registry.data_dir.as_ref().filter(|_| mode.is_on) else { return Ok(None) };
        let (marker, keyring) = (dir.join(ConsulMode::MARKER), dir.join("keyring"));
        if !marker.exists() {
            DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(dir)
                .map_err(|error| FileError::new("mkdir", dir, error))?;
            files::replace_now(&marker, b"")?;
        }
        if !mode.saves_keyring || self.keyring_file.is_some() {
            return Ok(None);
        }
        if !keyring.exists() {
            // An invalid key is reported later. Saving it would keep a corrected one from taking effect.
            if !security.keys.first().is_some_and(|key| matches!(key.len(), 16 | 24 | 32)) {
                return Ok(None);
            }
            files::replace_now(&keyring, keys::render_keyring(&security.keys).as_bytes())?;
        }
        (self.keyring_file, security.persist_keyring) = (Some(keyring), true);
        Ok(security.keys.pop())
    }

    /// Validates the files that [`load_files`](Self::load_files) reads, without changing them.
    pub(crate) fn check_files(&mut self) -> Vec<ConfigError> {
        let mut problems = Vec::new();
        let damaged = |key, path: &Path, damage: Option<String>| {
            damage.map(|damage| ConfigError::Setting { key, reason: format!("{}: {damage}", path.display()) })
        };
        problems.extend(self.check_tags_alone().err());
        if let Some(path) = &self.tags_file {
            match tags::read_tags(path) {
                Ok(loaded) => {
                    problems.extend(damaged("tags_file", path, loaded.damage));
                    self.core.tags = tags::to_core(&loaded.value);
                }
                Err(reason) => problems.push(ConfigError::Setting { key: "tags_file", reason }),
            }
        }
        problems.extend(self.check_keyring_alone().err());
        if let Some(path) = &self.keyring_file {
            match keys::read_keyring(path) {
                Ok(loaded) => {
                    problems.extend(damaged("keyring_file", path, loaded.damage));
                    self.core.security.keys = loaded.value;
                }
                Err(reason) => problems.push(ConfigError::Setting { key: "keyring_file", reason }),
            }
        }
        problems
    }

    /// Warnings for a loaded keyring that contains a key of the WAN pool or the store key.
    pub(crate) fn shared_key_warnings(&self) -> impl Iterator<Item = &'static str> {
        let keyring = &self.core.security.keys;
        let wan = self.registry.wan.gateway.as_ref().and_then(|gateway| gateway.shared_key_warning(keyring));
        wan.into_iter().chain(self.registry.shared_store_key_warning(keyring))
    }

    fn check_tags_alone(&self) -> Result<(), ConfigError> {
        if self.tags_file.is_none() || self.live.tags.is_empty() {
            return Ok(());
        }
        let reason = "Tags config not allowed while using tag files".to_owned();
        Err(ConfigError::Setting { key: "tags", reason })
    }

    fn check_keyring_alone(&self) -> Result<(), ConfigError> {
        if self.keyring_file.is_none() || self.core.security.keys.is_empty() {
            return Ok(());
        }
        Err(ConfigError::key_with_keyring())
    }
}
