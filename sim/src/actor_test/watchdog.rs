//! Names a seed whose virtual time has stopped, for example because an actor is in an endless loop.

use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;
use std::{io, process, thread};

use tidings_core::Time;

use crate::harness::seeds::is_replay;

/// A run hangs if this many looks in a row find no progress. Counting them tolerates a suspended machine.
const LOOKS: u32 = 10;
/// The exit status of a test program whose tests have failed.
const TESTS_FAILED: i32 = 101;

#[derive(Default)]
pub(super) struct Watchdog(Mutex<Vec<Watched>>);

/// A seed, and the virtual time that its run has reached.
type Progress = (u64, Time);

struct Watched {
    seed: u64,
    /// The run's virtual time in nanoseconds. The run drops it at its end.
    clock: Weak<AtomicU64>,
    last_time: u64,
    looks: u32,
    idle_looks: u32,
}

impl Watchdog {
    /// Returns the clock that a run must keep advancing.
    pub(super) fn watch(&self, seed: u64) -> Arc<AtomicU64> {
        let (clock, mut runs) = (Arc::default(), self.0.lock().unwrap_or_else(PoisonError::into_inner));
        runs.retain(|run| run.clock.strong_count() > 0);
        runs.push(Watched { seed, clock: Arc::downgrade(&clock), last_time: 0, looks: 0, idle_looks: 0 });
        clock
    }

    /// Watches the runs that `work` starts. A thread cannot be stopped, so a hang ends the process.
    pub(super) fn during<T>(
        &self,
        timeout: Duration,
        replay: impl Fn(u64) -> String + Sync,
        work: impl FnOnce() -> T,
    ) -> T {
        thread::scope(|scope| {
            let ((_is_working, ended), replay) = (channel::<()>(), &replay);
            scope.spawn(move || {
                while ended.recv_timeout(timeout / LOOKS) == Err(RecvTimeoutError::Timeout) {
                    let (hung, slow) = self.look();
                    for (seed, at) in slow {
                        let _ = writeln!(
                            io::stderr(),
                            "seed {seed} is slow: it has reached only {at} of virtual time in {timeout:?}. Look for a timer that \
                             keeps firing immediately.\nto reproduce: {}",
                            replay(seed)
                        );
                    }
                    let Some((seed, at)) = hung else { continue };
                    // Unlike `eprintln!`, this is not captured, so it survives the exit.
                    let _ = writeln!(
                        io::stderr(),
                        "seed {seed} hangs: virtual time has been stuck at {at} for {timeout:?}. Look for an endless loop, a \
                         blocking call, or a member that keeps sending requests to itself. If the test is only slow, raise \
                         `hang_timeout`.\nto reproduce: {}",
                        replay(seed)
                    );
                    // A replayed seed may be waiting at a breakpoint.
                    if !is_replay() {
                        process::exit(TESTS_FAILED);
                    }
                }
            });
            work()
        })
    }

    /// Returns a run that has just been found to hang, and those that have just become slow.
    fn look(&self) -> (Option<Progress>, Vec<Progress>) {
        let (mut found, mut slow) = (None, Vec::new());
        for run in self.0.lock().unwrap_or_else(PoisonError::into_inner).iter_mut() {
            let Some(time) = run.clock.upgrade().map(|it| it.load(Ordering::Relaxed)) else { continue };
            run.idle_looks =
                if std::mem::replace(&mut run.last_time, time) == time { run.idle_looks + 1 } else { 0 };
            found = found.or((run.idle_looks == LOOKS).then_some((run.seed, Time::from_nanos(time))));
            run.looks += 1;
            slow.extend(
                (run.looks == LOOKS && run.idle_looks == 0).then_some((run.seed, Time::from_nanos(time))),
            );
        }
        (found, slow)
    }
}
