//! Reads Consul's flags, files and container variables.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::table::{self, Type};
use super::values::Values;
use crate::config::error::ConfigError;
use crate::config::input::{file, hcl, sources};
use crate::config::net;
use crate::config::settings::values::Settings;
use crate::util::go;

/// The directories that the entrypoint of Consul's image passes to the agent.
const IMAGE_DATA: &str = "/consul/data";
const IMAGE_CONFIG: &str = "/consul/config";

/// Consul's command line and environment. The files are read again at each reload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Arguments {
    pub(super) is_dev: bool,
    /// Consul accepts a file or a directory for either of its flags.
    pub(super) paths: Vec<PathBuf>,
    pub(super) overlays: Vec<PathBuf>,
    /// With `-config-format`, every file is read, whatever its name.
    reads_all_files: bool,
    fragments: Vec<String>,
    flags: Values,
    local_config: Option<String>,
    /// Keys, each with the network interface whose address is its value.
    interfaces: Vec<(&'static str, String)>,
    default_data_dir: Option<String>,
    pub(super) has_container_variables: bool,
}

/// Everything that Consul would run with.
#[derive(Debug, Default)]
pub(super) struct Input {
    pub(super) values: Values,
    /// Services and checks, which keep their file names for error messages, and the files that were skipped.
    pub(super) located: Settings,
    /// A file has a key that the agent accepts only in translation.
    pub(super) has_consul_keys: bool,
    pub(super) problems: Vec<ConfigError>,
}

impl Arguments {
    /// Whether a flag is a switch. `None`: Consul has no such flag.
    pub(crate) fn is_switch(name: &str) -> Option<bool> {
        match name {
            "dev" => Some(true),
            "config-file" | "config-dir" | "config-format" | "hcl" | "consul-overlay" => Some(false),
            _ => table::find_flag(name).map(|row| row.kind == Type::Bool),
        }
    }

    /// # Errors
    /// What the value must be.
    pub(crate) fn set_flag(&mut self, name: &str, text: &str) -> Result<(), &'static str> {
        let boolean = || go::parse_bool(text).ok_or("true or false");
        match name {
            "dev" => self.is_dev = boolean()?,
            "config-file" | "config-dir" => self.paths.push(text.into()),
            "consul-overlay" => self.overlays.push(text.into()),
            "config-format" if matches!(text, "hcl" | "json") => self.reads_all_files = true,
            "config-format" => return Err("hcl or json"),
            "hcl" => self.fragments.push(text.to_owned()),
            _ => {}
        }
        let Some(row) = table::find_flag(name) else { return Ok(()) };
        let value = match row.kind {
            Type::Bool => boolean()?.into(),
            Type::Int => go::parse_int(text).map_err(|_| "an integer")?.into(),
            Type::List => json!([text]),
            Type::Map => {
                let (key, value) = text.split_once(':').ok_or("KEY:VALUE")?;
                json!({ key: value })
            }
            Type::Text | Type::Blocks | Type::Any => text.into(),
        };
        self.flags.merge(row.key, value);
        Ok(())
    }

    /// Applies the variables of Consul's container image, and the one that names an overlay. Call it after the flags.
    pub(crate) fn set_variables(&mut self, variable: &dyn Fn(&str) -> Option<String>) {
        let variable = |name| variable(name).filter(|text| !text.trim().is_empty());
        if self.overlays.is_empty() {
            self.overlays.extend(variable("TIDINGS_CONSUL_OVERLAY").map(PathBuf::from));
        }
        self.local_config = variable("CONSUL_LOCAL_CONFIG");
        for (name, key) in
            [("CONSUL_BIND_INTERFACE", "bind_addr"), ("CONSUL_CLIENT_INTERFACE", "client_addr")]
        {
            self.interfaces.extend(variable(name).map(|interface| (key, interface)));
        }
        self.has_container_variables = self.local_config.is_some() || !self.interfaces.is_empty();
        let in_image = |dir: &str| Path::new(dir).is_dir().then(|| dir.to_owned());
        self.default_data_dir = variable("CONSUL_DATA_DIR").or_else(|| in_image(IMAGE_DATA));
        if let Some(dir) = variable("CONSUL_CONFIG_DIR").or_else(|| in_image(IMAGE_CONFIG))
            && !self.paths.iter().any(|path| path.starts_with(&dir))
        {
            self.paths.insert(0, dir.into());
        }
    }

    pub(crate) fn has_overlay(&self) -> bool {
        !self.overlays.is_empty()
    }

    /// Merges the files, `CONSUL_LOCAL_CONFIG`, `-hcl`, the other variables and the flags, in that order.
    pub(super) fn read(&self) -> Input {
        let (mut input, mut local_config) = (Input::default(), self.local_config.as_deref());
        for path in self.files(&mut input) {
            match file::read_text(&path) {
                Ok(text) => {
                    // The image's entrypoint may have written the variable to this file.
                    local_config.take_if(|it| it.trim() == text.trim());
                    input.add(&path, &text);
                }
                Err(reason) => input.problems.push(ConfigError::read(&path, reason)),
            }
        }
        local_config.iter().for_each(|text| input.add("$CONSUL_LOCAL_CONFIG".as_ref(), text));
        self.fragments.iter().for_each(|text| input.add("-hcl".as_ref(), text));
        for (key, interface) in &self.interfaces {
            match net::interface_address(interface, None) {
                Ok(ip) => input.values.set(key, ip.to_string()),
                Err(reason) => input
                    .problems
                    .push(ConfigError::Interface { reason, hint: net::interface_hint(interface) }),
            }
        }
        input.values.merge_all(self.flags.clone());
        self.default_data_dir.iter().for_each(|dir| input.values.set_default("data_dir", dir.as_str()));
        input
    }

    fn files(&self, input: &mut Input) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for path in &self.paths {
            match path.is_dir().then(|| sources::list(path)) {
                None => files.push(path.clone()),
                Some(Ok(mut listed)) => {
                    if self.reads_all_files {
                        listed.configuration.append(&mut listed.others);
                        listed.configuration.sort();
                    }
                    files.extend(listed.configuration);
                    // Certificates and `consul.env` usually share the directory.
                    let is_expected = |it: &Path| {
                        ["pem", "crt", "key", "env"].iter().any(|end| file::has_extension(it, end))
                    };
                    input.located.unread.extend(listed.others.into_iter().filter(|it| !is_expected(it)));
                }
                Some(Err(reason)) => input.problems.push(ConfigError::read(path, reason)),
            }
        }
        files
    }
}

impl Input {
    pub(super) fn add(&mut self, path: &Path, text: &str) {
        let invalid = |reason| ConfigError::Decode { path: path.to_owned(), reason, hint: None };
        let content = match hcl::parse_verbatim(text) {
            Ok(content) => content,
            Err(reason) => return self.problems.push(invalid(reason)),
        };
        if text.trim().is_empty() {
            self.located.file_warnings.push(sources::empty_file_warning(path));
        }
        let mut problems = Vec::new();
        let mut values = Values::of(&content, &mut problems);
        self.has_consul_keys |= values.0.keys().any(|key| self.located.slot(key).is_none());
        for key in ["service", "services", "check", "checks"] {
            let Some(blocks) = values.0.remove(key) else { continue };
            let all = &mut self.located.definitions;
            let before = all.len();
            file::fill_definitions(key, all, &blocks, &mut problems);
            all[before..].iter_mut().for_each(|definition| definition.file = path.to_owned());
        }
        self.values.merge_all(values);
        if !problems.is_empty() {
            self.problems.push(invalid(problems.join("; ")));
        }
    }
}
