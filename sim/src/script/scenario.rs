//! Scripts with expectations and the agent's timings. [`Script`] cannot gain fields, so this type wraps it.

use std::cell::RefCell;
use std::rc::Rc;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, Deserializer};

use super::demand::Checked;
use super::read::{unread, within_limits};
use super::tuning::Tuning;
use super::{Script, expect};
use crate::expect::{Expectation, Monitor, Topic};
use crate::harness::cluster::Cluster;
use crate::harness::plan::Plan;
use crate::net::HostId;
use crate::registry::RegistryTask;
use crate::rider::Rider;
use crate::watch::Observation;
use crate::workload::Task;
use crate::world::World;

/// The top-level keys that [`Script`] has no fields for.
pub(super) const KEYS: [&str; 3] = ["expect", "profile", "timings"];

/// A [`Script`] together with its `[[expect]]` sections, and the agent's `profile` and `timings`.
///
/// ```
/// use tidings_sim::Scenario;
///
/// let text = r#"
///     members = 5
///     time = "30s"
///
///     [[fault]]
///     at = "5s"
///     do.power-loss = { members = [3] }
///
///     [[expect]]
///     at = "5s"
///     within = "10s"
///     eventually.membership = { members = [3], status = "failed" }
/// "#;
/// Scenario::parse(text)?.check(0..5);
///
/// // With the timings for a WAN, the members miss the deadline.
/// let slow = Scenario::parse(&format!("profile = 'wan'\n{text}"))?;
/// assert_eq!(slow.run(1).violation.unwrap().invariant, "expectation");
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug)]
pub struct Scenario {
    /// The members, faults and workload. If you run this part by itself, no expectations or timings apply.
    pub script: Script,
    pub(crate) expect: Vec<Expectation>,
    pub(crate) tuning: Tuning,
    /// The line on which each `[[fault]]` and each `[[work]]` section starts.
    pub(crate) fault_lines: Vec<usize>,
    pub(crate) work_lines: Vec<usize>,
}

#[derive(Deserialize)]
pub(super) struct Additions {
    #[serde(default)]
    expect: Vec<Expectation>,
    profile: Option<String>,
    timings: Option<toml::Table>,
}

impl From<Script> for Scenario {
    fn from(script: Script) -> Self {
        Scenario {
            script,
            expect: Vec::new(),
            tuning: Tuning::default(),
            fault_lines: Vec::new(),
            work_lines: Vec::new(),
        }
    }
}

/// Reads both parts of a scenario, without validating them.
pub(super) fn deserialize(text: &str) -> Result<(Script, Additions), toml::de::Error> {
    let mut root = DeTable::parse(text)?;
    let additions = KEYS.iter().filter_map(|key| root.get_mut().remove_entry(*key)).collect();
    let additions = Deserializer::from(Spanned::new(root.span(), additions));
    let parts = Script::deserialize(Deserializer::from(root))
        .and_then(|it| Ok((it, Additions::deserialize(additions)?)));
    parts.map_err(|mut error| {
        error.set_input(Some(text));
        error
    })
}

/// The line of each section with this name.
fn lines_of(text: &str, name: &str) -> Vec<usize> {
    let Ok(root) = DeTable::parse(text) else { return Vec::new() };
    let breaks = Vec::from_iter(text.match_indices('\n').map(|(at, _)| at));
    let sections = root.get_ref().get(name).and_then(|list| list.get_ref().as_array()).into_iter().flatten();
    sections.map(|section| 1 + breaks.partition_point(|at| *at < section.span().start)).collect()
}

impl Scenario {
    /// Parses and validates any script for one cluster.
    ///
    /// # Errors
    /// If the script is invalid, returns a message with the line number, the offending TOML key and its allowed values.
    pub fn parse(text: &str) -> Result<Scenario, String> {
        within_limits(text, Self::parse_normalized)
    }

    fn parse_normalized(text: &str) -> Result<Scenario, String> {
        let (script, Additions { mut expect, profile, timings }) =
            deserialize(text).map_err(|error| unread(text, &error))?;
        for (it, line) in expect.iter_mut().zip(lines_of(text, "expect")) {
            it.line = line;
            if it.eventually.is_none() && it.at < script.time {
                it.lasts.get_or_insert(script.time - it.at);
            }
        }
        let tuning = Tuning::new(profile, timings).map_err(|refused| refused.describe(text))?;
        let (fault_lines, work_lines) = (lines_of(text, "fault"), lines_of(text, "work"));
        let mut scenario = Scenario { script, expect, tuning, fault_lines, work_lines };
        scenario.validate().map_err(|refused| refused.describe(text))?;
        scenario.script.number_streams();
        Ok(scenario)
    }

    pub(crate) fn validate(&self) -> Checked {
        self.tuning.check_against(&self.script.config)?;
        self.script.validate_on(self.tuning.config(0)?)?;
        expect::validate(&self.expect, &self.script)
    }

    pub(crate) fn of(script: &Script) -> Scenario {
        script.clone().into()
    }

    /// The same expectations and timings for another script.
    pub(crate) fn with(&self, script: Script) -> Scenario {
        Scenario { expect: self.expect.clone(), tuning: self.tuning.clone(), ..script.into() }
    }

    pub(crate) fn expand(&self, seed: u64) -> Scenario {
        self.with(self.script.expand(seed))
    }

    /// Starts the scenario as it is written, without its random part.
    pub(crate) fn start<R: Rider>(&self, seed: u64, prepare: impl FnOnce(Plan) -> Plan<R>) -> Cluster<R> {
        let mut cluster = self.script.start_tuned(seed, &self.tuning, prepare);
        if self.expect.is_empty() {
            return cluster;
        }
        let topics = self.script.work.iter().filter_map(|work| match &work.what {
            Task::Event { name, .. } => Some(Topic::Event(name.clone())),
            Task::Registry(RegistryTask::Register { service, .. }) => Some(Topic::Service(service.clone())),
            _ => None,
        });
        let monitor = Rc::new(RefCell::new(Monitor::new(
            &self.expect,
            (self.script.members, self.script.time),
            topics.collect(),
        )));
        cluster.monitor = Some(monitor.clone());
        cluster.watch_from_now(move |world: &World<R>, host: HostId, observed: &Observation<'_>| {
            world.violations().is_empty().then(|| monitor.borrow_mut().see(world, host, observed).err())?
        });
        cluster
    }
}
