//! `tidings-sim trace`: the events of a run with their causes, and where two runs diverge.

use std::io::{BufRead as _, BufReader, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::{Failure, print_line, read};
use crate::trace::{Divergence, Filter, Line, Source, diff, trace};
use crate::util::files::unreadable;

/// Print the events of a run, including its quiet phase, or show where it diverges from another.
///
/// Datagrams and streams are shown only on request (`--message`, `--kind sent`). A line must match all
/// filters: `--kind lost --message suspect` shows the suspicions that were lost.
///
/// `--diff` and `--diff-seed` compare all events of two runs; exit status 1: they differ. A saved trace is
/// compared with what the same options show of a run.
#[derive(Debug, Args)]
pub(super) struct TraceArgs {
    /// The script, a TOML file; with `--diff` also a trace that was written with `--json`.
    script: PathBuf,
    /// The RNG seed.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
    /// Only what happens at, or is about, this member. Repeatable.
    #[arg(long)]
    member: Vec<String>,
    /// Only this sort of line: `state`, `suspicion`, `probe-ended`, `member-failed`, `fault`,
    /// `sent`, `received`, `lost`. Repeatable.
    #[arg(long)]
    kind: Vec<String>,
    /// Of datagrams, only those with this kind of message: `ping`, `ack`, `suspect`, `user-event`,
    /// `any`. Repeatable.
    #[arg(long)]
    message: Vec<String>,
    /// Only what this invariant is about: `M7`, `R3`, `L2`.
    #[arg(long)]
    invariant: Option<String>,
    /// Only from this moment on.
    #[arg(long, default_value = "0s", value_parser = crate::span::parse)]
    from: Duration,
    /// Only up to this moment.
    #[arg(long, value_parser = crate::span::parse)]
    to: Option<Duration>,
    /// Lines of JSON, for programs and for a later `--diff`.
    #[arg(long)]
    json: bool,
    /// Compare with this: another script, or a trace written with `--json`, by another build
    /// perhaps.
    #[arg(long, value_name = "OTHER")]
    diff: Option<PathBuf>,
    /// The other run's seed; without `--diff`, of the same script.
    #[arg(long, value_name = "SEED", value_parser = super::seed, allow_hyphen_values = true)]
    diff_seed: Option<u64>,
    /// Lines shown before and after the first difference.
    #[arg(long, default_value_t = 5)]
    context: usize,
}

impl TraceArgs {
    pub(super) fn run(&self) -> Result<(), Failure> {
        let window = (self.from, self.to);
        let filter = Filter::new(&self.member, &self.kind, &self.message, self.invariant.as_deref(), window)?;
        if self.diff.is_some() || self.diff_seed.is_some() {
            return self.compare(filter);
        }
        let (script, json) = (read(&self.script)?, self.json);
        self.check_members(script.expand(self.seed).members)?;
        let mut out = std::io::BufWriter::new(std::io::stdout().lock());
        trace(&script, self.seed, &filter, move |line| {
            let text = if json { to_json(&line) } else { line.to_string() };
            // The reader may stop before the end, as `head` does.
            match writeln!(out, "{text}") {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        });
        Ok(())
    }

    /// Checks that each `--member` exists. Accepts names such as `n3~1`, for a member that restarted under a new name.
    fn check_members(&self, members: usize) -> Result<(), String> {
        let number = |name: &str| name.strip_prefix('n')?.split('~').next()?.parse::<usize>().ok();
        match self.member.iter().find(|name| number(name).is_none_or(|number| number >= members)) {
            Some(name) => Err(format!("there is no member `{name}`; allowed: n0 to n{}", members - 1)),
            None => Ok(()),
        }
    }

    fn compare(&self, filter: Filter) -> Result<(), Failure> {
        let other = self.diff.as_ref().unwrap_or(&self.script);
        let left = source(&self.script, self.seed)?;
        let right = source(other, self.diff_seed.unwrap_or(self.seed))?;
        // A run must be filtered in the same way as the saved trace.
        let alike = matches!(left, Source::File(_)) == matches!(right, Source::File(_));
        let filter = if alike { filter.with_everything() } else { filter };
        let (lines, parted) = diff(&left, &right, &filter, self.context)?;
        match parted {
            None => {
                print_line(format_args!("no difference in {lines} lines"));
                Ok(())
            }
            Some(parted) => {
                print_line(self.shown(&parted).trim_end());
                Err(Failure::Found)
            }
        }
    }

    fn shown(&self, parted: &Divergence) -> String {
        let text = |line: &Line| if self.json { to_json(line) } else { line.to_string() };
        let mut shown = format!("{} lines are the same\n", parted.same);
        for line in &parted.before {
            shown.push_str(&format!("  {}\n", text(line)));
        }
        for (mark, lines) in [('<', &parted.left), ('>', &parted.right)] {
            for line in lines {
                shown.push_str(&format!("{mark} {}\n", text(line)));
            }
            if lines.is_empty() {
                shown.push_str(&format!("{mark} ends here\n"));
            }
        }
        shown
    }
}

fn to_json(line: &Line) -> String {
    serde_json::to_string(line).expect("a line is text and numbers")
}

/// Treats the file as a saved trace if its first line starts a JSON object, and as a script to run otherwise.
fn source(path: &Path, seed: u64) -> Result<Source, String> {
    let mut first = String::new();
    let file = std::fs::File::open(path).map_err(unreadable(path))?;
    BufReader::new(file).read_line(&mut first).map_err(unreadable(path))?;
    if first.starts_with('{') {
        return Ok(Source::File(path.to_owned()));
    }
    Ok(Source::Run(Box::new(read(path)?), seed))
}
