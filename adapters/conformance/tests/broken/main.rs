//! Each deliberate bug fails the right check, with a message that names the mistake.

mod bugs;
mod driver;
mod files;
mod streams;

use std::sync::Mutex;
use std::thread;

use tidings_conformance::{Check, Failure, run};

use crate::bugs::{Bug, CASES};
use crate::driver::drive;

/// Most cases wait for a timeout, but each needs sockets and memory.
const THREADS: usize = 24;

#[test]
fn the_driver_passes_without_a_bug() -> Result<(), Failure> {
    run(Check::all(), |app| drive(app, Bug::None))
}

#[test]
fn each_bug_is_named() {
    assert!(Check::all().all(|check| CASES.iter().any(|case| case.1 == check)), "a check has no bug to find");
    // The last cases take longest.
    let (queue, missed) =
        (Mutex::new(CASES.iter().rev().filter(|case| is_testable(case.0))), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                while let Some(&(bug, check, text)) = next() {
                    let result = run(Check::all(), move |app| drive(app, bug));
                    if !result.as_ref().is_err_and(|it| it.check == check && it.to_string().contains(text)) {
                        missed.lock().unwrap().push(format!("{bug:?}: {result:?}"));
                    }
                }
            });
        }
    });
    let missed = missed.into_inner().unwrap();
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}

/// Some scenarios depend on how the system treats sockets and open files.
fn is_testable(bug: Bug) -> bool {
    match bug {
        Bug::MediumBuffer | Bug::BlocksOnConnect | Bug::KeepsLateConnections => cfg!(target_os = "linux"),
        Bug::ReplacesInPlace | Bug::HidesWriteErrors | Bug::OmitsFailedWrites | Bug::StopsOnDiskError => {
            cfg!(unix)
        }
        _ => true,
    }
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
