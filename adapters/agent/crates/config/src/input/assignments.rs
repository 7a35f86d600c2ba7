//! Warns about configuration files that contradict each other, or that leave a secret empty.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::Value;
use tidings_agent_runtime::util::quote::EscapedText;

use super::file;
use crate::settings::row::Slot;
use crate::settings::values::Settings;

/// Settings that turn a protection off if they are empty, as when a template's variable is missing.
const PROTECTIONS: [&str; 3] = ["encrypt_key", "rpc_auth", "http_token"];

/// The values that the files give, by configuration key and, within a map, by the entry's name.
#[derive(Default)]
pub(super) struct Assignments(BTreeMap<(String, Option<String>), Vec<Assignment>>);

struct Assignment {
    file: PathBuf,
    /// Normalized for comparison. It may be a secret.
    value: String,
    /// The value is false, zero or empty, which the merge takes for "not given".
    is_zero: bool,
}

impl Assignments {
    /// Records a file, which was parsed into `settings`.
    pub(super) fn add(&mut self, path: &Path, content: &Value, settings: &mut Settings) {
        for (name, given) in file::entries(content).into_iter().filter(|(_, value)| !value.is_null()) {
            let key = name.to_ascii_lowercase();
            let mut add = |entry, value, is_zero| {
                self.0.entry((key.clone(), entry)).or_default().push(Assignment {
                    file: path.to_owned(),
                    value,
                    is_zero,
                });
            };
            match settings.slot(&key) {
                Some(Slot::Map(map)) => {
                    map.iter().for_each(|(name, value)| add(Some(name.clone()), value.clone(), false))
                }
                Some(Slot::Timing(_, timing)) => add(None, format!("{:?}", timing.read(given).ok()), false),
                slot => {
                    if let Some((value, is_zero)) = slot.and_then(|slot| scalar(&key, slot)) {
                        add(None, value, is_zero);
                    }
                }
            }
        }
    }

    /// `merged` is the result of all files and `flags`.
    pub(super) fn warnings(&self, mut flags: Settings, merged: &mut Settings) -> Vec<String> {
        let mut warnings = Vec::new();
        for ((key, entry), given) in &self.0 {
            let is_set = |slot: Option<Slot<'_>>| {
                slot.and_then(|it| scalar(key, it)).is_some_and(|(_, is_zero)| !is_zero)
            };
            let has_keyring = key == "encrypt_key" && !merged.keyring_file.is_empty();
            if PROTECTIONS.contains(&&**key) && !has_keyring && !is_set(merged.slot(key)) {
                warnings.extend(given.iter().map(|it| {
                    let file = it.file.display();
                    format!("Warning: '{key}' is empty in '{file}', so it provides no protection; set a value or remove the \
                         setting")
                }));
            }
            warnings.extend(match (flags.slot(key), entry) {
                (Some(Slot::Map(map)), Some(entry)) if !map.contains_key(entry) => {
                    conflicts(&format!("{key}.{}", EscapedText(entry)), given, false)
                }
                (Some(Slot::Texts(_)), _) => conflicts(key, given, true),
                (slot, _) => {
                    if entry.is_some() || is_set(slot) {
                        Vec::new()
                    } else {
                        conflicts(key, given, false)
                    }
                }
            });
        }
        warnings
    }
}

/// The value of a setting that has only one, and whether it is zero. Lists are combined, so they cannot conflict. The
/// exception is `wan_encrypt`, whose first key encrypts.
fn scalar(key: &str, slot: Slot<'_>) -> Option<(String, bool)> {
    let ignores_case = matches!(key, "datacenter" | "domain" | "alt_domain" | "log_level");
    Some(match slot {
        Slot::Text(text) | Slot::Addresses(text) | Slot::Choice(text) => {
            (if ignores_case { text.to_lowercase() } else { text.clone() }, text.is_empty())
        }
        Slot::Bool(on) => (on.to_string(), !*on),
        Slot::Switch(Some(on)) => (on.to_string(), false),
        Slot::Int(number) => (number.to_string(), *number == 0),
        Slot::Duration(time) => (format!("{time:?}"), time.is_zero()),
        Slot::Texts(keys) if key == "wan_encrypt" => (keys.join(" "), keys.is_empty()),
        _ => return None,
    })
}

/// A warning for each file whose value differs from the one that takes effect.
fn conflicts(key: &str, given: &[Assignment], is_list: bool) -> Vec<String> {
    let mut candidates = given.iter().filter(|it| !it.is_zero);
    let Some(winner) = (if is_list { candidates.next() } else { candidates.next_back() }) else {
        return Vec::new();
    };
    let warning = |other: &Assignment| {
        let effect = match (other.is_zero, &*other.value) {
            _ if is_list => "comes first in the combined list",
            (true, "false") => "takes effect, because false never overrides true",
            (true, _) => "takes effect, because zero never overrides another value",
            (false, _) => "takes effect, because that file is read later",
        };
        let (other, used) = (other.file.display(), winner.file.display());
        format!(
            "Warning: '{key}' has different values in '{other}' and '{used}'. The value in '{used}' {effect}. Set \
             '{key}' in only one file"
        )
    };
    given.iter().filter(|it| it.value != winner.value && !it.value.is_empty()).map(warning).collect()
}
