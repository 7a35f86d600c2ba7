//! The requests of a registrar and a candidate, and their timing.

use core::time::Duration;
use std::vec::Vec;

use quickcheck_macros::quickcheck;

use super::{
    Backoff, Candidate, ElectionRequest, ElectionState, Outcome, Registrar, RegistrationRequest,
    RegistrationStatus,
};
use crate::Time;

const TTL: Duration = Duration::from_secs(15);

fn at(secs: f64) -> Time {
    Time::ZERO + Duration::from_secs_f64(secs)
}

/// A registrar whose record was written at the start.
fn registered() -> Registrar {
    let mut registrar = Registrar::new(TTL, [1; 32], at(0.0));
    assert_eq!(registrar.poll_request(at(0.0)), Some(RegistrationRequest::Put));
    registrar.handle_outcome(at(0.1), Outcome::Done);
    registrar
}

/// A candidate that leads since the start, with the token 7.
fn leading() -> Candidate {
    leading_with_seed(1)
}

fn leading_with_seed(seed: u8) -> Candidate {
    let mut candidate = Candidate::new(TTL, [seed; 32], at(0.0));
    assert_eq!(candidate.poll_request(at(0.0)), Some(ElectionRequest::Stand));
    candidate.handle_outcome(at(0.1), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.1)), Some(ElectionRequest::Turn));
    candidate.handle_turn(at(0.2), Ok(7));
    assert_eq!(candidate.standing(at(0.2)), ElectionState::Leading { token: 7, sure_until: at(10.0) });
    candidate
}

#[test]
fn a_record_that_is_lost_is_put_there_again_at_once() {
    let mut registrar = registered();
    assert_eq!(registrar.poll_timeout(), Some(at(5.0)));
    assert_eq!(registrar.poll_request(at(4.9)), None);
    assert_eq!(registrar.poll_request(at(5.0)), Some(RegistrationRequest::Keep));
    registrar.handle_outcome(at(5.1), Outcome::Gone);
    assert_eq!(
        (registrar.link(at(5.1)), registrar.poll_request(at(5.1))),
        (RegistrationStatus::Doubtful, Some(RegistrationRequest::Put))
    );
    registrar.handle_outcome(at(5.2), Outcome::Done);
    assert_eq!(registrar.link(at(5.2)), RegistrationStatus::Up);
}

#[test]
fn what_changes_while_it_is_written_is_written_after_that() {
    let mut registrar = Registrar::new(TTL, [1; 32], at(0.0));
    assert_eq!(registrar.poll_request(at(0.0)), Some(RegistrationRequest::Put));
    registrar.replace(at(0.1));
    registrar.handle_outcome(at(0.2), Outcome::Done);
    assert_eq!(registrar.poll_request(at(0.2)), Some(RegistrationRequest::Put));
    registrar.handle_outcome(at(0.3), Outcome::Done);
    assert_eq!(registrar.poll_request(at(0.3)), None);
}

#[test]
fn a_refused_request_is_retried_every_half_minute() {
    let mut registrar = Registrar::new(TTL, [1; 32], at(0.0));
    for attempt in 0..3 {
        let now = at(f64::from(attempt) * 30.0);
        assert_eq!(registrar.poll_request(now), Some(RegistrationRequest::Put));
        registrar.handle_outcome(now, Outcome::Refused);
        assert_eq!(
            (registrar.link(now), registrar.poll_timeout()),
            (RegistrationStatus::Starting, Some(now + at(30.0).since(at(0.0))))
        );
    }
}

#[test]
fn what_was_never_there_is_not_withdrawn() {
    let mut registrar = Registrar::new(TTL, [1; 32], at(0.0));
    registrar.leave(at(0.0));
    assert!(registrar.is_over() && registrar.poll_request(at(0.0)).is_none());

    let mut registrar = registered();
    registrar.leave(at(1.0));
    assert_eq!(registrar.poll_request(at(1.0)), Some(RegistrationRequest::Remove));
    registrar.handle_outcome(at(1.1), Outcome::Done);
    assert!(registrar.is_over());
}

#[test]
fn a_failing_withdrawal_ends_when_the_record_expires() {
    let (mut registrar, mut now) = (registered(), at(1.0));
    registrar.leave(now);
    while !registrar.is_over() {
        assert!(now < at(21.0), "it goes on for ever");
        now = registrar.poll_timeout().map_or(now, |next| next.max(now));
        if registrar.poll_request(now).is_some() {
            registrar.handle_outcome(now, Outcome::Failed);
        }
    }
    assert!(now > at(15.0), "{now}");
}

#[test]
fn leadership_counts_from_the_sending_of_a_renewal() {
    let mut candidate = leading();
    assert_eq!(candidate.poll_request(at(3.0)), Some(ElectionRequest::Hold));
    candidate.handle_outcome(at(5.5), Outcome::Done);
    assert_eq!(candidate.standing(at(5.5)), ElectionState::Leading { token: 7, sure_until: at(13.0) });
    assert_eq!((candidate.standing(at(13.0)), candidate.end_by()), (ElectionState::Lost, Some(at(15.0))));
}

