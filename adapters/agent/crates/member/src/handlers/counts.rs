//! A handler's statistics.

use std::fmt;
use std::time::Duration;

use chrono::SecondsFormat;
use serde::{Deserialize, Serialize};
use tidings_agent_runtime::env;
use tidings_agent_runtime::util::masked_url::MaskedUrl;
use tidings_agent_runtime::util::quote::Quoted;

use super::outcome::Outcome;

/// Bytes shown from the end of the last run's output.
const OUTPUT_SHOWN: usize = 1024;

/// Counters since the handler was added.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// Finished runs, including retries.
    #[doc(hidden)]
    pub runs: u64,
    /// Failed runs.
    #[doc(hidden)]
    pub failures: u64,
    /// Events dropped because the queue was full.
    #[doc(hidden)]
    pub dropped: u64,
    /// Queued events.
    #[doc(hidden)]
    pub waiting: usize,
    /// Runs under way.
    #[doc(hidden)]
    pub running: usize,
    /// Total duration of all runs.
    #[doc(hidden)]
    pub seconds: f64,
    #[doc(hidden)]
    pub last: Option<Last>,
}

/// The run that ended last.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Last {
    /// When it ended, as in RFC 3339.
    pub time: String,
    /// How long it took.
    pub(crate) seconds: f64,
    /// Why it failed; `None`: it succeeded.
    pub(crate) failure: Option<String>,
    /// The tail of its output.
    pub output: String,
}

impl Counts {
    pub(super) fn add(&mut self, outcome: &Outcome, took: Duration) {
        self.runs += 1;
        self.failures += u64::from(outcome.failure.is_some());
        self.seconds += took.as_secs_f64();
        let output = &outcome.output.bytes;
        let end = &output[output.len().saturating_sub(OUTPUT_SHOWN)..];
        self.last = Some(Last {
            time: env::now().to_rfc3339_opts(SecondsFormat::Secs, true),
            seconds: took.as_secs_f64(),
            failure: outcome.failure.clone(),
            output: MaskedUrl::all_in(&String::from_utf8_lossy(end)),
        });
    }
}

impl fmt::Display for Counts {
    /// One line for people: `runs=3 failures=1 waiting=0 running=0 dropped=0 last=TIME took=0.012s`, then why the last
    /// run failed and what it wrote.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Counts { runs, failures, dropped, waiting, running, .. } = self;
        write!(f, "runs={runs} failures={failures} waiting={waiting} running={running} dropped={dropped}")?;
        let Some(last) = &self.last else { return Ok(()) };
        write!(f, " last={} took={:.3}s", last.time, last.seconds)?;
        if let Some(failure) = &last.failure {
            write!(f, " failure={}", Quoted(failure))?;
        }
        match last.output.trim_end().rsplit('\n').next() {
            None | Some("") => Ok(()),
            Some(line) => write!(f, " output={}", Quoted(line)),
        }
    }
}
