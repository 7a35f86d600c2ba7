//! `tidings-sim registry lasting`: how long lookups are wrong under each lasting fault.

use std::time::Duration;

use clap::Args;
use serde::Deserialize as _;
use serde::de::Error as _;
use serde::de::value::{Error, StrDeserializer};

use super::{Failure, print_line};
use crate::faults::{Fault, FaultKind, LastingFault, Pick};
use crate::harness::cluster::Cluster;
use crate::lasting::{self, Change, Setup, TICK, WORK_MIN};

/// Late enough for batches to be in use.
const ONSET: Duration = Duration::from_secs(25);

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct Lasting {
    /// Measure only this fault, such as `no-udp`.
    #[arg(long, value_parser = parse_kind)]
    kind: Option<LastingFault>,
    /// Apply each fault to all hosts instead of one.
    #[arg(long)]
    everywhere: bool,
}

fn parse_kind(name: &str) -> Result<LastingFault, Error> {
    match LastingFault::deserialize(StrDeserializer::<Error>::new(name))? {
        LastingFault::Random => {
            Err(Error::custom("only scripts draw random faults; omit --kind to measure each fault"))
        }
        kind if kind.needs_bystanders() => Err(Error::custom("only scripts can inject this fault")),
        kind => Ok(kind),
    }
}

impl Lasting {
    pub(super) fn run(self, members: usize, seed: u64) -> Result<(), Failure> {
        let all =
            [&[LastingFault::None][..], &LastingFault::OF_HOSTS, &LastingFault::OF_APPLICATIONS].concat();
        print_line("fault             failure    arrival    removal      crash  dials/10s  batches");
        for kind in self.kind.map_or(all, |kind| vec![kind]) {
            let hosts = if self.everywhere { Pick::All } else { Pick::These(vec![1]) };
            let what = FaultKind::Lasting { kind, members: hosts };
            let fault = Fault { at: ONSET, lasts: None, stream: None, what };
            let setup = Setup::of(std::slice::from_ref(&fault), members).expect("the fault is lasting");
            let plan = Cluster::lan(members).seed(seed).keep_events(false).registry();
            let mut cluster = plan.configure(|host, config| setup.configure(host, config)).start();
            lasting::prepare(cluster.fault(fault), &setup);
            let figures = lasting::run(&mut cluster, &setup, ONSET + WORK_MIN, |_| Ok(()))
                .expect("a single fault leaves a path, and no invariant is checked");
            let delays =
                [Change::Failure, Change::Arrival, Change::Deregistration, Change::Crash].map(|it| {
                    let delay =
                        figures.slowest.get(&it).map(|it| format!("{:.2} s", (*it + TICK).as_secs_f64()));
                    format!("{:>11}", delay.as_deref().unwrap_or("-"))
                });
            let name = serde_json::to_string(&kind).unwrap_or_default().replace('"', "");
            let batches = if figures.has_batches { "yes" } else { "no" };
            print_line(format!("{name:14}{}{:>11}{batches:>9}", delays.concat(), figures.most_dials));
        }
        Ok(())
    }
}
