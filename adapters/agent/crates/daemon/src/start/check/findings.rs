//! The errors and warnings that `-check-config` collects.

use std::fmt::Display;

use tidings_agent_config::{ConfigError, RejectedSource};

/// Warnings and problems, without duplicates.
#[derive(Debug, Default)]
pub struct Findings {
    /// These do not prevent a start.
    pub warnings: Vec<String>,
    /// Errors that would prevent a start or lose data, each with its hint.
    pub problems: Vec<(String, Option<String>)>,
    /// An entry of `problems` can list several errors in one file. This counts all but the first of each.
    pub(super) further_problems: usize,
    pub(super) has_checked_ports: bool,
    /// The configuration may be meant for another host, or for one that is not fully set up yet.
    pub(super) may_run_elsewhere: bool,
    /// What could not be checked for that reason.
    pub(super) unchecked: Vec<String>,
    /// The agent runs with an expired HTTPS certificate, so that must not keep `setup` from making other changes.
    pub(super) allows_expired_https: bool,
}

impl Findings {
    pub(super) fn warn(&mut self, warning: &str) {
        if !self.warnings.iter().any(|it| it == warning) {
            self.warnings.push(warning.to_owned());
        }
    }

    pub(super) fn add(&mut self, problem: &dyn Display, hint: Option<String>) {
        let problem = problem.to_string();
        if !self.problems.iter().any(|(it, _)| *it == problem) {
            self.problems.push((problem, hint));
        }
    }

    /// Reports that this host lacks something, which is a problem only if the agent is to start here.
    pub(super) fn add_missing(&mut self, what: &str, problem: &dyn Display) {
        if self.may_run_elsewhere {
            self.unchecked.push(format!("{what} ({problem})"));
        } else {
            self.add(problem, None);
        }
    }

    pub(super) fn add_if_failed<T>(&mut self, result: Result<T, impl Display>) -> Option<T> {
        result.map_err(|error| self.add(&error, None)).ok()
    }

    pub(super) fn add_setting(&mut self, error: &ConfigError) {
        self.add(error, error.hint());
    }

    pub(super) fn add_source(&mut self, source: &RejectedSource) {
        let before = self.problems.len();
        self.add_setting(&source.error);
        if self.problems.len() > before {
            self.further_problems += source.count.saturating_sub(1);
        }
    }
}
