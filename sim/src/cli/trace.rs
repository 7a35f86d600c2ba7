//! `tidings-sim trace`: the events of a run with their causes, and where two runs diverge.

use std::io::{BufRead as _, BufReader, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::{Failure, print_line, read};
use crate::trace::{Divergence, Filter, Line, Source, diff, trace};
use crate::util::files::unreadable;

/// Print the events of a simulation run, or show where two runs diverge. The trace includes the final phase of the run,
/// after all faults have ended.
///
/// Datagrams and streams are hidden unless you ask for them, for example with `--message` or `--kind sent`. An event is
/// shown only if it matches all filters, so `--kind lost --message suspect` shows the suspect messages that were lost.
///
/// `--diff` and `--diff-seed` compare all events of two runs, and exit with status 1 if they differ. To compare a
/// run with a saved trace, pass the same filters that you used to save the trace.
#[derive(Debug, Args)]
pub(super) struct TraceArgs {
    /// Path to the script (TOML). With `--diff`, this can also be a trace saved with `--json`.
    script: PathBuf,
    /// The RNG seed.
    #[arg(long, default_value_t = 1, value_parser = super::seed, allow_hyphen_values = true)]
    seed: u64,
    /// Show only events that happen on this member or refer to this member. Can be repeated.
    #[arg(long)]
    member: Vec<String>,
    /// Show only this kind of event, such as `state`, `suspicion`, `probe-ended`, `member-failed`, `fault`,
    /// `sent`, `received` or `lost`. Can be repeated.
    #[arg(long)]
    kind: Vec<String>,
    /// Show only datagrams that carry this message type, such as `ping`, `ack`, `suspect`, `user-event` or
    /// `any`. Can be repeated.
    #[arg(long)]
    message: Vec<String>,
    /// Show only events that are relevant to this invariant, such as `M7`, `R3` or `L2`.
    #[arg(long)]
    invariant: Option<String>,
    /// Show only events from this virtual time onward.
    #[arg(long, default_value = "0s", value_parser = crate::span::parse)]
    from: Duration,
    /// Show only events up to this virtual time.
    #[arg(long, value_parser = crate::span::parse)]
    to: Option<Duration>,
    /// Print one JSON object per line. Saved output can be passed to `--diff` later.
    #[arg(long)]
    json: bool,
    /// Compare this run with a run of another script, or with a trace that was saved with `--json`. The trace can come
    /// from a different build of the simulator.
    #[arg(long, value_name = "OTHER")]
    diff: Option<PathBuf>,
    /// The RNG seed for the second run of a comparison. Without `--diff`, the same script is run with both seeds.
    #[arg(long, value_name = "SEED", value_parser = super::seed, allow_hyphen_values = true)]
    diff_seed: Option<u64>,
    /// Number of lines to show before and after the first difference.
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
        self.check_members(script.expand(self.seed).script.members)?;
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
            Some(name) => Err(format!("unknown member `{name}`; valid members: n0 to n{}", members - 1)),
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
        let mut shown = format!("the first {} lines are identical\n", parted.same);
        for line in &parted.before {
            shown.push_str(&format!("  {}\n", text(line)));
        }
        for (mark, lines) in [('<', &parted.left), ('>', &parted.right)] {
            for line in lines {
                shown.push_str(&format!("{mark} {}\n", text(line)));
            }
            if lines.is_empty() {
                shown.push_str(&format!("{mark} (end of trace)\n"));
            }
        }
        shown
    }
}

fn to_json(line: &Line) -> String {
    serde_json::to_string(line).expect("a trace line is always serializable")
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
