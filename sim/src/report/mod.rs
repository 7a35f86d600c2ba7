//! Records a simulation, and charts its traffic, gossip speed and failure detection.
//!
//! A [`Recorder`] observes a cluster without affecting it. The result is a [`Report`]: one self-contained
//! HTML file, and a CSV file per chart.
//!
//! ```
//! use tidings_sim::{Report, Script};
//!
//! let script = Script::parse(
//!     "name = 'a crash'\nmembers = 8\ntime = '30s'\n[[fault]]\nat = '5s'\ndo.crash = { members = [3] }",
//! )?;
//! let (report, outcome) = Report::run(&script, 7, "crash.toml");
//! assert_eq!(report.recording.crashes[0].member, "n3");
//! assert!(report.html().contains("<svg") && outcome.violation.is_none());
//! # Ok::<(), String>(())
//! ```
//!
//! In a test, attach a recorder to the cluster (its nodes must be
//! [traced](crate::Plan::traced)):
//!
//! ```
//! use std::time::Duration;
//! use tidings_sim::{Cluster, Recorder};
//!
//! let mut cluster = Cluster::lan(5).traced().start();
//! let recorder = Recorder::new();
//! recorder.attach(&mut cluster);
//! cluster.run(Duration::from_secs(5)).crash(2).run(Duration::from_secs(30));
//! let report = recorder.report("one host crashes", &cluster);
//! let first = report.recording.crashes[0].first;
//! assert!(first.is_some_and(|time| time < Duration::from_secs(3)));
//! ```

pub(crate) mod alarm;
mod charts;
mod copies;
mod csv;
mod detect;
mod estimate;
mod markup;
pub(crate) mod names;
mod page;
mod recorder;
mod sample;
mod sequence;
mod services;
mod spread;
mod strip;
mod strip_chart;
mod svg;

use std::fs;
use std::path::Path;
use std::time::Duration;

pub use alarm::{Alarm, FailureEvent};
pub use copies::Copies;
pub use detect::Crash;
pub use estimate::Estimate;
pub(crate) use recorder::record;
pub use recorder::{FaultSpan, Recorder, Recording, run_recorded};
pub use sample::Sample;
pub use spread::{Curve, Item, News, SHARES};
pub use strip::{Held, Row, Share, Truth};

use crate::digest::Digest;
use crate::harness::cluster::Cluster;
use crate::rider::Rider;
use crate::run::{Outcome, Run};
use crate::script::{Scenario, Script};
use crate::util::files::{quoted, unwritable};
use crate::watch::Violation;

/// The results of a run, which you can export as an HTML page with charts or as CSV files.
#[derive(Clone, Debug)]
pub struct Report {
    /// The name of the run, used as the report's title. May be empty.
    pub name: String,
    /// The seed of the run.
    pub seed: u64,
    /// The shell command that reproduces the run. Empty for a report from [`Recorder::report`].
    pub command: String,
    /// The invariant violation that ended the run, if any.
    pub violation: Option<Violation>,
    /// A hash of the nodes' outputs. Identical runs have the same digest.
    pub digest: Digest,
    /// Time from the end of the last fault until all hosts first agreed on the cluster's state. `None` if the run had
    /// no faults or violated an invariant, and in a report from [`Recorder::report`].
    pub healed_after: Option<Duration>,
    /// Total number of inputs, such as packets, timeouts and commands, that the nodes handled.
    pub events: u64,
    /// A one-line summary of the simulation speed.
    pub speed: String,
    /// The recorded data.
    pub recording: Recording,
}

impl Report {
    /// Runs a script, and returns its report and outcome. `path` is the script's file name. The file is not read: the
    /// name is used only in the shell [`command`](Self::command) that reproduces the run.
    #[must_use]
    pub fn run(script: &Script, seed: u64, path: &str) -> (Report, Outcome) {
        let (report, run) = Report::of(&Scenario::of(script), seed, path);
        (report, run.outcome)
    }

    pub(crate) fn of(scenario: &Scenario, seed: u64, path: &str) -> (Report, Run) {
        let (run, recording) = record(scenario, seed);
        let outcome = &run.outcome;
        let report = Report {
            name: scenario.script.name.clone(),
            seed,
            command: format!("tidings-sim run {} --seed {seed}", quoted(Path::new(path))),
            violation: outcome.violation.clone(),
            digest: outcome.digest,
            healed_after: outcome.healed_after,
            events: outcome.events,
            speed: outcome.speed().to_string(),
            recording,
        };
        (report, run)
    }

    /// Returns the report's title.
    #[must_use]
    pub fn title(&self) -> &str {
        if self.name.is_empty() { "Cluster simulation" } else { &self.name }
    }

    /// Returns the report as a self-contained HTML file.
    #[must_use]
    pub fn html(&self) -> String {
        page::page(self)
    }

    /// Returns the data of the charts as CSV files, in (file name, contents) pairs.
    #[must_use]
    pub fn csv(&self) -> Vec<(&'static str, String)> {
        csv::files(&self.recording)
    }

    /// Writes the report to `path` as a self-contained HTML file.
    ///
    /// # Errors
    /// Returns a message that names the file and says why it could not be written.
    pub fn write_html(&self, path: &Path) -> Result<(), String> {
        fs::write(path, self.html()).map_err(unwritable(path))
    }

    /// Writes the CSV files into a directory, creating it if necessary.
    ///
    /// # Errors
    /// Returns a message that names the path and says why it could not be written.
    pub fn write_csv(&self, directory: &Path) -> Result<(), String> {
        fs::create_dir_all(directory).map_err(unwritable(directory))?;
        for (name, text) in self.csv() {
            let path = directory.join(name);
            fs::write(&path, text).map_err(unwritable(&path))?;
        }
        Ok(())
    }
}

impl Recorder {
    /// Stops recording `cluster`, and returns a report of the recorded data. `name` is the report's title.
    ///
    /// # Panics
    /// If the recorder is not attached to a cluster.
    #[must_use]
    pub fn report<R: Rider>(&self, name: &str, cluster: &Cluster<R>) -> Report {
        let events = cluster.tally().inputs;
        Report {
            name: name.to_owned(),
            seed: cluster.seed(),
            command: String::new(),
            violation: cluster.violations().first().cloned(),
            digest: cluster.digest(),
            healed_after: None,
            events,
            speed: format!("{events} events"),
            recording: self.finish(cluster),
        }
    }
}
