//! Finds and merges configuration files, and warns about files that are empty or contradict each other.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde_json::Value;

use super::file::{self, SettingsError, has_extension};
use super::unknown::keys_hint;
use crate::config::error::{ConfigError, DURATION_HINT};
use crate::config::settings::row::{self, Setting, Slot};
use crate::config::settings::values::Settings;
use crate::util::errors::FileError;
use crate::util::text;

/// Settings that turn a protection off if they are empty, as when a template's variable is missing.
const PROTECTIONS: [&str; 3] = ["encrypt_key", "rpc_auth", "http_token"];

/// Where settings come from besides flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    File(PathBuf),
    /// All its `*.json` and `*.hcl` files in the order of their names, without those of sub-directories.
    Dir(PathBuf),
}

/// Reads and merges the sources in order, and then the settings of `flags`. Passes each error to `failed`.
///
/// # Errors
/// The first error that `failed` returns.
pub(crate) fn read(
    sources: &[Source],
    flags: &Settings,
    failed: &mut dyn FnMut(ConfigError) -> Result<(), ConfigError>,
) -> Result<Settings, ConfigError> {
    let mut settings = Settings::default();
    let (mut files, mut assignments) = (Vec::new(), Vec::new());
    for source in sources {
        match source {
            Source::File(path) => files.push(path.clone()),
            Source::Dir(path) => match list(path) {
                Ok(listed) => {
                    files.extend(listed.configuration);
                    settings.unread.extend(listed.others);
                }
                Err(reason) => failed(ConfigError::read(path, reason))?,
            },
        }
        for file in files.drain(..) {
            match read_file(&file, &mut assignments) {
                Ok(mut read) => {
                    settings.file_warnings.append(&mut read.file_warnings);
                    settings.merge(read);
                }
                Err(error) => failed(error)?,
            }
        }
    }
    settings.merge(flags.clone());
    let mut flags = flags.clone();
    for row in row::all().filter(|row| row.is_set_once) {
        let (empty, given): (Vec<_>, Vec<_>) =
            assignments.iter().filter(|it| it.key == row.key).partition(|it| it.value.is_empty());
        let warnings = [conflicts(row, &given, &mut flags), empty_protections(row, &empty, &mut settings)];
        settings.file_warnings.extend(warnings.concat());
    }
    Ok(settings)
}

/// Whether any file sets the boolean `key` to true, whatever else is wrong with its settings. Only regular files count,
/// because a pipe cannot be read a second time.
pub(crate) fn is_enabled(sources: &[Source], key: &str) -> bool {
    let files = sources.iter().flat_map(|source| match source {
        Source::File(path) => vec![path.clone()],
        Source::Dir(path) => list(path).unwrap_or_default().configuration,
    });
    let mut values = files
        .filter(|path| path.is_file())
        .filter_map(|path| file::parse_as(&path, &file::read_text(&path).ok()?).ok());
    values.any(|value| {
        file::entries(&value)
            .iter()
            .any(|(name, value)| name.eq_ignore_ascii_case(key) && value.as_bool() == Some(true))
    })
}

/// The value that one file gives to a setting that should be set only once.
struct Assignment {
    key: &'static str,
    file: PathBuf,
    /// Normalized for comparison. It may be a secret.
    value: String,
}

/// A warning for each file whose value differs from the one that takes effect.
fn conflicts(row: &Setting, given: &[&Assignment], flags: &mut Settings) -> Vec<String> {
    let (winner, effect) = match (row.slot)(flags) {
        Slot::Text(flag) | Slot::Choice(flag) if !flag.is_empty() => return Vec::new(),
        Slot::Bool(true) => return Vec::new(),
        Slot::Bool(_) => {
            (given.iter().find(|it| it.value == "true"), "takes effect, because false never overrides true")
        }
        Slot::Texts(_) => (given.first(), "comes first in the combined list"),
        _ => (given.last(), "takes effect, because that file is read later"),
    };
    let Some(winner) = winner else { return Vec::new() };
    let (key, used) = (row.key, winner.file.display());
    let warning = |other: &&Assignment| {
        let other = other.file.display();
        format!(
            "Warning: '{key}' has different values in '{other}' and '{used}'. The value in '{used}' {effect}. Set \
             '{key}' in only one file"
        )
    };
    given.iter().filter(|it| it.value != winner.value).map(warning).collect()
}

/// A warning for each file that sets a secret to the empty string, unless it is set elsewhere.
fn empty_protections(row: &Setting, empty: &[&Assignment], merged: &mut Settings) -> Vec<String> {
    let has_keyring = row.key == "encrypt_key" && !merged.keyring_file.is_empty();
    if !PROTECTIONS.contains(&row.key) || has_keyring || !row.effective(merged).is_empty() {
        return Vec::new();
    }
    let warning = |it: &&Assignment| {
        let (key, file) = (it.key, it.file.display());
        format!(
            "Warning: '{key}' is empty in '{file}', so it provides no protection; set a value or \
                 remove the setting"
        )
    };
    empty.iter().map(warning).collect()
}

