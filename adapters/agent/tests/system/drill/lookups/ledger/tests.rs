//! Histories of one instance on `h1`, as a client on `h0` sees them, with and without planted mistakes.

use super::*;
use crate::drill::lookups::counts::Share;
use crate::drill::lookups::fault::{Binding, Fault, Firewall};
use crate::drill::lookups::truth::{DEADLINE, Truth};
use crate::support::sandbox::Cut;

const INSTANCE: Instance = Instance { service: "web", owner: 1, port: 1000 };
const CLIENT: Client = Client { host: 0, lookup: Lookup::Dns, service: "web" };

#[derive(Clone, Copy)]
enum Event {
    Health(bool),
    Begin(usize, Fault),
    End(usize, Fault),
}
use Event::{Begin, End, Health};

/// Counts the errors in one sample per second, written as runs such as `3+ 2-`. The instance registers at 0 s.
///
/// `+` is an offer that works, `x` one that does not, `-` no offer, `!` a failed lookup, and `.` no sample.
fn count(events: &[(u64, Event)], samples: &str) -> Counts {
    let planned =
        events.iter().filter_map(|(_, event)| if let Begin(_, fault) = event { Some(*fault) } else { None });
    let mut truth = Truth::new(3, planned.collect());
    for &(at, event) in [(0, Health(true))].iter().chain(events) {
        let at = Duration::from_secs(at);
        match event {
            Health(is_healthy) => truth.set_health(at, INSTANCE, is_healthy, DEADLINE, "change"),
            Begin(host, fault) => truth.begin(at, host, fault),
            End(host, fault) => truth.end(at, host, fault),
        }
    }
    let mut ledger = Ledger::default();
    ledger.clients.insert(CLIENT, Samples { since: Duration::ZERO, list: Vec::new() });
    let runs = samples.split(' ').map(|run| run.split_at(run.len() - 1));
    let symbols: String = runs.map(|(len, symbol)| symbol.repeat(len.parse().unwrap())).collect();
    for (second, symbol) in (0..).zip(symbols.chars()).filter(|(_, symbol)| *symbol != '.') {
        let at = Duration::from_millis(second * 1000 + 500);
        let offer = matches!(symbol, '+' | 'x').then_some((INSTANCE.port, symbol == '+'));
        let offered = (symbol != '!').then(|| offer.into_iter().collect());
        ledger.add(CLIENT, Sample { sent: at, received: at, checked: at, offered });
    }
    ledger.compare(&truth.expected, Duration::from_secs(symbols.len() as u64)).counts
}

/// Each row has samples, and the numbers of dead, missing, flapping and failed answers in them.
#[track_caller]
fn check(events: &[(u64, Event)], rows: &[(&str, [usize; 4])]) {
    for (samples, expected) in rows {
        let Counts { dead, missing, flaps, failed, .. } = count(events, samples);
        assert_eq!([dead, missing, flaps, failed], *expected, "{samples}");
    }
}

#[test]
fn each_kind_of_mistake_is_counted() {
    let events = [(10, Health(false)), (20, Health(true))];
    check(
        &events,
        &[
            ("3- 10+ 10- 7+", [0, 0, 0, 0]),
            ("10+ 10- 10+", [0, 0, 0, 0]),
            ("15+ 5- 10+", [2, 0, 0, 0]),
            ("10+ 16- 4+", [0, 3, 0, 0]),
            ("10+ 10- 10x", [7, 0, 0, 0]),
            ("5+ 1- 4+ 10- 10+", [0, 1, 1, 0]),
            ("10+ 5- 2+ 3- 10+", [2, 0, 1, 0]),
            // The answers go back before the deadline.
            ("10+ 1- 1+ 8- 10+", [0, 0, 1, 0]),
            ("10+ 5- 2! 3- 10+", [0, 0, 0, 2]),
            ("10+ 10. 10+", [0, 0, 0, 1]),
            ("30.", [0, 0, 0, 1]),
        ],
    );
    assert_eq!(count(&events[..1], "30+").overdue, 7);
}

