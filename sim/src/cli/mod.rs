//! The command line: `tidings-sim run`, `check`, `expand`, `trace`, `explain`, `compare`,
//! `shrink`, `paper`, `bench`, `detect`, `registry`, `spread`.

mod bench;
mod check;
mod churn;
mod compare;
mod detect;
mod explain;
mod federation;
mod junit;
mod lasting;
mod pages;
mod paper;
mod registry;
mod spread;
mod stop;
mod trace;

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::{Parser, Subcommand};
use indicatif::{ProgressBar, ProgressStyle};

use self::federation::AnyScript;
use crate::report::Report;
use crate::run::{Outcome, Run, Summary};
use crate::script::Scenario;
use crate::shrink::shrink_scenario;
use crate::util::files::{quoted, unwritable};

/// Deterministic simulator for Tidings clusters. Runs the real protocol code on thousands of simulated hosts. The same
/// seed always produces the same result.
#[derive(Debug, Parser)]
#[command(name = "tidings-sim", version = env!("CARGO_PKG_VERSION"))]
struct CommandLine {
    #[command(subcommand)]
    command: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Run a script once, either to completion or until a given time.
    #[command(visible_alias = "replay")]
    Run {
        /// Path to the script (TOML).
        script: PathBuf,
        /// The RNG seed.
        #[arg(long, default_value_t = 1, value_parser = seed, allow_hyphen_values = true)]
        seed: u64,
        /// Run the script twice and check that both runs are identical.
        #[arg(long)]
        twice: bool,
        /// Exit with status 1 if a part of the script tests nothing, such as a fault that never fires.
        #[arg(long)]
        strict: bool,
        /// Stop at this virtual time (for example, `12.5s`) and print each member's view of the cluster.
        #[arg(long, value_parser = crate::span::parse, conflicts_with_all = ["twice", "strict", "json", "report", "csv"])]
        stop_at: Option<Duration>,
        /// Write the outcome as JSON to this file (`-` for stdout).
        #[arg(long)]
        json: Option<PathBuf>,
        /// Write a self-contained HTML report with charts to this file (`-` for stdout).
        #[arg(long)]
        report: Option<PathBuf>,
        /// Write the report's chart data to this directory, one CSV file per chart.
        #[arg(long)]
        csv: Option<PathBuf>,
    },
    /// Run a script with many seeds, report violations, and summarize what was tested.
    Check(check::Check),
    /// Print a script with its `[random]` section replaced by the faults and workloads that a seed generates.
    #[command(alias = "record")]
    Expand {
        /// Path to the script (TOML).
        script: PathBuf,
        /// The RNG seed.
        #[arg(long, default_value_t = 1, value_parser = seed, allow_hyphen_values = true)]
        seed: u64,
    },
    /// Reproduce the experiments from a published paper. Exits with status 1 if a result differs from the paper by more
    /// than the allowed tolerance, unless the difference is a known deviation.
    Paper(paper::Paper),
    Spread(spread::SpreadArgs),
    Detect(detect::Detect),
    Trace(trace::TraceArgs),
    Explain(explain::Explain),
    Compare(compare::Compare),
    /// Measure how fast the simulator is.
    Bench(bench::Bench),
    Registry(registry::Registry),
    /// Reduce a failing script to the smallest one that still fails for the same reason, and print it.
    Shrink {
        /// Path to the script (TOML).
        script: PathBuf,
        /// The seed with which the script fails.
        #[arg(long, default_value_t = 1, value_parser = seed, allow_hyphen_values = true)]
        seed: u64,
        /// Maximum number of simulations to run while searching for a smaller script.
        #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..))]
        runs: u32,
    },
}

/// Why a command failed. Each variant has its own exit status.
enum Failure {
    /// Exit status 1: an invariant was violated, or a result is outside its band without a stated reason.
    Found,
    /// Exit status 2: the command line, a file or a script is invalid.
    Wrong(String),
}

