//! The files that Consul mode adds to the data directory.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use tidings_agent_runtime::files;
use tidings_agent_runtime::util::errors::FileError;

use crate::keys;
use crate::settings::sections::ConsulMode;

/// The gossip keys, which Consul's keyring or `encrypt` only seeds.
pub(crate) const KEYRING: &str = "keyring";
/// A copy of the tokens that Consul has saved. Without it, removing Consul's data would bring back the files' older token.
pub(super) const TOKENS: &str = "consul-tokens.json";

/// The content of [`ConsulMode::MARKER`]. Version 0.4.0 leaves that file empty, and it stays empty after an upgrade.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Marker {
    version: u32,
    /// Fingerprints of the keys that were taken from Consul, to tell them from keys that were installed only here.
    seeded_keys: Vec<String>,
}

impl Marker {
    const VERSION: u32 = 2;

    pub(super) fn is_from_0_4(dir: &Path) -> bool {
        dir.join(ConsulMode::MARKER).metadata().is_ok_and(|it| it.len() == 0)
    }
}

fn fingerprint(key: &Bytes) -> String {
    STANDARD.encode(digest(&SHA256, key))
}

impl ConsulMode {
    /// Creates and marks the data directory, and saves the keys with which the agent starts.
    ///
    /// # Errors
    /// A file cannot be written.
    pub(crate) fn prepare(&self, dir: &Path, first_keys: &[Bytes]) -> Result<(), FileError> {
        let path = dir.join(ConsulMode::MARKER);
        // An invalid key is reported later. Saving it would keep a corrected one from taking effect.
        let seeds = first_keys.first().is_some_and(keys::has_key_size) && !dir.join(KEYRING).exists();
        if !path.exists() || seeds && !Marker::is_from_0_4(dir) {
            files::create_private_dir(dir)?;
            let marker = Marker {
                version: Marker::VERSION,
                seeded_keys: self.seed_keys.iter().map(fingerprint).collect(),
            };
            files::replace_now(&path, &serde_json::to_vec(&marker).expect("strings are always JSON"))?;
        }
        if seeds {
            files::replace_now(&dir.join(KEYRING), keys::render_keyring(first_keys).as_bytes())?;
        }
        self.copy_tokens(dir)
    }

    /// # Errors
    /// The copy cannot be written.
    #[doc(hidden)]
    pub fn copy_tokens(&self, dir: &Path) -> Result<(), FileError> {
        let Some(tokens) = &self.saved_tokens else { return Ok(()) };
        let (path, text) = (dir.join(TOKENS), serde_json::to_vec(tokens).expect("strings are always JSON"));
        if fs::read(&path).is_ok_and(|it| it == text) { Ok(()) } else { files::replace_now(&path, &text) }
    }

    /// Counts the keys in the agent's keyring that came from Consul, and that Consul has removed since.
    ///
    /// # Errors
    /// One of the two keyrings cannot be read.
    #[doc(hidden)]
    pub fn retired_keys(&self, dir: &Path) -> Result<usize, String> {
        let Some(theirs) = &self.consul_keyring else { return Ok(0) };
        let (Some(theirs), Some(ours)) = (read_keyring(theirs)?, read_keyring(&dir.join(KEYRING))?) else {
            return Ok(0);
        };
        let marker = fs::read(dir.join(ConsulMode::MARKER)).ok();
        let marker: Marker = marker.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        let came_from_consul = |key: &&Bytes| {
            self.configured_key.as_ref() == Some(*key) || marker.seeded_keys.contains(&fingerprint(key))
        };
        Ok(ours.iter().filter(came_from_consul).filter(|key| !theirs.contains(key)).count())
    }
}

/// Whether a file exists. One in a directory that the agent may not enter might.
///
/// # Errors
/// That cannot be determined.
pub(super) fn exists(path: &Path) -> Result<bool, String> {
    match fs::symlink_metadata(path) {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(false),
        Err(error) => Err(FileError::new("stat", path, error).to_string()),
    }
}

/// Returns `None` if there is no such file.
///
/// # Errors
/// It cannot be read, or is damaged.
pub(super) fn read_keyring(path: &Path) -> Result<Option<Vec<Bytes>>, String> {
    if !exists(path)? {
        return Ok(None);
    }
    let read = keys::read_keyring(path)?;
    read.damage.map_or(Ok(Some(read.value)), |damage| Err(format!("{}: {damage}", path.display())))
}
