//! Local health: how far this node trusts its own view of the others
//! (`core/docs/gossip.md#local-health`).

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use crate::context::Context;
use crate::swim::table::members::Name;
use crate::trace::Decision;

/// The health score: 0 is best; it never reaches [`Awareness::max`](crate::config::Awareness::max).
///
/// Each point is for something that this node should have heard. Whom it should have heard it from is remembered:
/// if others miss that member as well, it was not this node's fault.
#[derive(Clone, Debug, Default)]
pub(crate) struct Awareness {
    /// `None`: nothing.
    missed: Option<Box<Missed>>,
}

/// From whom something is missing. In a box, since a healthy node misses nothing.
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

    /// This node did not hear what it should have heard from each of these.
    pub(crate) fn on_missed(&mut self, cx: &mut Context, from: impl IntoIterator<Item = Option<Name>>) {
        let most = cx.config.awareness.max as usize - 1;
        self.change(cx, |missed| {
            let room = most.saturating_sub(missed.len());
            missed.extend(from.into_iter().take(room));
        });
    }

    /// A member is dead or suspect, and not only for this node.
    pub(crate) fn on_gone(&mut self, cx: &mut Context, name: &str) {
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
