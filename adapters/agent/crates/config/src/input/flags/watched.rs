//! The files that a reload reads. `auto_reload_config` watches them, and `setup` reloads only if they have changed.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use chrono::{DateTime, Utc};
use tidings_agent_runtime::env;
use tidings_agent_runtime::files::read_at_most;

use super::Flags;
use crate::input::sources::{self, Source};
use crate::registry::GENERATION_META;
use crate::settings::values::Settings;

/// More than the agent accepts of any of these files.
const FILE_MIB_MAX: u64 = 64;

/// Files and directories, each with whether all files in it count, and not only `*.json` and `*.hcl`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedFiles(Vec<(PathBuf, bool)>);

impl WatchedFiles {
    /// `None` if `auto_reload_config` is off.
    pub fn new(flags: &Flags, settings: &Settings) -> Option<WatchedFiles> {
        settings.auto_reload_config.then(|| WatchedFiles::all(flags, settings))
    }

    fn all(flags: &Flags, settings: &Settings) -> WatchedFiles {
        let own = flags.sources.iter().map(|(Source::File(path) | Source::Dir(path))| (path.clone(), false));
        let translated =
            flags.consul.iter().flat_map(|it| it.sources().map(|path| (path.clone(), it.reads_any_name())));
        let Settings { store_tls, http_cert_file, http_key_file, http_client_ca_file, .. } = settings;
        let tls = [
            &store_tls.ca_file,
            &store_tls.cert_file,
            &store_tls.key_file,
            http_cert_file,
            http_key_file,
            http_client_ca_file,
        ];
        let tls = tls.into_iter().filter(|it| !it.is_empty()).map(|it| (PathBuf::from(it), true));
        WatchedFiles(own.chain(translated).chain(tls).collect())
    }

    /// Changes when a file is written, added, removed or replaced, even behind a symbolic link. Blocks.
    pub fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for file in self.files() {
            let version = file.metadata().ok().map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
            (file, version).hash(&mut hasher);
        }
        hasher.finish()
    }

    /// Blocks.
    pub fn have_changed_since(&self, time: DateTime<Utc>) -> bool {
        let time = (time.timestamp(), time.timestamp_subsec_nanos().into());
        self.files().any(|file| file.metadata().is_ok_and(|it| (it.ctime(), it.ctime_nsec()) >= time))
    }

    /// Unlike the fingerprint, this stays the same if a file is written again with the same contents.
    fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        // Opening a pipe could block.
        for file in self.files().filter(|it| it.is_file()) {
            (read_at_most(&file, FILE_MIB_MAX).ok(), file).hash(&mut hasher);
        }
        hasher.finish()
    }

    fn files(&self) -> impl Iterator<Item = PathBuf> {
        self.0.iter().flat_map(|(path, has_any_name)| match sources::list(path) {
            Ok(listed) if *has_any_name => [listed.configuration, listed.others].concat(),
            Ok(listed) => listed.configuration,
            Err(_) => vec![path.clone()],
        })
    }
}

/// The contents of the files when the agent last read them.
#[derive(Clone, Debug)]
pub struct LoadedFiles {
    files: WatchedFiles,
    /// `None` if a file changed while the agent was reading them.
    digest: Option<u64>,
}

impl LoadedFiles {
    /// Records the files that the agent began to read at `since`. `None` unless the host is from `setup`, because nothing
    /// else asks.
    pub async fn record(flags: &Flags, settings: &Settings, since: DateTime<Utc>) -> Option<LoadedFiles> {
        let files =
            settings.node_meta.contains_key(GENERATION_META).then(|| WatchedFiles::all(flags, settings))?;
        let read = move || {
            let digest = files.digest();
            // After the clock was set back, files can have a time in the future.
            let is_overtaken = files.have_changed_since(since) && !files.have_changed_since(env::now());
            LoadedFiles { digest: (!is_overtaken).then_some(digest), files }
        };
        env::spawn_blocking(read).await.ok()
    }

    /// Blocks.
    pub fn have_changed(&self) -> bool {
        self.digest != Some(self.files.digest())
    }
}