#[test]
fn an_unreachable_host_must_drop_out_and_stay_out() {
    let rows = [("30+ 10-", [0, 0, 0, 0]), ("10+ 20x 10-", [0, 0, 0, 0]), ("10+ 30x", [10, 0, 0, 0])];
    check(&[(10, Begin(1, Fault::NewAddress(Binding::Literal)))], &rows);
    let events = [(10, Begin(1, Fault::OutgoingOnly(Firewall::Reject)))];
    check(&events, &[("10+ 22- 2x 2- 2x 2-", [4, 0, 2, 0])]);
    let rows = [("10+ 5x 10- 15+", [0, 0, 0, 0]), ("10+ 30-", [0, 10, 0, 0]), ("10+ 30x", [10, 0, 0, 0])];
    check(&[(10, Begin(1, Fault::NewAddress(Binding::Template)))], &rows);
}

#[test]
fn a_resumed_host_must_not_offer_or_revive_a_dead_one() {
    let suspended = |host| {
        [
            (10, Begin(host, Fault::Suspension)),
            (20, Begin(1, Fault::PowerLoss)),
            (40, End(host, Fault::Suspension)),
        ]
    };
    check(&suspended(0), &[("10+ 30! 3x 7-", [0, 0, 0, 0]), ("10+ 30. 10x", [7, 0, 0, 0])]);
    check(&suspended(2), &[("20+ 6x 24-", [0, 0, 0, 0]), ("20+ 6x 14- 2x 8-", [2, 0, 1, 0])]);
}

#[test]
fn a_change_behind_a_partition_is_due_after_the_partition() {
    let events = [(10, Begin(1, Fault::CutOff)), (20, Health(false)), (30, End(1, Fault::CutOff))];
    check(&events, &[("10+ 6x 14- 1+ 49-", [0, 0, 0, 0]), ("10+ 6x 14- 50+", [10, 0, 0, 0])]);
    check(&[(10, Begin(0, Fault::CutOff))], &[("10+ 56x 9-", [0, 0, 0, 0]), ("10+ 65x", [5, 0, 0, 0])]);
}

#[test]
fn only_what_a_fault_explains_is_exempt() {
    check(&[(10, Begin(1, Fault::NoUdp(Cut::All)))], &[("12+ 2- 6+", [0, 2, 1, 0])]);
    let events = [(10, Begin(1, Fault::GossipBlocked)), (50, Health(false))];
    check(&events, &[("50+ 10-", [0, 0, 0, 0]), ("35+ 2- 13+ 10-", [0, 0, 1, 0]), ("60+", [7, 0, 0, 0])]);
    let counts = count(&events, "25+ 35-");
    assert!(!counts.has_errors());
    assert_eq!(counts.exempt, BTreeMap::from([(Exemption::GossipBlocked, Share { lookups: 20, wrong: 20 })]));

    let restart = [(20, Begin(0, Fault::Restart)), (20, End(0, Fault::Restart))];
    check(&restart, &[("20+ 20!", [0, 0, 0, 10])]);
    check(&[(10, Begin(0, Fault::NoTcp(Cut::Sent))), restart[0], restart[1]], &[("20+ 20!", [0, 0, 0, 0])]);
}

#[test]
fn exempt_lookups_count_as_wrong_only_if_they_fail_or_mislead() {
    let events =
        [(10, Begin(0, Fault::NoUdp(Cut::All))), (10, Begin(0, Fault::NoTcp(Cut::All))), (30, Health(false))];
    for (samples, wrong) in [("33+ 17-", 0), ("20+ 30-", 10), ("50+", 17), ("20+ 5! 8+ 17-", 5)] {
        let exempt = count(&events, samples).exempt;
        assert_eq!(exempt[&Exemption::ReaderWithoutPath], Share { lookups: 37, wrong }, "{samples}");
    }
}

#[test]
fn an_instance_that_was_never_healthy_must_not_be_offered() {
    let second = Duration::from_secs(1);
    let mut truth = Truth::new(2, Vec::new());
    let mut ledger = Ledger::default();
    let offered = Some(BTreeMap::from([(INSTANCE.port, true)]));
    let list = vec![Sample { sent: second, received: second, checked: second, offered }];
    ledger.clients.insert(CLIENT, Samples { since: Duration::ZERO, list });
    assert_eq!(ledger.compare(&truth.expected, 2 * second).counts.dead, 1, "it is not registered");
    truth.set_health(Duration::ZERO, INSTANCE, false, DEADLINE, "registered as critical");
    assert_eq!(ledger.compare(&truth.expected, 2 * second).counts.dead, 1, "it is critical");
}
