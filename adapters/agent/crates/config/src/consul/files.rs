//! Finds the configuration files that Consul reads, in its order.

use std::fs;
use std::path::{Path, PathBuf};

use super::arguments::{Arguments, Format};
use crate::error::ConfigError;
use crate::input::{file, sources};

/// The file to which the entrypoint of Consul's image writes `CONSUL_LOCAL_CONFIG`.
const LOCAL_CONFIG: &str = "local.json";

pub(super) enum Entry {
    File(File),
    /// The place of `CONSUL_LOCAL_CONFIG` among the files.
    LocalConfig,
}

pub(super) struct File {
    pub(super) path: PathBuf,
    /// `None` if Consul would skip the file because of its name.
    pub(super) format: Option<Format>,
    /// `CONSUL_LOCAL_CONFIG` takes its place.
    pub(super) is_replaced: bool,
    /// Version 0.4.0 read it.
    pub(super) was_read: bool,
    /// A flag names the file or its directory, and not only the image.
    pub(super) is_named: bool,
}

#[derive(Default)]
pub(super) struct Files {
    pub(super) entries: Vec<Entry>,
    /// Skipped files that a user may expect to be read.
    pub(super) unread: Vec<PathBuf>,
    pub(super) problems: Vec<ConfigError>,
    pub(super) is_image_unreadable: bool,
}

impl Arguments {
    pub(crate) fn has_files(&self) -> bool {
        !self.files().entries.is_empty()
    }

    pub(super) fn files(&self) -> Files {
        let mut files = Files::default();
        if let Some(dir) = &self.image.config_dir {
            self.add_dir(dir, !self.paths.iter().any(|path| path.starts_with(dir)), &mut files);
            files.is_image_unreadable = !files.problems.is_empty();
            for entry in &mut files.entries {
                if let Entry::File(file) = entry {
                    file.is_named = false;
                }
            }
        }
        if self.image.local_config.is_some() {
            let is_earlier = |entry: &Entry| matches!(entry, Entry::File(file) if file.path.file_name() < Some(LOCAL_CONFIG.as_ref()));
            files.entries.insert(files.entries.partition_point(is_earlier), Entry::LocalConfig);
        }
        for path in &self.paths {
            if path.is_dir() {
                self.add_dir(path, true, &mut files);
            } else {
                files.entries.push(self.entry(path.clone(), self.format_of(path), true));
            }
        }
        files
    }

    fn add_dir(&self, dir: &Path, was_read: bool, files: &mut Files) {
        let listed = match sources::list(dir) {
            Ok(listed) => listed,
            Err(reason) => return files.problems.push(ConfigError::read(dir, reason)),
        };
        let named = listed.configuration.into_iter().map(|path| (path, true));
        let others = listed.others.into_iter().chain(listed.hidden).map(|path| (path, false));
        let mut paths: Vec<(PathBuf, bool)> = named.chain(others).collect();
        paths.sort();
        for (path, has_name) in paths {
            // In a directory, Consul goes by the name of a link's target.
            let target = fs::canonicalize(&path).or_else(|_| fs::read_link(&path));
            let format = self.format_of(target.as_ref().unwrap_or(&path));
            if format.is_some() || has_name {
                let was_read = was_read && (has_name || self.format.is_some() && !sources::is_hidden(&path));
                files.entries.push(self.entry(path, format, was_read));
            } else if !sources::is_hidden(&path)
                // Certificates and `consul.env` usually share the directory.
                && !["pem", "crt", "key", "env"].iter().any(|end| file::has_extension(&path, end))
                && !files.unread.contains(&path)
            {
                files.unread.push(path);
            }
        }
    }

    fn entry(&self, path: PathBuf, format: Option<Format>, was_read: bool) -> Entry {
        let is_replaced = self.image.local_config.is_some()
            && self.image.config_dir.as_ref().is_some_and(|dir| path == dir.join(LOCAL_CONFIG));
        Entry::File(File { path, format, is_replaced, was_read, is_named: true })
    }

    fn format_of(&self, path: &Path) -> Option<Format> {
        let ends_with = |end: &str| path.as_os_str().as_encoded_bytes().ends_with(end.as_bytes());
        self.format
            .or(ends_with(".hcl").then_some(Format::Hcl))
            .or(ends_with(".json").then_some(Format::Json))
    }
}
