//! Reads Consul's files, flags and variables, and merges them in Consul's order.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tidings_agent_runtime::util::quote::EscapedText;

use super::arguments::{Arguments, Format};
use super::files::{Entry, File};
use super::values::Values;
use super::{lenient, versions};
use crate::definitions::first_of_redefined_checks;
use crate::error::ConfigError;
use crate::input::hcl::{self, Surprises};
use crate::input::{file, sources};
use crate::net;
use crate::settings::values::Settings;

/// Everything that Consul would run with.
#[derive(Debug, Default)]
pub(super) struct Input {
    /// Merged by the keys as they were written, as in Consul 1.8.
    pub(super) values: Values,
    /// Merged after each source's old keys were renamed, as in current versions.
    pub(super) renamed: Values,
    /// As Tidings 0.4.0 merged them. An upgrade must not undo what an agent ran with.
    pub(super) released: Values,
    /// Services and checks, which keep their file names for error messages, and the files that were skipped.
    pub(super) located: Settings,
    /// Input that Consul would not use as it was evidently meant. It stops a new agent, but 0.4.0 accepted it.
    pub(super) doubts: Vec<String>,
    /// A key whose number is octal, which 0.4.0 read as decimal.
    pub(super) octal: Option<String>,
    pub(super) problems: Vec<ConfigError>,
    /// The files that 0.4.0 overlooked.
    pub(super) newly_read: BTreeSet<PathBuf>,
    pub(super) signs: Signs,
}

/// What shows whether the sources are meant for Consul, under that program's name.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Signs {
    /// A source that 0.4.0 read too has a key that the agent accepts only in translation.
    pub(super) has_consul_keys: bool,
    /// Consul would reject a file that a flag names. It may be in our format, which reports its problems itself.
    pub(super) has_named_problems: bool,
    /// The image's directory has such keys or problems. Our format would not even read it.
    pub(super) needs_image: bool,
}

/// One file, fragment or variable, without its services and checks.
#[derive(Clone, Default)]
pub(super) struct Source {
    values: Values,
    has_consul_keys: bool,
    has_problems: bool,
}

impl Arguments {
    /// Merges the lists in flags, then the files, the other flags and `-hcl`. The image's variables count as the first
    /// flags, and its directory as the first `-config-dir`.
    pub(super) fn read(&self) -> Input {
        let mut input = Input::default();
        let mut interfaces = Values::default();
        for (key, interface) in &self.image.interfaces {
            match net::interface_address(interface, None) {
                Ok(ip) => interfaces.set(key, ip.to_string()),
                Err(_) if self.image.flags.0.contains_key(*key) => {}
                Err(reason) => {
                    input
                        .problems
                        .push(ConfigError::Interface { reason, hint: net::interface_hint(interface) });
                }
            }
        }
        for name in &self.image.invalid {
            input.doubts.push(format!(
                "{name} must contain flags, as in {name}=-{}=10.0.0.1",
                name[7..].to_lowercase()
            ));
        }
        let mut flags = interfaces.clone();
        self.image.data_dir.iter().for_each(|dir| flags.set("data_dir", dir.as_str()));
        flags.merge_all(self.image.flags.clone());
        flags.merge_all(self.flags.clone());

        input.merge(flags.take_lists());
        self.read_files(&mut input);
        input.merge(flags);
        for text in &self.fragments {
            let source = input.parse("-hcl".as_ref(), text, Format::Hcl);
            input.merge_released(&source);
            input.merge(source.values);
        }
        input.released.merge_all(interfaces);
        input.released.merge_all(self.flags.clone());
        self.image.data_dir.iter().for_each(|dir| input.released.set_default("data_dir", dir.as_str()));
        input
    }

