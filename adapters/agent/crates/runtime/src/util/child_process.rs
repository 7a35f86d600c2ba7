//! Spawns child processes, and reaps orphans when the agent is PID 1 of a container: it inherits them, and each stays a
//! zombie until it is waited for.

use std::collections::BTreeSet;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};

use super::mutex::lock;

/// Retry delay when a child that another task awaits blocks the reaping.
const PAUSE: Duration = Duration::from_millis(100);

/// The variable with systemd's notification socket. A child must not report its own state as the agent's.
pub const NOTIFY_SOCKET: &str = "NOTIFY_SOCKET";

/// The children that other tasks wait for.
static AWAITED: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

/// Whether this process was started with transparent huge pages, and its allocator has turned them off.
static OWES_HUGE_PAGES: Mutex<bool> = Mutex::new(false);

/// Protects a child from the orphan reaper while a task awaits it.
pub struct ChildGuard(Option<u32>);

impl Drop for ChildGuard {
    fn drop(&mut self) {
        if let Some(id) = self.0 {
            lock(&AWAITED).remove(&id);
        }
    }
}

/// A process group that is killed on drop.
#[derive(Debug)]
pub struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    /// The group of a child that was spawned with `process_group(0)`.
    pub fn of(leader: &Child) -> ProcessGroup {
        ProcessGroup(leader.id().map(|id| Pid::from_raw(id.cast_signed())))
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // The processes may have exited already.
            let _ = killpg(group, Signal::SIGKILL);
        }
    }
}

/// Spawns a child. The caller must hold the guard until the child has exited.
///
/// # Errors
/// The process cannot be spawned.
pub fn spawn(command: &mut Command) -> io::Result<(Child, ChildGuard)> {
    // Locked across the spawn: the child may exit before its ID is recorded.
    let mut awaited = lock(&AWAITED);
    let child = with_original_huge_pages(|| command.env_remove(NOTIFY_SOCKET).spawn())?;
    let id = child.id();
    awaited.extend(id);
    Ok((child, ChildGuard(id)))
}

/// Tells the library that the allocator has turned off transparent huge pages. Linux passes that on to children, and a
/// database under `tidings lock` would be slower for it. Only for the `tidings` program.
#[doc(hidden)]
pub fn restore_huge_pages_in_children() {
    *lock(&OWES_HUGE_PAGES) = true;
}

/// Runs `start`, which starts or executes a program, with the huge page setting that this process was started with.
/// Changing it in the child instead would take a `fork`, which is slow in a large process.
pub fn with_original_huge_pages<T>(start: impl FnOnce() -> T) -> T {
    let owes_huge_pages = lock(&OWES_HUGE_PAGES);
    if !*owes_huge_pages {
        drop(owes_huge_pages);
        return start();
    }
    crate::os::allow_huge_pages(true);
    let started = start();
    crate::os::allow_huge_pages(false);
    started
}

/// Reaps orphaned processes until dropped. Only PID 1 needs to.
pub async fn reap_orphans() {
    let Ok(mut ended) = signal(SignalKind::child()) else { return };
    loop {
        while !reap() {
            tokio::time::sleep(PAUSE).await;
        }
        ended.recv().await;
    }
}

/// Reaps the current zombies. Returns `false` if an awaited child blocks the rest.
fn reap() -> bool {
    let awaited = lock(&AWAITED);
    while let Some(process) = crate::os::next_zombie() {
        if awaited.contains(&process.as_raw().cast_unsigned()) {
            return false;
        }
        // It may have been reaped in the meantime.
        let _ = waitpid(process, Some(WaitPidFlag::WNOHANG));
    }
    true
}
