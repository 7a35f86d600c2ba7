//! Rates how much a fault can explain, so that one that is too small to matter turns off no invariant.

use std::time::Duration;

use super::FaultKind;
use crate::net::HEADER_BYTES;

/// A fault is small if it delays nothing by more than the probe timeout divided by this.
pub(super) const DELAY_DIVISOR: u32 = 50;
/// A delay of up to this many times as much is lossy, and not yet severe.
const LOSSY_FACTOR: u32 = 10;
/// Small faults add up. Any beyond this number at once count as severe.
pub(super) const SMALL_FAULTS_MAX: usize = 4;
/// A process may be stalled for one part in this many. The same applies to a series of brief faults.
pub(super) const DUTY_DIVISOR: u32 = 100;
const LOSS_MAX: f64 = 0.001;
const DRIFT_MAX_PPM: u64 = 1000;
const BYTES_PER_SECOND_MIN: u64 = 100_000_000;
/// An exponential delay exceeds this multiple of its mean twice in a billion draws.
const TAIL: u32 = 20;
/// The number of inputs that may wait for a slow CPU at once.
const BURST: u32 = 100;

/// Which missed deadlines a fault can explain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    /// None, except through a datagram that it is seen to drop.
    Negligible,
    /// Those that depend on a single exchange of messages.
    Lossy,
    /// All.
    Severe,
}

impl FaultKind {
    /// The severity of the fault however long it lasts. `limit` is the longest delay that does not matter.
    pub(super) fn severity(&self, limit: Duration, packet_size: usize) -> Severity {
        let is_small = match self {
            Self::Loss { rate, .. } => *rate <= LOSS_MAX,
            Self::Burst { enter, leave, .. } => *enter <= LOSS_MAX && *leave >= 0.5,
            // A truncated datagram arrives, so nothing reports its messages as lost.
            Self::Truncate { rate, .. } if *rate <= LOSS_MAX => return Severity::Lossy,
            Self::DropNth { .. } => true,
            Self::Mtu { bytes, .. } => *bytes >= packet_size + HEADER_BYTES,
            Self::Duplicate { .. } | Self::Reorder { .. } | Self::Replay { .. } | Self::Delay { .. } => {
                self.packet_delay() <= limit
            }
            Self::Rate { bytes_per_second, .. } | Self::SlowStreams { bytes_per_second, .. } => {
                *bytes_per_second >= BYTES_PER_SECOND_MIN
            }
            Self::Pauses { on, off, .. } | Self::Naps { on, off, .. } => {
                *on <= limit && *on <= *off / DUTY_DIVISOR
            }
            Self::SlowCpu { service, queue_bytes, .. } => *service <= limit / BURST && queue_bytes.is_none(),
            Self::ClockJump { by: time, .. }
            | Self::ClockBack { by: time, .. }
            | Self::LateTimers { by: time, .. }
            | Self::CoarseTimers { grain: time, .. }
            | Self::SlowDisk { write: time, .. } => *time <= limit,
            Self::ClockDrift { ppm, .. } => ppm.unsigned_abs() <= DRIFT_MAX_PPM,
            _ => false,
        };
        match self {
            _ if is_small => Severity::Negligible,
            // Members gossip without waiting for their disks.
            Self::SlowDisk { .. } | Self::FullDisk { .. } => Severity::Lossy,
            // Only a few packets get the longest delay of an exponential distribution.
            Self::Delay { min, mean, .. } if min.saturating_add(*mean) <= limit * LOSSY_FACTOR / 2 => {
                Severity::Lossy
            }
            Self::Duplicate { .. } | Self::Reorder { .. } if self.packet_delay() <= limit * LOSSY_FACTOR => {
                Severity::Lossy
            }
            _ => Severity::Severe,
        }
    }

    /// The severity of the fault if it ends almost at once.
    pub(super) const fn severity_if_brief(&self) -> Severity {
        match self {
            Self::Freeze { .. }
            | Self::Suspend { .. }
            | Self::Pauses { .. }
            | Self::Naps { .. }
            | Self::Clog { .. }
            | Self::SwizzleClog { .. }
            | Self::ClockBack { .. } => Severity::Negligible,
            Self::Loss { .. }
            | Self::Burst { .. }
            | Self::Truncate { .. }
            | Self::DropType { .. }
            | Self::Mtu { .. }
            | Self::Block { .. }
            | Self::Partition { .. }
            | Self::Flap { .. }
            | Self::Mend { .. }
            | Self::Reject { .. }
            | Self::ResetStreams { .. }
            | Self::BlockIo { .. } => Severity::Lossy,
            _ => Severity::Severe,
        }
    }

    /// Whether the fault only stops processes at its start, and restarts them at its end. Meanwhile, it explains nothing about
    /// the other hosts.
    pub(super) const fn is_outage(&self) -> bool {
        matches!(self, Self::Crash { rolling: false, .. } | Self::PowerLoss { .. })
    }

    /// How long a datagram may still be in flight after the fault has ended.
    pub(crate) fn packet_delay(&self) -> Duration {
        match self {
            Self::Duplicate { later, .. }
            | Self::Reorder { later, .. }
            | Self::Replay { until: later, .. } => *later,
            Self::Delay { min, mean, .. } => min.saturating_add(mean.saturating_mul(TAIL)),
            Self::Rate { bytes_per_second, queue_bytes, .. } => {
                Duration::from_secs(queue_bytes.div_ceil((*bytes_per_second).max(1)))
            }
            _ => Duration::ZERO,
        }
    }
}