impl From<String> for Failure {
    fn from(text: String) -> Self {
        Failure::Wrong(text)
    }
}

/// Runs the command given by this process's arguments. The exit status is 0 on success, 1 if an invariant was violated,
/// and 2 if the input is invalid.
#[must_use]
pub fn main() -> ExitCode {
    let line = match CommandLine::try_parse() {
        Ok(line) => line,
        Err(requested) if requested.kind() == ErrorKind::DisplayVersion => {
            print_line(format_args!("tidings-sim {}", crate::build::id()));
            return ExitCode::SUCCESS;
        }
        Err(wrong) => wrong.exit(),
    };
    let done = match line.command {
        Action::Run { script, seed, stop_at: Some(at), .. } => stop::stop(&script, seed, at),
        Action::Run { script, seed, twice, strict, json, report, csv, .. } => {
            let files = Files { json, report, csv };
            run_one(&script, seed, Checking { twice, strict }, &files)
        }
        Action::Check(check) => check.run(),
        Action::Expand { script, seed } => {
            let text = read(&script).map(|script| script.expand(seed).to_text());
            text.map(|text| print_line(text.trim_end())).map_err(Failure::from)
        }
        Action::Paper(paper) => paper.run(),
        Action::Spread(spread) => spread.run(),
        Action::Detect(detect) => {
            detect.run();
            Ok(())
        }
        Action::Trace(trace) => trace.run(),
        Action::Explain(explain) => explain.run(),
        Action::Compare(compare) => compare.run(),
        Action::Bench(bench) => bench.run(),
        Action::Registry(registry) => registry.run(),
        Action::Shrink { script, seed, runs } => shrink(&script, seed, runs),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(Failure::Found) => ExitCode::from(1),
        Err(Failure::Wrong(text)) => {
            eprintln!("{text}");
            ExitCode::from(2)
        }
    }
}

fn seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("must be an integer from 0 to {}", u64::MAX))
}

fn read(path: &Path) -> Result<Scenario, String> {
    match AnyScript::read(path)? {
        AnyScript::Cluster(script) => Ok(*script),
        AnyScript::Federation(_) => Err(federation::unsupported(path)),
    }
}

/// Prints a line to standard output. Ignores errors, because the reader may close the pipe early, as `head` does.
fn print_line(text: impl std::fmt::Display) {
    let _ = writeln!(std::io::stdout(), "{text}");
}

/// Prints status messages to standard output, or to standard error if a machine-readable document goes
/// to standard output.
#[derive(Clone, Copy, Debug)]
struct Printer {
    aside: bool,
}

impl Printer {
    /// For summaries and warnings, which would disturb programs that parse the standard output.
    const STDERR: Printer = Printer { aside: true };

    /// A printer for a command with these output files, which must be distinct.
    fn beside<'f>(files: impl IntoIterator<Item = &'f PathBuf>) -> Result<Printer, String> {
        let (printed, mut written): (Vec<_>, Vec<_>) = files.into_iter().partition(|path| is_printed(path));
        written.sort();
        if let Some(twice) = written.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(format!(
                "cannot write two outputs to {}; use a separate file for each",
                twice[0].display()
            ));
        }
        match printed.len() {
            printed @ 0..=1 => Ok(Printer { aside: printed == 1 }),
            printed => {
                Err(format!("{printed} outputs are set to `-`, but only one can be written to stdout"))
            }
        }
    }

    /// Like [`Printer::beside`], but also creates empty files, so that an unwritable path fails before the runs start.
    fn creating<'f>(files: impl Iterator<Item = &'f PathBuf> + Clone) -> Result<Printer, String> {
        let printer = Printer::beside(files.clone())?;
        files.filter(|path| !is_printed(path)).try_for_each(|path| write(path, ""))?;
        Ok(printer)
    }

    fn print_line(self, text: impl std::fmt::Display) {
        if self.aside {
            let _ = writeln!(std::io::stderr(), "{text}");
        } else {
            print_line(text);
        }
    }
}

