//! Accepts harmless input that Consul accepts and our own format does not, with a warning.

use std::net::{Ipv4Addr, SocketAddr};

use serde_json::{Map, Value, json};
use tidings_agent_runtime::util::duration;
use tidings_core::Config;

use super::table::{self, Effect};
use super::translator::Translator;
use crate::definitions::{Definition, DefinitionKind};
use crate::input::file;
use crate::settings::row;

/// Fills in the defaults of Consul's files, which differ from those of its API. Returns a warning.
pub(super) fn complete(definition: &mut Definition) -> Option<String> {
    let fields = definition.value.as_object_mut()?;
    if definition.kind == DefinitionKind::Check {
        let id = ["id", "check_id", "checkid"].iter().find_map(|name| field(fields, name).cloned())?;
        if field(fields, "name").is_some_and(|name| *name != "") {
            return None;
        }
        fields.retain(|key, _| !key.eq_ignore_ascii_case("name"));
        fields.insert("name".to_owned(), id);
        return Some(format!("{} has no 'name', so it is named after its 'id'", definition.key));
    }
    let weights = field(fields, "weights")?.as_object_mut()?;
    let is_empty = weights.is_empty();
    for name in ["passing", "warning"] {
        if field(weights, name).is_none() {
            weights.insert(name.to_owned(), 1.into());
        }
    }
    is_empty.then(|| format!("{} has empty 'weights', so both are 1", definition.key))
}

fn field<'a>(fields: &'a mut Map<String, Value>, name: &str) -> Option<&'a mut Value> {
    let (_, value) = fields.iter_mut().find(|(key, _)| key.eq_ignore_ascii_case(name))?;
    Some(value).filter(|value| !value.is_null())
}

impl Translator<'_> {
    /// Adjusts the translated values that are outside our ranges.
    pub(super) fn fit_ranges(&mut self) {
        if self.ours.text("log_level").is_some_and(|level| level.eq_ignore_ascii_case("warning")) {
            self.ours.set("log_level", "warn");
            self.warnings.push("'log_level' is read as \"warn\"".to_owned());
        }
        for key in ["check_output_max_size", "dns_config.udp_answer_limit", "dns_config.a_record_limit"] {
            let max = row::find(key).and_then(|row| row.range).and_then(|(_, max)| i64::try_from(max).ok());
            if let Some(max) = max.filter(|max| self.ours.number(key) > Some(*max)) {
                self.ours.set(key, max);
                self.warnings.push(format!("'{key}' is lowered to its limit, {max}"));
            }
        }
        // Templates leave these behind.
        for key in ["recursors", "retry_join", "wan_join"] {
            if let Some(Value::Array(list)) = self.ours.0.get_mut(key)
                && list.contains(&json!(""))
            {
                list.retain(|item| *item != "");
                self.warnings.push(format!("an empty entry of '{key}' is ignored"));
            }
        }
        self.fit_timings();
    }

    /// The timings depend on each other, so they apply together or not at all.
    fn fit_timings(&mut self) {
        let given =
            self.consul.0.iter().filter(|(key, value)| key.starts_with("gossip_lan.") && **value != "");
        let timings: Map<String, Value> = given
            .filter_map(|(key, value)| match table::find(key)?.effect {
                Effect::Renamed(ours) => Some((ours.to_owned(), value.clone())),
                _ => None,
            })
            .collect();
        let is_malformed =
            |value: &Value| value.as_str().is_some_and(|it| duration::parse_nanos(it).is_err());
        if timings.is_empty() || timings.values().any(is_malformed) {
            return;
        }
        let mut all = timings.clone();
        all.extend(self.overlay.values.0.clone().into_iter().filter(|(key, _)| key.starts_with("timings.")));
        let mut core = Config::lan("", SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        if !file::settings_of(&all.into()).is_ok_and(|settings| settings.timings.fill_core(&mut core).is_ok())
        {
            self.ours.0.retain(|key, _| !timings.contains_key(key));
            let text =
                "'gossip_lan' is ignored, because its values are outside the ranges in docs/timings.md";
            self.warnings.push(text.to_owned());
        }
    }
}
