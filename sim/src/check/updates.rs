//! M10: an update is no longer sent once a newer one about the same member has replaced it.

use tidings_core::{Decision, Incarnation, State, Trace};

use super::context::CheckContext;
use super::support::claim::{Claim, Update};
use super::support::names::{ByName, Names};
use crate::watch::{Violation, exercised};

/// The newest update that a host has sent about a member.
#[derive(Clone, Copy, Debug)]
struct Newest {
    incarnation: Incarnation,
    dead: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Updates {
    newest: ByName<Newest>,
}

impl Updates {
    /// A host may accept old updates again after it has forgotten the member, or after another process has
    /// taken over a departed member's name with its own incarnations. Only then (M4) does a departed member
    /// revive without a higher incarnation.
    pub(super) fn on_trace(&mut self, names: &mut Names, trace: &Trace) {
        let (Decision::Forgotten { member } | Decision::State { member, .. }) = &trace.decision else {
            return;
        };
        let id = names.id(member);
        let starts_over = match &trace.decision {
            Decision::State {
                before: Some(State::Dead | State::Left),
                after: State::Alive,
                incarnation,
                ..
            } => self.newest.get(&id).is_some_and(|sent| *incarnation <= sent.incarnation),
            Decision::State { before, .. } => before.is_none(),
            _ => true,
        };
        if starts_over {
            self.newest.remove(&id);
        }
    }

    /// Checks an update that a host sends. Suspicions do not replace each other, since each names another accuser.
    pub(super) fn on_sent_claim(
        &mut self,
        cx: CheckContext<'_>,
        names: &Names,
        claim: &Claim,
    ) -> Option<Violation> {
        let Claim { member: id, incarnation, update } = *claim;
        exercised!(cx, M10);
        let dead = matches!(update, Update::Dead | Update::Left);
        if let Some(known) = self.newest.get(&id)
            && (incarnation < known.incarnation || incarnation == known.incarnation && known.dead && !dead)
        {
            let (now, newest) = (incarnation, known.incarnation);
            let what = format!(
                "the node sent `{update}` at incarnation {now}, although it had already sent a newer update about the \
                 same member (incarnation {newest})"
            );
            return cx.violation(invariant!(M10), names.text(id), what);
        }
        if !matches!(update, Update::Suspect) {
            self.newest.insert(id, Newest { incarnation, dead });
        }
        None
    }
}
