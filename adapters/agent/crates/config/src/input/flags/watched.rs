//! The files that `auto_reload_config` watches.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use chrono::{DateTime, Utc};

use super::Flags;
use crate::input::sources::{self, Source};
use crate::settings::values::Settings;

/// Files and directories, each with whether all files in it count, and not only `*.json` and `*.hcl`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedFiles(Vec<(PathBuf, bool)>);

impl WatchedFiles {
    /// `None` if `auto_reload_config` is off.
    pub fn new(flags: &Flags, settings: &Settings) -> Option<WatchedFiles> {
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
        settings.auto_reload_config.then(|| WatchedFiles(own.chain(translated).chain(tls).collect()))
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

    fn files(&self) -> impl Iterator<Item = PathBuf> {
        self.0.iter().flat_map(|(path, has_any_name)| match sources::list(path) {
            Ok(listed) if *has_any_name => [listed.configuration, listed.others].concat(),
            Ok(listed) => listed.configuration,
            Err(_) => vec![path.clone()],
        })
    }
}
