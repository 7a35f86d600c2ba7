//! Programs that the agent runs, and what these leave behind where the agent is process 1 of a container: the
//! system hands such processes to it, and each stays a zombie until somebody takes its exit status.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use nix::sys::wait::{Id, WaitPidFlag, waitid, waitpid};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

/// Until it is looked again behind a program whose end somebody awaits.
const PAUSE: Duration = Duration::from_millis(100);

/// The programs whose exit status somebody else takes.
static AWAITED: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

fn awaited() -> MutexGuard<'static, BTreeSet<u32>> {
    AWAITED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A program that was started, as long as its end is awaited.
pub(crate) struct ChildGuard(Option<u32>);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        if let Some(id) = self.0 {
            awaited().remove(&id);
        }
    }
}

/// Starts a program. What comes with it has to be kept until it has ended.
///
/// # Errors
/// The system does not start it.
pub(crate) fn spawn(command: &mut Command) -> io::Result<(Child, ChildGuard)> {
    // Held meanwhile: the program may end before its ID is known.
    let mut awaited = awaited();
    let child = command.spawn()?;
    let id = child.id();
    awaited.extend(id);
    Ok((child, ChildGuard(id)))
}

/// Takes the exit status of all that others left behind, as long as this runs. Only process 1 has to.
pub(crate) async fn reap_orphans() {
    let Ok(mut ended) = signal(SignalKind::child()) else { return };
    loop {
        while !reap() {
            tokio::time::sleep(PAUSE).await;
        }
        ended.recv().await;
    }
}

/// Takes those there are; false: one that is awaited stands before others.
fn reap() -> bool {
    let awaited = awaited();
    let look = WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT;
    while let Ok(Some(process)) = waitid(Id::All, look).map(|status| status.pid()) {
        if awaited.contains(&process.as_raw().cast_unsigned()) {
            return false;
        }
        // Somebody may have been faster.
        let _ = waitpid(process, Some(WaitPidFlag::WNOHANG));
    }
    true
}
