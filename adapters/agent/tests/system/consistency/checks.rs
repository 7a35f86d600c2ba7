//! What must hold of all that was noted, beside [the order of answers](super::linear).

use std::collections::BTreeMap;

use super::linear::{Call, Request, Returned};
use super::requests::Outcome;
use super::worker::Work;

/// When the machine stood still.
pub(crate) type Stalls = [(u64, u64)];

/// So long before a moment a machine may have stood still and be the cause of what happened then.
const CAUSE: u64 = 25_000_000_000;

/// Checks that never more than so many have worked at a time, unless the machine stood still shortly before.
///
/// # Errors
/// Names the offending holders.
pub(crate) fn check_holders(works: &[Work], holders: usize, stalls: &Stalls) -> Result<(), String> {
    let spans = works.iter().flat_map(|work| work.spans.iter().map(move |span| (work, *span)));
    let spans: Vec<(&Work, (u64, u64))> = spans.collect();
    for (_, (from, _)) in &spans {
        let at_work = spans.iter().filter(|(_, (begun, ended))| (*begun..=*ended).contains(from));
        let at_work: Vec<_> = at_work.collect();
        let is_excused =
            stalls.iter().any(|(begun, ended)| *begun <= *from && from - CAUSE.min(*from) <= *ended);
        if at_work.len() > holders && !is_excused {
            return Err(format!(
                "{} at work at {from}, at most {holders} may be: {at_work:?}",
                at_work.len()
            ));
        }
    }
    Ok(())
}

/// Checks that fencing tokens are unique, and grow: with each holder if there is one at a time; else with each whose command was started
/// after another one had the lock.
///
/// # Errors
/// Two that do not.
pub(crate) fn check_tokens(works: &[Work], holders: usize) -> Result<(), String> {
    let begun = |work: &Work| work.spans[0].0;
    for (number, earlier) in works.iter().enumerate() {
        if let Some(other) = works[..number].iter().find(|other| other.token == earlier.token) {
            return Err(format!("two have the same fencing token: {other:?} and {earlier:?}"));
        }
        let is_later = |it: &&Work| begun(earlier) < if holders == 1 { begun(it) } else { it.stood };
        if let Some(later) = works.iter().filter(is_later).find(|later| later.token <= earlier.token) {
            return Err(format!("the fencing token has not grown: {earlier:?}, then {later:?}"));
        }
    }
    Ok(())
}

/// Checks keys that were written once: those that were answered are there, and those that failed are not.
///
/// # Errors
/// The keys of which that is not true.
pub(crate) fn check_marks(marks: &BTreeMap<String, Outcome>, found: &[String]) -> Result<(), String> {
    let is_wrong = |(key, outcome): &(&String, &Outcome)| match outcome {
        Outcome::Answered(Returned::Done(_)) => !found.contains(key),
        // No other request has written it.
        Outcome::Answered(_) => true,
        Outcome::Failed => found.contains(key),
        Outcome::Unknown => false,
    };
    let wrong: Vec<_> = marks.iter().filter(is_wrong).collect();
    if wrong.is_empty() { Ok(()) } else { Err(format!("lost, or there although it failed: {wrong:?}")) }
}

/// Checks that every agent was read at the end. Otherwise the check for lost writes would have nothing to check.
///
/// # Errors
/// The number of agents that were read.
pub(crate) fn check_final_reads(read: usize, agents: usize) -> Result<(), String> {
    if read == agents { Ok(()) } else { Err(format!("only {read} of {agents} agents were read at the end")) }
}

