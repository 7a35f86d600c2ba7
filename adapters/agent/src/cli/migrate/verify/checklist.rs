//! What `verify` checks, and what came of each check. The report names every check, whether or not it ran.

use std::collections::BTreeSet;

use http::StatusCode;

use crate::cli::migrate::api::ApiError;
use crate::cli::migrate::report::Report;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    Catalog,
    Keys,
    Tokens,
    Http,
    Dns,
    Watches,
    Doctor,
    GossipKeys,
    FailureTolerance,
    Namespaces,
    Hosts,
}

impl Subject {
    /// What can differ between hosts, and so must have passed on each one.
    pub(super) const OF_HOST: [Subject; 6] =
        [Subject::Catalog, Subject::Tokens, Subject::Http, Subject::Dns, Subject::Watches, Subject::Doctor];

    /// The name in the output, in `-skip` and in stored records.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Subject::Catalog => "catalog",
            Subject::Keys => "keys",
            Subject::Tokens => "tokens",
            Subject::Http => "http",
            Subject::Dns => "dns",
            Subject::Watches => "watches",
            Subject::Doctor => "doctor",
            Subject::GossipKeys => "gossip-keys",
            Subject::FailureTolerance => "failure-tolerance",
            Subject::Namespaces => "namespaces",
            Subject::Hosts => "hosts",
        }
    }

    /// Parses a value of `-skip`. The other subjects have their own flags, or cannot be skipped.
    pub(super) fn skippable(name: &str) -> Result<Subject, String> {
        use Subject::{Dns, Doctor, FailureTolerance, GossipKeys, Http, Namespaces, Watches};
        let all = [Http, Dns, Watches, Doctor, GossipKeys, FailureTolerance, Namespaces];
        let found = all.into_iter().find(|it| it.name() == name);
        found.ok_or_else(|| format!("expected one of {}", all.map(Subject::name).join(", ")))
    }

    fn skip_flag(self) -> String {
        match self {
            Subject::Keys => "-keys=false".to_owned(),
            Subject::Tokens => "-acls=false".to_owned(),
            _ => format!("-skip={}", self.name()),
        }
    }
}

pub(super) enum Outcome {
    /// The check ran. `scope` says what it covered.
    Compared { scope: String, problems: Vec<String> },
    /// There is nothing to compare, for this reason.
    Absent(&'static str),
    /// The check cannot run, or cannot pass before a later step of the migration. This fails `-final`.
    Incomplete(String),
}

impl Outcome {
    pub(super) fn compared(scope: impl Into<String>, problems: impl IntoIterator<Item = String>) -> Outcome {
        Outcome::Compared { scope: scope.into(), problems: problems.into_iter().collect() }
    }
}

/// Whether an agent does not offer something to this token, as opposed to having failed.
pub(super) fn is_not_offered(error: &ApiError) -> bool {
    matches!(error.status, Some(StatusCode::FORBIDDEN | StatusCode::NOT_FOUND | StatusCode::NOT_IMPLEMENTED))
}

/// The results of one round of checks.
pub(super) struct Checklist<'a> {
    pub(super) is_final: bool,
    pub(super) skipped: &'a [Subject],
    pub(super) report: Report,
    /// The names of the subjects that passed, failed, or were not completely checked.
    pub(super) passed: BTreeSet<&'static str>,
    pub(super) failed: BTreeSet<&'static str>,
    unchecked: BTreeSet<&'static str>,
}

impl<'a> Checklist<'a> {
    pub(super) fn new(is_final: bool, skipped: &'a [Subject]) -> Self {
        let [passed, failed, unchecked] = Default::default();
        Checklist { is_final, skipped, report: Report::default(), passed, failed, unchecked }
    }

    /// Returns whether to check the subject, and reports it otherwise.
    pub(super) fn wants(&mut self, subject: Subject) -> bool {
        let is_skipped = self.skipped.contains(&subject);
        if is_skipped {
            self.not_checked(subject, &format!("skipped with {}", subject.skip_flag()));
        }
        !is_skipped
    }

    pub(super) fn not_checked(&mut self, subject: Subject, reason: &str) {
        self.unchecked.insert(subject.name());
        self.report.notes.push(format!("Not checked: {} ({reason})", subject.name()));
    }

    pub(super) fn add(&mut self, subject: Subject, outcome: Outcome) {
        let name = subject.name();
        match outcome {
            Outcome::Compared { scope, problems } => {
                self.report.notes.push(format!("Checked: {name} ({scope})"));
                if problems.is_empty() { &mut self.passed } else { &mut self.failed }.insert(name);
                self.report.problems.extend(problems);
            }
            Outcome::Absent(reason) => {
                self.report.notes.push(format!("Nothing to check: {name} ({reason})"));
                self.passed.insert(name);
            }
            Outcome::Incomplete(reason) if self.is_final => {
                self.unchecked.insert(name);
                let flag = subject.skip_flag();
                self.report
                    .problems
                    .push(format!("cannot check {name}: {reason}. To go on without it, pass {flag}"));
            }
            Outcome::Incomplete(reason) => self.not_checked(subject, &reason),
        }
    }

    /// Runs a check unless it is skipped. Its error does not end the command, so that `-wait` can outlast the error.
    pub(super) async fn run(
        &mut self,
        subject: Subject,
        check: impl Future<Output = Result<Outcome, ApiError>>,
    ) {
        if !self.wants(subject) {
            return;
        }
        match check.await {
            Ok(outcome) => self.add(subject, outcome),
            Err(error) if is_not_offered(&error) => self.add(subject, Outcome::Incomplete(error.to_string())),
            Err(error) => {
                self.unchecked.insert(subject.name());
                self.report.problems.push(format!("cannot check {}: {error}", subject.name()));
            }
        }
    }

    /// Adds the summary, in which `counts` says how much data was compared.
    pub(super) fn finish(self, counts: &str) -> Report {
        let mut summary = match self.report.problems.len() {
            0 => format!("No problems found ({counts})"),
            count => format!("Problems found: {count} ({counts})"),
        };
        if !self.unchecked.is_empty() {
            summary += &format!("; not checked: {}", Vec::from_iter(self.unchecked).join(", "));
        }
        Report { summary, ..self.report }
    }
}
