//! One row of the table in `settings.rs`, and the look-ups that apply its default and range.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_agent_runtime::util::duration;

use super::SECTIONS;
use super::sections::Block;
use super::timings::{self, Timing, TimingSettings};
use super::values::Settings;
use crate::definitions::Definition;
use crate::error::ConfigError;
use crate::handlers::watch::WatchConfig;

#[derive(Clone, Copy)]
pub(crate) struct Setting {
    pub key: &'static str,
    pub(crate) slot: fn(&mut Settings) -> Slot<'_>,
    pub help: &'static str,
    /// The flag's name, and the placeholder of its value, which is empty for a switch.
    pub(crate) flag: Option<(&'static str, &'static str)>,
    /// As a user would write it; empty if there is none.
    pub(crate) default: &'static str,
    pub(crate) range: Option<(usize, usize)>,
    pub(crate) unit: Option<&'static str>,
    pub(crate) is_reloadable: bool,
}

impl Setting {
    pub(crate) const fn new(
        key: &'static str,
        slot: fn(&mut Settings) -> Slot<'_>,
        help: &'static str,
    ) -> Self {
        Setting { key, slot, help, flag: None, default: "", range: None, unit: None, is_reloadable: false }
    }

    pub(crate) const fn flag(self, name: &'static str, placeholder: &'static str) -> Self {
        Setting { flag: Some((name, placeholder)), ..self }
    }

    /// Applied by [`text`], [`time`] and [`number`].
    pub(crate) const fn default(self, default: &'static str) -> Self {
        Setting { default, ..self }
    }

    /// Inclusive bounds, checked by [`number`].
    pub(crate) const fn range(self, min: usize, max: usize) -> Self {
        Setting { range: Some((min, max)), ..self }
    }

    pub(crate) const fn unit(self, unit: &'static str) -> Self {
        Setting { unit: Some(unit), ..self }
    }

    /// A reload applies the setting, through [`ReloadableConfig`](crate::ReloadableConfig).
    pub(crate) const fn reloadable(self) -> Self {
        Setting { is_reloadable: true, ..self }
    }

    /// The value or else the default, as a text for comparisons.
    pub(crate) fn effective(&self, settings: &mut Settings) -> String {
        match (self.slot)(settings) {
            Slot::Text(value) | Slot::Addresses(value) | Slot::Choice(value) => {
                text(self.key, value).to_owned()
            }
            Slot::Int(0) | Slot::Switch(None) => self.default.to_owned(),
            Slot::Bool(value) | Slot::Switch(Some(value)) => value.to_string(),
            Slot::Int(value) => value.to_string(),
            Slot::Duration(value) => duration::format(time(self.key, *value)),
            Slot::Texts(value) | Slot::Handlers(value) => format!("{value:?}"),
            Slot::Map(value) => format!("{value:?}"),
            Slot::Access(_)
            | Slot::Watches(_)
            | Slot::Definitions(_)
            | Slot::Group
            | Slot::Ignored
            | Slot::Timing(..) => String::new(),
        }
    }
}

