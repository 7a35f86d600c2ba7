//! Validation of faults.

use std::time::Duration;

use super::demand::{Checked, Pickable, awaited, demand, often, share};
use crate::faults::{FaultKind, SORTS, Shape, sort};
use crate::machine::clock::DRIFT_MAX;
use crate::streams::kind;

/// Validates a fault's parameters, except its targets.
pub(super) fn fault_kind(path: &str, fault_kind: &FaultKind, pickable: Pickable) -> Checked {
    let longer = |key: &str, time: Duration| {
        demand(!time.is_zero(), format!("{path}.{key}"), "must be greater than 0s")
    };
    let often = |key: &str, every: Duration| often(format!("{path}.{key}"), every);
    let positive = |key: &str, holds: bool| demand(holds, format!("{path}.{key}"), "must be at least 1");
    match fault_kind {
        FaultKind::Loss { rate, .. }
        | FaultKind::Duplicate { rate, .. }
        | FaultKind::Reorder { rate, .. }
        | FaultKind::Corrupt { rate, .. }
        | FaultKind::Truncate { rate, .. }
        | FaultKind::ResetStreams { rate, .. } => share(format!("{path}.rate"), *rate),
        FaultKind::Burst { enter, leave, rate, .. } => {
            let shares = [("enter", enter), ("leave", leave), ("rate", rate)];
            shares.into_iter().try_for_each(|(key, part)| share(format!("{path}.{key}"), *part))
        }
        FaultKind::Replay { rate, after, until, .. } => {
            share(format!("{path}.rate"), *rate)?;
            awaited(format!("{path}.until"), *until)?;
            let most = crate::span::format(*until);
            demand(after <= until, format!("{path}.after"), format!("must not exceed `until` ({most})"))
        }
        FaultKind::DropType { message, .. } => {
            let allowed = format!("must be one of {}", SORTS.map(|(name, _)| name).join(", "));
            demand(sort(message).is_some(), format!("{path}.message"), allowed)
        }
        FaultKind::DropNth { nth, .. } => positive("nth", *nth > 0),
        FaultKind::Rate { bytes_per_second, .. } | FaultKind::SlowStreams { bytes_per_second, .. } => {
            positive("bytes_per_second", *bytes_per_second > 0)
        }
        FaultKind::Block { datagrams, streams, .. } => {
            demand(*datagrams || *streams, path, "must block datagrams, streams or both")
        }
        FaultKind::Partition { shape } => parted(path, shape, pickable),
        FaultKind::Flap { shape, every } => {
            parted(path, shape, pickable).and_then(|()| often("every", *every))
        }
        FaultKind::Mend { shape, stages } => {
            parted(path, shape, pickable)?;
            let some = (2..=STAGES_MAX).contains(stages);
            demand(some, format!("{path}.stages"), format!("must be in the range 2 to {STAGES_MAX}"))
        }
        FaultKind::Pauses { on, off, .. } | FaultKind::Naps { on, off, .. } => {
            often("on", *on).and_then(|()| often("off", *off))
        }
        FaultKind::RestartAlone { retry: Some(retry), .. } => often("retry", *retry),
        FaultKind::ReuseAddress { after, .. } => awaited(format!("{path}.after"), *after),
        FaultKind::CrashAtWrite { rate, down, .. } | FaultKind::CrashAtReply { rate, down, .. } => {
            share(format!("{path}.rate"), *rate).and_then(|()| often("down", *down))
        }
        FaultKind::SlowDisk { write, .. } => {
            often("write", *write).and_then(|()| awaited(format!("{path}.write"), *write))
        }
        FaultKind::SlowCpu { service, .. } => longer("service", *service),
        FaultKind::CoarseTimers { grain, .. } => longer("grain", *grain),
        FaultKind::ClockJump { by, .. }
        | FaultKind::ClockBack { by, .. }
        | FaultKind::LateTimers { by, .. } => longer("by", *by),
        FaultKind::ClockDrift { ppm, .. } => {
            let possible = (-DRIFT_MAX..=DRIFT_MAX).contains(ppm);
            demand(
                possible,
                format!("{path}.ppm"),
                format!("must be in the range -{DRIFT_MAX} to {DRIFT_MAX}"),
            )
        }
        FaultKind::Hostile { every, lies, .. } => {
            often("every", *every)?;
            demand(!lies.is_empty(), format!("{path}.lies"), "must not be empty")
        }
        _ => Ok(()),
    }
}

/// Maximum number of stages in which a partition heals. With more, most stages would change nothing.
const STAGES_MAX: u32 = 1000;

fn parted(path: &str, shape: &Shape, pickable: Pickable) -> Checked {
    match shape {
        Shape::Zones => {
            demand(pickable.zones > 1, format!("{path}.shape"), "requires `net.zones` to be at least 2")
        }
        Shape::Apart(members) | Shape::OneWay(members) => {
            let rest = !pickable.are_all(members);
            demand(
                rest,
                format!("{path}.shape.{}", kind(shape)),
                "must select some of the members, but not all",
            )
        }
        _ => Ok(()),
    }
}
