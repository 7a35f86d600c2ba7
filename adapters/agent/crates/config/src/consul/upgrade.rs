//! Keeps an upgrade from changing what an agent is, or whom it admits.
//!
//! Version 0.4.0 merged Consul's sources in another order, and overlooked some. In a data directory from that version,
//! Consul's values apply only if they restrict access. `doctor` suggests the others.

use std::collections::BTreeSet;

use serde_json::Value;
use tidings_agent_runtime::util::quote::EscapedText;

use super::input::Input;
use super::table::{self, Effect};
use super::translator::Translator;
use super::values::{Values, items};
use crate::settings::sections::Suggestion;

/// The starts of the keys whose own steps compare the two results: addresses, the data directory, ACLs and TLS.
const COMPARED_LATER: [&str; 19] = [
    "addresses.",
    "client_addr",
    "bind_addr",
    "serf_lan",
    "serf_wan",
    "ports.http",
    "ports.dns",
    "ports.serf_wan",
    "data_dir",
    "acl",
    "tls",
    "verify_",
    "ca_",
    "cert_file",
    "key_file",
    "auto_encrypt.",
    "unix_sockets.user",
    "unix_sockets.group",
    "http_config.block_endpoints",
];

/// Whether a key may change from `before` to `now`.
fn may_change(key: &str, now: Option<&Value>, before: Option<&Value>) -> bool {
    let [new, old] = [now, before].map(|value| value.map_or(&[][..], items));
    let is_subset = |these: &[Value], others: &[Value]| these.iter().all(|it| others.contains(it));
    let mode =
        |value: Option<&Value>| u32::from_str_radix(value.and_then(Value::as_str).unwrap_or("600"), 8).ok();
    match key {
        "enable_script_checks" | "enable_local_script_checks" => now != Some(&Value::Bool(true)),
        "encrypt_verify_incoming" | "encrypt_verify_outgoing" => now != Some(&Value::Bool(false)),
        "encrypt" => now.is_some_and(|key| key != ""),
        "http_config.allow_write_http_from" => old.is_empty() || !new.is_empty() && is_subset(new, old),
        "unix_sockets.mode" => mode(now).zip(mode(before)).is_some_and(|(new, old)| new & !old == 0),
        _ => {
            COMPARED_LATER.iter().any(|start| key.starts_with(start))
                || table::find(key).is_some_and(|row| matches!(row.effect, Effect::Unused(_) | Effect::Unsafe(_)))
                // Only the order differs.
                || is_subset(new, old) && is_subset(old, new)
        }
    }
}

/// Undoes the changes that need consent, and returns their keys.
pub(super) fn hold_back(input: &mut Input) -> Vec<String> {
    let Input { values: Values(values), released: Values(released), located, newly_read, .. } = input;
    let all: BTreeSet<&String> = values.keys().chain(released.keys()).collect();
    let is_held = |key: &&String| {
        let (now, before) = (values.get(*key), released.get(*key));
        now != before && !may_change(key, now, before)
    };
    let mut keys: Vec<String> = all.into_iter().filter(is_held).cloned().collect();
    for key in &keys {
        match released.get(key) {
            Some(value) => values.insert(key.clone(), value.clone()),
            None => values.remove(key),
        };
    }
    if located.definitions.iter().any(|it| newly_read.contains(&it.file)) {
        located.definitions.retain(|it| !newly_read.contains(&it.file));
        keys.extend(["services", "checks"].map(str::to_owned));
    }
    // Both lists apply.
    let blocked = "http_config.block_endpoints";
    let now = input.values.texts(blocked);
    let lost: Vec<&str> = input.released.texts(blocked).into_iter().filter(|it| !now.contains(it)).collect();
    if !lost.is_empty() {
        input.values.merge(blocked, lost.into());
        keys.push(blocked.to_owned());
    }
    keys
}

/// The addresses on which an agent listens both now and before. If there are none, loopback addresses stay as they were.
/// Returns `None` if neither choice is safe.
pub(super) fn common_addresses(now: &[String], before: &[String]) -> Option<Vec<String>> {
    let covers = |wide: &str, narrow: &str| {
        let both = wide.rsplit_once(':').zip(narrow.rsplit_once(':'));
        wide == narrow
            || both.is_some_and(|((host, port), (other, other_port))| {
                port == other_port && (host == "[::]" || host == "0.0.0.0" && !other.starts_with('['))
            })
    };
    let mut common: Vec<String> = Vec::new();
    for (these, others) in [(now, before), (before, now)] {
        for address in these.iter().filter(|it| others.iter().any(|other| covers(other, it))) {
            if !common.iter().any(|it| covers(it, address)) {
                common.push(address.clone());
            }
        }
    }
    let is_local =
        |address: &String| ["127.", "[::1]", "unix:"].iter().any(|start| address.starts_with(start));
    if !common.is_empty() || now.is_empty() {
        return Some(common);
    }
    before.iter().all(is_local).then(|| before.to_vec())
}

impl Translator<'_> {
    pub(super) fn suggest(&mut self, seen: impl Into<String>, advice: impl Into<String>) {
        self.mode.suggestions.push(Suggestion { seen: seen.into(), advice: advice.into() });
    }

    pub(super) fn keep_as_before(&mut self, keys: &str) {
        self.suggest(
            format!("These settings keep their values from before the upgrade, unlike in Consul: {}.", EscapedText(keys)),
            "To use Consul's values, name the whole configuration directory with -config-dir, and remove the values that \
             other files, flags or variables override.",
        );
    }

    /// Stops the start, because the earlier value is not Consul's, and Consul's may grant more.
    pub(super) fn differs_from_before(&mut self, what: &str, own_key: &str) {
        self.problems.push(format!(
            "Consul would use another {what} than this agent did before the upgrade. Choose one, and set '{own_key}' in \
             the overlay"
        ));
    }

    /// Stops the start. An upgraded agent goes on as in Consul 1.8, if that `is_safe`.
    pub(super) fn versions_disagree(&mut self, conflict: &str, is_safe: bool) {
        let text = format!("Consul versions disagree on whether {conflict}. Remove one of the two settings");
        if is_safe && self.released.is_some() { &mut self.warnings } else { &mut self.problems }.push(text);
    }
}