#[test]
fn a_leader_survives_an_outage_that_ends_one_renewal_interval_before_its_deadline() {
    for seed in 0..=u8::MAX {
        let mut candidate = leading_with_seed(seed);
        let mut now = at(0.0);
        while now < at(6.9) {
            now = candidate.poll_timeout().unwrap();
            assert_eq!(candidate.poll_request(now), Some(ElectionRequest::Hold), "seed {seed} at {now}");
            candidate.handle_outcome(now, if now < at(6.9) { Outcome::Failed } else { Outcome::Done });
        }
        assert!(matches!(candidate.standing(at(10.0)), ElectionState::Leading { .. }), "seed {seed}");
    }
}

#[test]
fn a_lease_is_released_once_the_work_has_ended() {
    let mut candidate = leading();
    candidate.work_ended(at(9.9));
    assert_eq!(candidate.standing(at(9.9)), ElectionState::Leading { token: 7, sure_until: at(10.0) });
    candidate.poll_request(at(9.9));
    candidate.handle_outcome(at(9.9), Outcome::Failed);
    // Resigning would claim that leadership was given up in time, which it was not.
    candidate.resign(at(10.0));
    assert_eq!((candidate.standing(at(10.0)), candidate.poll_request(at(10.0))), (ElectionState::Lost, None));
    assert_eq!(candidate.end_by(), Some(at(12.0)));
    candidate.work_ended(at(11.5));
    assert_eq!(candidate.poll_request(at(11.5)), Some(ElectionRequest::Resign));
    // The store may be unavailable for long, and restart all leases when it recovers.
    candidate.handle_outcome(at(15.5), Outcome::Failed);
    let next = candidate.poll_timeout().expect("it tries again");
    assert_eq!(candidate.poll_request(next), Some(ElectionRequest::Resign));
    candidate.handle_outcome(next, Outcome::Done);
    assert!(candidate.is_over());
}

#[test]
fn a_lease_expires_if_the_end_of_the_work_is_not_reported() {
    let mut candidate = leading();
    assert_eq!(candidate.poll_request(at(10.0)), None);
    assert_eq!((candidate.is_over(), candidate.poll_timeout()), (false, Some(at(15.0))));
    assert_eq!((candidate.poll_request(at(15.0)), candidate.is_over()), (None, true));
}

/// The work of a leader has ended before the store lets the next one lead, by clocks that run up to 10 % wrong.
#[test]
fn clocks_may_run_a_tenth_wrong() {
    let candidate = leading();
    let end = candidate.end_by().expect("it leads").as_nanos() as f64;
    assert!(end / 0.9 < TTL.as_nanos() as f64 / 1.1);
}

#[test]
fn a_paused_candidate_renews_before_it_leads() {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.handle_outcome(at(0.0), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.0)), Some(ElectionRequest::Turn));
    // The process was paused, and receives this first.
    candidate.handle_turn(at(12.0), Ok(7));
    assert_eq!(candidate.standing(at(12.0)), ElectionState::Waiting);
    assert_eq!(candidate.poll_request(at(12.0)), Some(ElectionRequest::Hold));
    candidate.handle_outcome(at(12.1), Outcome::Done);
    assert_eq!(candidate.standing(at(12.1)), ElectionState::Leading { token: 7, sure_until: at(22.0) });
}

/// Else it would lead for a second only, as the next renewal comes after a pause.
#[test]
fn after_an_outage_a_candidate_renews_before_it_leads() {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.handle_outcome(at(0.0), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.0)), Some(ElectionRequest::Turn));
    let mut now = at(3.0);
    while now < at(8.0) {
        assert_eq!(candidate.poll_request(now), Some(ElectionRequest::Hold));
        candidate.handle_outcome(now, Outcome::Failed);
        now = candidate.poll_timeout().expect("it goes on");
    }
    candidate.handle_turn(at(9.0), Ok(7));
    assert_eq!(candidate.standing(at(9.0)), ElectionState::Waiting);
    assert_eq!(candidate.poll_request(at(9.0)), Some(ElectionRequest::Hold));
    candidate.handle_outcome(at(9.1), Outcome::Done);
    assert_eq!(candidate.standing(at(9.1)), ElectionState::Leading { token: 7, sure_until: at(19.0) });
}

#[test]
fn a_lost_lease_ends_leadership_or_restarts_the_wait() {
    let mut candidate = leading();
    candidate.poll_request(at(3.0));
    candidate.handle_outcome(at(3.1), Outcome::Gone);
    assert_eq!((candidate.standing(at(3.1)), candidate.poll_request(at(3.1))), (ElectionState::Lost, None));
    let mut still_working = candidate.clone();
    assert!(still_working.poll_request(at(15.1)).is_none() && still_working.is_over());
    // The successor waits until it is told that the work has ended.
    candidate.work_ended(at(4.0));
    assert_eq!(candidate.poll_request(at(4.0)), Some(ElectionRequest::Resign));
    candidate.handle_outcome(at(4.1), Outcome::Done);
    assert!(candidate.is_over());

    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.handle_outcome(at(0.0), Outcome::Done);
    candidate.poll_request(at(0.0));
    candidate.handle_turn(at(1.0), Err(Outcome::Gone));
    let next = candidate.poll_timeout().expect("it stands again");
    assert!(next < at(1.2) && candidate.poll_request(next) == Some(ElectionRequest::Stand));
}