/// Checks that no client got the lock of a history within the lock-delay of a session that has not released it.
///
/// # Errors
/// The last call of the holder, and that of the next one.
pub(crate) fn check_delay(calls: &[Call], delay: u64) -> Result<(), String> {
    let done = |call: &&Call| matches!(call.answer, Some(Returned::Done(_)));
    let returned =
        |of: u32| calls.iter().any(|call| matches!(call.request, Request::Unlock(it, _) if it == of));
    for call in calls.iter().filter(done) {
        let (Request::Lock(holder, _) | Request::Fenced(holder, _)) = call.request else { continue };
        let next = |it: &&Call| {
            let other = matches!(it.request, Request::Lock(session, _) if session != holder);
            other && call.answered < Some(it.sent) && it.answered < Some(call.sent + delay)
        };
        if let Some(next) = calls.iter().filter(done).find(next)
            && !returned(holder)
        {
            return Err(format!("locked within the lock-delay: {call:?}, then {next:?}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The holders that have worked, with their tokens.
    fn works(all: &[(u64, &[(u64, u64)])]) -> Vec<Work> {
        let work = |(token, spans): &(u64, &[(u64, u64)])| Work {
            token: *token,
            stood: spans[0].0 - 1,
            spans: spans.to_vec(),
            ..Work::default()
        };
        all.iter().map(work).collect()
    }

    #[test]
    fn two_holders_are_found_and_a_third_one_of_two() {
        let turns = works(&[(1, &[(10, 20)]), (2, &[(21, 30)]), (3, &[(31, 40)])]);
        assert_eq!(check_holders(&turns, 1, &[]), Ok(()));
        // The second one was stopped while others worked.
        let stopped = works(&[(1, &[(10, 20)]), (2, &[(21, 25), (41, 45)]), (3, &[(31, 40)])]);
        assert_eq!(check_holders(&stopped, 1, &[]), Ok(()));
        let twice = works(&[(1, &[(10, 20)]), (2, &[(20, 30)])]);
        assert!(check_holders(&twice, 1, &[]).is_err());
        assert_eq!(check_holders(&twice, 2, &[]), Ok(()));
        let third = works(&[(1, &[(10, 30)]), (2, &[(15, 40)]), (3, &[(30, 35)])]);
        assert!(check_holders(&third, 2, &[]).is_err());
        // A stalled machine meets no deadline.
        assert_eq!(check_holders(&twice, 1, &[(12, 19)]), Ok(()));
        assert!(check_holders(&twice, 1, &[(21, 29)]).is_err());
    }

    #[test]
    fn a_token_that_shrinks_or_stays_is_found() {
        let turns = |second| works(&[(5, &[(10, 20)]), (second, &[(21, 30)])]);
        assert_eq!(check_tokens(&turns(6), 1), Ok(()));
        for token in [4, 5] {
            assert!(check_tokens(&turns(token), 1).is_err() && check_tokens(&turns(token), 2).is_err());
        }
        // Of two that stood side by side, the one with the smaller token may begin later.
        let mut both = turns(4);
        both[1].stood = 5;
        assert_eq!(check_tokens(&both, 2), Ok(()));
        both[1].token = 5;
        assert!(check_tokens(&both, 2).is_err());
    }

    #[test]
    fn a_lost_write_is_found_and_one_that_failed_and_is_there() {
        let check = |outcome, is_there| {
            let found = if is_there { vec!["key".to_owned()] } else { Vec::new() };
            check_marks(&BTreeMap::from([("key".to_owned(), outcome)]), &found).is_ok()
        };
        let answered = || Outcome::Answered(Returned::Done(0));
        assert!(check(answered(), true) && !check(answered(), false));
        assert!(check(Outcome::Failed, false) && !check(Outcome::Failed, true));
        assert!(check(Outcome::Unknown, true) && check(Outcome::Unknown, false));
        assert!(!check(Outcome::Answered(Returned::Refused), true));
    }

    #[test]
    fn a_lock_that_is_taken_within_the_lock_delay_is_found() {
        let call = |request, sent| Call {
            request,
            sent,
            reached: true,
            answer: Some(Returned::Done(0)),
            answered: Some(sent + 1),
        };
        let taken = |at| vec![call(Request::Lock(1, 1), 10), call(Request::Lock(2, 2), at)];
        assert_eq!(check_delay(&taken(19), 10), Ok(()));
        assert!(check_delay(&taken(18), 10).is_err());
        let returned = [taken(18), vec![call(Request::Unlock(1, 3), 12)]].concat();
        assert_eq!(check_delay(&returned, 10), Ok(()));
    }
}
