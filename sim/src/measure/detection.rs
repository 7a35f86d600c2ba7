//! Measures failure detection: the time until all members have detected a failure, and false positives.

use std::time::Duration;

use tidings_core::{Event, MemberEventKind, Output, Time};

use crate::faults::{FaultKind, Pick, RestartMode};
use crate::harness::cluster::Cluster;
use crate::net::{HostId, Latency};
use crate::paper::lifeguard::MACHINE;
use crate::rng::{Purpose, SeededRng};

/// Detection times are capped at this.
const WAIT_MAX: Duration = Duration::from_secs(120);
/// Duration of the repeated blocking, as in Lifeguard's interval experiment.
const BLOCKING_TIME: Duration = Duration::from_secs(120);

/// The cluster of a measurement.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Setup {
    pub(crate) members: usize,
    /// Whether fast failure detection is enabled.
    pub(crate) is_fast: bool,
    pub(crate) seed: u64,
}

/// The members that an output reports as failed.
fn failed_members(output: &Output) -> Option<Vec<String>> {
    let Output::Event(Event::Members(event)) = output else { return None };
    let names = event.members.iter().map(|member| member.name().to_owned());
    (event.kind == MemberEventKind::Failed).then(|| names.collect())
}

impl Setup {
    /// Fails `count` members, about two seconds apart. For each, returns the time until all survivors
    /// considered it failed.
    pub(crate) fn detection_times(self, count: usize, is_power_loss: bool, loss: f64) -> Vec<Duration> {
        let plan = Cluster::lan(self.members).seed(self.seed).keep_events(false);
        let mut cluster = plan
            .configure(move |_, config| {
                (config.suspicion.fast, config.push_pull.interval) = (self.is_fast, None)
            })
            .start();
        cluster.loss(loss);
        let mut draw = SeededRng::of(self.seed, Purpose::Work, 0);
        let victims = draw.choose(self.members, count);
        let doomed = victims.clone();
        let reports = cluster.collect(move |at, host, output| {
            failed_members(output).filter(|_| !doomed.contains(&host)).map(|names| (at, names))
        });
        let mut failures = Vec::new();
        for victim in victims {
            cluster.run(Duration::from_millis(1500 + draw.below(1000)));
            let (members, comes_back) = (Pick::These(vec![victim]), RestartMode::Never);
            let fault = match is_power_loss {
                true => FaultKind::PowerLoss { members, comes_back },
                false => FaultKind::Crash { members, comes_back, rolling: false },
            };
            cluster.trouble(WAIT_MAX, fault);
            failures.push((cluster.host(victim).name().to_owned(), cluster.now()));
        }
        let time_of = |(name, failed): &(String, Time)| {
            let reports = reports.borrow();
            let mut about = reports.iter().filter(|(at, names)| at >= failed && names.contains(name));
            about.nth(self.members - count - 1).map(|(at, _)| at.since(*failed))
        };
        let end = cluster.now() + WAIT_MAX;
        while cluster.now() < end && failures.iter().rev().any(|failure| time_of(failure).is_none()) {
            cluster.run(Duration::from_secs(1));
        }
        failures.iter().map(|failure| time_of(failure).unwrap_or(WAIT_MAX)).collect()
    }

    /// Repeatedly blocks the I/O of `count` members for `blocked`, then lets them run for `pause`. Returns how often
    /// healthy members were reported as failed: first by any member, then by healthy members only.
    pub(crate) fn false_positives(self, count: usize, blocked: Duration, pause: Duration) -> (usize, usize) {
        // Loopback latency, because the paper ran all agents on one host.
        let latency = Latency::Uniform { min: Duration::from_micros(20), max: Duration::from_micros(60) };
        let plan =
            Cluster::lan(self.members).seed(self.seed).keep_events(false).machine(MACHINE).latency(latency);
        let mut cluster = plan
            .configure(move |_, config| {
                config.suspicion.fast = self.is_fast;
                config.members.reconnect_interval = 10 * BLOCKING_TIME;
                config.packet.compression = false;
            })
            .start();
        let slow = SeededRng::of(self.seed, Purpose::Work, 0).choose(self.members, count);
        let reports = cluster.collect(|_, host, output| failed_members(output).map(|names| (host, names)));
        cluster.run(Duration::from_secs(15));
        while cluster.now().since(Time::ZERO) < BLOCKING_TIME {
            cluster
                .trouble(blocked, FaultKind::BlockIo { members: Pick::These(slow.clone()) })
                .run(blocked + pause);
        }
        cluster.run(Duration::from_secs(20));
        let is_healthy = |name: &&String| slow.iter().all(|host| cluster.host(*host).name() != *name);
        let reports = reports.borrow();
        let reporters: Vec<HostId> =
            reports.iter().flat_map(|(host, names)| names.iter().filter(is_healthy).map(|_| *host)).collect();
        (reporters.len(), reporters.iter().filter(|host| !slow.contains(host)).count())
    }
}
