//! Loads the keyring file and the tags file into a resolved configuration.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use tidings_agent_runtime::log::Level;
use tidings_agent_runtime::util::errors::FileError;

use super::consul::state::KEYRING;
use super::error::ConfigError;
use super::registry::GENERATION_META;
use super::resolve::AgentConfig;
use super::{keys, tags};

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
    #[doc(hidden)]
    pub fn load_files_at(&mut self, log: &mut dyn FnMut(Level, String)) -> Result<(), ConfigError> {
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
            let loaded = keys::load_keyring(path).map_err(|reason| self.keyring_error(reason))?;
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

    /// In a translated configuration, the keyring file in the data directory. As in Consul, it outlasts `encrypt`, so that
    /// a rotation survives restarts.
    fn consul_keyring(&self) -> Option<PathBuf> {
        let mode = &self.registry.consul;
        let dir = self.registry.data_dir.as_ref();
        dir.filter(|_| mode.is_on && mode.saves_keyring && self.keyring_file.is_none())
            .map(|dir| dir.join(KEYRING))
    }

    /// Switches to that file if it exists, and otherwise to the keys that will seed it. Returns the key that is replaced.
    fn use_consul_keyring(&mut self) -> Option<Bytes> {
        let (path, security) = (self.consul_keyring()?, &mut self.core.security);
        let seed_keys = &self.registry.consul.seed_keys;
        if path.exists() {
            (self.keyring_file, security.persist_keyring) = (Some(path), true);
            security.keys.pop()
        } else if seed_keys.is_empty() {
            None
        } else {
            std::mem::replace(&mut security.keys, seed_keys.clone()).pop()
        }
    }

    /// Prepares the data directory of a translated configuration. Returns the configured key, if a keyring replaces it.
    fn prepare_consul_data_dir(&mut self) -> Result<Option<Bytes>, FileError> {
        let mode = &self.registry.consul;
        let Some(dir) = self.registry.data_dir.as_ref().filter(|_| mode.is_on) else { return Ok(None) };
        let first_keys = if mode.seed_keys.is_empty() { &self.core.security.keys } else { &mode.seed_keys };
        mode.prepare(dir, if self.consul_keyring().is_some() { first_keys } else { &[] })?;
        Ok(self.use_consul_keyring())
    }

    /// Validates the files that [`load_files`](Self::load_files) reads, without changing them.
    #[doc(hidden)]
    pub fn check_files(&mut self) -> Vec<ConfigError> {
        let mut problems = Vec::new();
        let describe = |path: &Path, damage: &str| format!("{}: {damage}", path.display());
        problems.extend(self.check_tags_alone().err());
        if let Some(path) = &self.tags_file {
            match tags::read_tags(path) {
                Ok(loaded) => {
                    problems.extend(
                        loaded.damage.map(|it| describe(path, &it)).map(ConfigError::setting("tags_file")),
                    );
                    self.core.tags = tags::to_core(&loaded.value);
                }
                Err(reason) => problems.push(ConfigError::Setting { key: "tags_file", reason }),
            }
        }
        self.use_consul_keyring();
        problems.extend(self.check_keyring_alone().err());
        if let Some(path) = &self.keyring_file {
            match keys::read_keyring(path) {
                Ok(loaded) => {
                    problems.extend(loaded.damage.map(|it| self.keyring_error(describe(path, &it))));
                    self.core.security.keys = loaded.value;
                }
                Err(reason) => problems.push(self.keyring_error(reason)),
            }
        }
        problems
    }

    /// Warnings for a loaded keyring that contains a key of the WAN pool or the store key.
    #[doc(hidden)]
    pub fn shared_key_warnings(&self) -> impl Iterator<Item = &'static str> {
        let keyring = &self.core.security.keys;
        let wan = self.registry.wan.gateway.as_ref().and_then(|gateway| gateway.shared_key_warning(keyring));
        wan.into_iter().chain(self.registry.shared_store_key_warning(keyring))
    }

    /// The usual hint is to generate a key, which would cut a host from `setup` off from its cluster.
    fn keyring_error(&self, reason: String) -> ConfigError {
        match self.registry.node_meta.contains_key(GENERATION_META) {
            true => ConfigError::SetupKeyring { reason },
            false => ConfigError::Setting { key: "keyring_file", reason },
        }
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
