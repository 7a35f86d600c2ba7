//! What a keeper and a candidate ask for, and when.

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

/// A keeper whose record is there since the start.
fn kept() -> Registrar {
    let mut keeper = Registrar::new(TTL, [1; 32], at(0.0));
    assert_eq!(keeper.poll_request(at(0.0)), Some(RegistrationRequest::Put));
    keeper.handle_outcome(at(0.1), Outcome::Done);
    keeper
}

/// A candidate that leads since the start, with the token 7.
fn leading() -> Candidate {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    assert_eq!(candidate.poll_request(at(0.0)), Some(ElectionRequest::Stand));
    candidate.handle_outcome(at(0.1), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.1)), Some(ElectionRequest::Turn));
    candidate.handle_turn(at(0.2), Ok(7));
    assert_eq!(candidate.standing(at(0.2)), ElectionState::Leading { token: 7, sure_until: at(10.0) });
    candidate
}

#[test]
fn a_record_that_is_lost_is_put_there_again_at_once() {
    let mut keeper = kept();
    assert_eq!(keeper.poll_timeout(), Some(at(5.0)));
    assert_eq!(keeper.poll_request(at(4.9)), None);
    assert_eq!(keeper.poll_request(at(5.0)), Some(RegistrationRequest::Keep));
    keeper.handle_outcome(at(5.1), Outcome::Gone);
    assert_eq!(
        (keeper.link(at(5.1)), keeper.poll_request(at(5.1))),
        (RegistrationStatus::Doubtful, Some(RegistrationRequest::Put))
    );
    keeper.handle_outcome(at(5.2), Outcome::Done);
    assert_eq!(keeper.link(at(5.2)), RegistrationStatus::Up);
}

#[test]
fn what_changes_while_it_is_written_is_written_after_that() {
    let mut keeper = Registrar::new(TTL, [1; 32], at(0.0));
    assert_eq!(keeper.poll_request(at(0.0)), Some(RegistrationRequest::Put));
    keeper.replace(at(0.1));
    keeper.handle_outcome(at(0.2), Outcome::Done);
    assert_eq!(keeper.poll_request(at(0.2)), Some(RegistrationRequest::Put));
    keeper.handle_outcome(at(0.3), Outcome::Done);
    assert_eq!(keeper.poll_request(at(0.3)), None);
}

#[test]
fn a_store_that_refuses_is_asked_each_half_minute() {
    let mut keeper = Registrar::new(TTL, [1; 32], at(0.0));
    for turn in 0..3 {
        let now = at(f64::from(turn) * 30.0);
        assert_eq!(keeper.poll_request(now), Some(RegistrationRequest::Put));
        keeper.handle_outcome(now, Outcome::Refused);
        assert_eq!(
            (keeper.link(now), keeper.poll_timeout()),
            (RegistrationStatus::Starting, Some(now + at(30.0).since(at(0.0))))
        );
    }
}

#[test]
fn what_was_never_there_is_not_withdrawn() {
    let mut keeper = Registrar::new(TTL, [1; 32], at(0.0));
    keeper.leave(at(0.0));
    assert!(keeper.is_over() && keeper.poll_request(at(0.0)).is_none());

    let mut keeper = kept();
    keeper.leave(at(1.0));
    assert_eq!(keeper.poll_request(at(1.0)), Some(RegistrationRequest::Remove));
    keeper.handle_outcome(at(1.1), Outcome::Done);
    assert!(keeper.is_over());
}

#[test]
fn whoever_cannot_withdraw_gives_up_when_the_store_has_forgotten() {
    let (mut keeper, mut now) = (kept(), at(1.0));
    keeper.leave(now);
    while !keeper.is_over() {
        assert!(now < at(21.0), "it goes on for ever");
        now = keeper.poll_timeout().map_or(now, |next| next.max(now));
        if keeper.poll_request(now).is_some() {
            keeper.handle_outcome(now, Outcome::Failed);
        }
    }
    assert!(now > at(15.0), "{now}");
}

#[test]
fn a_lead_is_sure_from_the_moment_a_renewal_was_sent() {
    let mut candidate = leading();
    assert_eq!(candidate.poll_request(at(3.0)), Some(ElectionRequest::Hold));
    candidate.handle_outcome(at(5.5), Outcome::Done);
    assert_eq!(candidate.standing(at(5.5)), ElectionState::Leading { token: 7, sure_until: at(13.0) });
    assert_eq!((candidate.standing(at(13.0)), candidate.end_by()), (ElectionState::Lost, Some(at(15.0))));
}

