//! L7: no input makes a resource grow beyond its configured limit.

use tidings_core::{Input, ResourceUsage};

use super::context::CheckContext;
use crate::machine::host::Host;
use crate::watch::{Violation, exercised};

/// Checks resource usage before each input other than a datagram, if a queue may have `filled` since the last check.
/// Queues filled by datagrams drain only as time passes, so checking at timeouts is enough.
#[inline]
pub(super) fn bounded<R>(
    cx: CheckContext<'_>,
    host: &Host<R>,
    filled: &mut bool,
    input: &Input<'_>,
) -> Option<Violation> {
    if matches!(input, Input::Datagram { .. }) || !std::mem::take(filled) {
        return None;
    }
    exercised!(cx, L7);
    over(cx, host.node()?.holdings())
}

/// Reports the first resource over its limit.
pub(super) fn over(
    cx: CheckContext<'_>,
    mut holdings: impl Iterator<Item = ResourceUsage>,
) -> Option<Violation> {
    let found = holdings.find(ResourceUsage::is_over)?;
    cx.violation(invariant!(L7), "", found.to_string())
}

#[cfg(test)]
mod tests {
    use tidings_core::Time;

    use super::*;

    #[test]
    fn what_is_more_than_allowed_is_found() {
        let name = &"n0".to_owned();
        let cx = CheckContext {
            world_time: Time::ZERO,
            local: Time::ZERO,
            name,
            host: 0,
            exercised: &Default::default(),
        };
        let holding = |held| ResourceUsage { what: "event queue", held, most: 10 };
        assert_eq!(over(cx, [holding(0), holding(10)].into_iter()), None);
        let found = over(cx, [holding(10), holding(11)].into_iter()).unwrap();
        assert_eq!((&*found.invariant, &*found.what), (invariant!(L7), "event queue: 11 in use (limit: 10)"));
    }
}