/// Whether the path is `-`, which stands for standard output.
fn is_printed(path: &Path) -> bool {
    path == Path::new("-")
}

/// Writes `text` to a file, or to standard output if the path is `-`.
fn write(path: &Path, text: &str) -> Result<(), String> {
    if is_printed(path) {
        print_line(text);
        return Ok(());
    }
    fs::write(path, text).map_err(unwritable(path))
}

/// Describes a violation, and how to reproduce it.
fn describe(script: &Path, outcome: &Outcome) -> Option<String> {
    let found = outcome.violation.as_ref()?;
    let (script, seed) = (quoted(script), outcome.seed);
    let mut text = format!("violation: {}\n  seed     {seed}", found.invariant);
    if found.invariant == crate::expect::INVARIANT {
        return Some(format!(
            "{text}\n  at       {} of virtual time\n  what     {script}, {}\n  build    {}\n  \
             replay   tidings-sim run {script} --seed {seed} --report run.html\n  shrink   tidings-sim shrink {script} --seed {seed}",
            found.at,
            found.what.replace('\n', "\n           "),
            crate::build::id(),
        ));
    }
    // Non-determinism concerns the entire run; the trace shows where the runs diverge.
    let (run, trace, packets) = if found.invariant == DIFFERENT {
        (" --twice", format!("--diff {script}"), String::new())
    } else {
        let members = found.members.join(", ");
        text.push_str(&format!("\n  at       {} of virtual time\n  members  {members}", found.at));
        let indented = |line: &String| format!("\n           {line}");
        let none = outcome.packets.is_empty().then(|| "  none were sent between these members".to_owned());
        let packets: String = none.into_iter().chain(outcome.packets.iter().map(indented)).collect();
        let first = found.members.first().map_or("n0", String::as_str);
        ("", format!("--member {first}"), format!("\n  packets{packets}"))
    };
    text.push_str(&format!(
        "\n  what     {}{packets}\n  build    {}\n  replay   tidings-sim run {script} --seed {seed}{run}\n  trace    tidings-sim trace {script} --seed {seed} {trace}",
        found.what,
        crate::build::id(),
    ));
    Some(text)
}

/// Name of the invariant that two runs with the same seed are identical.
const DIFFERENT: &str = invariant!(M17);

/// Runs the seed again, and records a violation if the digests differ.
fn run_again(scenario: &Scenario, run: &mut Run) {
    let again = scenario.run(run.outcome.seed);
    compare_digests(&mut run.outcome, &again);
    run.coverage.invariants.add(DIFFERENT);
}

fn compare_digests(outcome: &mut Outcome, again: &Outcome) {
    if again.digest != outcome.digest {
        outcome.violation = Some(crate::watch::Violation {
            invariant: DIFFERENT.into(),
            at: tidings_core::Time::ZERO,
            members: Vec::new(),
            what: format!(
                "two runs with the same seed behaved differently (their digests are {} and {})",
                outcome.digest, again.digest
            ),
        });
    }
}

/// The output files of a run.
struct Files {
    json: Option<PathBuf>,
    report: Option<PathBuf>,
    csv: Option<PathBuf>,
}

impl Files {
    /// Reports unwritable files before the run.
    fn check(&self) -> Result<(), String> {
        for path in self.json.iter().chain(&self.report).filter(|path| !is_printed(path)) {
            fs::OpenOptions::new().append(true).create(true).open(path).map_err(unwritable(path))?;
        }
        if let Some(directory) = &self.csv {
            fs::create_dir_all(directory).map_err(unwritable(directory))?;
            // An existing directory may not be writable, so try writing a file.
            let probe = directory.join("faults.csv");
            fs::write(&probe, "").map_err(unwritable(&probe))?;
        }
        Ok(())
    }

