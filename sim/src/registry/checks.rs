//! Simulated health probes: they take time, and pass, fail or hang.

use std::time::Duration;

use tidings_core::CheckId;
use tidings_core::registry::check::{CheckSpec, Health, Probe};

use crate::machine::host::{Host, HostInput};
use crate::net::HostId;
use crate::rng::{Purpose, SeededRng};

/// A probe that completes takes at most this fraction of its timeout.
const QUICK: f64 = 0.5;

/// The probabilities that a simulated health probe fails or hangs, from 0.0 (the default) to 1.0.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CheckLuck {
    /// The fraction of probes that fail although the instance is healthy.
    pub failures: f64,
    /// The fraction of probes that hang.
    pub losses: f64,
}

/// The duration and result of a health probe; `None` if it hangs.
pub(crate) fn probe<R>(
    (seed, luck): (u64, CheckLuck),
    number: HostId,
    host: &mut Host<R>,
    id: CheckId,
    spec: &CheckSpec,
) -> Option<(Duration, HostInput)> {
    let Probe::Run { timeout, .. } = &spec.probe else { return None };
    let mut draw = SeededRng::of(seed, Purpose::Checks, number as u64).part(host.probes);
    host.probes += 1;
    let after = timeout.mul_f64(QUICK * draw.unit()).max(Duration::from_micros(1));
    let (lost, fails) = (draw.chance(luck.losses), draw.chance(luck.failures));
    let ill = fails || host.ill.contains(&*spec.service_id);
    let (status, output) =
        if ill { (Health::Critical, "it does not answer") } else { (Health::Passing, "it answers") };
    (!lost && !host.probes_hang)
        .then(|| (after, HostInput::CheckResult { id, status, output: output.into() }))
}
