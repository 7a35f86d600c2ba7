//! What a simulated process does in place of the `env` module, and the other calls that the agent makes into the simulation.

use std::fs::File;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use chrono::{DateTime, Utc};
use tidings_agent_api::consul::SIMULATED_LISTENER;
use tidings_agent_runtime::simulation::{FIND_MACHINE, Machine};
use tidings_agent_runtime::util::mutex::lock;
use tidings_agent_runtime::{task, version};
use tidings_agent_store::simulation::{HOOKS, Hooks};
use tidings_agent_web::Api;
use tidings_core::Config;
use tidings_replica::{BoxFuture, Host, ProposalFate, Replica, Settings};
use tidings_tokio::{Events, Handle, Options, SpawnError};
use tokio::sync::mpsc;

use super::http;
use super::process::Process;

/// The Unix time in milliseconds at which every run starts. The turmoil driver uses the same.
pub(crate) const EPOCH_MILLIS: u64 = 1_000_000_000_000;

/// A deliberate bug that the simulation must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// Sends a forwarded write again although its outcome is unknown.
    ResendsWrites,
    Replica(tidings_replica::Bug),
}

/// Connects the agent's crates to the simulation. Later calls change nothing.
pub(super) fn install() {
    // Agents gossip the commit, so the real one would change every run.
    version::set_commit("0123456789ab");
    let _ = FIND_MACHINE.set(|| Some(Process::current()?));
    let _ = SIMULATED_LISTENER.set(serve_clients);
    let _ = HOOKS.set(Hooks {
        new_replica,
        proposal_fate,
        replica_has_bug: |bug| has_bug(Bug::Replica(bug)),
        resends_writes: || has_bug(Bug::ResendsWrites),
    });
}

fn new_replica(host: Arc<dyn Host>, settings: Settings) -> Replica {
    tidings_replica::WRAP_TASK.set(adopt);
    // A small log makes snapshots common.
    lock(&Process::current().unwrap().replica)
        .insert(Replica::new(host, Settings { compact_bytes: 2 << 10, ..settings }))
        .clone()
}

fn has_bug(bug: Bug) -> bool {
    let Some(process) = Process::current() else { return false };
    if bug == Bug::Replica(tidings_replica::Bug::SkipsWrite) {
        return process.skips_write.swap(false, Ordering::Relaxed);
    }
    process.shared.lock().bug == Some(bug)
}

fn proposal_fate() -> ProposalFate {
    Process::current()
        .and_then(|process| process.shared.lock().fates.pop_front())
        .unwrap_or(ProposalFate::Accepted)
}

/// Takes the place of the HTTP listener.
fn serve_clients(api: Arc<impl Api>) {
    if let Some(process) = Process::current() {
        let (sender, exchanges) = mpsc::unbounded_channel();
        process.clients.set(sender).expect("an agent has one HTTP server");
        task::spawn(http::serve(api, exchanges));
    }
}

/// Adds a task of another crate to the current process.
pub(super) fn adopt<T: Send + 'static>(future: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    task::boxed(future)
}

impl Machine for Process {
    fn wall_clock(&self) -> DateTime<Utc> {
        let step = lock(&self.clock).step;
        DateTime::UNIX_EPOCH + Duration::from_millis(EPOCH_MILLIS) + self.time_since_boot() + step
    }

    fn time_since_boot(&self) -> Duration {
        self.shared.now() + lock(&self.clock).suspended
    }

    fn random(&self) -> u64 {
        self.shared.lock().rng.u64()
    }

    fn wrap_task(self: Arc<Self>, future: BoxFuture<'_, ()>) -> BoxFuture<'_, ()> {
        self.adopt(future)
    }

    fn spawn_node(&self, config: Config, options: Options) -> Result<(Handle, Events), SpawnError> {
        let seed = u64::from_le_bytes(std::array::from_fn(|_| self.random() as u8));
        tidings_tokio::turmoil::spawn_wrapped(config, options, seed, adopt)
    }

    /// The work takes no time. If it has written to the disk, its result is held back until the disk has synced.
    fn run_blocking<'a>(&'a self, work: Box<dyn FnOnce() + Send + 'a>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let first = lock(&self.disk).writes;
            work();
            let writes = first..lock(&self.disk).writes;
            if !writes.is_empty() {
                let time = lock(&self.disk).sync_time
                    + self.shared.lock().rng.between(Duration::ZERO, super::millis(4));
                tokio::time::sleep(time).await;
                if self.survives_disk_step() {
                    lock(&self.disk).sync(&writes);
                }
            }
        })
    }

    fn before_write(&self, bytes: usize, appended_to: Option<&File>) -> io::Result<()> {
        if !self.survives_disk_step() {
            return Err(io::Error::other("the host has crashed"));
        }
        lock(&self.disk).before_write(bytes, appended_to)
    }

    fn disk_capacity(&self) -> Option<u64> {
        let disk = lock(&self.disk);
        disk.capacity.filter(|_| !disk.is_unmeasurable)
    }
}

impl Process {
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