    /// Runs a script. Records it only if a report is requested.
    fn run(&self, path: &Path, scenario: &Scenario, seed: u64) -> Result<Run, String> {
        if self.report.is_none() && self.csv.is_none() {
            return Ok(scenario.run_explained(seed, |plan| plan, |_| {}, |_| {}));
        }
        let (report, run) = Report::of(scenario, seed, &path.display().to_string());
        if let Some(file) = &self.report {
            write(file, &report.html())?;
        }
        if let Some(directory) = &self.csv {
            report.write_csv(directory)?;
        }
        Ok(run)
    }
}

/// The flags that add checks to a run.
#[derive(Clone, Copy)]
struct Checking {
    twice: bool,
    strict: bool,
}

/// Prints warnings, and fails if there are any and `strict` is set.
fn warn(warnings: &[String], strict: bool) -> Result<(), Failure> {
    let label = if strict { "error (--strict)" } else { "warning" };
    warnings.iter().for_each(|warning| Printer::STDERR.print_line(format_args!("{label}: {warning}")));
    if strict && !warnings.is_empty() { Err(Failure::Found) } else { Ok(()) }
}

fn run_one(path: &Path, seed: u64, checking: Checking, files: &Files) -> Result<(), Failure> {
    let scenario = match AnyScript::read(path)? {
        AnyScript::Cluster(script) => script,
        AnyScript::Federation(script) => return federation::run_one(path, &script, seed, checking, files),
    };
    pages::enlarge(scenario.script.members);
    files.check()?;
    let printer = Printer::beside(files.json.iter().chain(&files.report))?;
    let mut run = files.run(path, &scenario, seed)?;
    if checking.twice && run.outcome.violation.is_none() {
        run_again(&scenario, &mut run);
    }
    let Run { outcome, coverage, .. } = run;
    if let Some(json) = &files.json {
        let text = serde_json::to_string_pretty(&outcome.record()).map_err(|error| error.to_string())?;
        write(json, &text)?;
    }
    printer.print_line(format_args!("seed {seed}  digest {}  {}", outcome.digest, outcome.speed()));
    match describe(path, &outcome) {
        Some(text) => {
            printer.print_line(text);
            Err(Failure::Found)
        }
        None => {
            let mut summary = Summary::new(&scenario);
            summary.add(&coverage);
            Printer::STDERR.print_line(&summary);
            printer.print_line(format_args!(
                "no violation; {} datagrams, {} bytes",
                outcome.datagrams, outcome.bytes
            ));
            warn(&summary.warnings(), checking.strict)
        }
    }
}

fn shrink(path: &Path, seed: u64, runs: u32) -> Result<(), Failure> {
    let script = read(path)?;
    let bar = ProgressBar::new_spinner().with_message("runs tried");
    if let Ok(style) = ProgressStyle::with_template("{elapsed} {spinner} {pos} {msg}") {
        bar.set_style(style);
    }
    let found = shrink_scenario(&script, seed, runs, || bar.inc(1));
    bar.finish_and_clear();
    let Some((smaller, found)) = found else {
        return Err(
            format!("nothing to shrink: {} violates no invariant with seed {seed}", path.display()).into()
        );
    };
    let more = if found.runs < runs {
        ""
    } else {
        "; shrinking stopped at the --runs limit, so a higher limit may give a smaller script"
    };
    eprintln!("the reduced script still violates {} (tried {} runs){more}", found.invariant, found.runs);
    print_line(format_args!("# seed {seed}: {}\n{}", found.invariant, smaller.to_text().trim_end()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_printed_as_a_shell_reads_them() {
        for (path, described) in
            [("a/b-1.toml", "a/b-1.toml"), ("my script.toml", "'my script.toml'"), ("a'b", "'a'\\''b'")]
        {
            assert_eq!(quoted(Path::new(path)), described);
        }
    }

    #[test]
    fn an_invalid_seed_reports_the_valid_range() {
        let wrong = CommandLine::try_parse_from(["tidings-sim", "run", "x.toml", "--seed", "-1"])
            .unwrap_err()
            .to_string();
        assert!(wrong.contains("must be an integer from 0 to 18446744073709551615"), "{wrong}");
    }
}
