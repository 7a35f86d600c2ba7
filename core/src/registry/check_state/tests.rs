use std::vec;
use std::vec::Vec;

use super::*;
use crate::registry::check::Action;

const SECOND: Duration = Duration::from_secs(1);

fn spec(probe: Probe) -> CheckSpec {
    CheckSpec {
        id: "c".into(),
        name: "c".into(),
        service_id: "s".into(),
        probe,
        output_max: 10,
        ..CheckSpec::default()
    }
}

fn run() -> Probe {
    let action = Arc::new(Action::Tcp { address: "h:1".into() });
    Probe::Run { interval: 10 * SECOND, timeout: 2 * SECOND, action }
}

fn start(spec: CheckSpec) -> CheckState {
    CheckState::new(Arc::new(spec), None, Time::ZERO, &mut Rng::new([1; 32]))
}

fn at(seconds: u64) -> Time {
    Time::ZERO + Duration::from_secs(seconds)
}

#[test]
fn output_is_stored_without_an_explicit_limit() {
    let probe = Probe::Ttl(5 * SECOND);
    let mut check = start(CheckSpec { probe, ..CheckSpec::default() });
    check.on_report(at(1), Health::Passing, "fine");
    assert_eq!(&*check.output, "fine");
}

#[test]
fn without_a_report_in_time_it_is_critical() {
    let mut check = start(CheckSpec { status: Some(Health::Passing), ..spec(Probe::Ttl(5 * SECOND)) });
    assert_eq!((check.next(), check.on_due(at(4))), (Some(at(5)), Due::Nothing));
    assert_eq!(check.on_report(at(4), Health::Warning, "hm"), Some(true));
    assert_eq!(check.on_report(at(4), Health::Warning, "hm"), Some(false));
    assert_eq!((check.next(), check.on_due(at(9))), (Some(at(9)), Due::Changed));
    assert_eq!(
        (check.status, &*check.output),
        (Health::Critical, "TTL expired (last output before timeout follows): hm")
    );
    assert_eq!((check.next(), check.critical_since), (None, Some(at(9))));
    assert_eq!(check.on_report(at(20), Health::Passing, ""), Some(true));
    assert_eq!((check.next(), check.critical_since), (Some(at(25)), None));
}

#[test]
fn probes_follow_the_end_of_the_one_before() {
    let mut check = start(spec(run()));
    let first = check.next().unwrap();
    assert!(first < at(10));
    assert_eq!(check.on_due(first), Due::Probe);
    assert_eq!(check.next(), Some(first + 3 * SECOND));
    let end = first + SECOND;
    assert!(check.on_result(end, Health::Passing, "fine"));
    assert!(!check.on_result(end, Health::Critical, "unsolicited"));
    assert_eq!((check.status, check.next()), (Health::Passing, Some(end + 10 * SECOND)));
}

#[test]
fn the_first_probe_is_early_and_the_next_on_schedule() {
    let mut check = start(spec(run()));
    let regular = check.next().unwrap();
    check.probe_within(SECOND, Time::ZERO);
    let first = check.next().unwrap();
    assert_eq!(first.as_nanos(), regular.as_nanos() / 10);
    check.on_due(first);
    check.on_result(first, Health::Passing, "");
    assert_eq!(check.next(), Some(regular));
    check.on_due(regular);
    check.on_result(regular, Health::Passing, "");
    assert_eq!(check.next(), Some(regular + 10 * SECOND));
    let mut often = start(spec(run()));
    often.probe_within(20 * SECOND, Time::ZERO);
    assert_eq!(often.next(), Some(regular), "it is soon enough already");
}

#[test]
fn a_probe_that_never_ends_has_failed() {
    let mut check = start(CheckSpec { status: Some(Health::Passing), ..spec(run()) });
    let first = check.next().unwrap();
    check.on_due(first);
    let over = check.next().unwrap();
    assert_eq!((check.on_due(over), check.status), (Due::Changed, Health::Critical));
    assert_eq!(check.next(), Some(over + 10 * SECOND));
}

