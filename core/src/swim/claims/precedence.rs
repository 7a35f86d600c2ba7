//! Which claim about a member counts (`core/docs/gossip.md#precedence`; the SWIM paper, section 4.2).
//!
//! | a claim at incarnation `i` that it is | overrides, held at `j` |
//! |---|---|
//! | alive | everything, if `i > j` |
//! | suspect | alive, if `i >= j` |
//! | dead, or left | alive and suspect, if `i >= j` |
//!
//! Only the member itself issues incarnations, so only it can refute an accusation.

use crate::members::member::{Incarnation, State};

/// A member's claimed or known state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VersionedState {
    pub(crate) state: State,
    pub(crate) incarnation: Incarnation,
}

/// Whether a claim overrides the member's known state.
pub(crate) const fn overrides(claim: VersionedState, held: VersionedState) -> bool {
    let (i, j) = (claim.incarnation, held.incarnation);
    match claim.state {
        State::Alive => i > j,
        State::Suspect => i >= j && matches!(held.state, State::Alive),
        State::Dead | State::Left => i >= j && matches!(held.state, State::Alive | State::Suspect),
        // Never sent: each node forgets on its own.
        State::Forgotten => false,
    }
}

/// The incarnation at which a member refutes an accusation.
pub(crate) const fn refutation(own: Incarnation, accused: Incarnation) -> Incarnation {
    let highest = if own > accused { own } else { accused };
    highest.saturating_add(1)
}

#[cfg(test)]
mod tests {
    use super::State::{Alive, Dead, Forgotten, Left, Suspect};
    use super::{VersionedState, overrides, refutation};

    /// For each claim and each state held: whether it counts at an older, the same and a newer incarnation.
    #[test]
    fn a_claim_counts_as_in_the_paper() {
        const NEVER: [bool; 3] = [false, false, false];
        const NEWER: [bool; 3] = [false, false, true];
        const SAME: [bool; 3] = [false, true, true];
        for (claim, held, expected) in [
            (Alive, Alive, NEWER),
            (Alive, Suspect, NEWER),
            (Alive, Dead, NEWER),
            (Alive, Left, NEWER),
            (Suspect, Alive, SAME),
            (Suspect, Suspect, NEVER),
            (Suspect, Dead, NEVER),
            (Suspect, Left, NEVER),
            (Dead, Alive, SAME),
            (Dead, Suspect, SAME),
            (Dead, Dead, NEVER),
            (Dead, Left, NEVER),
            (Left, Alive, SAME),
            (Left, Suspect, SAME),
            (Left, Dead, NEVER),
            (Left, Left, NEVER),
            (Forgotten, Alive, NEVER),
        ] {
            let counts = [4, 5, 6].map(|incarnation| {
                overrides(
                    VersionedState { state: claim, incarnation },
                    VersionedState { state: held, incarnation: 5 },
                )
            });
            assert_eq!(counts, expected, "{claim:?} against {held:?}");
        }
    }

    #[test]
    fn a_refutation_overrides_what_it_refutes() {
        for (own, accused, expected) in [(1, 1, 2), (5, 2, 6), (2, 5, 6)] {
            assert_eq!(refutation(own, accused), expected, "{own} accused at {accused}");
        }
    }
}
