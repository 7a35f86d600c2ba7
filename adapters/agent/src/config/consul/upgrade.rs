//! Keeps an upgrade from changing what an agent is, or whom it admits.
//!
//! Version 0.4.0 merged Consul's sources in another order, and overlooked some. In a data directory from that version,
//! Consul's values apply only if they restrict access or are harmless. `doctor` suggests the others.

use super::translator::Translator;
use super::values::Values;
use crate::config::settings::sections::Suggestion;

/// Changing one of these would rename the agent, move it, or cut it off from its cluster or its store.
const IDENTITY: [&str; 10] = [
    "node_name",
    "node_id",
    "datacenter",
    "domain",
    "alt_domain",
    "advertise_addr",
    "ports.serf_lan",
    "server",
    "bootstrap",
    "bootstrap_expect",
];

/// Switches, each with its default and the value that grants access.
const GRANTS: [(&str, bool, bool); 4] = [
    ("enable_script_checks", false, true),
    ("enable_local_script_checks", false, true),
    ("encrypt_verify_incoming", true, false),
    ("encrypt_verify_outgoing", true, false),
];

/// Gives `values` those of `released` that must not change, and returns their keys.
pub(super) fn hold_back(values: &mut Values, released: &Values) -> Vec<&'static str> {
    let differs = |key: &&str| values.0.get(*key) != released.0.get(*key);
    let mut keys: Vec<&str> = IDENTITY.into_iter().filter(differs).collect();
    for (key, default, grants) in GRANTS {
        let is_granted = |values: &Values| values.switch(key).unwrap_or(default) == grants;
        keys.extend((is_granted(values) && !is_granted(released)).then_some(key));
    }
    let (writers, blocked) = ("http_config.allow_write_http_from", "http_config.block_endpoints");
    let (now, before) = (values.texts(writers), released.texts(writers));
    let has_more_writers =
        !before.is_empty() && (now.is_empty() || now.iter().any(|it| !before.contains(it)));
    keys.extend(has_more_writers.then_some(writers));
    let (now, before) = (values.texts(blocked), released.texts(blocked));
    keys.extend(before.iter().any(|it| !now.contains(it)).then_some(blocked));
    for key in &keys {
        match released.0.get(*key) {
            Some(value) if *key == blocked => values.merge(key, value.clone()),
            Some(value) => values.set(key, value.clone()),
            None => drop(values.0.remove(*key)),
        }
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

    pub(super) fn keep_as_before(&mut self, key: &str) {
        self.suggest(
            format!("`{key}` keeps its value from before the upgrade, but Consul would take another from the same sources."),
            "To use Consul's value, pass it as a flag or with -hcl, and remove the flags that contradict it.",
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