    fn read_files(&self, input: &mut Input) {
        const LOCAL_CONFIG: &str = "$CONSUL_LOCAL_CONFIG";
        let files = self.files();
        input.signs.needs_image = files.is_image_unreadable;
        input.problems.extend(files.problems);
        input.located.unread = files.unread;
        // A file can be named several times, and a pipe can be read only once.
        let mut texts = BTreeMap::new();
        for entry in &files.entries {
            if let Entry::File(File { path, .. }) = entry {
                texts.entry(identity(path)).or_insert_with(|| file::read_text(path));
            }
        }
        // An entrypoint may have written the variable to a file already.
        let is_written = |text: &str| texts.values().flatten().any(|it| it.trim() == text.trim());
        let local_text = self.image.local_config.as_deref().filter(|text| !is_written(text));
        let (mut parsed, mut local_config) = (BTreeMap::<PathBuf, Source>::new(), Source::default());
        let (mut was_read, mut positions) = (BTreeSet::new(), BTreeMap::new());
        let mut has_repeats = false;
        for (position, entry) in files.entries.into_iter().enumerate() {
            let file = match entry {
                Entry::File(file) => file,
                Entry::LocalConfig => {
                    if let Some(text) = local_text {
                        positions.insert(LOCAL_CONFIG.into(), position);
                        local_config = input.parse(LOCAL_CONFIG.as_ref(), text, Format::Json);
                        input.merge(local_config.values.clone());
                    }
                    continue;
                }
            };
            let (path, id) = (&file.path, identity(&file.path));
            let is_repeated = parsed.contains_key(&id);
            has_repeats |= is_repeated;
            let is_replaced = file.is_replaced && local_text.is_some();
            let mut source = match (parsed.get(&id), &texts[&id]) {
                (Some(source), _) => source.clone(),
                (None, Ok(text)) if is_replaced => {
                    let warning = format!("Warning: CONSUL_LOCAL_CONFIG replaces '{}'", path.display());
                    input.located.file_warnings.push(warning);
                    Input::default().parse(path, text, Format::Json)
                }
                (None, Ok(text)) => {
                    input.doubts.extend(file.format.is_none().then(|| skipped_by_consul(path)));
                    input.parse(path, text, file.format.unwrap_or(Format::Json))
                }
                (None, Err(reason)) => {
                    input.problems.push(ConfigError::read(path, reason.clone()));
                    Source { has_problems: true, ..Source::default() }
                }
            };
            positions.insert(if is_replaced { LOCAL_CONFIG.into() } else { id.clone() }, position);
            parsed.insert(id, source.clone());
            if file.was_read {
                input.merge_released(&source);
                was_read.insert(identity(path));
            }
            if file.is_named {
                input.signs.has_named_problems |= source.has_problems;
            } else {
                input.signs.needs_image |= source.has_consul_keys || source.has_problems;
            }
            input.newly_read.insert(path.clone());
            if is_replaced {
                source = local_config.clone();
            }
            // Its values win again, as in Consul, but its watches and other lists are not doubled.
            if is_repeated || is_replaced {
                source.values.take_lists();
            }
            input.merge(source.values);
        }
        // The last definition of an ID wins, so a file counts where it is named last.
        let definitions = &mut input.located.definitions;
        let originals = if has_repeats { first_of_redefined_checks(definitions) } else { Vec::new() };
        definitions.sort_by_cached_key(|it| positions.get(&identity(&it.file)).copied());
        // However, a check gets its initial status from its first definition.
        if !originals.is_empty() && first_of_redefined_checks(definitions) != originals {
            definitions.splice(..0, originals);
        }
        input.merge_released(&local_config);
        input.newly_read.retain(|path| !was_read.contains(&identity(path)));
    }
}

fn identity(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

fn skipped_by_consul(path: &Path) -> String {
    format!(
        "Consul would skip '{}', because its name or the target of the link does not end in .hcl or .json. Rename or \
         remove the file, or pass -config-format",
        path.display()
    )
}

impl Input {
    pub(super) fn merge(&mut self, values: Values) {
        self.renamed.merge_all(versions::renamed(values.clone()));
        self.values.merge_all(values);
    }

    fn merge_released(&mut self, source: &Source) {
        self.released.merge_all(source.values.clone());
        self.signs.has_consul_keys |= source.has_consul_keys;
    }

    /// Records the services, checks, warnings and problems of a text, and returns its other values.
    fn parse(&mut self, path: &Path, text: &str, format: Format) -> Source {
        let (mut problems, mut warnings) = (Vec::new(), Vec::new());
        let content = self.content_of(text, format, &mut warnings).map_err(|reason| problems.push(reason));
        let mut values = content.map(|content| Values::of(&content, &mut problems)).unwrap_or_default();
        if text.trim().is_empty() {
            self.located.file_warnings.push(sources::empty_file_warning(path));
        }
        // Up to 0.5.0, only Consul had `auto_reload_config`, so such a file must still be translated.
        let has_consul_keys =
            values.0.keys().any(|key| key == "auto_reload_config" || self.located.slot(key).is_none());
        for key in ["services", "service", "checks", "check"] {
            let Some(blocks) = values.0.remove(key) else { continue };
            let all = &mut self.located.definitions;
            let before = all.len();
            file::fill_definitions(key, all, &blocks, &mut problems);
            for definition in &mut all[before..] {
                definition.file = path.to_owned();
                warnings.extend(lenient::complete(definition));
            }
        }
        let in_file = |warning| format!("Warning: '{}': {warning}", path.display());
        self.located.file_warnings.extend(warnings.into_iter().map(in_file));
        if !problems.is_empty() {
            self.problems.push(ConfigError::Decode {
                path: path.to_owned(),
                reason: problems.join("; "),
                hint: None,
            });
        }
        Source { values, has_consul_keys, has_problems: !problems.is_empty() }
    }

    /// As in Consul, a key may be repeated. Its last value wins, except that HCL joins lists.
    fn content_of(
        &mut self,
        text: &str,
        format: Format,
        warnings: &mut Vec<String>,
    ) -> Result<Value, String> {
        match hcl::parse_repeated(text) {
            Ok((content, Surprises { repeated, octal })) => {
                let repeated = repeated.map(|key| format!("'{}' is set more than once", EscapedText(&key)));
                let is_octal = |key: &String| {
                    format!("'{}' has a leading zero, so it is read as octal", EscapedText(key))
                };
                warnings.extend(repeated.into_iter().chain(octal.as_ref().map(is_octal)));
                self.octal = self.octal.take().or(octal);
                Ok(content)
            }
            Err(reason) => match serde_json::from_str(text) {
                Ok(content @ Value::Object(_)) if format == Format::Json => {
                    warnings.push(format!("{reason}. Only its last value takes effect"));
                    Ok(content)
                }
                _ => Err(reason),
            },
        }
    }

    /// The input of a single HCL file.
    pub(super) fn of_text(path: &Path, text: &str) -> Input {
        let mut input = Input::default();
        let source = input.parse(path, text, Format::Hcl);
        input.merge(source.values);
        input
    }
}
