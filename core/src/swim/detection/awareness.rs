//! Local health: Lifeguard's score of this node's own slowness (`core/docs/gossip.md#local-health`).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::context::Context;
use crate::interface::trace::Decision;
use crate::members::table::Name;

/// The health score: 0 is best; it never reaches [`Awareness::max`](crate::config::Awareness::max).
///
/// Each point is a missed message, recorded with its expected sender. If other members suspect that sender too, this
/// node was not at fault.
#[derive(Clone, Debug, Default)]
pub(crate) struct Awareness {
    /// `None`: the score is 0.
    missed: Option<Box<Missed>>,
}

/// The expected senders. Boxed, since a healthy node has none.
#[derive(Clone, Debug)]
struct Missed(Vec<Option<Name>>);

impl Awareness {
    pub(crate) fn score(&self) -> u32 {
        self.missed.as_ref().map_or(0, |missed| missed.0.len() as u32)
    }

    /// Stretches an interval by the score.
    pub(crate) fn scale(&self, interval: Duration) -> Duration {
        interval.saturating_mul(self.score() + 1)
    }

    /// A probe was answered.
    pub(crate) fn on_success(&mut self, cx: &mut Context) {
        self.change(cx, |missed| {
            missed.pop();
        });
    }

    /// Adds a point for each member whose message was missed.
    pub(crate) fn on_missed(&mut self, cx: &mut Context, from: impl IntoIterator<Item = Option<Name>>) {
        let most = cx.config.awareness.max as usize - 1;
        self.change(cx, |missed| {
            let room = most.saturating_sub(missed.len());
            missed.extend(from.into_iter().take(room));
        });
    }

    /// Removes the points for a member that others also consider suspect or dead.
    pub(crate) fn on_failure_confirmed(&mut self, cx: &mut Context, name: &str) {
        self.change(cx, |missed| missed.retain(|from| from.as_deref() != Some(name)));
    }

    fn change(&mut self, cx: &mut Context, change: impl FnOnce(&mut Vec<Option<Name>>)) {
        let before = self.score();
        let mut missed = self.missed.take().map_or_else(Vec::new, |missed| missed.0);
        change(&mut missed);
        if bug!(cx, DespairsOfItself) {
            missed.resize(before as usize + 1, None);
        }
        self.missed = (!missed.is_empty()).then(|| Box::new(Missed(missed)));
        let after = self.score();
        if before != after {
            cx.trace(|| Decision::Awareness { before, after });
        }
    }
}
