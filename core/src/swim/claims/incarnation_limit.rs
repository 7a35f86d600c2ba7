//! Bounds accepted incarnations, so that a member can always refute a forged one.

use crate::members::member::Incarnation;

/// The highest incarnation that is always accepted: half the range. A member adds one per accusation, so a higher one
/// is an error, an attack, or the refutation of an attack.
pub(crate) const LAST_AT_ONCE: Incarnation = 1 << 31;
/// The highest incarnation ever accepted. At the end of the range not even the member could issue a newer one.
const LAST_CREDIBLE: Incarnation = 3 << 30;
/// Beyond [`LAST_AT_ONCE`], one claim raises the known incarnation by at most this much.
const STEP_MAX: Incarnation = 1 << 16;
// Above the last credible incarnation there is room to refute it.
const _: () = assert!(LAST_AT_ONCE + STEP_MAX < LAST_CREDIBLE && LAST_CREDIBLE < Incarnation::MAX);

/// The incarnation at which a claim is accepted, given the known one (0: none).
///
/// A credible claim that is too far ahead is clamped. A forger gains no more than by a smaller forgery; if the claim is
/// true, the member's next one is close to the clamped value. Either way the member can refute, and all members
/// converge, whether they received the forgery or not.
pub(crate) fn accepted_incarnation(
    held: impl FnOnce() -> Incarnation,
    claimed: Incarnation,
) -> Option<Incarnation> {
    if claimed <= LAST_AT_ONCE {
        Some(claimed)
    } else if claimed <= LAST_CREDIBLE {
        Some(claimed.min(held().saturating_add(STEP_MAX).max(LAST_AT_ONCE)))
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use quickcheck_macros::quickcheck;

    use super::{Incarnation, LAST_AT_ONCE, LAST_CREDIBLE, STEP_MAX, accepted_incarnation};

    #[test]
    fn how_high_an_incarnation_is_believed() {
        const FAR: Incarnation = LAST_AT_ONCE + 10;
        for (held, claimed, expected) in [
            (0, 1, Some(1)),
            (9, 3, Some(3)),
            (0, LAST_AT_ONCE, Some(LAST_AT_ONCE)),
            (0, LAST_AT_ONCE + 1, Some(LAST_AT_ONCE)),
            (5, LAST_CREDIBLE, Some(LAST_AT_ONCE)),
            (5, LAST_CREDIBLE + 1, None),
            (5, Incarnation::MAX, None),
            (LAST_AT_ONCE - 1, LAST_AT_ONCE + 2, Some(LAST_AT_ONCE + 2)),
            (FAR, FAR - 1, Some(FAR - 1)),
            (FAR, FAR + STEP_MAX, Some(FAR + STEP_MAX)),
            (FAR, FAR + STEP_MAX + 1, Some(FAR + STEP_MAX)),
            (FAR, LAST_CREDIBLE, Some(FAR + STEP_MAX)),
            (FAR, LAST_CREDIBLE + 1, None),
        ] {
            assert_eq!(accepted_incarnation(|| held, claimed), expected, "{claimed} where {held} is held");
        }
    }

    /// The member refutes the accepted claim, and every node follows: at once, or after a repetition.
    #[quickcheck]
    fn no_claim_is_the_last_word(held: u16, forged: Incarnation) -> bool {
        let ends = [LAST_AT_ONCE, LAST_CREDIBLE].map(|end| end - 1 + forged % 3);
        [forged].into_iter().chain(ends).all(|forged| {
            let Some(accused) = accepted_incarnation(|| held.into(), forged) else { return true };
            let refuted = accused.max(held.into()) + 1;
            [0, held.into(), accused].into_iter().all(|held| {
                let first = accepted_incarnation(|| held, refuted);
                first.is_some_and(|first| {
                    first >= held && accepted_incarnation(|| first, refuted) == Some(refuted)
                })
            })
        })
    }
}