#[test]
fn a_seat_is_given_back_once_the_work_of_its_leader_has_ended() {
    let mut candidate = leading();
    candidate.work_ended(at(9.9));
    assert_eq!(candidate.standing(at(9.9)), ElectionState::Leading { token: 7, sure_until: at(10.0) });
    candidate.poll_request(at(9.9));
    candidate.handle_outcome(at(9.9), Outcome::Failed);
    // To resign says that the lead was given up in time, which it was not.
    candidate.resign(at(10.0));
    assert_eq!((candidate.standing(at(10.0)), candidate.poll_request(at(10.0))), (ElectionState::Lost, None));
    assert_eq!(candidate.end_by(), Some(at(12.0)));
    candidate.work_ended(at(11.5));
    assert_eq!(candidate.poll_request(at(11.5)), Some(ElectionRequest::Resign));
    // The store may be away for long, and give all seats their time again when it is back.
    candidate.handle_outcome(at(15.5), Outcome::Failed);
    let next = candidate.poll_timeout().expect("it tries again");
    assert_eq!(candidate.poll_request(next), Some(ElectionRequest::Resign));
    candidate.handle_outcome(next, Outcome::Done);
    assert!(candidate.is_over());
}

#[test]
fn a_seat_runs_out_if_nobody_says_that_the_work_has_ended() {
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
fn whose_turn_comes_late_has_the_seat_confirmed_first() {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.handle_outcome(at(0.0), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.0)), Some(ElectionRequest::Turn));
    // The process stood still, and then hears this first.
    candidate.handle_turn(at(12.0), Ok(7));
    assert_eq!(candidate.standing(at(12.0)), ElectionState::Waiting);
    assert_eq!(candidate.poll_request(at(12.0)), Some(ElectionRequest::Hold));
    candidate.handle_outcome(at(12.1), Outcome::Done);
    assert_eq!(candidate.standing(at(12.1)), ElectionState::Leading { token: 7, sure_until: at(22.0) });
}

/// Else it would lead for a second only, as the next renewal comes after a pause.
#[test]
fn whose_turn_comes_when_the_store_is_back_has_the_seat_confirmed_first() {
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
fn a_lost_seat_ends_a_lead_and_begins_another_wait() {
    let mut candidate = leading();
    candidate.poll_request(at(3.0));
    candidate.handle_outcome(at(3.1), Outcome::Gone);
    assert!(candidate.standing(at(3.1)) == ElectionState::Lost && candidate.is_over());

    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.handle_outcome(at(0.0), Outcome::Done);
    candidate.poll_request(at(0.0));
    candidate.handle_turn(at(1.0), Err(Outcome::Gone));
    let next = candidate.poll_timeout().expect("it stands again");
    assert!(next < at(1.2) && candidate.poll_request(next) == Some(ElectionRequest::Stand));
}

#[test]
fn whoever_resigns_lets_go_of_a_seat_that_is_still_under_way() {
    let mut candidate = Candidate::new(TTL, [1; 32], at(0.0));
    candidate.poll_request(at(0.0));
    candidate.resign(at(0.1));
    assert_eq!((candidate.is_over(), candidate.poll_request(at(0.1))), (false, None));
    candidate.handle_outcome(at(0.2), Outcome::Done);
    assert_eq!(candidate.poll_request(at(0.2)), Some(ElectionRequest::Resign));
    candidate.handle_outcome(at(0.3), Outcome::Gone);
    assert!(candidate.is_over());
}

/// A store that loses its power does not say so to those that wait, which only their other requests notice.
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
fn a_store_that_is_back_without_the_seat_is_asked_for_one_at_once() {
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

/// Whatever comes of requests, and whenever: who has done all there is to do waits for a moment that is still to come.
#[quickcheck]
fn nobody_turns_in_circles(steps: Vec<(u8, u8, u16)>) {
    let (mut keeper, mut candidate) =
        (Registrar::new(TTL, [1; 32], at(0.0)), Candidate::new(TTL, [2; 32], at(0.0)));
    let (mut now, mut sent, mut turn) = (at(0.0), at(0.0), false);
    for (kind, draw, millis) in steps {
        now += Duration::from_millis(u64::from(millis) / 8);
        match kind % 8 {
            0 => keeper.replace(now),
            1 if draw < 20 => keeper.leave(now),
            2 if draw < 20 => candidate.resign(now),
            3 if turn => {
                turn = false;
                let first = outcome(draw) == Outcome::Done;
                candidate.handle_turn(now, if first { Ok(1) } else { Err(outcome(draw)) });
            }
            4 | 5 => keeper.handle_outcome(now, outcome(draw)),
            _ => candidate.handle_outcome(now, outcome(draw)),
        }
        keeper.poll_request(now);
        let mut asked = 0;
        while let Some(bid) = candidate.poll_request(now) {
            asked += 1;
            assert!(asked <= 2);
            if bid == ElectionRequest::Turn { turn = true } else { sent = now }
        }
        if let ElectionState::Leading { sure_until, .. } = candidate.standing(now) {
            assert!(sure_until > now && sure_until <= sent + TTL * 2 / 3);
        }
        for next in [keeper.poll_timeout(), candidate.poll_timeout()].into_iter().flatten() {
            assert!(next > now, "{next} at {now}");
        }
        assert!(!keeper.is_over() || keeper.poll_timeout().is_none());
    }
}