#[test]
fn thresholds_count_results_in_a_row_but_the_first_counts_at_once() {
    use Health::{Critical, Passing, Warning};
    // success_before_passing, failures_before_critical, results, status after each.
    let cases: Vec<(u32, u32, Vec<Health>, Vec<Health>)> = vec![
        (0, 0, vec![Passing, Critical, Warning], vec![Passing, Critical, Warning]),
        (
            3,
            0,
            vec![Passing, Critical, Passing, Passing, Passing],
            vec![Passing, Critical, Critical, Critical, Passing],
        ),
        (
            0,
            2,
            vec![Passing, Critical, Passing, Critical, Critical],
            vec![Passing, Passing, Passing, Passing, Critical],
        ),
        (3, 0, vec![Critical, Warning, Passing, Warning], vec![Critical, Critical, Critical, Warning]),
        (3, 2, vec![Critical], vec![Critical]),
    ];
    for (success, failures, results, expected) in cases {
        let mut check = start(CheckSpec {
            success_before_passing: success,
            failures_before_critical: failures,
            ..spec(run())
        });
        let mut now = check.next().unwrap();
        let mut seen = Vec::new();
        for result in &results {
            assert_eq!(check.on_due(now), Due::Probe);
            check.on_result(now, *result, "");
            seen.push(check.status);
            now = check.next().unwrap();
        }
        assert_eq!(seen, expected, "{success} {failures} {results:?}");
    }
}

#[test]
fn a_failing_check_warns_before_it_turns_critical() {
    use Health::{Critical as C, Passing as P, Warning as W};
    // success_before_passing, failures_before_warning, failures_before_critical, results, status after each.
    let cases = [
        (0, 2, 4, &[P, C, C, C, C, P][..], &[P, P, W, W, C, P][..]),
        (0, 1, 3, &[P, C, P, C, C, C], &[P, W, P, W, W, C]),
        (0, 3, 2, &[P, C, C, C], &[P, P, C, C]),
        (2, 1, 3, &[C, P, C, P, P], &[C, C, C, C, P]),
    ];
    for (success, warning, critical, results, expected) in cases {
        let action = Action::Udp { address: "h:1".into() }.into();
        let action = Arc::new(Action::WarnFirst { action, failures_before_warning: warning });
        let mut check = start(CheckSpec {
            success_before_passing: success,
            failures_before_critical: critical,
            ..spec(Probe::Run { interval: SECOND, timeout: SECOND, action })
        });
        for (step, (result, expected)) in results.iter().zip(expected).enumerate() {
            let now = check.next().unwrap();
            check.on_due(now);
            check.on_result(now, *result, "");
            assert_eq!(check.status, *expected, "step {step} of {results:?}");
        }
    }
}

#[test]
fn an_instance_goes_when_it_has_been_critical_for_so_long() {
    let mut check = start(CheckSpec { deregister_after: 30 * SECOND, ..spec(Probe::Ttl(5 * SECOND)) });
    assert_eq!(check.deregister_at(), Some(at(30)), "it starts critical");
    check.on_report(at(1), Health::Passing, "");
    assert_eq!(check.deregister_at(), None);
    check.on_due(at(6));
    assert_eq!(check.deregister_at(), Some(at(36)));
    let of_node = CheckSpec { service_id: "".into(), ..(*check.spec).clone() };
    assert_eq!(start(of_node).deregister_at(), None);
}

#[test]
fn a_check_that_is_replaced_by_its_like_keeps_its_state() {
    let mut old = start(spec(Probe::Ttl(5 * SECOND)));
    old.on_report(at(1), Health::Passing, "ok");
    let again =
        |old: &CheckState, spec| CheckState::new(Arc::new(spec), Some(old), at(2), &mut Rng::new([1; 32]));
    assert_eq!(again(&old, spec(Probe::Ttl(9 * SECOND))).status, Health::Passing);
    let with_status = CheckSpec { status: Some(Health::Warning), ..spec(Probe::Ttl(5 * SECOND)) };
    assert_eq!(again(&old, with_status).status, Health::Warning);
    assert_eq!(again(&old, spec(run())).status, Health::Critical);
    let hopeful = || CheckSpec { status: Some(Health::Passing), ..spec(run()) };
    assert_eq!(again(&old, hopeful()).status, Health::Passing, "of another kind, it is new");
    assert_eq!(again(&start(spec(run())), hopeful()).status, Health::Critical, "the probe's result stays");
    old.on_report(at(1), Health::Critical, "ill");
    let due = CheckSpec { deregister_after: SECOND / 2, ..spec(Probe::Ttl(9 * SECOND)) };
    assert_eq!(again(&old, due).deregister_at(), Some(at(2) + SECOND / 2), "it has its time again");
}

#[test]
fn output_is_cut_between_characters() {
    let mut check = start(spec(Probe::Ttl(5 * SECOND)));
    check.on_report(at(1), Health::Passing, "123456789äbc");
    assert_eq!(&*check.output, "123456789 ... (captured 9 of 13 bytes)");
    check.on_report(at(1), Health::Passing, "1234567890");
    assert_eq!(&*check.output, "1234567890");
}