#[test]
fn resigning_releases_a_lease_that_is_still_being_acquired() {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.resign(at(0.1));
    assert_eq!((candidate.is_over(), candidate.poll_request(at(0.1))), (false, None));
    candidate.handle_outcome(at(0.2), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.2)), Some(ElectionRequest::Resign));
    candidate.handle_outcome(at(0.3), Outcome::Gone);
    assert!(candidate.is_over());
}

/// A store that loses power does not notify waiting clients; only their other requests fail.
#[test]
fn a_wait_is_repeated_once_the_store_is_back() {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.handle_outcome(at(0.1), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.1)), Some(ElectionRequest::Turn));
    for (sent, outcome, next) in [
        (3.0, Outcome::Done, None),
        (6.0, Outcome::Failed, None),
        (7.0, Outcome::Done, Some(ElectionRequest::Turn)),
    ] {
        assert_eq!(candidate.poll_request(at(sent)), Some(ElectionRequest::Hold));
        candidate.handle_outcome(at(sent + 0.05), outcome);
        assert_eq!(candidate.poll_request(at(sent + 0.05)), next);
    }
    candidate.handle_turn(at(8.0), Ok(7));
    assert!(matches!(candidate.standing(at(8.0)), ElectionState::Leading { token: 7, .. }));
}

#[test]
fn a_lease_that_the_store_lost_is_acquired_again_at_once() {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.handle_outcome(at(0.1), Outcome::Done);
    candidate.poll_request(at(0.1));
    let mut now = at(3.0);
    for outcome in [Outcome::Failed, Outcome::Gone].into_iter().flat_map(|it| [it; 8]).take(9) {
        assert_eq!(candidate.poll_request(now), Some(ElectionRequest::Hold));
        candidate.handle_outcome(now, outcome);
        let next = candidate.poll_timeout().expect("it goes on");
        assert!(outcome == Outcome::Failed || next < now + Duration::from_millis(200));
        now = next;
    }
    assert_eq!(candidate.poll_request(now), Some(ElectionRequest::Stand));
}

#[quickcheck]
fn attempts_are_never_five_seconds_apart(seed: u8) {
    let (mut backoff, mut last) = (Backoff::new([seed; 32]), at(0.0));
    for _ in 0..50 {
        let next = backoff.retry(last);
        assert!((Duration::from_millis(80)..Duration::from_millis(4201)).contains(&next.since(last)));
        last = next;
    }
}

fn outcome(draw: u8) -> Outcome {
    match draw % 8 {
        0 => Outcome::Gone,
        1 | 2 => Outcome::Failed,
        3 => Outcome::Refused,
        _ => Outcome::Done,
    }
}

/// For any outcomes and timing, the deadline after a drain is in the future.
#[quickcheck]
fn no_input_causes_a_busy_loop(steps: Vec<(u8, u8, u16)>) {
    let (mut registrar, mut candidate) =
        (Registrar::new(TTL, [1; 32], at(0.0)), Candidate::new(TTL, [2; 32], at(0.0)));
    let (mut now, mut sent, mut is_waiting) = (at(0.0), at(0.0), false);
    for (kind, draw, millis) in steps {
        now += Duration::from_millis(u64::from(millis) / 8);
        match kind % 8 {
            0 => registrar.replace(now),
            1 if draw < 20 => registrar.leave(now),
            2 if draw < 20 => candidate.resign(now),
            3 if is_waiting => {
                is_waiting = false;
                let first = outcome(draw) == Outcome::Done;
                candidate.handle_turn(now, if first { Ok(1) } else { Err(outcome(draw)) });
            }
            4 | 5 => registrar.handle_outcome(now, outcome(draw)),
            _ => candidate.handle_outcome(now, outcome(draw)),
        }
        registrar.poll_request(now);
        let mut requests = 0;
        while let Some(request) = candidate.poll_request(now) {
            requests += 1;
            assert!(requests <= 2);
            if request == ElectionRequest::Turn { is_waiting = true } else { sent = now }
        }
        if let ElectionState::Leading { sure_until, .. } = candidate.standing(now) {
            assert!(sure_until > now && sure_until <= sent + TTL * 2 / 3);
        }
        for next in [registrar.poll_timeout(), candidate.poll_timeout()].into_iter().flatten() {
            assert!(next > now, "{next} at {now}");
        }
        assert!(!registrar.is_over() || registrar.poll_timeout().is_none());
    }
}
