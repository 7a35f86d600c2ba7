//! `run` and `check` for multi-datacenter scripts.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use super::{Checking, DIFFERENT, Failure, Files, Printer, compare_digests, quoted, warn, write};
use crate::federation::{self, FederationScript, Figure, Figures};
use crate::run::Outcome;
use crate::script::federation::WanFaultKind;
use crate::script::{SCRIPT_MAX, Scenario, text_of, too_large};
use crate::util::files::unreadable;

/// A single-cluster or multi-datacenter script.
pub(super) enum AnyScript {
    Cluster(Box<Scenario>),
    Federation(FederationScript),
}

impl AnyScript {
    pub(super) fn read(path: &Path) -> Result<AnyScript, String> {
        let parse = |text: String| {
            if FederationScript::is_one(&text) {
                FederationScript::parse(&text).map(AnyScript::Federation)
            } else {
                Scenario::parse(&text).map(|script| AnyScript::Cluster(Box::new(script)))
            }
        };
        let mut bytes = Vec::new();
        let file = File::open(path).map_err(unreadable(path))?;
        let size = file.take(SCRIPT_MAX as u64 + 1).read_to_end(&mut bytes).map_err(unreadable(path))?;
        let text = if size > SCRIPT_MAX { Err(too_large()) } else { text_of(&bytes) };
        text.and_then(parse).map_err(|error| format!("{}: {error}", path.display()))
    }
}

/// The error message for a command or option that supports only single-cluster scripts.
pub(super) fn unsupported(path: &Path) -> String {
    format!(
        "{}: multi-datacenter scripts work only with `run` and `check`, and do not support --stop-at, --report, \
         --csv or --stats",
        path.display()
    )
}

pub(super) fn run_seed(script: &FederationScript, seed: u64, twice: bool) -> (Outcome, Figures) {
    let (mut outcome, figures) = federation::run(script, seed);
    if twice && outcome.violation.is_none() {
        compare_digests(&mut outcome, &federation::run(script, seed).0);
    }
    (outcome, figures)
}

/// The parts of a script that have tested nothing. The table of figures shows what was tested.
pub(super) fn warnings(script: &FederationScript, figures: &Figures) -> Vec<String> {
    let mut warnings = Vec::new();
    for (number, fault) in (1..).zip(&script.fault) {
        if fault.at >= script.time || matches!(fault.what, WanFaultKind::Loss { rate: 0.0, .. }) {
            warnings.push(format!("fault {number} never fired: it starts at `time`, or has a rate of 0"));
        }
    }
    let remote = [
        Figure::FirstQuestion,
        Figure::FirstWithGatewaysDown,
        Figure::QuestionWithLoss,
        Figure::OtherKey,
        Figure::Disputed,
    ];
    if remote.into_iter().all(|figure| figures.samples(figure).is_empty()) {
        warnings
            .push("no query to another datacenter was checked; raise `time`, or shorten the faults".into());
    }
    warnings
}

/// Describes a violation, and how to reproduce it.
pub(super) fn describe(path: &Path, outcome: &Outcome) -> Option<String> {
    let (found, seed) = (outcome.violation.as_ref()?, outcome.seed);
    Some(format!(
        "violation: {}\n  seed     {seed}\n  at       {} of virtual time\n  members  {}\n  what     {}\n  build    {}\n  \
         replay   tidings-sim run {} --seed {seed}{}",
        found.invariant,
        found.at,
        found.members.join(", "),
        found.what,
        crate::build::id(),
        quoted(path),
        if found.invariant == DIFFERENT { " --twice" } else { "" },
    ))
}

pub(super) fn run_one(
    path: &Path,
    script: &FederationScript,
    seed: u64,
    checking: Checking,
    files: &Files,
) -> Result<(), Failure> {
    if files.report.is_some() || files.csv.is_some() {
        return Err(unsupported(path).into());
    }
    let printer = Printer::creating(files.json.iter())?;
    let (outcome, figures) = run_seed(script, seed, checking.twice);
    if let Some(json) = &files.json {
        write(json, &serde_json::to_string_pretty(&outcome.record()).map_err(|error| error.to_string())?)?;
    }
    printer.print_line(format_args!(
        "seed {seed}  digest {}  {}\n{figures}",
        outcome.digest,
        outcome.speed()
    ));
    printer.print_line(describe(path, &outcome).unwrap_or_else(|| "no violation".into()));
    if outcome.violation.is_some() {
        Err(Failure::Found)
    } else {
        warn(&warnings(script, &figures), checking.strict)
    }
}