/// A typed reference to the field that holds a setting.
pub(crate) enum Slot<'a> {
    Text(&'a mut String),
    /// Addresses separated by spaces. A file may also give them as a list.
    Addresses(&'a mut String),
    /// A text, `true` or `false`.
    Choice(&'a mut String),
    Bool(&'a mut bool),
    /// A boolean for which `false` differs from unset.
    Switch(&'a mut Option<bool>),
    Int(&'a mut i64),
    Duration(&'a mut Duration),
    Texts(&'a mut Vec<String>),
    /// Event handlers: texts, or objects stored as JSON text.
    Handlers(&'a mut Vec<String>),
    Watches(&'a mut Vec<WatchConfig>),
    Map(&'a mut BTreeMap<String, String>),
    /// Services or checks, which are parsed once all settings are known.
    Definitions(&'a mut Vec<Definition>),
    /// Policies and tokens, which are parsed once all files are read.
    Access(&'a mut Vec<Block>),
    /// An object that contains other settings.
    Group,
    /// Accepts any value, without effect.
    Ignored,
    /// A key below `timings`, which has its own type and range.
    Timing(&'a mut TimingSettings, &'static Timing),
}

pub(crate) fn all() -> impl Iterator<Item = &'static Setting> {
    SECTIONS.iter().flat_map(|(_, rows)| *rows)
}

/// Every key that takes a value, including those below `timings`.
pub(crate) fn keys() -> impl Iterator<Item = &'static str> {
    all().map(|setting| setting.key).chain(timings::keys())
}

/// The objects that contain the keys, with repetitions.
pub(crate) fn groups() -> impl Iterator<Item = &'static str> {
    keys().flat_map(|key| key.match_indices('.').map(move |(dot, _)| &key[..dot]))
}

pub(crate) fn find(key: &str) -> Option<&'static Setting> {
    all().find(|setting| setting.key == key)
}

/// Whether messages must hide every value of this key.
pub(crate) fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    ["password", "token", "encrypt_key", "store_key", "wan_encrypt", "rpc_auth", "secret"]
        .iter()
        .any(|word| key.contains(word))
}

fn row(key: &'static str) -> &'static Setting {
    find(key).expect("every key in the code has a row in the table")
}

/// `given`, or the key's default if it is empty.
pub(crate) fn text<'a>(key: &'static str, given: &'a str) -> &'a str {
    if given.is_empty() { row(key).default } else { given }
}

/// `given`, or the key's default if it is zero.
pub(crate) fn time(key: &'static str, given: Duration) -> Duration {
    if given.is_zero() { duration::parse(row(key).default).unwrap_or_default() } else { given }
}

/// `given`, or the key's default if it is zero.
///
/// # Errors
/// The number is outside the key's range.
pub(crate) fn number(key: &'static str, given: i64) -> Result<usize, ConfigError> {
    let setting = row(key);
    let (min, max) = setting.range.unwrap_or((1, usize::MAX));
    match usize::try_from(given) {
        Ok(0) => Ok(setting.default.parse().unwrap_or(0)),
        Ok(number) if (min..=max).contains(&number) => Ok(number),
        _ => {
            let unit = setting.unit.map(|unit| format!("a number of {unit} ")).unwrap_or_default();
            let reason = format!("'{key}' is {given}, but must be {unit}from {min} to {max}");
            Err(ConfigError::Setting { key, reason })
        }
    }
}

#[cfg(test)]
mod tests {
    use tidings_agent_catalog::Allowed;

    use super::*;
    use crate::input::file;
    use crate::resolve;

    #[test]
    fn keys_are_unique_and_lower_case() {
        for key in keys() {
            assert_eq!(keys().filter(|other| *other == key.to_lowercase()).count(), 1, "{key}");
        }
    }

    #[test]
    fn writing_out_a_default_changes_nothing() {
        let servers = r#""http_addr": "127.0.0.1", "rest_addr": "127.0.0.1", "dns_addr": "127.0.0.1""#;
        let read = |more: &str| file::decode(&format!("{{{servers}{more}}}")).unwrap();
        let resolved = |settings: &Settings| {
            let mut config = resolve(settings, &mut |_| {}).unwrap();
            assert_eq!(config.registry.allowed, Allowed::default());
            // Gossip has a datacenter only if one is set explicitly.
            config.core.members.datacenter.clear();
            format!("{config:?}")
        };
        for Setting { key, slot, default, .. } in all().filter(|setting| !setting.default.is_empty()) {
            let explicit = match slot(&mut Settings::default()) {
                Slot::Int(_) | Slot::Switch(_) => read(&format!(", {key:?}: {default}")),
                _ => read(&format!(", {key:?}: {default:?}")),
            };
            assert_eq!(resolved(&explicit), resolved(&read("")), "{key}");
            assert!(read("").keys_needing_restart(&explicit).is_empty(), "{key}");
        }
    }
}
