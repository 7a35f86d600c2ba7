//! Configuration errors.

use std::path::{Path, PathBuf};

use thiserror::Error;

/// Printed below Serf's error text for an invalid duration.
pub(super) const DURATION_HINT: &str = "A duration is a number with a unit, such as 5s or 1m30s";

/// A configuration error, with its location.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConfigError {
    /// A file or directory cannot be read.
    #[error("Error reading '{}': {reason}", path.display())]
    Read {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        reason: String,
    },
    /// A file has invalid syntax, keys or values.
    #[error("Error decoding '{}': {reason}", path.display())]
    Decode {
        /// The file.
        path: PathBuf,
        /// All problems found in the file.
        reason: String,
        /// How to fix it, if there is advice.
        hint: Option<String>,
    },
    /// A service or check of a file cannot be registered as it is written.
    #[error("Error in {place}: {reason}")]
    Definition {
        /// The file and the key: `'a.json': services[2]`.
        place: String,
        /// What is wrong with it, and what is allowed.
        reason: String,
    },
    /// A setting is invalid, or conflicts with another.
    #[error("{reason}")]
    Setting {
        /// Its key in configuration files.
        key: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The keyring of a host from `tidings setup` cannot be used.
    #[doc(hidden)]
    #[error("{reason}")]
    SetupKeyring {
        /// What is wrong with it.
        reason: String,
    },
    /// The network interface cannot be used.
    #[error("{reason}")]
    Interface {
        /// Serf's error text.
        reason: String,
        /// The interface's name, and the available alternatives.
        hint: String,
    },
    /// The core's validation failed.
    #[error(transparent)]
    Core(#[from] tidings_core::ConfigError),
}

/// Why a file, a directory or a Consul configuration cannot be used.
#[derive(Debug)]
pub struct RejectedSource {
    pub error: ConfigError,
    /// How many problems the error lists.
    pub count: usize,
}

impl From<ConfigError> for RejectedSource {
    fn from(error: ConfigError) -> RejectedSource {
        RejectedSource { error, count: 1 }
    }
}

impl ConfigError {
    /// For `map_err`: this setting cannot be used, for the reason given.
    pub(super) fn setting(key: &'static str) -> impl Fn(String) -> ConfigError {
        move |reason| ConfigError::Setting { key, reason }
    }

    /// Both a gossip key and a keyring file are configured.
    pub(super) fn key_with_keyring() -> ConfigError {
        ConfigError::Setting {
            key: "encrypt_key",
            reason: "Encryption key not allowed while using a keyring".to_owned(),
        }
    }

    pub(super) fn read(path: &Path, reason: String) -> ConfigError {
        ConfigError::Read { path: path.to_owned(), reason }
    }

    /// How to fix the error. It is printed on a separate line, so that Serf's error text stays unchanged.
    #[doc(hidden)]
    pub fn hint(&self) -> Option<String> {
        let hint = match self {
            ConfigError::Decode { hint: Some(hint), .. } | ConfigError::Interface { hint, .. } => {
                hint.as_str()
            }
            _ if *self == ConfigError::key_with_keyring() => "Use either -encrypt or -keyring-file, not both",
            ConfigError::Setting { key: "encrypt_key", .. } => {
                "The key for -encrypt must be 16, 24 or 32 bytes, base64-encoded. Generate one with `tidings keygen`"
            }
            ConfigError::Setting { key: "keyring_file", .. } => {
                "The keyring file must contain a JSON list of keys, such as [\"KEY\"]. Generate a key with \
                 `tidings keygen`"
            }
            ConfigError::SetupKeyring { .. } => {
                "Run `tidings setup` again with this host's current bundle, which restores a missing gossip \
                 key. If the keyring file is damaged, move it away first"
            }
            ConfigError::Setting { key: "tags", .. } => "Use either -tag or -tags-file, not both",
            ConfigError::Setting { key: "profile", .. } => "Valid values for -profile are lan, wan and local",
            ConfigError::Setting { key: "event_handlers", .. } => {
                "-event-handler expects [EVENT,...=]SCRIPT, where SCRIPT can also be a webhook URL. Valid events \
                 are member-join, member-leave, member-failed, member-update, member-reap, user, user:NAME, \
                 query, query:NAME and *"
            }
            _ => return None,
        };
        Some(hint.to_owned())
    }
}

/// Errors were texts in earlier versions.
impl From<ConfigError> for String {
    fn from(error: ConfigError) -> Self {
        error.to_string()
    }
}
