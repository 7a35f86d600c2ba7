//! The agent's `profile` and `timings`, as keys of a script.

use serde::Serialize;
use tidings_agent_timings::{self as timings, TimingError, TimingSettings};
use tidings_core::Config;
use toml::{Table, Value};

use super::Settings;
use super::demand::{Checked, demand};
use super::refused::Refused;
use crate::net::address;

#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Tuning {
    profile: Option<String>,
    timings: Option<Table>,
    #[serde(skip)]
    settings: TimingSettings,
    /// The full keys of the timings that are set.
    #[serde(skip)]
    keys: Vec<String>,
}

impl Tuning {
    pub(super) fn new(profile: Option<String>, table: Option<Table>) -> Result<Self, Refused> {
        let mut tuning = Tuning { profile, ..Self::default() };
        table.iter().try_for_each(|table| tuning.read("timings", table))?;
        tuning.timings = table;
        Ok(tuning)
    }

    fn read(&mut self, group: &str, table: &Table) -> Checked {
        for (name, value) in table {
            let key = format!("{group}.{name}");
            if let Some(timing) = timings::find(&key) {
                let amount = timing.read(&serde_json::to_value(value).unwrap_or_default()).map_err(
                    |error| match error {
                        TimingError::Type(_) => {
                            Refused::new(&key, format!("has the wrong type; it must be {}", timing.range()))
                        }
                        TimingError::Value(problem) => Refused::new(&key, problem),
                    },
                )?;
                demand(!self.keys.contains(&key), &key, "is set twice")?;
                self.settings.put(timing, amount);
                self.keys.push(key);
            } else if keys_in(&key).is_empty() {
                return Err(Refused::new(
                    key,
                    format!("unknown key; expected one of {}", keys_in(group).join(", ")),
                ));
            } else if let Value::Table(table) = value {
                self.read(&key, table)?;
            } else {
                return Err(Refused::new(
                    &key,
                    format!("must be a table with keys such as {}", keys_in(&key)[0]),
                ));
            }
        }
        Ok(())
    }

    /// The configuration that a member starts from. Without a profile or timings, it has the library's defaults.
    pub(super) fn config(&self, host: usize) -> Result<Config, Refused> {
        let (name, addr) = (format!("n{host}"), address(host));
        if self.profile.is_none() && self.timings.is_none() {
            return Ok(Config::lan(name, addr));
        }
        let mut config = timings::profile(self.profile.as_deref().unwrap_or("lan"), name, addr)
            .ok_or_else(|| Refused::new("profile", "must be \"lan\", \"wan\" or \"local\""))?;
        self.settings
            .fill_core(&mut config)
            .map_err(|conflict| Refused::new(conflict.key, conflict.reason))?;
        Ok(config)
    }

    /// Rejects a timing that the `config` section would override.
    pub(super) fn check_against(&self, settings: &Settings) -> Checked {
        let (mut before, mut after) = (self.config(0)?, self.config(0)?);
        settings.apply(&mut after);
        self.keys.iter().try_for_each(|key| {
            let is_kept =
                timings::find(key).is_none_or(|timing| timing.get(&mut before) == timing.get(&mut after));
            demand(is_kept, key, "the `config` section sets this to another value; remove one of the two")
        })
    }
}

/// The names directly below a group of timings.
fn keys_in(group: &str) -> Vec<&'static str> {
    let mut names = Vec::from_iter(
        timings::keys().filter_map(|key| key.strip_prefix(group)?.strip_prefix('.')?.split('.').next()),
    );
    names.dedup();
    names
}
