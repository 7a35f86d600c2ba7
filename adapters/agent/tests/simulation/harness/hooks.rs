//! What a simulated process does in place of `util::env`, and the other calls that the agent makes into the simulation.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_core::Config;
use tidings_replica::{BoxFuture, Host, ProposalFate, Replica, Settings};
use tidings_tokio::{Events, Handle, Options, SpawnError};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::http;
use super::process::Process;
use crate::util::mutex::lock;
use crate::util::task;
use crate::web::Api;

/// The Unix time in milliseconds at which every run starts. The turmoil driver uses the same.
pub(crate) const EPOCH_MILLIS: u64 = 1_000_000_000_000;

/// A deliberate bug that the simulation must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// Sends a forwarded write again although its outcome is unknown.
    ResendsWrites,
    Replica(tidings_replica::Bug),
}

pub(crate) fn has_bug(bug: Bug) -> bool {
    let Some(process) = Process::current() else { return false };
    if bug == Bug::Replica(tidings_replica::Bug::SkipsWrite) {
        return process.skips_write.swap(false, Ordering::Relaxed);
    }
    process.shared.lock().bug == Some(bug)
}

pub(crate) fn proposal_fate() -> ProposalFate {
    Process::current()
        .and_then(|process| process.shared.lock().fates.pop_front())
        .unwrap_or(ProposalFate::Accepted)
}

/// Calls the rule of `tokio::select!` that takes the first branch to poll. Tokio's own choice can only be seeded with
/// `--cfg tokio_unstable`, which would apply to every build in this workspace.
macro_rules! select {
    ($($branches:tt)*) => {
        tokio::select!(@{ start = { $crate::simulation::select_start() }; () } $($branches)*)
    };
}
pub(crate) use select;

pub(crate) fn select_start() -> u32 {
    Process::current()
        .map_or_else(|| fastrand::u16(..), |process| process.shared.lock().rng.u64() as u16)
        .into()
}

/// Takes the place of the HTTP listener.
pub(crate) fn serve_clients(api: Arc<impl Api>) {
    if let Some(process) = Process::current() {
        let (sender, exchanges) = mpsc::unbounded_channel();
        process.clients.set(sender).expect("an agent has one HTTP server");
        task::spawn(http::serve(api, exchanges));
    }
}

/// Adds a task of another crate to the current process.
pub(super) fn adopt<T: 'static>(future: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    task::boxed(future)
}

impl Process {
    pub(crate) fn wall_clock(&self) -> DateTime<Utc> {
        DateTime::UNIX_EPOCH + Duration::from_millis(EPOCH_MILLIS) + self.shared.now()
    }

    pub(crate) fn random<const N: usize>(&self) -> [u8; N] {
        let rng = &mut self.shared.lock().rng;
        std::array::from_fn(|_| rng.u64() as u8)
    }

    pub(crate) fn spawn_node(
        &self,
        config: Config,
        options: Options,
    ) -> Result<(Handle, Events), SpawnError> {
        tidings_tokio::turmoil::spawn_wrapped(config, options, u64::from_le_bytes(self.random()), adopt)
    }

    pub(crate) fn new_replica(&self, host: Arc<dyn Host>, settings: Settings) -> Replica {
        tidings_replica::WRAP_TASK.set(adopt);
        // A small log makes snapshots common.
        lock(&self.replica)
            .insert(Replica::new(host, Settings { compact_bytes: 2 << 10, ..settings }))
            .clone()
    }

    /// The work takes no time. If it has written to the disk, its result is held back until the disk has synced.
    pub(crate) fn spawn_blocking<T: Send + 'static>(
        self: Arc<Self>,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        task::spawn(async move {
            let first = lock(&self.disk).writes;
            let result = work();
            let writes = first..lock(&self.disk).writes;
            if !writes.is_empty() {
                let time = lock(&self.disk).sync_time
                    + self.shared.lock().rng.between(Duration::ZERO, super::millis(4));
                tokio::time::sleep(time).await;
                if self.survives_disk_step() {
                    lock(&self.disk).sync(&writes);
                }
            }
            result
        })
    }

    pub(crate) fn before_write(&self, bytes: usize, appended_to: Option<&File>) -> io::Result<()> {
        if !self.survives_disk_step() {
            return Err(io::Error::other("the host has crashed"));
        }
        lock(&self.disk).before_write(bytes, appended_to)
    }

    pub(crate) fn disk_capacity(&self) -> Option<u64> {
        let disk = lock(&self.disk);
        disk.capacity.filter(|_| !disk.is_unmeasurable)
    }

    /// A moment at which a crash can be injected.
    fn survives_disk_step(&self) -> bool {
        let mut state = self.shared.lock();
        state.disk_steps += usize::from(!self.has_ended());
        if state.crash_at_step == Some(state.disk_steps) {
            self.end();
        }
        !self.has_ended()
    }
}
