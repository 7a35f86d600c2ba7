//! Each deliberate bug fails the right check, with a message that names the mistake.

mod driver;

use std::thread;

use tidings_conformance::{Check, Failure, run};

use crate::driver::{Bug, drive};

#[test]
fn the_driver_passes_without_a_bug() -> Result<(), Failure> {
    run(Check::all(), |app| drive(app, Bug::None))
}

#[test]
fn each_bug_is_named() {
    let cases = [
        (Bug::IgnoresDatagrams, Check::Datagrams, "Input::Datagram"),
        (Bug::SendsFromAnotherPort, Check::Datagrams, "another port"),
        (Bug::SmallBuffer, Check::Datagrams, "65,535"),
        (Bug::DropsEvents, Check::Events, "Output::Event"),
        (Bug::NoTimeouts, Check::Timers, "Input::Timeout"),
        (Bug::FastClock, Check::Timers, "early"),
        (Bug::ConstantSeed, Check::Seeds, "same seed"),
        (Bug::ReusesStreamIds, Check::IncomingStreams, "new StreamId"),
        (Bug::NeverCloses, Check::IncomingStreams, "StreamAction::Close"),
        (Bug::OmitsConnected, Check::Joins, "StreamEvent::Connected"),
        (Bug::OmitsClosed, Check::Joins, "StreamEvent::Closed"),
        (Bug::IgnoresConnectErrors, Check::RefusedStreams, "each failed Connect"),
        (Bug::OmitsRefused, Check::RefusedStreams, "ConnectionRefused"),
        (Bug::ReadsOnce, Check::SlowStreams, "Keep reading"),
        (Bug::BlocksOnWrites, Check::SlowStreams, "block on a write"),
        (Bug::ClosesBeforeFlush, Check::SlowStreams, "cut short"),
        (Bug::IgnoresResolve, Check::HostNames, "Input::Resolved"),
        (Bug::DropsQueries, Check::Queries, "query was not delivered"),
        (Bug::OmitsPersisted, Check::Persistence, "Input::Persisted"),
        (Bug::OverwritesRegistrations, Check::Persistence, "lost a registration"),
        (Bug::IgnoresSnapshot, Check::Persistence, "Restored::read"),
        (Bug::SkipsLeave, Check::Leave, "saw no leave"),
    ];
    assert!(Check::all().all(|check| cases.iter().any(|case| case.1 == check)), "a check has no bug to find");
    // Most of them wait for a timeout.
    thread::scope(|scope| {
        for (bug, check, text) in cases {
            scope.spawn(move || {
                let result = run(Check::all(), move |app| drive(app, bug));
                assert!(
                    result.as_ref().is_err_and(|it| it.check == check && it.to_string().contains(text)),
                    "{bug:?}: {result:?}"
                );
            });
        }
    });
}

#[test]
fn a_driver_that_ends_by_itself_fails() {
    for (result, text) in [
        (run(Check::all(), |_| Ok(())), "the driver returned"),
        (run(Check::all(), |_| Err("no sockets".into())), "the driver failed: no sockets"),
        (run(Check::all(), |_| panic!("on purpose")), "the driver panicked"),
    ] {
        assert!(result.as_ref().is_err_and(|it| it.to_string().contains(text)), "{result:?}");
    }
}
