//! The state of a translation, and the settings that translate one to one.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::slice;

use serde_json::Value;
use tidings_agent_catalog::Allowed;

use super::data_dir::Directories;
use super::input::Input;
use super::table::{self, Effect};
use super::values::{Values, items};
use crate::definitions::{Defined, Definition};
use crate::error::RejectedSource;
use crate::input::file;
use crate::input::sources::{self, Source};
use crate::settings::row::Slot;
use crate::settings::sections::ConsulMode;
use crate::settings::values::Settings;

/// A label on all gossip. Consul's agents have none, so they and ours drop each other's packets and streams.
const CLUSTER_NAME: &str = "tidings";
/// The largest connection limit. In Consul, a limit below 1 means that there is none.
const CONNECTIONS_MAX: i64 = 65_536;

/// The files in our format that are applied on top of the translation.
#[derive(Debug, Default)]
pub(super) struct Overlay {
    pub(super) settings: Settings,
    /// The same as written, because `settings` cannot tell false from unset.
    pub(super) values: Values,
}

impl Overlay {
    pub(super) fn read(paths: &[PathBuf]) -> Result<Overlay, RejectedSource> {
        let source = |path: &PathBuf| {
            if path.is_dir() { Source::Dir(path.clone()) } else { Source::File(path.clone()) }
        };
        let mut values = Values::default();
        let mut on_file = |content: &Value| {
            for (name, value) in
                file::entries(content).into_iter().filter(|(_, it)| !it.is_null() && *it != "")
            {
                match &*name.to_ascii_lowercase() {
                    "service" | "services" | "check" | "checks" => {}
                    key @ ("access" | "watches" | "event_handlers") => values.merge(key, items(value).into()),
                    // As in the settings, a later file cannot turn such a switch off.
                    key if values.is_on(key)
                        && matches!(Settings::default().slot(key), Some(Slot::Bool(_))) => {}
                    key => values.merge(key, value.clone()),
                }
            }
        };
        let sources = Vec::from_iter(paths.iter().map(source));
        let settings = sources::read_each(&sources, &Settings::default(), &mut Err, &mut on_file)?;
        Ok(Overlay { settings, values })
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.values.0.contains_key(key)
    }
}

pub(super) struct Translator<'a> {
    pub(super) consul: &'a Values,
    /// The same, as current versions of Consul merge them.
    pub(super) renamed: &'a Values,
    /// What the agent ran with in 0.4.0, if its data directory is from that version.
    pub(super) released: Option<&'a Values>,
    pub(super) directories: &'a Directories,
    pub(super) is_dev: bool,
    pub(super) overlay: Overlay,
    /// The translated settings, by our keys.
    pub(super) ours: Values,
    pub(super) mode: ConsulMode,
    /// Consul's keys that have no effect.
    pub(super) unused: BTreeSet<&'a str>,
    pub(super) warnings: Vec<String>,
    /// Each one stops the start.
    pub(super) problems: Vec<String>,
}

impl<'a> Translator<'a> {
    pub(super) fn new(
        input: &'a Input,
        directories: &'a Directories,
        is_dev: bool,
        overlay: Overlay,
    ) -> Self {
        let (consul, renamed) = (&input.values, &input.renamed);
        let released = directories.is_upgraded.then_some(&input.released);
        let (ours, mode, unused, warnings, problems) = Default::default();
        Translator {
            consul,
            renamed,
            released,
            directories,
            is_dev,
            overlay,
            ours,
            mode,
            unused,
            warnings,
            problems,
        }
    }

    /// Stops a new agent. One that ran in 0.4.0 goes on with a warning.
    pub(super) fn reject_if_new(&mut self, text: String) {
        if self.released.is_some() { &mut self.warnings } else { &mut self.problems }.push(text);
    }

    pub(super) fn is_server(&self) -> bool {
        self.consul.switch("server").unwrap_or(self.is_dev)
    }

    /// The value that one of our settings will have.
    pub(super) fn effective(&self, key: &str) -> Option<&Value> {
        self.overlay.values.0.get(key).or_else(|| self.ours.0.get(key)).filter(|value| *value != "")
    }

    /// Lists those of these keys that are set in the warning about settings without effect.
    pub(super) fn mark_unused(&mut self, keys: &[&'a str]) {
        self.unused.extend(keys.iter().filter(|key| self.consul.0.contains_key(**key)));
    }

    pub(super) fn cannot_honor(&mut self, key: &str, reason: &str) {
        self.problems.push(format!("Cannot honor the security setting '{key}': {reason}"));
    }

    /// Whether Consul would have no leader until it has joined other agents.
    pub(super) fn expects_members(&self) -> bool {
        !(self.is_dev || self.has_store_in_overlay() || self.may_lead_alone())
    }

    /// In our format, `enable_script_checks` always covers the files too.
    pub(super) fn local_scripts(&mut self, definitions: &[Definition]) {
        let read = |it: &Definition, scripts| {
            Defined::read(slice::from_ref(it), Allowed { scripts, ..Allowed::ALL })
        };
        if self.consul.is_on("enable_script_checks")
            && self.consul.switch("enable_local_script_checks") == Some(false)
            && let Some(script) =
                definitions.iter().find(|it| read(it, true).is_ok() && read(it, false).is_err())
        {
            self.cannot_honor(
                "enable_local_script_checks",
                &format!("it is false, but {} has a script", script.place()),
            );
        }
    }

    pub(super) fn plain_settings(&mut self) {
        for (key, value) in &self.consul.0 {
            let is_off = *value == false
                || *value == ""
                || items(value).is_empty()
                || key == "partition" && *value == "default";
            match table::find(key).map(|row| row.effect) {
                Some(Effect::Same) if *value != "" => self.ours.set(key, value.clone()),
                Some(Effect::Renamed(ours)) if *value != "" => self.ours.set(ours, value.clone()),
                Some(Effect::Unused(_)) => _ = self.unused.insert(key),
                Some(Effect::Unsafe(reason)) if !is_off => {
                    self.cannot_honor(key, &format!("{reason}. If you can accept that, remove the setting"));
                }
                _ => {}
            }
        }
        let (is_server, ours) = (self.is_server(), &mut self.ours);
        ours.set("cluster_name", CLUSTER_NAME);
        ours.set("rpc_addr", "off");
        ours.set_default("datacenter", "dc1");
        ours.set_default("reconnect_timeout", "72h");
        ours.set_default("dns_config.enable_truncate", false);
        ours.set_default("leave_on_terminate", !is_server);
        ours.set_default("skip_leave_on_interrupt", is_server);
        let connections = "limits.http_max_conns_per_client";
        if ours.number(connections).is_some_and(|limit| !(1..=CONNECTIONS_MAX).contains(&limit)) {
            ours.set(connections, CONNECTIONS_MAX);
        }
        if self.is_dev {
            ours.set("dev", true);
            ours.set_default("log_level", "debug");
        }
    }
}