fn read_file(path: &Path, assignments: &mut Vec<Assignment>) -> Result<Settings, ConfigError> {
    let text = file::read_text(path).map_err(|reason| ConfigError::read(path, reason))?;
    let invalid = |reason, hint| ConfigError::Decode { path: path.to_owned(), reason, hint };
    let value = file::parse_as(path, &text).map_err(|reason| {
        let hint = "The file is empty. If that is intentional, put an empty object ({}) in the file";
        invalid(reason, text.trim().is_empty().then(|| hint.to_owned()))
    })?;
    let mut settings = file::settings_of(&value).map_err(|error| {
        let hint = match &error {
            SettingsError::Fields { unknown_keys, .. } => keys_hint(unknown_keys),
            SettingsError::Duration(_) => Some(DURATION_HINT.to_owned()),
        };
        invalid(error.to_string(), hint)
    })?;
    settings.access.set_source(path, &text);
    for definition in &mut settings.definitions {
        definition.file = path.to_owned();
    }
    // A failed deployment leaves a file empty, but never leaves `{}`.
    if value.as_object().is_some_and(serde_json::Map::is_empty) && !text.trim_start().starts_with('{') {
        settings.file_warnings.push(format!(
            "Warning: '{}' has no settings. If the file was meant to contain encryption keys or ACL rules, restore \
             them, or the agent will run without them. If the file is not needed, remove it",
            path.display()
        ));
    }
    for (name, value) in file::entries(&value) {
        let Some(row) = row::find(&name.to_ascii_lowercase()).filter(|row| row.is_set_once) else { continue };
        let value = match value {
            Value::Null => continue,
            Value::Array(items) if items.is_empty() => continue,
            Value::String(name) if row.key == "datacenter" => text::trimmed(name).to_lowercase(),
            Value::String(given) => text::trimmed(given).to_owned(),
            other => other.to_string(),
        };
        assignments.push(Assignment { key: row.key, file: path.to_owned(), value });
    }
    Ok(settings)
}

#[derive(Default)]
struct ConfigFiles {
    configuration: Vec<PathBuf>,
    /// Skipped files that a user may expect to be read.
    others: Vec<PathBuf>,
}

fn list(dir: &Path) -> Result<ConfigFiles, String> {
    let failed = |error: io::Error| FileError::new("open", dir, error).to_string();
    let mut listed = ConfigFiles::default();
    for entry in fs::read_dir(dir).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let path = entry.path();
        // Editors and container runtimes create hidden files of their own.
        let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
        // Archives and shares written by macOS have a binary `._NAME` beside each file.
        let is_apple_double = entry.file_name().as_encoded_bytes().starts_with(b"._");
        if (has_extension(&path, "json") || has_extension(&path, "hcl")) && path.is_file() && !is_apple_double
        {
            listed.configuration.push(path);
        } else if !path.is_dir() && !is_hidden {
            listed.others.push(path);
        }
    }
    listed.configuration.sort();
    listed.others.sort();
    Ok(listed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_editors_save_it_and_others_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let name = |name: &str| dir.path().join(name);
        fs::write(name("a.json"), b"\xef\xbb\xbf{\"node_name\": \"a\", \"retry_interval\": 5000000000}\r\n")
            .unwrap();
        fs::write(name("b.JSON"), b"\xff\xfe{\0\"\0r\0o\0l\0e\0\"\0:\0\"\0\xfc\0\"\0}\0").unwrap();
        fs::write(name("web.hcl"), "service {\n  name = \"web\"\n}\n").unwrap();
        for other in ["d.toml", "c.yaml", ".a.json.swp"] {
            fs::write(name(other), "").unwrap();
        }
        let settings = read(&[Source::Dir(dir.path().to_owned())], &Settings::default(), &mut Err).unwrap();
        assert_eq!((settings.node_name.as_str(), settings.role.as_str()), ("a", "ü"));
        assert_eq!(settings.retry_interval.as_secs(), 5);
        assert_eq!(settings.unread, [name("c.yaml"), name("d.toml")]);
        assert_eq!(settings.definitions[0].place(), format!("'{}': service", name("web.hcl").display()));
    }

    #[test]
    fn what_macos_puts_beside_a_file_is_no_configuration() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("web.json"), "{}").unwrap();
        fs::write(dir.path().join("._web.json"), b"\0\x05\x16\x07").unwrap();
        assert_eq!(list(dir.path()).unwrap().configuration, [dir.path().join("web.json")]);
    }
}
